#include "env/posix/event_loop.h"

#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <thread>
#include <utility>
#include <vector>

#include "base/check.h"
#include "env/disk_wait.h"
#include "env/handoff_batch.h"
#include "env/posix/posix_clock.h"

namespace rutile::posix {

namespace {

// How many times a round runs newly posted tasks before it flushes and polls the sockets again.
// This is enough for work that goes back and forth between the components of one node.
constexpr int kMaxPasses = 16;
// A thread that stands in for the loop has work of its own, so it leaves sooner.
constexpr int kMaxInlinePasses = 4;
constexpr std::size_t kMaxEvents = 256;
// The longest sleep when no timer is set. Correctness does not depend on it.
constexpr int kLongSleepMillis = 60'000;
constexpr EventLoop::WatchId kWakeId = 0;
// More tasks than this are worth a thread switch, which lets their producer continue in parallel.
constexpr std::size_t kMaxInlineTasks = 64;

// The HandoffBatch of a round. A long round starts a new one from time to time, so that other
// threads do not sleep while there is work for them.
class RoundHandoffs {
 public:
  explicit RoundHandoffs(bool is_enabled) {
    if (is_enabled) Restart();
  }

  void RestartIfOld() {
    if (batch_ && PosixClock().Now() - started_ >= kMaxAge) Restart();
  }

 private:
  static constexpr Duration kMaxAge = Milliseconds(1);

  void Restart() {
    batch_.emplace();
    started_ = PosixClock().Now();
  }

