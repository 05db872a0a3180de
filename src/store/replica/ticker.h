#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "base/time.h"
#include "env/env.h"
#include "store/replica/step_queue.h"

namespace rutile::store {

// The single timer for all replicas on one executor. Hibernated replicas are not on its list.
//
// When a store starts, goes down or comes back, a hundred thousand replicas may have work to do. If
// all started at once, they would delay each other until their elections time out. So they wait in
// a wake-up queue, and only a limited number is active at a time. A replica that gets a request or
// a message wakes by itself and skips the queue.
//
// Ticks make messages, so they must not outrun them. A tick waits for the messages that arrived
// before it was due, which stretches all timeouts on an overloaded executor. While ticks are late,
// few replicas leave the queue.
//
// WakeAll() is thread-safe. Everything else runs on the executor.
class Ticker {
 public:
  // A replica as the Ticker sees it. All methods are called on the executor.
  class Client {
   public:
    virtual ~Client() = default;
    // Returns false if the client needs no more ticks. It calls Add() when it needs them again.
    virtual bool Tick() = 0;
    // Returns true if another store is likely to do the client's work. The client then moves to the
    // back of the queue, at most once.
    virtual bool ShouldDefer() const = 0;
    // Called when the client reaches the front of the queue. It calls Add() if it has work to do.
    virtual void Wake() = 0;
    // Returns true if the client knows no live leader.
    virtual bool LacksLeader() const = 0;
    // Called at the end of a time slice while other clients are waiting. Returns true if the client
    // is making no progress and no request waits for it. It then moves to the back of the queue.
    virtual bool TryYield() = 0;
  };
  struct Options {
    Duration tick = Milliseconds(50);
    // The length of a time slice. A client from the queue holds its slot for this many ticks,
    // unless it hibernates or gets the leader that it lacked.
    int slice_ticks = 80;
    std::size_t max_active = 4096;  // The number of slots for clients from the queue.
    std::size_t max_wakeups_per_tick = 768;
  };

  // `executor` must be shut down before the Ticker is destroyed.
  // `steps` is its queue of messages.
  Ticker(const Options& options, const Clock& clock, Executor& executor, StepQueue& steps)
      : options_(options), clock_(clock), executor_(executor), steps_(steps) {}

  // Starts ticking `client`, which must not be on the list yet.
  void Add(std::shared_ptr<Client> client);
  // Replaces the wake-up queue with `clients`. Any thread.
  void WakeAll(std::deque<std::weak_ptr<Client>> clients);

 private:
  struct Awake {
    std::shared_ptr<Client> client = {};
    int ticks = 0;               // The ticks in the current time slice.
    bool holds_slot = false;     // It counts against Options::max_active.
    bool lacked_leader = false;  // It had no leader when it got its slot.
  };

  struct Queued {
    std::weak_ptr<Client> client = {};
    bool was_deferred = false;
  };

  void Schedule();
  void Run();
  // Wakes clients from the queue until `limit` of them have become active.
  void Admit(std::size_t limit);

  const Options options_;
  const Clock& clock_;
  Executor& executor_;
  StepQueue& steps_;
  std::vector<Awake> awake_;
  std::deque<Queued> queue_;
  std::optional<Instant> due_;  // When the next tick should run, if one is scheduled.
};

}  // namespace rutile::store
