#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"
#include "store/apply/command.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::kv {

// The progress of a region's flashback. See RegionFlashback.
struct FlashbackState {
  enum class Stage : std::uint8_t {
    kNone = 0,
    kBegun = 1,     // Other reads and writes are rejected. Locks may remain.
    kPrepared = 2,  // All locks in the range are rolled back.
    kFinished = 3,  // The region serves requests again.
  };
  mvcc::Timestamp start_ts = {};
  Stage stage = Stage::kNone;
  // In kFinished, the digest of the request that finished the flashback. It identifies the retry of
  // a client that lost the response.
  std::uint64_t request_digest = 0;

  bool in_progress() const { return stage == Stage::kBegun || stage == Stage::kPrepared; }
  // Returns whether a read at `at` is allowed, because the flashback cannot change its result.
  bool admits_read(mvcc::Timestamp at) const { return !in_progress() || at < start_ts; }

  friend bool operator==(const FlashbackState&, const FlashbackState&) = default;
};

// These encode a timestamp in the value of a mutation: a safe point, or the start_ts of a
// flashback. Decoding returns kCorruption for malformed input.
std::string EncodeCommandTimestamp(mvcc::Timestamp timestamp);
Result<mvcc::Timestamp> DecodeCommandTimestamp(std::string_view bytes);

// These encode the value of a mutation that sets the flashback state. Decoding returns kCorruption
// for malformed input.
std::string EncodeFlashback(const FlashbackState& state);
Result<FlashbackState> DecodeFlashback(std::string_view bytes);

// Returns the error that a command or request gets in the given flashback state, if any.
// `flashback` is the start_ts of the flashback that the command belongs to, or zero for an ordinary
// command.
std::optional<store::RegionError> CheckFlashback(const FlashbackState& state, RegionId region,
                                                 mvcc::Timestamp flashback);

// What is known about raw keys in a region's default column family. Any write that may add one
// resets it to kUnknown.
enum class RawKeys : std::uint8_t {
  kUnknown = 0,
  kChecking = 1,  // The leader is looking for them. kNone can follow only this state.
  kNone = 2,
};

// The state that is replicated with a region's data, in one record of the meta CF: its GC safe
// point (see gc/safe_point.h), its flashback state, the epoch of its last-change hints,
// and what lets a new leader skip scans for garbage.
struct RegionMetadata {
  static constexpr std::uint64_t kNeverDue = ~std::uint64_t{0};

  mvcc::Timestamp safe_point = {};
  FlashbackState flashback = {};
  mvcc::HintEpoch hint_epoch = {};
  // The next two are zero if they are unknown.
  mvcc::Timestamp collected_below = {};  // The safe point of a complete GC scan.
  // No scan for expired raw keys is needed before this Unix time. Writes with a TTL lower it.
  std::uint64_t expiry_due = 0;
  RawKeys raw_keys = RawKeys::kUnknown;

  friend bool operator==(const RegionMetadata&, const RegionMetadata&) = default;
};
std::string EncodeRegionMetadata(const RegionMetadata& metadata);
Result<RegionMetadata> DecodeRegionMetadata(std::string_view bytes);

// Returns the command that records the result of a scan of `region`, with one of the kinds of
// mutation that set a field of RegionMetadata.
store::Command ScanRecordCommand(const store::Region& region, store::Mutation::Kind kind,
                                 std::uint64_t value);

// Decodes the record at `key` in the meta CF of an engine, a snapshot or an apply batch. A missing
// record yields the default value.
template <class T>
Result<T> ReadMetaRecord(auto& source, const std::string& key,
                         Result<T> (*decode)(std::string_view)) {
  RUTILE_ASSIGN_OR_RETURN(const auto stored, source.Get(engine::ColumnFamily::kMeta, key));
  return stored ? decode(*stored) : Result<T>(T());
}

}  // namespace rutile::kv
