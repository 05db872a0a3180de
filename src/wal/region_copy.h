#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/log_slice.h"
#include "base/status.h"
#include "env/env.h"
#include "wal/wal.h"

// Exports one region's log from a WAL and imports it into another.
// docs/internals/formats/region-log.md describes the exported file. The node must be stopped, and
// the caller must hold the data directory's lock.
namespace rutile::wal {

// A complete copy of one region's log and state.
struct RegionCopy {
  RegionId region = {};
  PeerId peer = {};
  // The term and truncation epoch of the newest write token, as in RegionWrite.
  Term mark_term = {};
  std::uint64_t mark_epoch = 0;
  LogSlice slice = {};  // All entries. slice.prev is the log's base.
  std::string state = {};

  friend bool operator==(const RegionCopy& a, const RegionCopy& b) {
    return a.region == b.region && a.peer == b.peer && a.mark_term == b.mark_term &&
           a.mark_epoch == b.mark_epoch && a.slice.prev == b.slice.prev &&
           a.slice.entries == b.slice.entries && a.state == b.state;
  }
};

std::string EncodeRegionCopy(const RegionCopy& copy);
// Returns kCorruption if the bytes are corrupt, and kFailedPrecondition if a newer version wrote
// them. Both errors include the offset and a remedy.
Result<RegionCopy> DecodeRegionCopy(std::string_view bytes);

// The limit on a copy's total payload. An import must fit into one batch to be atomic.
constexpr std::size_t kMaxCopyBytes = std::size_t{1} << 30;

// Reads the region's log without modifying anything. Returns kNotFound if the region is unknown,
// and kResourceExhausted if it exceeds kMaxCopyBytes. Damage anywhere in the WAL is an error,
// because a lost batch may have belonged to this region.
Result<RegionCopy> CopyRegion(FileSystem& files, const std::string& directory, RegionId region);

// Durably and atomically writes `copy` into the log in `options.directory`. If the log already has
// the region and `replace` is false, returns kAlreadyExists and changes nothing. Replacing a log
// can make the replica forget acknowledged entries and votes.
Status ImportRegion(FileSystem& files, const Options& options, const RegionCopy& copy,
                    bool replace);
// Returns the error with which ImportRegion() would reject `copy`. It only reads.
Status CheckImport(FileSystem& files, const Options& options, const RegionCopy& copy, bool replace);

}  // namespace rutile::wal
