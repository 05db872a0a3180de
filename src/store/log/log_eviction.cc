#include "store/log/log_eviction.h"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <utility>

namespace rutile::store {
namespace {

// How long to wait before starting again if the last step has not freed enough.
constexpr Duration kEvictionRetryInterval = Milliseconds(50);

struct EvictionStep {
  bool all_ages = false;
  bool for_followers = false;
};
constexpr std::array<EvictionStep, 4> kEvictionSteps = {
    {{false, false}, {true, false}, {false, true}, {true, true}}};

// Runs the eviction steps on the region executors, one step at a time. The LogMemory owns it
// through its pressure callback.
class LogEvictor {
 public:
  LogEvictor(LogMemory& memory, std::vector<Executor*> executors, EvictFunction evict)
      : memory_(memory), executors_(std::move(executors)), evict_(std::move(evict)) {}

  void OnPressure() {
    executors_[0]->Post([this] { Run(0); });
  }

 private:
  void Run(std::size_t step);

  LogMemory& memory_;
  const std::vector<Executor*> executors_;
  const EvictFunction evict_;
};

void LogEvictor::Run(std::size_t step) {
  if (!memory_.needs_eviction()) return memory_.EndEviction();
  if (step == kEvictionSteps.size()) {
    return executors_[0]->PostAfter(kEvictionRetryInterval, [this] { Run(0); });
  }
  const EvictionStep& next = kEvictionSteps[step];
  evict_(next.all_ages ? std::numeric_limits<std::uint64_t>::max() : memory_.eviction_age(),
         next.for_followers);
  // The next step runs when every executor has processed the evictions that were just posted.
  const auto remaining = std::make_shared<std::atomic<std::size_t>>(executors_.size());
  for (Executor* executor : executors_) {
    executor->Post([this, step, remaining] {
      if (remaining->fetch_sub(1) == 1) Run(step + 1);
    });
  }
}

}  // namespace

void EvictLogsUnderPressure(LogMemory& memory, std::vector<Executor*> executors,
                            EvictFunction evict) {
  auto evictor = std::make_unique<LogEvictor>(memory, std::move(executors), std::move(evict));
  memory.SetOnPressure([evictor = std::move(evictor)] { evictor->OnPressure(); });
}

}  // namespace rutile::store
