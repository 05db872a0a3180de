#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::kv {

// Changes of a key range that leave no versions for a change feed to find.
struct BulkChange {
  enum class Kind : std::uint8_t {
    kUnknown = 0,  // Several changes were combined to bound the list.
    kDeleteRange = 1,
    kImport = 2,
  };
  Kind kind = Kind::kUnknown;
  // These say which keys have changed. Only kUnknown may have both.
  bool is_raw = false;
  bool is_transactional = false;
  KeyRange range = {};  // It is encoded like region boundaries.
  // The timestamps of the first and the last command. They are equal for kDeleteRange.
  mvcc::Timestamp first_ts = {};
  mvcc::Timestamp last_ts = {};

  friend bool operator==(const BulkChange&, const BulkChange&) = default;
};

// Says what a region's versions do not tell about its past. It is replicated with the region's
// data under codec::HistoryMetadataKey(), and follows the keys through splits and merges.
struct HistoryMetadata {
  // The raw history has every write above this timestamp. It is zero if the region's last raw
  // write had no timestamp, or if history was never on.
  mvcc::Timestamp raw_since = {};
  std::vector<BulkChange> bulk_changes = {};  // The list is bounded and sorted by `last_ts`.

  friend bool operator==(const HistoryMetadata&, const HistoryMetadata&) = default;
};
std::string EncodeHistoryMetadata(const HistoryMetadata& metadata);
Result<HistoryMetadata> DecodeHistoryMetadata(std::string_view bytes);
// Returns an empty value if the region has no such record.
Result<HistoryMetadata> ReadHistoryMetadata(const engine::Snapshot& snapshot, RegionId region);

}  // namespace rutile::kv
