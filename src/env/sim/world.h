#pragma once

#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include "base/random.h"
#include "base/task.h"
#include "base/time.h"

namespace rutile::sim {

// The deterministic discrete-event scheduler of a simulation. It holds the virtual time and a queue
// of future events. Simulated seconds take microseconds, and the same seed produces the same events
// in the same order.
//
// Not thread-safe: a world and all its components are used on the thread that runs it. The world
// must outlive its clocks, disks, networks and executors.
class World {
 public:
  explicit World(std::uint64_t seed) : random_(seed) {}
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  // Returns the virtual time since the start. Within an event, ConsumeTime() advances it.
  Duration Now() const { return now_ + consumed_time_; }

  // Schedules `event` to run after `delay`, which must not be negative. Events with the same time
  // run in the order in which they were scheduled.
  void After(Duration delay, Task event);

  // Makes the running event last `span` longer, to model a slow disk or a computation. Tasks and
  // messages that the event posts or sends afterwards leave that much later, but its writes to
  // shared memory or to a disk are visible immediately. Outside an event, this is the same as
  // RunFor().
  void ConsumeTime(Duration span);
  // Returns how much time the running event has consumed so far.
  Duration consumed_time() const { return consumed_time_; }

  // Runs the next event. Returns false if there is none.
  bool Step();
  // Runs all events that are due within `span`, and advances the time by `span`.
  void RunFor(Duration span);
  // Runs events until `done` returns true or `limit` has passed, and returns whether `done` did. It
  // is checked before each event.
  bool RunUntil(const std::function<bool()>& done, Duration limit);

  // Returns the world's own generator, for the network, disks and faults. An independent component
  // should get its own from NewRandom(), so that a change in one component does not alter the
  // random numbers of all the others.
  Random& random() { return random_; }
  SeededRandom NewRandom() { return SeededRandom(random_.Next()); }
  // Returns a uniformly random duration in [low, high].
  Duration Between(Duration low, Duration high);

  // Returns a hash of all events so far and of all values passed to AddToTrace(). For practical
  // purposes, two runs are identical exactly if their hashes are equal.
  std::uint64_t trace_hash() const { return trace_hash_; }
  void AddToTrace(std::uint64_t value);
  void AddToTrace(std::string_view bytes);
  std::uint64_t events() const { return events_; }

  // Sets a callback that runs after each event. It must not consume time or schedule events.
  void SetObserver(std::function<void()> observer) { observer_ = std::move(observer); }

 private:
  struct Event {
    Duration at;
    std::uint64_t sequence;
    Task task;
  };
  static bool Later(const Event& a, const Event& b);

  SeededRandom random_;
  Duration now_ = {};  // The start time of the running event, if there is one.
  Duration consumed_time_ = {};
  bool in_event_ = false;
  std::uint64_t next_sequence_ = 0;
  std::uint64_t events_ = 0;
  std::uint64_t trace_hash_ = 0x9AE16A3B2F90404Fu;
  std::vector<Event> queue_;  // A heap with the earliest event at the front.
  std::function<void()> observer_;
};

}  // namespace rutile::sim
