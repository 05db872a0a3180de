#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "env/env.h"
#include "wal/format/format.h"
#include "wal/wal.h"

namespace rutile::wal {

// An open segment file, shared by the writer and readers. Only `retired` changes after creation. It
// is set before the file is recycled, so a reader that finds invalid data can tell that from
// corruption.
struct Segment {
  SegmentHeader header = {};
  std::string path = {};
  std::unique_ptr<File> file = {};
  std::uint32_t signature = 0;
  std::atomic<bool> retired = false;
};

// Manages the files of a WAL directory: turns spare files into segments, and retired segments into
// spare files.
//
// A new file is zero-filled and synced before it is used, because syncing an overwrite is about
// twice as fast as syncing a growing file. Filling costs as much as writing a segment, so it is
// done ahead of time in small steps. It also means that a full disk does not stop the log in the
// middle of a segment.
//
// For a stream of large entries, filling would double the bytes written and speed up few syncs. The
// next file is then only reserved. If small writes follow, FillAhead() fills it while it is in use.
//
// Neither benefit of filling applies to copy-on-write file systems such as btrfs and ZFS. They are
// detected when a write to a preallocated file runs out of space. From then on, space for new files
// is only reserved, which covers one write of each block, and files are not recycled.
//
// Retryable errors (see IsRetryableError) leave the log unchanged. Not thread-safe: it is used only
// on the log executor.
class SegmentFiles {
 public:
  SegmentFiles(FileSystem& files, const Options& options) : files_(files), options_(options) {}

  std::string Path(const std::string& name) const { return options_.directory + "/" + name; }

  // Takes over a ".spare" or ".new" file found in the directory, or deletes it if it is not usable
  // or not needed.
  Status Adopt(const std::string& name);
  // Turns a segment that is no longer part of the log into a spare file, or queues it for Discard()
  // if it is not needed as one. The change is durable only after SyncDirectory(), which
  // CreateSegment() calls if necessary.
  Status Retire(std::uint64_t segment, std::uint64_t bytes);
  // Frees up to `bytes` of the queued files by truncating or deleting them. This is incremental
  // because deleting a whole segment can take the file system 100 ms.
  Status Discard(std::uint64_t bytes);
  bool has_discards() const { return !discards_.empty(); }
  Status SyncDirectory();

  // Returns whether the next spare file is ready and has at least `bytes`.
  bool HasSpare(std::uint64_t bytes) const;
  // Zero-fills up to `bytes` more of the pending spare file. Starts a new one if more spares are
  // wanted.
  Status Prefill(std::uint64_t bytes);
  // Records a batch that is about to be written, to detect a stream of large entries.
  void Observe(const std::vector<RegionWrite>& batch);
  // Zero-fills a little of the newest segment beyond its data, which end at `end`, if the segment
  // was only reserved and the stream of large entries has ended. Any error is permanent.
  Status FillAhead(const Segment& active, std::uint64_t end);
  // Returns how many bytes of the pending spare file are filled.
  std::uint64_t prefilled() const { return filling_ ? filling_->filled : 0; }
  bool wants_spare() const;
  // Ensures that a spare of at least `bytes` is ready, for a write that is waiting. To save time, a
  // pending spare is finished at its current size if that is large enough.
  Status Prepare(std::uint64_t bytes);
  // Switches to copy-on-write mode after a write to a preallocated file ran out of space. Deletes
  // all spare files, because they are more useful as free space.
  void ReleasePreallocated();

  // Turns the spare from Prepare() into the segment that `header` describes, and fills in
  // header.bytes. The new name survives a power failure only after SyncDirectory().
  Result<std::shared_ptr<Segment>> CreateSegment(SegmentHeader header);

  std::size_t spares() const { return spares_.size(); }
  // These count the bytes written and the syncs made for zero-filling and for segment headers.
  std::uint64_t written_bytes() const { return written_bytes_; }
  std::uint64_t syncs() const { return syncs_; }

 private:
  struct Spare {
    std::string name;
    std::uint64_t bytes = 0;
    std::uint64_t unfilled = 0;  // This many bytes at its end are only reserved.
  };
  // A spare file that is being zero-filled.
  struct PendingSpare {
    std::string name;
    std::unique_ptr<File> file;
    std::uint64_t bytes = 0;
    std::uint64_t filled = 0;
  };

  // Creates a pending spare of size `bytes`. Fails unless the disk has `free_bytes` free.
  Status StartFilling(std::uint64_t bytes, std::uint64_t free_bytes);
  Status Fill(std::uint64_t bytes);
  bool skips_filling() const;
  // Makes the pending file the next spare without filling the rest of it.
  Status FinishUnfilled();
  void AbandonFilling();
  Status WriteHeader(const SegmentHeader& header, File* file);

  FileSystem& files_;
  const Options options_;
  std::deque<Spare> spares_;
  std::deque<Spare> discards_;  // Retired segments that still have their ".log" names.
  std::optional<PendingSpare> filling_;
  // The moving average of the bytes that a batch has in large entries.
  std::uint64_t large_bytes_per_batch_ = 0;
  // This many bytes at the end of the newest segment have not been zero-filled.
  std::uint64_t active_unfilled_ = 0;
  bool copies_on_write_ = false;
  bool has_retired_ = false;    // A segment was retired since the last directory sync.
  std::uint64_t next_new_ = 1;  // The number for the next ".new" file.
  std::uint64_t written_bytes_ = 0;
  std::uint64_t syncs_ = 0;
};

}  // namespace rutile::wal
