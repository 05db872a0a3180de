#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "codec/integers.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// Builds and parses the engine keys of MVCC records. See docs/internals/formats/mvcc.md. Within a
// column family, the records of one user key are adjacent and sorted newest first.

// Returns the key in the lock CF. It is also the prefix of every VersionKey() of `user_key`.
std::string LockKey(std::string_view user_key);
// Returns the key in the write CF (given a commit_ts) or in the default CF (given a start_ts).
std::string VersionKey(std::string_view user_key, Timestamp timestamp);
// Like VersionKey(), but takes the result of LockKey().
std::string VersionOfLockKey(std::string_view lock_key, Timestamp timestamp);
// Turns the result of LockKey() into a VersionKey() in place.
void AppendVersion(std::string* lock_key, Timestamp timestamp);
// Returns the exclusive upper bound of all versions of a key, given the result of LockKey().
std::string EndOfVersions(std::string_view lock_key);

// A parsed VersionKey(). `lock_key` points into the original key.
struct VersionKeyParts {
  std::string_view lock_key = {};
  Timestamp timestamp = {};
};
// Returns nullopt if the key is too short to hold a timestamp.
inline std::optional<VersionKeyParts> SplitVersionKey(std::string_view version_key) {
  if (version_key.size() <= engine::kVersionBytes) return std::nullopt;
  const std::size_t size = version_key.size() - engine::kVersionBytes;
  return VersionKeyParts{.lock_key = {version_key.data(), size},
                         .timestamp = Timestamp(~codec::DecodeBigEndian64(&version_key[size]))};
}
// The inverse of LockKey(). Returns kCorruption if `lock_key` is malformed.
Result<std::string> UserKeyOf(std::string_view lock_key);

}  // namespace rutile::mvcc
