#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "feed/events.h"
#include "kv/changes/raw_history.h"

namespace rutile::feed {

// Identifies a record of the write CF: a transactional version, or one of the raw history.
struct Version {
  Mode mode = Mode::kTransactional;
  std::string key = {};  // It is encoded like a region boundary.
  mvcc::Timestamp ts = {};
};
Result<Version> ParseVersion(std::string_view engine_key);

// Converts a change of the raw key `stored_key` to a row without timestamps.
Result<Row> RawRow(std::string_view stored_key, const kv::RawChange& change, bool is_key_encoded);

// Turns the records of a snapshot's write CF into rows. The snapshot outlives it.
class RowReader {
 public:
  RowReader(const engine::Snapshot& snapshot, RegionId region, bool are_raw_keys_encoded)
      : snapshot_(snapshot), region_(region), are_raw_keys_encoded_(are_raw_keys_encoded) {}

  // Returns nothing if the record is not a client's put or deletion, or if a range deletion has
  // removed it.
  Result<std::optional<Row>> Read(std::string_view engine_key, bool wants_old_value);

 private:
  Result<std::optional<Row>> ReadRaw(std::string_view engine_key) const;
  Result<std::optional<Row>> ReadTransactional(std::string_view engine_key, bool wants_old_value);
  // Moves the cursor to a version and returns its record, or nothing if it is gone.
  Result<std::optional<std::string>> SeekVersion(std::string_view engine_key);
  // Returns the value of the newest version behind the cursor.
  Result<std::optional<std::string>> ReadPredecessor(std::string_view lock_key);
  // Returns nothing for a deletion.
  Result<std::optional<std::string>> ValueOf(std::string_view lock_key, mvcc::Write write) const;

  const engine::Snapshot& snapshot_;
  const RegionId region_;
  const bool are_raw_keys_encoded_;
  std::unique_ptr<engine::Cursor> versions_;  // It is created on first use.
};

}  // namespace rutile::feed
