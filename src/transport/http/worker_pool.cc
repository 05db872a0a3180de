#include "transport/http/worker_pool.h"

#include <pthread.h>

#include <system_error>
#include <utility>

namespace rutile::rpc {

bool WorkerPool::TrySubmit(Task task) {
  const std::lock_guard lock(mutex_);
  const std::size_t tasks = waiting_.size() + running_;
  if (stopping_ || tasks >= max_tasks_) return false;
  if (tasks >= threads_.size() && threads_.size() < max_threads_) {
    try {
      threads_.emplace_back([this] { Run(); });
    } catch (const std::system_error&) {
      // The process is out of threads. The task can still wait for one that exists.
      if (threads_.empty()) return false;
    }
  }
  waiting_.push_back(std::move(task));
  changed_.notify_one();
  return true;
}

void WorkerPool::Shutdown() {
  std::vector<std::thread> threads;
  std::deque<Task> dropped;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);
    dropped.swap(waiting_);
    changed_.notify_all();
  }
  for (std::thread& thread : threads) thread.join();
}

void WorkerPool::Run() {
  ::pthread_setname_np(::pthread_self(), name_);
  std::unique_lock lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return stopping_ || !waiting_.empty(); });
    if (stopping_) return;
    Task task = std::move(waiting_.front());
    waiting_.pop_front();
    ++running_;
    lock.unlock();
    task();
    task = nullptr;
    lock.lock();
    --running_;
  }
}

}  // namespace rutile::rpc
