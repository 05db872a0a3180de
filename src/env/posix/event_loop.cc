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
#include <thread>
#include <utility>
#include <vector>

#include "base/check.h"
#include "env/posix/posix_clock.h"

namespace rutile::posix {

namespace {

// How many times a round runs newly posted tasks before it flushes and polls the sockets again.
// This is enough for work that goes back and forth between the components of one node.
constexpr int kMaxPasses = 16;
constexpr std::size_t kMaxEvents = 256;
// The longest sleep when no timer is set. Correctness does not depend on it.
constexpr int kLongSleepMillis = 60'000;
constexpr EventLoop::WatchId kWakeId = 0;

}  // namespace

// The implementation of EventLoop. Poster() shares it, so it can outlive the EventLoop.
class EventLoop::Loop {
 public:
  explicit Loop(const std::string& name)
      : epoll_(::epoll_create1(EPOLL_CLOEXEC)),
        wake_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)),
        thread_([this] { Run(); }) {
    RUTILE_CHECK(epoll_ >= 0 && wake_ >= 0, "no file descriptors left for an event loop");
    AddToEpoll(wake_, kWakeId, EPOLLIN | EPOLLET);
    ::pthread_setname_np(thread_.native_handle(), name.substr(0, 15).c_str());
  }
  ~Loop() {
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
    Wake(lock);
  }

  // This is noexcept so that an exception from a task cannot reach a handler of the caller.
  void Dispatch(Task task) noexcept {
    std::unique_lock lock(mutex_);
    if (stopping_) return DestroyUnlocked(std::move(task), lock);
    ready_.push_back(std::move(task));
    if (IsOwner()) return;
    if (caller_is_running_ || !sleeping_ || woken_ || ready_.size() > 1) return Wake(lock);
    // The loop's thread stays asleep, and the calling thread runs one round in its place.
    caller_is_running_ = true;
    lock.unlock();
    Loop* const outer = std::exchange(owned_, this);
    RunRound();
    owned_ = outer;
    lock.lock();
    caller_is_running_ = false;
    if (waits_for_caller_) caller_finished_.notify_one();
    if (!ready_.empty() || !dirty_.empty() || stopping_ || IsTimerEarlierThanSleep()) Wake(lock);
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

  // Wakes the loop's thread, unless a caller of Dispatch() is running a round. That caller checks
  // for more work when it finishes.
  void Wake(std::unique_lock<std::mutex>& lock) {
    if (!sleeping_ || woken_ || caller_is_running_) return;
    woken_ = true;
    lock.unlock();
    const std::uint64_t one = 1;
    // The write cannot fail, because the eventfd counter is far from overflowing. The loop's thread
    // resets it when it wakes.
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
      for (int i = 0; i < count; ++i) HandleEvent(events_[static_cast<std::size_t>(i)]);
      RunRound();
      owned_ = nullptr;
      lock.lock();
    }
    caller_finished_.wait(lock, [this] { return !caller_is_running_; });
  }

  void HandleEvent(const epoll_event& event) {
    if (event.data.u64 == kWakeId) {
      std::uint64_t count = 0;
      [[maybe_unused]] const ssize_t size = ::read(wake_, &count, sizeof count);
      return;
    }
    // The watcher may have been removed since the event was fetched.
    // Copy the id, because epoll_event is packed and a reference to it would be misaligned.
    const WatchId id = event.data.u64;
    const auto found = watchers_.find(id);
    if (found != watchers_.end()) found->second->OnEvents(event.events);
  }

  // Runs the queued tasks and then the flushers. Only the owner may call it.
  void RunRound() {
    std::vector<Task> batch;
    for (int pass = 0; pass < kMaxPasses; ++pass) {
      {
        const std::lock_guard lock(mutex_);
        if (ready_.empty()) break;
        batch.swap(ready_);
      }
      for (Task& task : batch) {
        task();
        task = nullptr;
      }
      batch.clear();
    }
    std::vector<std::shared_ptr<Flusher>> dirty;
    dirty.swap(dirty_);
    for (const std::shared_ptr<Flusher>& flusher : dirty) flusher->Flush();
  }

  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
  static thread_local Loop* owned_;  // The loop that the current thread owns, or null.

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
  bool caller_is_running_ = false;  // A caller of Dispatch() is running a round.
  bool waits_for_caller_ = false;   // The loop's thread has woken and waits for that round.
  bool stopping_ = false;
  // Only the owner accesses these three fields.
  std::map<WatchId, Watcher*> watchers_;
  WatchId next_watch_ = kWakeId + 1;
  std::vector<std::shared_ptr<Flusher>> dirty_;      // The flushers to run at the end of the round.
  std::array<epoll_event, kMaxEvents> events_ = {};  // Only the loop's thread uses it.
  std::thread thread_;  // It is declared last because it uses the other members.
};

// NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
thread_local EventLoop::Loop* EventLoop::Loop::owned_ = nullptr;

EventLoop::EventLoop(const std::string& name) : loop_(std::make_shared<Loop>(name)) {}
EventLoop::~EventLoop() { Shutdown(); }
void EventLoop::Post(Task task) { loop_->Post(std::move(task)); }
std::function<void(Task)> EventLoop::Poster() const {
  return [loop = loop_](Task task) { loop->Post(std::move(task)); };
}
void EventLoop::Dispatch(Task task) { loop_->Dispatch(std::move(task)); }
void EventLoop::PostAfter(Duration delay, Task task) { loop_->PostAfter(delay, std::move(task)); }
bool EventLoop::IsOwner() const { return loop_->IsOwner(); }
bool EventLoop::IsShutDown() const { return loop_->IsShutDown(); }
void EventLoop::Shutdown() { loop_->Shutdown(); }
EventLoop::WatchId EventLoop::Watch(int fd, Watcher* watcher) { return loop_->Watch(fd, watcher); }
void EventLoop::Unwatch(int fd, WatchId id) { loop_->Unwatch(fd, id); }
void EventLoop::FlushLater(std::shared_ptr<Flusher> flusher) {
  loop_->FlushLater(std::move(flusher));
}

}  // namespace rutile::posix
