#include "env/posix/thread_pool.h"

#include <pthread.h>

#include <system_error>
#include <utility>

#include "env/disk_wait.h"
#include "env/posix/thread_priority.h"

namespace rutile::posix {

// The DiskPolicy of one task.
class ThreadPool::Policy final : public DiskPolicy {
 public:
  explicit Policy(ThreadPool& pool) : DiskPolicy(Mode::kAllow), pool_(pool) {}

 private:
  // A larger read counts as computing. More of them at once would add memory but no throughput.
  static constexpr std::size_t kMaxOverlappedBytes = std::size_t{1} << 20;

  void BeginWait(std::size_t bytes) override {
    is_waiting_ = bytes <= kMaxOverlappedBytes;
    if (is_waiting_) pool_.BeginWait();
  }
  void EndWait() override {
    if (is_waiting_) pool_.EndWait();
  }

  ThreadPool& pool_;
  bool is_waiting_ = false;
};

ThreadPool::ThreadPool(std::string name, const Options& options, Executor& timers)
    : name_(std::move(name)), options_(options), timers_(timers) {
  const Lock lock(mutex_);
  threads_.reserve(options_.cpus + options_.disk_waits);
  while (threads_.size() < options_.cpus) StartThread();
}

ThreadPool::~ThreadPool() { Shutdown(); }

// A thread inherits its priority, so only the pool's own threads start later ones.
void ThreadPool::StartThread() {
  const std::size_t index = threads_.size();
  threads_.emplace_back([this] {
    if (options_.nice != 0) RunInBackground(options_.nice);
    Run();
  });
  constexpr std::size_t kMaxNameLength = 15;
  const std::string name = index == 0 ? name_ : name_ + "-" + std::to_string(index);
  ::pthread_setname_np(threads_.back().native_handle(), name.substr(0, kMaxNameLength).c_str());
}

void ThreadPool::Post(Task task) {
  Lock lock(mutex_);
  if (is_stopping_) return lock.unlock();
  ready_.push_back(std::move(task));
  WakeAndUnlock(lock);
}

void ThreadPool::PostAfter(Duration delay, Task task) {
  timers_.PostAfter(delay, [this, task = std::move(task)]() mutable { Post(std::move(task)); });
}

void ThreadPool::WakeAndUnlock(Lock& lock) {
  PublishLoad();
  const bool wakes = idle_ > 0 && wakeups_ < ready_.size() && computing_ + wakeups_ < options_.cpus;
  if (wakes) {
    --idle_;
    ++wakeups_;
  }
  lock.unlock();
  if (wakes) wake_.notify_one();
}

void ThreadPool::Run() {
  Lock lock(mutex_);
  while (!is_stopping_) {
    if (ready_.empty() || computing_ >= options_.cpus) {
      PublishLoad();
      ++idle_;
      wake_.wait(lock, [this] { return wakeups_ > 0 || is_stopping_; });
      if (!is_stopping_) --wakeups_;
      continue;
    }
    Task task = std::move(ready_.front());
    ready_.pop_front();
    ++computing_;
    WakeAndUnlock(lock);
    {
      const Policy policy(*this);
      task();
      task = nullptr;
    }
    lock.lock();
    --computing_;
  }
}

void ThreadPool::BeginWait() {
  Lock lock(mutex_);
  --computing_;
  ++waiting_;
  if (!is_stopping_ && waiting_ <= options_.disk_waits &&
      threads_.size() < options_.cpus + waiting_) {
    try {
      StartThread();
    } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch)
      // The process may have no more threads. The pool goes on with those that it has.
    }
  }
  WakeAndUnlock(lock);
}

void ThreadPool::EndWait() {
  const Lock lock(mutex_);
  --waiting_;
  ++computing_;
}

void ThreadPool::Shutdown() {
  std::vector<std::thread> threads;
  std::deque<Task> dropped;  // They are destroyed after the threads have ended.
  {
    const Lock lock(mutex_);
    is_stopping_ = true;
    threads.swap(threads_);
    dropped.swap(ready_);
  }
  wake_.notify_all();
  for (std::thread& thread : threads) thread.join();
}

}  // namespace rutile::posix
