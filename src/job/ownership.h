#pragma once

#include <atomic>
#include <functional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "job/cluster.h"
#include "job/progress.h"
#include "proto/rutile/backup.pb.h"

namespace rutile::job {

// Makes a job the only one that writes to some key ranges, through a record in the destination's
// placement. Applications are not affected by it.
//
// The record is a lease that a thread renews. A successor waits until the owner's process has
// exited or the record has stopped changing, and deletes it. The owner stops writing well before
// that, and learns of the loss with its next renewal. A copy that follows its source remains the
// owner while it is not running. If the cluster has no such records, or not for this user, the job
// only gets a warning.
//
// Check(), is_claimed(), lost(), Update() and Flush() are thread-safe.
class Ownership {
 public:
  Ownership(Cluster& cluster, JobRecord record, OnNote on_note);
  // Records the job as interrupted, unless it has finished.
  ~Ownership() { End(JobRecord::INTERRUPTED); }
  Ownership(const Ownership&) = delete;
  Ownership& operator=(const Ownership&) = delete;

  struct Stored {
    Cluster::Metadata metadata = {};
    JobRecord record = {};
    bool is_unfinished() const { return record.state() <= JobRecord::INTERRUPTED; }
  };
  // Returns the record of the last run of each job that overlaps this job's ranges.
  Result<std::vector<Stored>> List(Duration limit = Duration::max());

  // Fails if the ranges have another owner, unless this job `takes_over`. It writes nothing.
  Status Inspect(bool takes_over);
  // These return the records that Inspect() has found, and the one of this job's last run or null.
  const std::vector<Stored>& found() const { return found_; }
  const JobRecord* earlier() const;

  // Replaces the records that Inspect() has found. It only returns lost() if it has succeeded
  // before. If the keys come from another cluster, it also records that; see
  // codec::kForeignDataKey.
  Status Claim(std::uint64_t source_cluster);
  bool is_claimed() const { return is_claimed_; }
  // Waits until the lease is valid. Call it before each write.
  Status Check();
  // Returns an error if another job has taken over, the cluster has been replaced, or the user has
  // lost the right to the record.
  Status lost() const;
  // Changes the record, which the next renewal saves.
  void Update(const std::function<void(JobRecord&)>& change);
  // Saves the record now. If that fails, the next renewal does. REQUIRES: is_claimed().
  void Flush() { static_cast<void>(Renew(kBriefTimeout)); }
  void Finish() { End(JobRecord::FINISHED); }

 private:
  Result<std::vector<Stored>> ListAll(Duration limit = Duration::max());
  Status Replace(const Stored& other);
  Status Renew(Duration limit);
  void End(JobRecord::State state);

  Cluster& cluster_;
  const OnNote on_note_;
  const JobRecord initial_;
  const std::string key_;
  std::vector<Stored> found_;
  bool preempts_ = false;  // One of them may still be running.
  std::atomic<bool> is_claimed_ = false;
  std::int64_t created_ = 0;  // The revision at which the record was created.
  mutable Mutex mutex_;
  JobRecord record_ GUARDED_BY(mutex_);
  Instant valid_until_ GUARDED_BY(mutex_) = Instant::max();
  Status lost_ GUARDED_BY(mutex_);
  Process::Thread renewer_;
};

}  // namespace rutile::job
