#include "store/apply/apply_group.h"

#include <cstddef>
#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// More would save nothing, and keep the first one's clients waiting.
constexpr std::size_t kMostSharedBytes = std::size_t{256} << 10;
constexpr Duration kKeepDeletions = Seconds(20);

}  // namespace

void ApplyGroup::Post(Task turn) {
  {
    MutexLock lock(mutex_);
    turns_.push_back(std::move(turn));
    if (turns_.size() > 1) return;
  }
  executor_.Post([this] { Run(); });
}

void ApplyGroup::Share(engine::WriteBatch changes, Written written) {
  changes_.Append(std::move(changes));
  waiting_.push_back(std::move(written));
}

void ApplyGroup::FlushSoon() {
  if (std::exchange(will_flush_, true)) return;
  executor_.PostAfter(kKeepDeletions, [this] {
    will_flush_ = false;
    engine_.StartFlush();
  });
}

void ApplyGroup::Run() {
  std::vector<Task> turns;
  {
    MutexLock lock(mutex_);
    turns.swap(turns_);
  }
  for (Task& turn : turns) {
    turn();
    if (changes_.size_bytes() >= kMostSharedBytes) Write();
  }
  Write();
}

void ApplyGroup::Write() {
  if (waiting_.empty()) return;
  RUTILE_SOMETIMES(waiting_.size() > 1, "store: several regions share a batch of the engine");
  const Status status = engine_.Write(changes_);
  changes_.Clear();
  for (Written& written : waiting_) written(status);
  waiting_.clear();
}

}  // namespace rutile::store
