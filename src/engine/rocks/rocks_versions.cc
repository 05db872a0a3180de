#include "engine/rocks/rocks_versions.h"

#include <rocksdb/db.h>
#include <rocksdb/utilities/debug.h>

#include <algorithm>
#include <vector>

#include "codec/integers.h"

namespace rutile::engine {
namespace {

constexpr int kBlobIndexType = 0x11;  // RocksDB's db/dbformat.h defines the types of records.
// RocksDB copies the values that it lists, so only small ones are listed in large batches.
constexpr std::size_t kMinListedVersions = 4;
constexpr std::size_t kMaxListedVersions = 64;
constexpr std::size_t kMaxListedBytes = std::size_t{1} << 20;

std::vector<rocksdb::KeyVersion> ListVersions(const RocksColumnFamily& family,
                                              const std::string& from, const std::string& upper,
                                              std::size_t limit) {
  std::vector<rocksdb::KeyVersion> listed;
  const rocksdb::Slice first(from);
  const rocksdb::Slice last(upper);
  const rocksdb::Status status =
      upper.empty()
          ? rocksdb::GetAllKeyVersions(&family.db, family.handle, first, {}, limit, &listed)
          : rocksdb::GetAllKeyVersions(&family.db, family.handle, first, last, limit, &listed);
  if (!status.ok()) listed.clear();
  return listed;
}

StoredVersion ToStoredVersion(const rocksdb::KeyVersion& listed) {
  if (listed.type != kBlobIndexType) return {.value_bytes = listed.value.size()};
  const BlobIndex blob = BlobIndex::Decode(listed.value);
  return {.value_bytes = blob.bytes, .blob = blob};
}

}  // namespace

BlobIndex BlobIndex::Decode(std::string_view encoded) {
  codec::Reader reader(encoded);
  reader.Fixed8();  // The type of the index.
  return {.file = reader.Varint(),
          .offset = reader.Varint(),
          .bytes = reader.Varint(),
          .compression = reader.Fixed8()};
}

void ForEachStoredKey(
    const RocksColumnFamily& family, const Bounds& bounds,
    const std::function<bool(const std::string& key, std::span<const StoredVersion>)>& visit) {
  std::string from = bounds.lower;
  std::vector<StoredVersion> versions;
  for (std::size_t limit = kMinListedVersions;;) {
    const std::vector<rocksdb::KeyVersion> listed = ListVersions(family, from, bounds.upper, limit);
    const bool is_last_batch = listed.size() < limit;
    std::size_t bytes = 0;
    for (auto version = listed.begin(); version != listed.end();) {
      const std::string& key = version->user_key;
      if (!bounds.upper.empty() && key >= bounds.upper) return;
      for (versions.clear(); version != listed.end() && version->user_key == key; ++version) {
        versions.push_back(ToStoredVersion(*version));
        bytes += version->value.size();
      }
      // The last key of a full batch may have more versions, so the next batch begins with it.
      if ((version != listed.end() || is_last_batch) && !visit(key, versions)) return;
    }
    if (is_last_batch) return;
    from = listed.back().user_key;
    if (listed.front().user_key == from) {
      limit *= 2;
    } else {
      limit =
          bytes > kMaxListedBytes ? kMinListedVersions : std::min(2 * limit, kMaxListedVersions);
    }
  }
}

}  // namespace rutile::engine
