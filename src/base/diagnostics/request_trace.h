#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "base/ids.h"
#include "base/time.h"

namespace rutile {

// Where the time of one request goes. It is in one stage at a time, and may return to one.
//
// Safe from any thread. Parts of a request that run side by side blur its stages, not its total.
class RequestTrace {
 public:
  enum class Stage : std::uint8_t {
    kWork,       // Checks and reads of the engine. The first stage.
    kKeys,       // Others have its keys: their commands, or their locks.
    kLease,      // A read waits for a round of the group, for a leader, or for apply.
    kQueue,      // A write waits for the region's thread, or for a leader.
    kReplicate,  // Until a majority has it on disk.
    kApply,
  };

  // Makes a trace the current one of this thread, while a handler takes its request apart.
  class Scope {
   public:
    explicit Scope(const std::shared_ptr<RequestTrace>& trace);
    ~Scope();
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    const std::shared_ptr<RequestTrace>* const outer_;
  };
  // Null outside of a Scope.
  static std::shared_ptr<RequestTrace> Current();

  explicit RequestTrace(Instant begin) : begin_(begin), entered_(begin) {}

  void Enter(Stage stage, Instant now);
  void SetRegion(RegionId region) { region_.store(region.value(), std::memory_order_relaxed); }

  Instant begin() const { return begin_; }
  RegionId region() const { return RegionId(region_.load(std::memory_order_relaxed)); }
  // "work 0.1 ms, replicate 312.4 ms": the stages that took time, up to `now`.
  std::string Describe(Instant now);

 private:
  static constexpr std::size_t kStages = static_cast<std::size_t>(Stage::kApply) + 1;

  const Instant begin_;
  std::atomic<Instant> entered_;
  std::atomic<Stage> stage_ = Stage::kWork;
  std::atomic<std::uint64_t> region_ = 0;
  std::array<std::atomic<Duration::rep>, kStages> spent_ = {};
};

}  // namespace rutile
