#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "client/watch.h"
#include "job/process.h"
#include "job/progress.h"
#include "job/stall_detector.h"

namespace rutile::job {

// Reads a client::Watch from a thread that also has other work, and reports when it stalls. Not
// thread-safe.
class BlockingWatch {
 public:
  BlockingWatch(Process& process, std::shared_ptr<client::Watch> watch, OnNote on_stall)
      : process_(process), watch_(std::move(watch)), on_stall_(std::move(on_stall)) {}

  // Returns the next batch, or nullopt if it has not arrived within `wait`.
  Result<std::optional<client::WatchBatch>> Next(Duration wait);

 private:
  using Mailbox = std::optional<Result<client::WatchBatch>>;

  Process& process_;
  std::shared_ptr<client::Watch> watch_;
  OnNote on_stall_;
  StallDetector stalls_;
  // These two are shared with the pending call. Without one, `filled_` is null.
  std::shared_ptr<Mailbox> mailbox_ = std::make_shared<Mailbox>();
  std::shared_ptr<Event> filled_;
};

}  // namespace rutile::job
