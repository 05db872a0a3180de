#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <string>

#include "base/ids.h"
#include "base/time.h"

namespace rutile {

// Breaks down the latency of one request by stage, and counts its work. A request is in one stage
// at a time, and may enter a stage more than once.
//
// Thread-safe. If parts of a request run concurrently, the time per stage is approximate, but the
// total is still correct.
class RequestTrace {
 public:
  enum class Stage : std::uint8_t {
    kWork,       // Validating and reading from the engine. This is the initial stage.
    kLatch,      // Waiting for latches that other requests hold on its keys.
    kLock,       // Waiting for another transaction's lock.
    kLease,      // A read is waiting for a heartbeat round, for a leader or for apply.
    kQueue,      // A write is waiting for the region's executor or for a leader.
    kReplicate,  // A write is waiting until a quorum has it on disk.
    kApply,
  };
  // The counters of transactional requests.
  enum class Counter : std::uint8_t {
    kKeysRead,
    kBytesRead,
    kVersionsExamined,
    kTombstonesSkipped,  // This and the next five are the fields of engine::ReadCounts.
    kKeysSkipped,
    kBlockCacheHits,
    kBlockReads,
    kBlockReadBytes,
    kBlockReadNanos,
    kBytesProposed,
  };

  explicit RequestTrace(Instant begin) : begin_(begin), entered_(begin) {}

  // Adds the elapsed time to the current stage and switches to `stage`.
  void Enter(Stage stage, Instant now);
  void SetRegion(RegionId region) { region_.store(region.value(), std::memory_order_relaxed); }
  void Add(Counter counter, std::uint64_t amount) {
    if (amount == 0) return;
    counts_[static_cast<std::size_t>(counter)].fetch_add(amount, std::memory_order_relaxed);
  }

  std::uint64_t count(Counter counter) const {
    return counts_[static_cast<std::size_t>(counter)].load(std::memory_order_relaxed);
  }
  // Returns the time spent in `stage` up to the last call of Enter().
  Duration spent(Stage stage) const {
    return Duration(spent_[static_cast<std::size_t>(stage)].load(std::memory_order_relaxed));
  }
  Instant begin() const { return begin_; }
  RegionId region() const { return RegionId(region_.load(std::memory_order_relaxed)); }
  // Lists the stages that took time up to `now`, as in "work 0.1 ms, replicate 312.4 ms".
  std::string Describe(Instant now);

 private:
  static constexpr std::size_t kStages = static_cast<std::size_t>(Stage::kApply) + 1;
  static constexpr std::size_t kCounters = static_cast<std::size_t>(Counter::kBytesProposed) + 1;

  const Instant begin_;
  std::atomic<Instant> entered_;  // When the current stage was entered.
  std::atomic<Stage> stage_ = Stage::kWork;
  std::atomic<std::uint64_t> region_ = 0;
  std::array<std::atomic<Duration::rep>, kStages> spent_ = {};
  std::array<std::atomic<std::uint64_t>, kCounters> counts_ = {};
};

}  // namespace rutile
