#include "env/posix/thread_executor.h"

#include <pthread.h>

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "env/handoff_batch.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_priority.h"

namespace rutile::posix {

class ThreadExecutor::Loop final : public HandoffBatch::Consumer,
                                   public std::enable_shared_from_this<Loop> {
 public:
  Loop(const std::string& name, int nice)
      : thread_([this, nice] {
          if (nice != 0) RunInBackground(nice);
          Run();
        }) {
    ::pthread_setname_np(thread_.native_handle(), name.substr(0, 15).c_str());
  }

  void Post(Task task) {
    std::unique_lock lock(mutex_);
    if (stopping_) return DestroyUnlocked(std::move(task), lock);
    ready_.push_back(std::move(task));
    // A caller of Dispatch() that is running a task wakes the thread when it finishes.
    if (sleeping_ && !caller_is_running_ && !HandoffBatch::Postpone(*this)) Wake(lock);
  }

  void Notify() noexcept override {
    std::unique_lock lock(mutex_);
    if (!ready_.empty() && !caller_is_running_) Wake(lock);
  }

  // This is noexcept so that an exception from a task cannot reach a handler of the caller.
  void Dispatch(Task task) noexcept {
    std::unique_lock lock(mutex_);
    if (stopping_) return DestroyUnlocked(std::move(task), lock);
    if (caller_is_running_ || !sleeping_ || !ready_.empty()) {
      ready_.push_back(std::move(task));
      if (!caller_is_running_) Wake(lock);
      return;
    }
    // The executor's thread stays asleep, and the calling thread runs one task in its place.
    caller_is_running_ = true;
    lock.unlock();
    task();
    task = nullptr;
    lock.lock();
    caller_is_running_ = false;
    if (!ready_.empty() || stopping_ || waits_for_caller_) Wake(lock);
  }

  void PostAfter(Duration delay, Task task) {
    const Instant due = PosixClock().Now() + delay;
    std::unique_lock lock(mutex_);
    if (stopping_) return DestroyUnlocked(std::move(task), lock);
    timers_.push_back({due, next_sequence_++, std::move(task)});
    std::push_heap(timers_.begin(), timers_.end(), Later);
    // The thread needs waking only if the new timer is the earliest.
    if (timers_.front().due == due) Wake(lock);
  }

  void Shutdown() {
    {
      std::unique_lock lock(mutex_);
      stopping_ = true;
      Wake(lock);
    }
    if (thread_.joinable()) thread_.join();
    // Destroying a task may run code that posts, but such tasks are now rejected.
    std::vector<Task> ready;
    std::vector<Timer> timers;
    {
      const std::lock_guard lock(mutex_);
      ready.swap(ready_);
      timers.swap(timers_);
    }
  }

 private:
  struct Timer {
    Instant due;
    std::uint64_t sequence;  // It keeps timers with equal due times in order.
    Task task;
  };
  static bool Later(const Timer& a, const Timer& b) {
    return std::pair(a.due, a.sequence) > std::pair(b.due, b.sequence);
  }

  static void DestroyUnlocked(Task task, std::unique_lock<std::mutex>& lock) {
    lock.unlock();
    task = nullptr;
  }

  void Wake(std::unique_lock<std::mutex>& lock) {
    if (!sleeping_) return;
    sleeping_ = false;
    lock.unlock();
    wake_.notify_one();
  }

  // Appends the due timers to `ready_`, and returns the due time of the next one.
  std::optional<Instant> EnqueueDueTimers() {
    const Instant now = PosixClock().Now();
    while (!timers_.empty() && timers_.front().due <= now) {
      std::pop_heap(timers_.begin(), timers_.end(), Later);
      ready_.push_back(std::move(timers_.back().task));
      timers_.pop_back();
    }
    if (timers_.empty()) return std::nullopt;
    return timers_.front().due;
  }

  void Run() {
    std::vector<Task> batch;
    std::unique_lock lock(mutex_);
    while (!stopping_ || caller_is_running_) {
      const std::optional<Instant> next = timers_.empty() ? std::nullopt : EnqueueDueTimers();
      if (ready_.empty() || caller_is_running_) {
        sleeping_ = true;
        waits_for_caller_ = caller_is_running_;
        if (next && !caller_is_running_) {
          wake_.wait_for(lock, *next - PosixClock().Now(), [this] { return !sleeping_; });
        } else {
          wake_.wait(lock, [this] { return !sleeping_; });
        }
        sleeping_ = false;
        waits_for_caller_ = false;
        continue;
      }
      batch.swap(ready_);
      lock.unlock();
      for (Task& task : batch) {
        task();
        task = nullptr;
      }
      batch.clear();
      lock.lock();
    }
  }

  std::mutex mutex_;
  std::condition_variable wake_;
  // mutex_ guards the fields from here to stopping_.
  std::vector<Task> ready_;
  std::vector<Timer> timers_;  // A heap with the earliest timer at the front.
  std::uint64_t next_sequence_ = 0;
  bool sleeping_ = false;           // The thread is waiting and has not been notified yet.
  bool caller_is_running_ = false;  // A caller of Dispatch() is running a task.
  bool waits_for_caller_ = false;   // The thread woke during that task and sleeps until it ends.
  bool stopping_ = false;
  std::thread thread_;  // It is declared last because it uses the other members.
};

ThreadExecutor::ThreadExecutor(const std::string& name, int nice)
    : loop_(std::make_shared<Loop>(name, nice)) {}
ThreadExecutor::~ThreadExecutor() { Shutdown(); }
void ThreadExecutor::Post(Task task) { loop_->Post(std::move(task)); }
void ThreadExecutor::Dispatch(Task task) { loop_->Dispatch(std::move(task)); }
void ThreadExecutor::PostAfter(Duration delay, Task task) {
  loop_->PostAfter(delay, std::move(task));
}
void ThreadExecutor::Shutdown() { loop_->Shutdown(); }

}  // namespace rutile::posix
