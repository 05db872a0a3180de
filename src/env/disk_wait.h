#pragma once

#include <cstddef>
#include <memory>
#include <utility>

namespace rutile {

// Decides what happens when the current thread is about to wait for a disk read.
//
// A policy applies to the thread that created it, for as long as it lives. Policies nest, and the
// innermost one applies. A thread without one simply waits.
//
// Not thread-safe: it lives on the stack.
class DiskPolicy {
 public:
  virtual ~DiskPolicy() { current_ = outer_; }
  DiskPolicy(const DiskPolicy&) = delete;
  DiskPolicy& operator=(const DiskPolicy&) = delete;

  // Returns null if the thread has no policy.
  static DiskPolicy* Current() { return current_; }
  // Code that may wait for a disk calls this, even if it turns out not to. In debug builds and
  // simulations, it aborts on a thread that must not wait.
  static void CheckMayUseDisk() {
    if (current_ != nullptr && current_->mode_ == Mode::kAbort) AbortOnServingThread();
  }
  // Returns whether reads that would wait fail instead; see CachedReadsOnly.
  static bool RefusesWaits() { return current_ != nullptr && current_->mode_ == Mode::kRefuse; }
  // Returns how many reads have missed the caches under the current policy.
  static std::size_t Misses() { return current_ != nullptr ? current_->misses_ : 0; }

  bool has_missed() const { return misses_ > 0; }
  // Keeps `object` alive until the policy ends, in place of the previous one.
  void Keep(std::shared_ptr<const void> object) { kept_ = std::move(object); }

 protected:
  enum class Mode : unsigned char { kAllow, kRefuse, kAbort };

  explicit DiskPolicy(Mode mode) : outer_(std::exchange(current_, this)), mode_(mode) {}

 private:
  friend class DiskWait;

  [[noreturn]] static void AbortOnServingThread();
  // These enclose each wait that the policy allows.
  virtual void BeginWait(std::size_t /*bytes*/) {}
  virtual void EndWait() {}

  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
  static inline constinit thread_local DiskPolicy* current_ = nullptr;
  DiskPolicy* const outer_;
  const Mode mode_;
  std::size_t misses_ = 0;
  std::shared_ptr<const void> kept_;
};

// Announces that a read of `bytes` has missed the caches, and lasts until the disk has answered.
// Unless is_allowed(), the read must fail instead.
class DiskWait {
 public:
  explicit DiskWait(std::size_t bytes);
  ~DiskWait();
  DiskWait(const DiskWait&) = delete;
  DiskWait& operator=(const DiskWait&) = delete;

  bool is_allowed() const { return is_allowed_; }

 private:
  DiskPolicy* const policy_ = DiskPolicy::Current();
  const bool is_allowed_ = !DiskPolicy::RefusesWaits();
};

// Makes the engine's reads fail with kDeadlineExceeded instead of waiting for the disk. They still
// use the operating system's page cache.
class CachedReadsOnly final : public DiskPolicy {
 public:
  CachedReadsOnly() : DiskPolicy(Mode::kRefuse) {}
};

// One round of work on a thread that serves connections or steps Raft. Everything else on that
// thread waits for the round, so it may read the engine only under CachedReadsOnly.
class ServingRound final : public DiskPolicy {
 public:
  // The reading that the round has done in place.
  struct Work {
    std::size_t records = 0;
    std::size_t bytes = 0;
  };

  // Unless `is_strict`, only debug builds abort if the round uses a disk.
  explicit ServingRound(bool is_strict = false);
  ~ServingRound() override { current_work_ = outer_work_; }

  // Returns null outside a round.
  static Work* CurrentWork() { return current_work_; }

 private:
  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
  static inline constinit thread_local Work* current_work_ = nullptr;
  Work work_;
  Work* const outer_work_;
};

}  // namespace rutile
