#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "client/watch.h"
#include "env/env.h"
#include "transfer/copy/side.h"
#include "transfer/copy/state.h"

namespace rutile::copy {

struct ReplicatorOptions {
  bool is_raw = false;
  bool preserves_ttls = true;
  // A write ends with the first source transaction that reaches this size.
  std::size_t write_bytes = std::size_t{4} << 20;
  // The ranges of bulk changes are part of one atomic write if they have at most this much data.
  std::size_t atomic_range_bytes = std::size_t{16} << 20;
};

// Applies the batches of a watch to the destination.
//
// It collects whole source transactions, keeps the last change of each key, and writes them at
// once, which for transactional keys is one transaction. Before each write, it saves the timestamp
// that the write will reach. A successor, which cannot know whether that write was applied, starts
// from the checkpoint before it and makes its own first write reach at least as far. So no key ever
// returns to an older value.
//
// The feed does not name the keys that an import or a range deletion has changed, so such a range
// is compared with the source.
//
// Not thread-safe. After an error, a new Replicator must continue from the last saved position.
class Replicator {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // Records `position` durably.
    virtual Status SavePosition(const Position& position) = 0;
    // Makes later reads of the source's transactional keys use `timestamp`.
    virtual void ReadSourceAt(std::uint64_t timestamp) = 0;
    // Makes `range` of the destination equal to the source, in any number of writes.
    virtual Status CopyRange(const KeyRange& range) = 0;
    virtual Result<std::uint64_t> GetSourceTimestamp() = 0;
  };

  // The watch must start at `position.checkpoint`. The wall time of `clock` must be the source's.
  Replicator(const ReplicatorOptions& options, const Position& position, Side& source,
             Side& destination, Host& host, const Clock& clock);

  // Collects the changes of `batch`, and writes whenever it has enough.
  Status Add(client::WatchBatch batch);
  // Writes what has been collected, unless that does not yet reach as far as an earlier write.
  Status Flush();

  // The checkpoint may be ahead of the saved one.
  const Position& position() const { return position_; }

 private:
  // The last change of each key. A deletion has no pair.
  using Rows = std::map<std::string, std::optional<Pair>>;
  // A range that must be compared with the source once `last_ts` has been received.
  struct BulkChange {
    KeyRange range = {};
    std::uint64_t last_ts = 0;
  };

  void Collect(client::Change change);
  // Removes the bulk changes that are complete, and returns their ranges, merged and in order.
  std::vector<KeyRange> TakeCompleteRanges();
  // Returns what differs between the sides in `ranges`, or nullopt if they have too much data.
  Result<std::optional<Rows>> CompareRanges(const std::vector<KeyRange>& ranges);
  Status WriteWithRanges(const std::vector<KeyRange>& ranges);
  // Saves the position, and then writes and clears `rows_`.
  Status WriteRows();

  const ReplicatorOptions options_;
  Side& source_;
  Side& destination_;
  Host& host_;
  const Clock& clock_;
  Position position_;
  // The timestamp of the newest change or resolved timestamp. Between transactions, `rows_` and
  // `bulk_changes_` hold everything in (position_.checkpoint, received_].
  std::uint64_t received_;
  Rows rows_;
  std::vector<BulkChange> bulk_changes_;
  std::size_t bytes_ = 0;  // The size of the changes since the last write, with replaced ones.
};

}  // namespace rutile::copy
