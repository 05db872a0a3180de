#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <vector>

#include "base/time.h"
#include "env/env.h"

namespace rutile::store {

// The one timer of all replicas of an executor. Those that sleep are not on its list.
//
// When a store starts, dies or returns, a hundred thousand replicas may have something to do. If
// all began at once, their elections would time out behind each other. So they wait in a queue, and
// only so many are at work at a time. One that a client or a peer asks for wakes by itself, and so
// is first.
class Ticker {
 public:
  // Called on the executor.
  class Client {
   public:
    virtual ~Client() = default;
    // False: it needs no more ticks, and calls Add() when it does.
    virtual bool Tick() = 0;
    // True: another store is likely to do its work, so it goes to the back of the queue, once.
    virtual bool LetsOthersFirst() const = 0;
    // Its turn in the queue has come. It calls Add() if it has something to do.
    virtual void Rouse() = 0;
    // Others wait. True: it gets nowhere and nobody waits for it, so it goes to the back of the
    // queue.
    virtual bool GiveWay() = 0;
  };
  struct Options {
    Duration tick = Milliseconds(50);
    int turn_ticks = 80;  // For so long one from the queue keeps its place, unless it falls asleep.
    std::size_t places = 4096;
    std::size_t admitted_a_tick = 768;
  };

  // The executor is shut down before this is destroyed.
  Ticker(const Options& options, Executor& executor) : options_(options), executor_(executor) {}

  // On the executor, for one that is not on the list.
  void Add(std::shared_ptr<Client> client);
  // Any thread. These are the queue from now on.
  void RouseAll(std::deque<std::weak_ptr<Client>> clients);

 private:
  struct Awake {
    std::shared_ptr<Client> client = {};
    int ticks = 0;  // Of this turn.
    bool has_place = false;
  };

  struct Queued {
    std::weak_ptr<Client> client = {};
    bool has_waited = false;
  };

  void Schedule();
  void Run();
  void Admit(std::size_t most);

  const Options options_;
  Executor& executor_;
  std::vector<Awake> awake_;
  std::deque<Queued> queue_;
  bool is_scheduled_ = false;
};

}  // namespace rutile::store
