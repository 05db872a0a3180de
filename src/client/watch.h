#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/time.h"

namespace rutile::client {

// What a watch delivers, from when, and with which resources.
struct WatchOptions {
  KeyRange range = {};  // See KeyRange::WithPrefix().
  bool is_raw = false;
  // The watch delivers the commits above this timestamp. Zero means now. For raw keys, any other
  // value needs the cluster setting `raw-history`.
  std::uint64_t since = 0;
  bool initial = false;  // First delivers all pairs as of `since`.
  bool old_values = false;
  bool bulk_only = false;  // Leaves out all puts and deletions, which then need no memory.
  // Makes a raw watch fail without `raw-history`, instead of running without timestamps.
  bool needs_timestamps = false;
  // In API V2, `range` and all keys include the mode and keyspace prefix, so the watch can span
  // keyspaces.
  bool spans_keyspaces = false;
  // GC keeps what the watch still needs while it runs, and for this long after its process dies.
  // Zero means that the caller takes care of it.
  Duration gc_ttl = Seconds(600);
  // The memory for changes that wait for their turn. A single larger transaction fails the watch.
  // A larger backlog is sorted in an unnamed file in $TMPDIR, or else in /var/tmp.
  std::size_t max_buffer_bytes = std::size_t{256} << 20;
  // An established watch fails if a part of its range cannot be watched for this long. Until then,
  // the timeout of the client applies.
  Duration max_outage = Seconds(600);
  // `since` was computed from a time. If the cluster is younger than that and has no data of
  // another cluster, the watch starts where its history begins.
  bool is_since_a_time = false;
  // Promises that nothing writes raw keys to the cluster. A TiKV with API V1 cannot be watched
  // without this, because a feed makes its stores crash when a short raw key is put. Even then, the
  // range must exclude the keys that begin with `r`, whose commits that feed loses.
  bool assumes_no_raw_writes = false;
};

// A change of one key or of a key range.
struct Change {
  enum class Kind : std::uint8_t {
    kPut,
    kDelete,
    kDeleteRange,  // The keys [key, end_key) were deleted.
    // The keys [key, end_key) may have changed in ways that the watch cannot tell, as by an import.
    // A consumer that keeps a copy must read them again.
    kGap,
  };
  Kind kind = Kind::kPut;
  // This kGap stands only for commits that the kDeleteRange at its `last_ts` has destroyed before
  // the watch could read them. Applying that deletion makes a copy correct again.
  bool precedes_deletion = false;
  std::string key = {};
  std::string end_key = {};  // Only for the last two kinds. Empty means unbounded.
  std::string value = {};
  std::optional<std::string> old_value = {};
  // The timestamps are zero in the initial state, and for raw keys without history.
  std::uint64_t start_ts = 0;
  std::uint64_t commit_ts = 0;
  // A kDeleteRange or kGap stands for changes from `commit_ts` to this timestamp, which may be
  // above the resolved timestamp of its batch. It may be repeated, whole or in parts.
  std::uint64_t last_ts = 0;
  std::uint64_t expires_at = 0;  // For a raw key, in Unix seconds. Zero means never.
};

// The changes that a watch delivers at once, and how far it has come with them.
struct WatchBatch {
  // Whole transactions, sorted by commit_ts, start_ts and key. It may be empty.
  std::vector<Change> changes = {};
  // The changes are a part of the initial state: puts, and a kGap where it may be wrong.
  bool is_initial = false;
  // Everything up to this timestamp and nothing above it has been delivered, so it is the `since`
  // of a watch that continues here. It is zero until the initial state is complete, and for raw
  // keys without history.
  std::uint64_t resolved_ts = 0;
  // The time that the watch has spent receiving large amounts of data since the previous batch. It
  // tells a watch that is behind on a slow link from one that is stuck.
  Duration transfer_time = {};
};

// Follows the changes of a key range through splits, merges, leader changes and node failures. It
// delivers each transaction whole, once, and in commit order.
//
// Raw keys without history have no timestamps, so only the changes of each key are in order, and
// the initial state may be mixed with them. If the watch loses a part of its range, it delivers no
// empty batches until it has that part again, and then delivers a kGap for it.
//
// Thread-safe. Destroying it ends the watch, and fails a pending Next().
class Watch {
 public:
  virtual ~Watch() = default;
  // Passes the next batch to `done`, which must not block. The first batch comes once the watch is
  // established. Without changes, an empty batch comes about once a second. Only one call may be
  // pending, and each call allows GC to pass the batch before it.
  //
  // An error is final. It is kOutOfRange if GC has passed `since` or the cluster is younger,
  // kInvalidArgument if `since` is in the future or the cluster has another API version,
  // kFailedPrecondition if raw history or a permission is missing or TiKV's feed is unsafe,
  // kUnimplemented if the cluster has no change feeds yet, kResourceExhausted if a transaction
  // exceeds the buffer, kCorruption if a client has committed below a resolved timestamp, and
  // kUnavailable if a part of the range cannot be watched for too long.
  virtual void Next(std::function<void(Result<WatchBatch>)> done) = 0;
};

}  // namespace rutile::client
