#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/br/backup/backup_spec.h"
#include "api/br/backup/piece_writer.h"
#include "base/key_range.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/reader.h"

namespace rutile::br {

// Reads what a backup holds of one key range, a piece at a time, without filling the block cache.
//
// A full transactional backup holds each key's newest version at the end_version, unless that is a
// deletion. An incremental one holds that version, even a deletion, if it is newer than the
// start_version. The scanner ignores locks; see FindBlockingLocks(). A raw backup holds the pairs
// that have not expired.
//
// Not thread-safe. The snapshot and the spec outlive it.
class RangeScanner {
 public:
  // `keys` are user keys. `now_seconds` is the Unix time that decides which raw pairs have expired.
  // `hint_epoch` is that of the keys' region in the snapshot.
  static std::unique_ptr<RangeScanner> Create(const engine::Snapshot& snapshot,
                                              const BackupSpec& spec, const KeyRange& keys,
                                              std::uint64_t now_seconds,
                                              mvcc::HintEpoch hint_epoch);
  virtual ~RangeScanner() = default;

  // Adds pairs until `piece` is full. Returns the key at which the next piece starts, or nullopt at
  // the end of the range. It polls `is_canceled`, and fails with kUnavailable if that returns true.
  // Malformed or missing records yield kFailedPrecondition, and only a damaged SST kCorruption.
  virtual Result<std::optional<std::string>> Fill(PieceWriter& piece,
                                                  const std::function<bool()>& is_canceled) = 0;
};

// Returns the first `limit` locks in `keys` that block a read of `view`.
Result<std::vector<mvcc::KeyIsLocked>> FindBlockingLocks(const engine::Snapshot& snapshot,
                                                         const KeyRange& keys,
                                                         const mvcc::View& view, std::size_t limit);

}  // namespace rutile::br
