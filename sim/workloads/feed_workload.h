#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/time.h"
#include "env/sim/world.h"
#include "sim/checkers/snapshot_isolation.h"
#include "sim/cluster/cluster.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {

class FeedConsumer;

// Simulated change feed consumers, each of which is a FeedConsumer. The first watches all
// transactional keys, the second the raw keys of RegisterWorkload, and the third a part of the
// transactional keys. Further ones repeat that pattern. The workload also checks the feed
// statistics of all nodes for late rows and for memory beyond the limit.
//
// Not thread-safe: it runs in the events of the simulated world.
class FeedWorkload {
 public:
  struct Options {
    std::size_t clients = 0;
    Duration gc_ttl = Seconds(600);         // See client::WatchOptions.
    Duration fault_interval = Seconds(10);  // The maximum time between the faults of a consumer.
  };
  // The first four fields are the sums of FeedConsumer::Counts.
  struct Counts {
    std::uint64_t changes = 0;
    std::uint64_t resolved = 0;
    std::uint64_t resumes = 0;
    std::uint64_t reads = 0;
    std::uint64_t disconnects = 0;  // Streams that nodes ended because they were too slow.
  };

  // `world` and `cluster` must outlive the workload, which must not be destroyed before the world
  // has stopped.
  FeedWorkload(World& world, Cluster& cluster, const Options& options, bool has_raw_history);
  ~FeedWorkload();
  FeedWorkload(const FeedWorkload&) = delete;
  FeedWorkload& operator=(const FeedWorkload&) = delete;

  void Start();
  // Ends the consumers' own faults. Each consumer with timestamps is then behind until it has
  // resolved a timestamp that is taken now.
  void Relax();
  // Makes the consumers catch up, check their copies and stop. Each is behind until it has done so.
  // REQUIRES: nothing writes any more.
  void Finish();
  bool is_behind() const;
  std::string DescribeBehind() const;

  Counts counts() const;
  // Returns the violations that were detected immediately, without the full history.
  const std::vector<std::string>& problems() const { return problems_; }
  // Compares all that the consumers got with all that was written.
  std::vector<std::string> Check(const StoredTransactions& stored,
                                 const RegisterWorkload& registers) const;

 private:
  void CheckStatistics();
  void Report(const std::string& what);

  World& world_;
  Cluster& cluster_;
  std::vector<std::string> problems_;
  std::vector<std::unique_ptr<FeedConsumer>> consumers_;
  std::vector<std::uint64_t> last_disconnects_;  // What each node reported last.
  std::uint64_t disconnects_ = 0;
};

}  // namespace rutile::sim
