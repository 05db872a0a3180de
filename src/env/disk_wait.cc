#include "env/disk_wait.h"

#include "base/check.h"

namespace rutile {
namespace {

#ifdef RUTILE_EXPENSIVE_CHECKS
constexpr bool kAreRoundsAlwaysStrict = true;
#else
constexpr bool kAreRoundsAlwaysStrict = false;
#endif

}  // namespace

void DiskPolicy::AbortOnServingThread() {
  RUTILE_CHECK(false, "a thread that serves connections or steps Raft may wait for a disk here");
  RUTILE_UNREACHABLE();
}

DiskWait::DiskWait(std::size_t bytes) {
  if (policy_ == nullptr) return;
  DiskPolicy::CheckMayUseDisk();
  ++policy_->misses_;
  if (is_allowed_) policy_->BeginWait(bytes);
}

DiskWait::~DiskWait() {
  if (policy_ != nullptr && is_allowed_) policy_->EndWait();
}

ServingRound::ServingRound(bool is_strict)
    : DiskPolicy(is_strict || kAreRoundsAlwaysStrict ? Mode::kAbort : Mode::kAllow),
      outer_work_(std::exchange(current_work_, &work_)) {}

}  // namespace rutile
