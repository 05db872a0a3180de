#pragma once

#include <memory>
#include <optional>

#include "base/status.h"
#include "base/time.h"
#include "client/watch.h"

namespace rutile::copy {

// Reads a client::Watch from a thread that also has other work. Not thread-safe.
class BlockingWatch {
 public:
  explicit BlockingWatch(std::unique_ptr<client::Watch> watch);

  // Returns the next batch, or nullopt if it has not arrived within `wait`.
  Result<std::optional<client::WatchBatch>> Next(Duration wait);

 private:
  struct Mailbox;

  std::shared_ptr<Mailbox> mailbox_;  // It is shared with the pending call, and null without one.
  std::unique_ptr<client::Watch> watch_;
};

}  // namespace rutile::copy
