#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>

#include "base/status.h"
#include "base/time.h"
#include "client/watch.h"
#include "job/blocking_watch.h"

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
  ChangeStream(job::Process& process, std::shared_ptr<client::Watch> watch, std::uint64_t since,
               std::size_t max_bytes)
      : process_(process),
        watch_(process, std::move(watch), job::IgnoreNote),
        max_bytes_(max_bytes),
        position_(since) {}

  // Reads the batches that are ready. Returns false if the stream is full.
  bool ReadAhead();
  // Waits for the watch's first batch. Returns the watch's error, or kDeadlineExceeded.
  Status AwaitEstablished(Duration timeout);
  // Returns the next changes up to `until`, and the new position() as `resolved_ts`. A gap that
  // continues beyond `until` is divided there. Returns kDeadlineExceeded if the position does not
  // advance within `timeout`.
  // REQUIRES: position() < `until`.
  Result<client::WatchBatch> Take(std::uint64_t until, Duration timeout);

  // All changes up to this timestamp have been taken.
  std::uint64_t position() const { return position_; }

 private:
  // Reads until everything up to `timestamp` has arrived. `why` explains a timeout.
  Status Await(std::uint64_t timestamp, Duration timeout, const char* why);
  bool Read(Duration wait);

  job::Process& process_;
  job::BlockingWatch watch_;
  const std::size_t max_bytes_;
  std::deque<client::Change> changes_;  // They are sorted by commit_ts.
  std::size_t bytes_ = 0;
  std::uint64_t resolved_ = 0;
  Duration transfer_time_ = {};  // The sum over the batches since Await() began.
  Status error_;
  std::uint64_t position_;
};

}  // namespace rutile::backup
