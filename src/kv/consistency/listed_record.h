#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "codec/api_version.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::kv {

// One record of a replica, summarized so that an operator can compare it with the other replicas'.
struct ListedRecord {
  static constexpr std::size_t kMaxPrefixBytes = 64;

  std::size_t range = 0;  // An index into the region's data ranges.
  engine::ColumnFamily family = engine::ColumnFamily::kDefault;
  std::string key = {};      // The engine's key.
  std::uint64_t digest = 0;  // It covers the whole stored value.
  std::string prefix = {};   // The start of the user's value.
  std::uint64_t bytes = 0;   // The size of the user's value.
  std::string detail = {};   // What else the record says, such as an expiry or a deletion.
};

// Summarizes a record. Of metadata it keeps only the digest, because placement's holds secrets.
ListedRecord ListRecord(std::size_t range, engine::ColumnFamily family, std::string_view key,
                        std::string_view value);

// A record's key in the terms of its user.
struct RecordName {
  std::string_view kind = {};  // docs/operate/troubleshooting.md lists the kinds.
  std::string key = {};        // It has no keyspace prefix.
  std::optional<std::uint32_t> keyspace = {};
  mvcc::Timestamp timestamp = {};
};

// A key that is malformed is returned as it is stored.
RecordName NameRecord(const ListedRecord& record, codec::ApiVersion api);

}  // namespace rutile::kv
