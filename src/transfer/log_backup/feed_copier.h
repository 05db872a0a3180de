#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/watch.h"
#include "job/work.h"
#include "transfer/log_backup/change_stream.h"
#include "transfer/log_backup/segment_writer.h"

namespace rutile::backup {

// Returns whether a raw feed has failed because the history that it needs does not exist. The log
// backup records a gap for that, which is final, and retries after any other error.
bool MeansNoRawHistory(const Status& status);

// Copies the changes of one key range, raw or transactional, from the change feed into segments.
//
// Not thread-safe: one thread uses it at a time.
class FeedCopier {
 public:
  struct Options {
    BackupRange scope = {};
    std::size_t buffer_bytes = 0;  // See WatchOptions::max_buffer_bytes.
    Duration timeout = {};         // How long the feed may make no progress.
    job::WorkOptions work = {};
    std::function<Result<std::shared_ptr<client::Watch>>(client::WatchOptions)> start_watch = {};
  };

  explicit FeedCopier(Options options) : options_(std::move(options)) {}

  // Replaces the feed with one that has the changes above `since`, and waits until it is
  // established. If `bulk_only`, it has no puts and deletions. After an error, no feed is open.
  Status Open(std::uint64_t since, bool bulk_only = false);
  void Close() { stream_.reset(); }
  bool is_open() const { return stream_ != nullptr; }

  // Adds the changes up to writer.timestamp() to `writer`. The result is an error if the writer has
  // failed. Otherwise it holds the status of the feed, which is closed unless that is OK. It is
  // kResourceExhausted if a transaction or the backlog of transactions is too large for the buffer.
  // REQUIRES: is_open().
  struct Outcome {
    Status feed = {};
    std::uint64_t position = 0;  // The changes up to this timestamp have been added.
  };
  Result<Outcome> CopyTo(SegmentWriter& writer);

  // Keeps the feed flowing. Returns false if it has to wait for the next CopyTo().
  bool ReadAhead() { return !is_open() || stream_->ReadAhead(); }
  const BackupRange& scope() const { return options_.scope; }

 private:
  BackupBulkChange ToBulkChange(const client::Change& change) const;

  const Options options_;
  std::unique_ptr<ChangeStream> stream_;
  // The start of a feed that has not completed a CopyTo() yet. Such a feed has found its changes by
  // a scan, so it lacks the commits that a range deletion had already removed.
  std::optional<std::uint64_t> scanned_since_;
};

}  // namespace rutile::backup
