#pragma once

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "job/work.h"
#include "sim/faults/nemesis.h"
#include "sim/faults/splits.h"
#include "sim/jobs/testing/sim_process.h"
#include "sim/workloads/gc_workload.h"
#include "sim/workloads/transaction_records.h"
#include "sim/workloads/transaction_workload.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {

// Two simulated clusters, named "source" and "destination", and a machine that runs jobs between
// them. Clients write to the source, die, and are followed by GC. Both clusters split and merge
// their regions, and have network, process and disk faults until Heal(). Failed checks fail the
// running test.
class JobWorld {
 public:
  using Pairs = std::map<std::string, std::string>;
  using Job = std::function<Status(SimProcess&)>;

  explicit JobWorld(std::uint64_t seed, std::size_t feed_memory_bytes = std::size_t{256} << 20);

  // Returns three times RUTILE_TEST_SCALE seeds, from RUTILE_TEST_SEED on.
  static std::vector<std::uint64_t> Seeds();
  static client::ClientOptions Endpoint(const std::string& cluster);
  // Returns options with a rate that makes even this little data take seconds.
  job::WorkOptions WorkOf(SimProcess& process);
  World& world() { return world_; }
  Cluster& source() { return source_.cluster; }
  bool HadFullSourceDisk() const { return source_.nemesis.count(Fault::kDiskFull) > 0; }
  void Heal();
  // Cuts the power of all of the source's nodes, which stay down until RestoreSource().
  void LoseSource() { source_.nemesis.KeepDown({0, 1, 2}); }
  void RestoreSource() { source_.nemesis.KeepDown({}); }
  void StopWriters();

  // Starts `job`, which must outlive its process. Finish() waits for the end, and returns whether
  // it has succeeded.
  SimProcess& Start(const Job& job);
  bool Finish(SimProcess& process);
  // Runs `job` and disturbs it, with a kill, a power failure, a signal or a full disk. Returns
  // whether it has succeeded nevertheless.
  bool RunDisturbed(const Job& job);
  // Runs `job` until it succeeds, and disturbs the first `disturbances` runs.
  void RunToEnd(const Job& job, int disturbances = 0);

  Pairs ReadSource(bool is_raw) { return Read("source", is_raw); }
  Pairs ReadDestination(bool is_raw) { return Read("destination", is_raw); }
  // Finishes the transactions of dead clients, as a reader does.
  void ResolveSourceLocks() { Read("source", /*is_raw=*/false); }
  StoredTransactions SourceHistory() const { return records_.Read({}).value(); }
  // Returns the transactional keys as of `timestamp`, from all that the source has ever stored.
  Pairs SourceAt(std::uint64_t timestamp) const;
  // Returns the source's commit timestamps in (from, to].
  std::set<std::uint64_t> CommitsBetween(std::uint64_t from, std::uint64_t to) const;
  // Checks that each raw key of the source may have had its value in `pairs` during the period.
  void CheckRawKeys(Pairs pairs, Duration from, Duration to) const;

 private:
  struct Site {
    Site(World& world, const std::string& name, std::size_t feed_memory_bytes);

    Cluster cluster;
    Nemesis nemesis;
    Splits splits;
    ClientNetwork calls;
    ClientStreams streams;
  };

  Pairs Read(const std::string& site, bool is_raw);

  World world_;
  SimFileSystem disk_{world_};
  SimProcess::Surroundings surroundings_{.world = world_, .disk = disk_};
  std::deque<SimProcess> processes_;
  TransactionRecords records_;
  Site source_;
  Site destination_;
  RegisterWorkload registers_;
  TransactionWorkload transactions_;
  GcWorkload gc_;
  bool is_healed_ = false;
};

}  // namespace rutile::sim