  std::optional<HandoffBatch> batch_;
  Instant started_ = {};
};

}  // namespace

// The implementation of EventLoop. Poster() shares it, so it can outlive the EventLoop.
class EventLoop::Loop final : public HandoffBatch::Consumer,
                              public std::enable_shared_from_this<Loop> {
 public:
  Loop(const std::string& name, const Options& options)
      : options_(options),
        epoll_(::epoll_create1(EPOLL_CLOEXEC)),
        wake_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)),
        thread_([this] { Run(); }) {
    RUTILE_CHECK(epoll_ >= 0 && wake_ >= 0, "no file descriptors left for an event loop");
    AddToEpoll(wake_, kWakeId, EPOLLIN | EPOLLET);
    ::pthread_setname_np(thread_.native_handle(), name.substr(0, 15).c_str());
  }
  ~Loop() override {
    ::close(wake_);
    ::close(epoll_);
  }
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;

  bool IsOwner() const { return owned_ == this; }

  void Post(Task task) {
    std::unique_lock lock(mutex_);
    if (stopping_) return DestroyUnlocked(std::move(task), lock);
    ready_.push_back(std::move(task));
    if (IsIdle() && !HandoffBatch::Postpone(*this)) Wake(lock);
  }

  // This is noexcept so that an exception from a task cannot reach a handler of the caller.
  void Dispatch(Task task) noexcept {
    std::unique_lock lock(mutex_);
    if (stopping_) return DestroyUnlocked(std::move(task), lock);
    ready_.push_back(std::move(task));
    if (IsIdle() && !HandoffBatch::Postpone(*this)) RunOnCaller(lock);
  }

  void Notify() noexcept override {
    std::unique_lock lock(mutex_);
    if (!ready_.empty()) Wake(lock);
  }

  // A thread stands in for one loop at a time, so loops that post to each other cannot keep it.
  bool CanRunInline() const override { return options_.runs_inline && !is_standing_in_; }

  void RunInline() noexcept override {
    std::unique_lock lock(mutex_);
    if (!stopping_ && IsIdle() && !ready_.empty()) RunOnCaller(lock);
  }

  void PostAfter(Duration delay, Task task) {
    const Instant due = PosixClock().Now() + delay;
    std::unique_lock lock(mutex_);
    if (stopping_) return DestroyUnlocked(std::move(task), lock);
    timers_.emplace(due, std::move(task));
    if (IsTimerEarlierThanSleep()) Wake(lock);
  }

  bool IsShutDown() {
    const std::lock_guard lock(mutex_);
    return stopping_;
  }

  Duration CpuTime() {
    clockid_t clock = 0;
    timespec used{};
    RUTILE_CHECK(::pthread_getcpuclockid(thread_.native_handle(), &clock) == 0);
    // Some sandboxes have no such clock.
    if (::clock_gettime(clock, &used) != 0) return {};
    return Seconds(used.tv_sec) + Duration(used.tv_nsec);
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
    std::multimap<Instant, Task> timers;
    std::vector<std::shared_ptr<Flusher>> dirty;
    std::map<WatchId, Watcher*> watchers;
    {
      const std::lock_guard lock(mutex_);
      ready.swap(ready_);
      timers.swap(timers_);
      dirty.swap(dirty_);
    }
    Loop* const outer = std::exchange(owned_, this);
    watchers.swap(watchers_);
    for (const auto& [id, watcher] : watchers) watcher->OnShutdown();
    owned_ = outer;
  }

  WatchId Watch(int fd, Watcher* watcher) {
    const WatchId id = next_watch_++;
    watchers_.emplace(id, watcher);
    AddToEpoll(fd, id, EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET);
    return id;
  }

  void Unwatch(int fd, WatchId id) {
    watchers_.erase(id);
    ::epoll_ctl(epoll_, EPOLL_CTL_DEL, fd, nullptr);
  }

  void FlushLater(std::shared_ptr<Flusher> flusher) { dirty_.push_back(std::move(flusher)); }

 private:
  static void DestroyUnlocked(Task task, std::unique_lock<std::mutex>& lock) {
    lock.unlock();
    task = nullptr;
  }

  void AddToEpoll(int fd, WatchId id, std::uint32_t events) const {
    epoll_event interest = {};
    interest.events = events;
    interest.data.u64 = id;
    RUTILE_CHECK(::epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &interest) == 0, "epoll_ctl failed");
  }

  bool IsTimerEarlierThanSleep() const {
    return sleeping_ && !timers_.empty() && timers_.begin()->first < sleeps_until_;
  }

  // Returns whether no thread would notice a new task. A caller that is running a round checks for
  // more work when it finishes.
  bool IsIdle() const { return sleeping_ && !woken_ && !waits_for_caller_ && !caller_is_running_; }

  // Runs one round on the calling thread while the loop's thread stays asleep. It releases `lock`.
  // REQUIRES: IsIdle().
  void RunOnCaller(std::unique_lock<std::mutex>& lock) {
    if (ready_.size() > kMaxInlineTasks) return Wake(lock);
    caller_is_running_ = true;
    lock.unlock();
    const bool was_standing_in = std::exchange(is_standing_in_, true);
    {
      RoundHandoffs handoffs(options_.batches_handoffs);
      Loop* const outer = std::exchange(owned_, this);
      RunRound({}, handoffs);
      owned_ = outer;
      lock.lock();
      caller_is_running_ = false;
      if (waits_for_caller_) caller_finished_.notify_one();
      if (!ready_.empty() || !dirty_.empty() || stopping_ || IsTimerEarlierThanSleep()) Wake(lock);
      if (lock.owns_lock()) lock.unlock();
    }
    is_standing_in_ = was_standing_in;
  }

  // Wakes the loop's thread if the loop is idle, and in that case releases `lock`.
  void Wake(std::unique_lock<std::mutex>& lock) {
    if (!IsIdle()) return;
    woken_ = true;
    lock.unlock();
    const std::uint64_t one = 1;
    // Each write is an edge for epoll, so the eventfd is never read. Its 64-bit counter cannot
    // overflow, so the write cannot fail.
    [[maybe_unused]] const ssize_t written = ::write(wake_, &one, sizeof one);
  }

  // Appends the due timers to `ready_`, and returns how many milliseconds the thread may sleep.
  int EnqueueDueTimers() {
    sleeps_until_ = Instant::max();
    if (!timers_.empty()) {
      const Instant now = PosixClock().Now();
      while (!timers_.empty() && timers_.begin()->first <= now) {
        ready_.push_back(std::move(timers_.begin()->second));
        timers_.erase(timers_.begin());
      }
      if (ready_.empty() && dirty_.empty()) {
        sleeps_until_ = timers_.begin()->first;
        const auto wait = std::chrono::ceil<std::chrono::milliseconds>(sleeps_until_ - now);
        return static_cast<int>(std::min<std::int64_t>(wait.count(), kLongSleepMillis));
      }
    }
    return ready_.empty() && dirty_.empty() ? kLongSleepMillis : 0;
  }

  void Run() {
    std::unique_lock lock(mutex_);
    while (!stopping_) {
      const int wait = EnqueueDueTimers();
      sleeping_ = wait > 0;
      lock.unlock();
      const int count = ::epoll_wait(epoll_, events_.data(), kMaxEvents, wait);
      lock.lock();
      waits_for_caller_ = true;
      caller_finished_.wait(lock, [this] { return !caller_is_running_; });
      waits_for_caller_ = false;
      sleeping_ = false;
      woken_ = false;
      lock.unlock();
      owned_ = this;
      {
        RoundHandoffs handoffs(options_.batches_handoffs);
        RunRound({events_.data(), static_cast<std::size_t>(std::max(count, 0))}, handoffs);
      }
      owned_ = nullptr;
      lock.lock();
    }
    caller_finished_.wait(lock, [this] { return !caller_is_running_; });
  }

  void HandleEvent(const epoll_event& event) {
    // The eventfd has no watcher, and others may have been removed since the event was fetched.
    // Copy the id, because epoll_event is packed and a reference to it would be misaligned.
    const WatchId id = event.data.u64;
    const auto found = watchers_.find(id);
    if (found != watchers_.end()) found->second->OnEvents(event.events);
  }

  // Handles `events`, and runs the queued tasks and then the flushers. Only the owner may call it.
  void RunRound(std::span<const epoll_event> events, RoundHandoffs& handoffs) {
    std::optional<ServingRound> serving;
    if (options_.is_serving) serving.emplace();
    for (const epoll_event& event : events) {
      handoffs.RestartIfOld();
      HandleEvent(event);
    }
    for (int pass = 0; pass < (is_standing_in_ ? kMaxInlinePasses : kMaxPasses); ++pass) {
      {
        const std::lock_guard lock(mutex_);
        if (ready_.empty()) break;
        running_.swap(ready_);
      }
      handoffs.RestartIfOld();
      for (Task& task : running_) {
        task();
        task = nullptr;
      }
      running_.clear();
    }
    flushing_.swap(dirty_);
    for (const std::shared_ptr<Flusher>& flusher : flushing_) flusher->Flush();
    flushing_.clear();
  }

  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
  static thread_local Loop* owned_;  // The loop that the current thread owns, or null.

  // The current thread is running a round of a loop that is not its own.
  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
  static inline thread_local bool is_standing_in_ = false;

  const Options options_;
  const int epoll_;
  const int wake_;  // An eventfd that interrupts epoll_wait().
  std::mutex mutex_;
  std::condition_variable caller_finished_;
  // mutex_ guards the fields from here to stopping_.
  std::vector<Task> ready_;
  std::multimap<Instant, Task> timers_;  // Timers with equal due times keep their order.
  Instant sleeps_until_ = Instant::max();
  bool sleeping_ = false;           // The loop's thread is in epoll_wait(), or about to call it.
  bool woken_ = false;              // wake_ has been signaled during this sleep.
  bool caller_is_running_ = false;  // Another thread is running a round.
  bool waits_for_caller_ = false;   // The loop's thread has woken and waits for that round.
  bool stopping_ = false;
  // Only the owner accesses these five fields.
  std::vector<Task> running_;  // The tasks of the current pass. It is kept to reuse its memory.
  std::map<WatchId, Watcher*> watchers_;
  WatchId next_watch_ = kWakeId + 1;
  std::vector<std::shared_ptr<Flusher>> dirty_;      // The flushers to run at the end of the round.
  std::vector<std::shared_ptr<Flusher>> flushing_;   // Those that are running now.
  std::array<epoll_event, kMaxEvents> events_ = {};  // Only the loop's thread uses it.
  std::thread thread_;  // It is declared last because it uses the other members.
};

// NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
thread_local EventLoop::Loop* EventLoop::Loop::owned_ = nullptr;

EventLoop::EventLoop(const std::string& name) : EventLoop(name, Options()) {}
EventLoop::EventLoop(const std::string& name, const Options& options)
    : loop_(std::make_shared<Loop>(name, options)) {}
EventLoop::~EventLoop() { Shutdown(); }
void EventLoop::Post(Task task) { loop_->Post(std::move(task)); }
std::function<void(Task)> EventLoop::Poster() const {
  return [loop = loop_](Task task) { loop->Post(std::move(task)); };
}
void EventLoop::Dispatch(Task task) { loop_->Dispatch(std::move(task)); }
void EventLoop::PostAfter(Duration delay, Task task) { loop_->PostAfter(delay, std::move(task)); }
bool EventLoop::IsOwner() const { return loop_->IsOwner(); }
bool EventLoop::IsShutDown() const { return loop_->IsShutDown(); }
Duration EventLoop::CpuTime() const { return loop_->CpuTime(); }
void EventLoop::Shutdown() { loop_->Shutdown(); }
EventLoop::WatchId EventLoop::Watch(int fd, Watcher* watcher) { return loop_->Watch(fd, watcher); }
void EventLoop::Unwatch(int fd, WatchId id) { loop_->Unwatch(fd, id); }
void EventLoop::FlushLater(std::shared_ptr<Flusher> flusher) {
  loop_->FlushLater(std::move(flusher));
}

}  // namespace rutile::posix
