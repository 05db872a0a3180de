#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"
#include "store/apply/state_machine.h"

// The history of raw keys. While the setting `raw-history` is on, each raw write has a timestamp,
// and applying it adds one record per key to the write CF, outside the data keys:
//
//   'h' + memcomparable(stored key) + u64be(~timestamp)
//
// A record is self-contained, so reads never use the history, and GC drops every record at or below
// the region's safe point. All keys here are in stored form, like region boundaries.
namespace rutile::kv {

// What one write did to a raw key. Both values are in stored form; see RawValue.
struct RawChange {
  std::optional<std::string> value = {};      // Nullopt for a deletion.
  std::optional<std::string> old_value = {};  // Nullopt if the key was absent or had expired.

  friend bool operator==(const RawChange&, const RawChange&) = default;
};
std::string EncodeRawChange(const RawChange& change);
Result<RawChange> DecodeRawChange(std::string_view bytes);

// Returns the engine key of a record.
std::string RawHistoryKey(std::string_view key, mvcc::Timestamp timestamp);
struct RawHistoryKeyParts {
  std::string key = {};
  mvcc::Timestamp timestamp = {};
};
// The inverse of RawHistoryKey(). Returns kCorruption for a malformed key.
Result<RawHistoryKeyParts> SplitRawHistoryKey(std::string_view engine_key);
// Returns the engine keys of all records of the keys in `range`. `upper` is never empty.
engine::Bounds RawHistoryBounds(const KeyRange& range);

// Returns whether `command` is a client's write of raw keys: not an import, and with only puts,
// deletions, compare-and-swaps and range deletions in the default CF.
bool IsRawWrite(const store::Command& command);

struct RawKeyChange {
  std::string key = {};
  RawChange change = {};
};
// Returns what the raw write `command` is about to do, with one element for each key. A
// compare-and-swap that does not match and a range deletion yield none. Neither does a key whose
// read has failed, if `on_unreadable` returns OK for it.
using OnUnreadableKey = std::function<Status(const std::string& key, Status error)>;
Result<std::vector<RawKeyChange>> RawChangesOf(const store::Command& command,
                                               store::ApplyBatch& batch,
                                               const OnUnreadableKey& on_unreadable);

}  // namespace rutile::kv
