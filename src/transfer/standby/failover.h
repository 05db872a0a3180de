#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "job/cluster.h"
#include "job/work.h"
#include "proto/rutile/jobs.pb.h"

// Makes a cluster a standby and a primary again, as a client. Each function that fails halfway
// finishes its work if it is called again. See docs/operate/standby.md.
namespace rutile::standby {

// A cluster, and the addresses at which the other one's nodes reach it.
struct Site {
  std::shared_ptr<job::Cluster> cluster = {};
  std::vector<std::string> endpoints = {};
};

// How a cluster begins to follow a primary.
enum class Beginning : std::uint8_t {
  kEmpty,
  kOverwritten,  // Its keys are replaced.
  kResumed,      // It already follows that primary.
};

// Fails with kAlreadyExists if `standby` has keys, unless it `overwrites`. Keys are never replaced
// by those of an empty primary. It changes nothing.
Result<Beginning> CheckCanStart(const Site& primary, const std::shared_ptr<job::Cluster>& standby,
                                bool overwrites, const job::WorkOptions& work);
// If CheckCanStart() passes, fences `standby`, and gives it the job of following `primary`.
Status Start(const Site& primary, const std::shared_ptr<job::Cluster>& standby, bool overwrites,
             const job::WorkOptions& work);

// Returns the record of the standby, or kNotFound if the cluster is none.
Result<Standby> Describe(job::Cluster& standby);

// What a promoted cluster has, in timestamps of its former primary.
struct Promotion {
  // It has all commits up to this timestamp, and equals the primary as of that or a little later.
  std::uint64_t timestamp = 0;
  std::uint64_t raw_timestamp = 0;  // It has all raw writes up to this timestamp.
  Duration pause = {};              // The time for which a switch has kept both clusters fenced.
};

// Returns what a promotion would give, or kFailedPrecondition if the first copy is unfinished.
Result<Promotion> Preview(const Standby& standby);
// Ends the job, makes the transactional keys consistent, and lifts the fence. Keys that a job had
// fenced in the primary stay so. It does not use the primary.
Result<Promotion> Promote(const std::shared_ptr<job::Cluster>& standby,
                          const job::WorkOptions& work);
// Fails if a job has fenced the primary, or the standby needs over 10 s to catch up. It changes
// nothing.
Status CheckCanSwitch(job::Cluster& primary, job::Cluster& standby);
// Fences the primary, waits until the standby has all its changes, promotes that, and makes the
// primary follow it. If the standby does not catch up, the primary's fence is lifted again.
Result<Promotion> Switch(const Site& primary, const Site& standby, const job::WorkOptions& work);

// Ends the job, and returns once no node renews its GC barriers in the primary. These and the fence
// stay.
Status Cancel(job::Cluster& standby);
// Removes the GC barriers of the cluster with the id `standby`, which otherwise expire after a day.
Status ReleasePrimary(job::Cluster& primary, std::uint64_t standby);
// Returns the addresses of the primary that the standby knows, separated by commas.
std::string PrimaryEndpoints(const Standby& record);

}  // namespace rutile::standby
