#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "codec/keys.h"
#include "engine/kv_engine.h"
#include "store/region/region.h"

namespace rutile::store {

// One change to a region's data. The key is a user key, and the value is in its stored form.
struct Mutation {
  enum class Kind : std::uint8_t {
    kPut = 1,
    kDelete = 2,
    kDeleteRange = 3,     // Deletes [key, value).
    kCompareAndSwap = 4,  // Raw keys only. Compares the unexpired user value; see RawValue.
    // Raises the region's safe point to `value` (see safe_point.h) if it is lower. `key` is any key
    // in the region.
    kRaiseSafePoint = 5,
    // Sets the region's flashback state to `value` (see region_metadata.h). A value that begins a
    // flashback is accepted in any state. Any other must belong to the flashback in progress. `key`
    // is any key in the region.
    kSetFlashback = 6,
    // As the first mutation of a command, declares that the others belong to the flashback whose
    // start timestamp is `value`. No other writes are accepted during a flashback. `key` is any key
    // in the region.
    kFlashbackWrite = 7,
    // Ingests the staged SSTs that `value` names (see kv::IngestCommand). It is the only mutation
    // of its command. `key` is any key in the region.
    kIngest = 8,
    // Deletes the history record of the raw key `key` at the timestamp `value` (see raw_history.h).
    kDeleteRawHistory = 9,
    // Raises the region's hint epoch (see mvcc::HintEpoch) if it is zero. A binary that would not
    // keep hints true stops here. `key` is any key in the region.
    kEnableHints = 10,
    // Deletes the raw key if its stored value still ends with `value`, the expiry that has passed.
    // Change feeds and history do not report it.
    kDeleteExpired = 11,
    // These set kv::RegionMetadata's fields of the same names to `value`. `key` is any key in the
    // region.
    kSetCollectedBelow = 12,
    kSetExpiryDue = 13,
    kSetRawKeys = 14,
  };
  Kind kind = Kind::kPut;
  engine::ColumnFamily family = engine::ColumnFamily::kDefault;
  codec::RawCf raw_cf = codec::RawCf::kDefault;  // Any other value requires the default `family`.
  std::string key = {};
  std::string value = {};
  // The remaining fields are used only by kCompareAndSwap.
  std::optional<std::string> expected = {};  // A user value. Nullopt requires an absent key.
  bool swap_deletes = false;                 // If set, a match deletes the key.
};

// The payload of a client write's log entry. Either all mutations are applied or, on an epoch
// mismatch, none.
struct Command {
  RegionEpoch epoch = {};  // The epoch at proposal time. Apply checks it again.
  // The proposer's wall clock time. All replicas use it to decide which raw values have expired.
  std::uint64_t now_seconds = 0;
  std::vector<Mutation> mutations = {};
  // The TSO timestamp at which change feeds report a command whose records have none: a raw write,
  // a range deletion or an import. Zero for all others. See kv::TimestampedWrites.
  std::uint64_t timestamp = 0;
  bool is_import = false;  // REQUIRES: `timestamp` is set.

  // Returns an estimate of the encoded size.
  std::size_t size_bytes() const;
};

// docs/internals/formats/command.md describes the encoding.
std::string EncodeCommand(const Command& command);
Result<Command> DecodeCommand(std::string_view bytes);
// Returns whether an encoded command has a timestamp, or begins with a mutation that depends on the
// stored value. It decodes nothing else.
bool MayReadWhenApplied(std::string_view bytes);

// The result of applying a command, which is returned to its proposer.
struct CommandResult {
  bool swapped = false;                      // Whether a kCompareAndSwap matched.
  std::optional<std::string> previous = {};  // The unexpired value before a kCompareAndSwap.
  // The response of a state machine with its own command format, such as placement's.
  std::string payload = {};
};

}  // namespace rutile::store
