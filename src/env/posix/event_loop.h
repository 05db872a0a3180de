#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::posix {

// An executor whose thread also polls sockets with epoll. Reading a request, processing it and
// writing the response all happen in one round on one thread, without a thread switch.
//
// A round handles socket events, then runs the queued tasks and those that they post, and finally
// runs the flushers. So everything that a round writes to one socket goes out in one system call.
//
// The loop's "owner" is the thread that is running a round: the loop's own thread or, while that
// sleeps, a thread that calls Dispatch() or ends a HandoffBatch. Owner-only methods must be called
// from a task, an event handler or a flusher of this loop.
class EventLoop final : public Executor {
 public:
  // Receives the events of one file descriptor.
  class Watcher {
   public:
    virtual ~Watcher() = default;
    // The owner calls this with edge-triggered `events` from epoll_wait(2).
    virtual void OnEvents(std::uint32_t events) = 0;
    // Reports that the loop has stopped and has dropped the watcher. It runs inside Shutdown(),
    // whose caller acts as the owner.
    virtual void OnShutdown() = 0;
  };
  // Buffers output during a round and writes it at the end.
  class Flusher {
   public:
    virtual ~Flusher() = default;
    // The owner calls this at the end of the round.
    virtual void Flush() = 0;
  };
  // Identifies one call of Watch().
  using WatchId = std::uint64_t;

  struct Options {
    // Makes each round a HandoffBatch. No code on the loop may then wait for another executor.
    bool batches_handoffs = false;
    // Lets a thread that ends a HandoffBatch run the loop's tasks instead of waking the loop. The
    // tasks must then never block.
    bool runs_inline = false;
    bool is_serving = false;  // Makes each round a ServingRound.
  };

  // `name` is the thread's name in the operating system, and is truncated to 15 characters.
  explicit EventLoop(const std::string& name);
  EventLoop(const std::string& name, const Options& options);
  // Calls Shutdown().
  ~EventLoop() override;

  // --- Any thread may call these.

  void Post(Task task) override;
  void Dispatch(Task task) override;
  void PostAfter(Duration delay, Task task) override;
  // Returns a function that calls Post(). It may outlive the loop, and then destroys the tasks
  // without running them.
  std::function<void(Task)> Poster() const;
  // Returns whether the calling thread is the owner.
  bool IsOwner() const;

  // Returns whether Shutdown() has been called.
  bool IsShutDown() const;
  // Returns the CPU time that the loop's own thread has used.
  // REQUIRES: Shutdown() has not been called.
  Duration CpuTime() const;

  // Waits for the current round, destroys all remaining and future tasks, and notifies the
  // watchers. The owner must not call it. Idempotent.
  void Shutdown();

  // --- Only the owner may call these.

  // Watches `fd` for readability, writability and hangup. The watcher must live until Unwatch(),
  // which must be called before the descriptor is closed.
  WatchId Watch(int fd, Watcher* watcher);
  void Unwatch(int fd, WatchId id);
  // Flushes `flusher` at the end of this round. The caller must avoid scheduling it twice.
  void FlushLater(std::shared_ptr<Flusher> flusher);

 private:
  class Loop;
  const std::shared_ptr<Loop> loop_;
};

}  // namespace rutile::posix
