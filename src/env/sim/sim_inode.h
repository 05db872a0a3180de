#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"

namespace rutile::sim {

// How much unsynced data a power failure loses.
enum class Loss : std::uint8_t {
  kNone,     // Nothing is lost: the page cache was written back in time.
  kAll,      // All unsynced changes are lost.
  kSuffix,   // A prefix of the changes survives, with part of the next one.
  kScatter,  // Any subset of the sectors survives, because a disk reorders writes.
  kAny,      // One of the above is chosen at random.
};

// The contents of one simulated file. It keeps the version that processes see, the durable version,
// and the unsynced changes between the two. Not thread-safe.
class SimInode {
 public:
  explicit SimInode(std::size_t sector_bytes) : sector_bytes_(sector_bytes) {}

  const std::string& contents() const { return contents_; }
  // Returns the end of the written data. The file is longer if a truncation has extended it.
  std::uint64_t written_end() const { return written_end_; }

  void Write(std::uint64_t offset, std::string_view data);
  void Truncate(std::uint64_t size);
  // Makes all changes so far durable.
  void Sync();
  // Simulates a failed sync. Some changes reach the disk and the others never will, although
  // processes still see them and the next sync succeeds. Linux treats pages that it could not write
  // this way (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
  void FailSync(Random& random);
  // Resets the file to what survives a power failure. `loss` must not be kAny.
  void CutPower(Loss loss, Random& random);
  // Flips a bit both on disk and in the page cache. Requires bit / 8 < contents().size().
  void FlipBit(std::uint64_t bit);

 private:
  // A write, or a truncation to `offset`, that a power failure may undo.
  struct Change {
    std::uint64_t offset = 0;
    std::string data = {};
    bool is_truncation = false;
  };

  static void Apply(const Change& change, std::string* contents);
  // Makes a random subset of the change's sectors durable.
  void ApplyPartly(const Change& change, Random& random);

  const std::size_t sector_bytes_;
  std::string contents_;
  std::string durable_;
  std::uint64_t written_end_ = 0;
  std::vector<Change> changes_;  // The unsynced changes, in order.
  // Set after a failed sync, when contents_ and durable_ may differ even if changes_ is empty.
  bool has_failed_sync_ = false;
};

}  // namespace rutile::sim
