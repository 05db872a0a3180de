#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "client/client.h"
#include "client/watch/new_watch.h"
#include "env/env.h"
#include "job/posix/process_id.h"

namespace rutile::job {

// Lets one thread of a job wait for another thread or for a callback. Thread-safe.
class Event {
 public:
  virtual ~Event() = default;
  virtual void Set() = 0;  // The event then stays set.
  // Returns whether the event was set within `timeout`.
  virtual bool Wait(Duration timeout) = 0;
};

// What the operator has asked of a running job.
enum class Stop : std::uint8_t {
  kNone,
  kCutOver,    // A copy that follows its source catches up and ends.
  kInterrupt,  // The job saves its checkpoint, releases its locks and ends.
};

// The only way in which a job reaches clocks, threads, files and clusters, so that the simulator
// can run it. Unlike a node's code, a job blocks. It must not hold a mutex while it waits, because
// the simulator runs one thread at a time.
//
// Thread-safe.
class Process : public Clock {
 public:
  using Thread = std::shared_ptr<void>;  // Dropping it waits for the thread to end.

  // A worker has a low priority, because jobs often run beside a node.
  virtual Thread StartThread(bool is_worker, std::function<void()> body) = 0;
  virtual std::shared_ptr<Event> NewEvent() = 0;
  virtual std::uint64_t NewSeed() = 0;
  // The references in the result are valid for as long as it is held.
  virtual Result<std::shared_ptr<client::WatchEnvironment>> Connect(
      const client::ClientOptions& options) = 0;
  virtual std::shared_ptr<FileSystem> OpenDirectory(const std::string& path) = 0;
  virtual ProcessId id() const = 0;
  virtual Stop stop() const = 0;

  // Returns an error after Stop::kInterrupt.
  Status CheckStop() const;
  // Returns early if CheckStop() fails.
  Status Sleep(Duration time);
  // Calls `task` after each `interval`, until the result is dropped.
  Thread Every(Duration interval, std::function<void()> task);

  // Calls `start(done)`, and returns the value that is later passed to `done`.
  template <class Value, class Start>
  Value Await(const Start& start) {
    std::optional<Value> result;
    const std::shared_ptr<Event> ready = NewEvent();
    start(std::function<void(Value)>([&result, ready](Value value) {
      result.emplace(std::move(value));
      ready->Set();
    }));
    while (!ready->Wait(Seconds(60))) {
    }
    return *std::move(result);
  }
};

// Returns the real process. See job/posix/signals.h for its stop().
Process& ThisProcess();

}  // namespace rutile::job
