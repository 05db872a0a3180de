#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/mutex.h"
#include "client/watch.h"
#include "transfer/repository/location_lock.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {

// Advances the log backup in a location to a new timestamp, in one atomic step.
//
// The newest changes are kept in the checkpoint file itself, as the *open segment*. Extending it
// takes one put and no lock. It is *sealed*, which makes it a segment with files of its own, on
// request or once it is large. So frequent checkpoints do not multiply the files.
//
// Not thread-safe. After an error it must be destroyed, which removes what it has written.
class SegmentWriter {
 public:
  static constexpr std::uint64_t kMaxOpenBytes = std::uint64_t{512} << 10;

  // Returns a writer that continues from `checkpoint`, which says where the log ends and has the
  // open segment if its `since` is not zero. `header` has the new timestamp and the fields of
  // NewManifest(). `repository` must outlive the writer.
  static Result<std::unique_ptr<SegmentWriter>> Open(Repository& repository,
                                                     const BackupManifest& checkpoint,
                                                     BackupManifest header,
                                                     std::uint64_t span_bytes,
                                                     job::Process& process);
  ~SegmentWriter();
  SegmentWriter(const SegmentWriter&) = delete;
  SegmentWriter& operator=(const SegmentWriter&) = delete;

  // Adds a put or a deletion. The changes of a key must come in commit order.
  Status AddCommit(bool is_raw, const client::Change& change);
  void AddBulkChange(const BackupBulkChange& change);
  // Prepares for AddSpan(). The segment will be sealed.
  Status BeginSpans();
  // Writes a sorted list of commits in `range` as a span. Several threads may call it
  // concurrently, and timestamp() too.
  Status AddSpan(const BackupRange& range, std::string_view list);

  struct Outcome {
    BackupManifest checkpoint = {};
    std::optional<BackupManifest> sealed = {};  // The segment, if it has been sealed.
  };
  // Seals the segment or leaves it open, and returns the checkpoint, which the caller must save.
  // REQUIRES: all changes up to timestamp() have been added.
  Result<Outcome> Finish(bool must_seal);

  std::uint64_t timestamp() const { return segment_.timestamp(); }

 private:
  SegmentWriter(Repository& repository, std::uint64_t span_bytes, job::Process& process)
      : repository_(repository), span_bytes_(span_bytes), process_(process) {}

  Status Lock();
  // Turns the buffered commits into a span, with a file unless `is_inline`.
  Status Flush(bool is_raw, bool is_inline);
  bool ShouldSeal() const;
  Status Seal();

  Repository& repository_;
  const std::uint64_t span_bytes_;
  job::Process& process_;
  BackupManifest segment_;
  BackupManifest checkpoint_;           // It has the summary of gaps, and no segment.
  std::array<std::string, 2> buffers_;  // The unsorted lists of commits, indexed by `is_raw`.
  std::unique_ptr<LocationLock> lock_;  // It is held from the first file on.
  bool is_sealed_ = false;
  Mutex mutex_;  // Guards `segment_` between concurrent calls of AddSpan().
};

}  // namespace rutile::backup
