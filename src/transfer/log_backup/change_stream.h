#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "base/status.h"
#include "base/time.h"
#include "client/watch.h"

namespace rutile::backup {

// Reads ahead from a watch, so that the feed keeps flowing while the log backup waits for its next
// checkpoint, and hands the changes over in blocking calls.
//
// It stops reading at `max_bytes`, so it holds at most that much plus one batch.
//
// Not thread-safe: one thread uses it at a time.
class ChangeStream {
 public:
  // `watch` delivers the changes above `since`.
  ChangeStream(std::shared_ptr<client::Watch> watch, std::uint64_t since, std::size_t max_bytes);
  ~ChangeStream();
  ChangeStream(const ChangeStream&) = delete;
  ChangeStream& operator=(const ChangeStream&) = delete;

  // Waits for the watch's first batch. Returns the watch's error, or kDeadlineExceeded.
  Status AwaitEstablished(Duration timeout);
  // Returns the next changes up to `until`, and the new position() as `resolved_ts`. A gap that
  // continues beyond `until` is divided there. Returns kDeadlineExceeded if the position does not
  // advance within `timeout`.
  // REQUIRES: position() < `until`.
  Result<client::WatchBatch> Take(std::uint64_t until, Duration timeout);

  // All changes up to this timestamp have been taken.
  std::uint64_t position() const { return position_; }
  bool IsFull() const;

 private:
  struct State;

  const std::shared_ptr<client::Watch> watch_;
  const std::shared_ptr<State> state_;  // It is shared with the watch's pending callback.
  std::uint64_t position_;
};

}  // namespace rutile::backup
