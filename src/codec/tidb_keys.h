#pragma once

#include <cstdint>
#include <string_view>

#include "codec/integers.h"
#include "codec/memcomparable.h"

// What BR's log backup must know about the keys of TiDB.
namespace rutile::codec {

// The etcd key of a task is this prefix and its name.
inline constexpr std::string_view kLogBackupTaskPrefix = "/tidb/br-stream/info/";

inline bool IsSchemaKey(std::string_view user_key) { return user_key.starts_with('m'); }

// Returns zero for a key that belongs to no table.
inline std::int64_t TableIdOfKey(std::string_view user_key) {
  if (user_key.size() <= sizeof(std::int64_t) || !user_key.starts_with('t')) return 0;
  return static_cast<std::int64_t>(DecodeBigEndian64(&user_key[1]) ^ (std::uint64_t{1} << 63));
}

// Returns whether a raw put to the column family `cf` is how BR restores a version of a schema key.
// Its key is encoded and has a timestamp, and TiDB has encoded a name within it once more.
inline bool IsSchemaVersion(std::string_view cf, std::string_view key) {
  if (!IsSchemaKey(key) || (cf != "default" && cf != "write")) return false;
  const auto user_key = DecodeMemcomparable(&key);
  if (!user_key || !IsSchemaKey(*user_key) || key.size() != sizeof(std::uint64_t)) return false;
  std::string_view name = std::string_view(*user_key).substr(1);
  return DecodeMemcomparable(&name).has_value();
}

}  // namespace rutile::codec
