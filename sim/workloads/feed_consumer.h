#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/key_range.h"
#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "client/txn_client.h"
#include "client/watch.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"
#include "sim/checkers/watch_checker.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/client_streams.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// A simulated application that keeps a copy of a key range with client::Watch.
//
// It starts from an initial state. When its watch fails or it restarts, it resumes from the last
// resolved timestamp, and it starts a new copy only if the cluster refuses that. Now and then it
// compares the copy with a snapshot read. Until Relax(), it also pauses, restarts, and has its
// streams stalled and reset.
//
// Not thread-safe: it runs in the events of the simulated world.
class FeedConsumer {
 public:
  enum class Keys : std::uint8_t { kTransactional, kRawWithHistory, kRawLive };
  struct Options {
    Keys keys = Keys::kTransactional;
    KeyRange range = {};
    Duration gc_ttl = {};          // See client::WatchOptions.
    Duration fault_interval = {};  // The maximum time between its own faults.
  };
  struct Counts {
    std::uint64_t changes = 0;   // Delivered changes, not counting initial states.
    std::uint64_t resolved = 0;  // Resolved timestamps that were higher than the previous one.
    std::uint64_t resumes = 0;   // Watches that continued a copy.
    std::uint64_t reads = 0;     // Reads that were compared with the copy.
  };
  // One copy of the range, from its initial state on.
  struct Copy {
    WatchChecker checker;
    std::optional<Duration> complete_at = {};  // When the initial state was complete.
  };

  // `world` and `cluster` must outlive the consumer, which must not be destroyed before the world
  // has stopped. `report` receives violations.
  FeedConsumer(World& world, Cluster& cluster, Options options,
               std::function<void(const std::string&)> report);
  FeedConsumer(const FeedConsumer&) = delete;
  FeedConsumer& operator=(const FeedConsumer&) = delete;

  void Start();
  // Ends its own faults. If its keys have timestamps, it is behind until it has resolved a new one.
  void Relax();
  // Waits for the copy to reach a new timestamp, compares it with a read of the range, and ends
  // the watch. REQUIRES: nothing writes the range any more.
  void Finish();
  bool is_behind() const;

  const Options& options() const { return options_; }
  const Counts& counts() const { return counts_; }
  const std::deque<Copy>& copies() const { return copies_; }
  // Describes what the consumer is waiting for.
  std::string DescribeProgress() const;

 private:
  using Pairs = WatchChecker::Pairs;
  enum class Phase : std::uint8_t { kFaulty, kRelaxed, kFinishing, kReading, kFinished };

  void StartCopy();
  void StartWatch();
  void RequestBatch();
  void OnBatch(const client::WatchBatch& batch);
  void OnError(const Status& status);
  // Ends the watch, and starts the next one after a pause. It continues the copy if it can.
  void Restart(bool keeps_copy);
  void ScheduleFault();
  void RequestTarget();
  bool HasReachedTarget() const;
  void CompareWithSnapshot();
  void CompareWithFinalRead();
  // Reads `range`. Raw keys have no snapshots, so `at` applies only to transactional keys.
  void Read(const KeyRange& range, std::uint64_t at, std::function<void(Result<Pairs>)> done);
  std::shared_ptr<client::TxnCore> NewCore();
  client::TxnClientOptions ClientOptions() const;

  World& world_;
  const Options options_;
  const std::function<void(const std::string&)> report_;
  SeededRandom random_;
  ClientNetwork network_;
  ClientStreams streams_;
  SimFileSystem disk_{world_};  // It holds the temporary files of the watch.
  std::deque<Copy> copies_;     // The last one is current.
  Counts counts_;
  // The timestamp that Relax() or Finish() waits for. It is unset while it is being requested.
  std::optional<std::uint64_t> target_;
  Status last_error_;
  Duration paused_until_ = {};
  Duration next_read_ = {};
  Phase phase_ = Phase::kFaulty;
  // The remaining fields describe the current watch.
  std::uint64_t generation_ = 0;  // It changes when a watch ends, to recognize its callbacks.
  bool has_old_values_ = false;
  bool is_established_ = false;
  bool has_small_buffer_ = false;
  std::unique_ptr<client::Watch> watch_;
};

}  // namespace rutile::sim
