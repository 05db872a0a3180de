#include "engine/cache/read_cache.h"

#include <string>
#include <string_view>

namespace rutile::engine {
namespace {

// In kWrite, a change affects the cached records of all versions of its key. They may include an
// old version that the compaction filter has dropped, which must not outlive a newer one.
std::string_view RowOf(ColumnFamily family, std::string_view key) {
  const bool has_version = family == ColumnFamily::kWrite && key.size() >= kVersionBytes;
  return has_version ? key.substr(0, key.size() - kVersionBytes) : key;
}

// Sets `*end` to the first key after the row of `key`.
void AssignEndOfRow(ColumnFamily family, std::string_view key, std::string* end) {
  end->assign(RowOf(family, key)).resize(key.size(), '\xff');
  end->push_back('\0');
}

}  // namespace

void ReadCache::OnStored(Changes changes, CacheVersion version) {
  std::string end;
  for (const WriteBatch::Change* change : changes) {
    if (change->family == ColumnFamily::kMeta) continue;
    Family& family = Of(change->family);
    if (family.suspensions > 0) continue;
    const std::string_view key = change->key;
    const std::string_view row = RowOf(change->family, key);
    AssignEndOfRow(change->family, key, &end);
    switch (change->kind) {
      case WriteBatch::Kind::kPut:
        // A key that is too short to have a version is no row of kWrite.
        if (change->family == ColumnFamily::kWrite && row.size() == key.size()) break;
        family.rows.OnPut(row, version, key.substr(row.size()), change->value);
        break;
      case WriteBatch::Kind::kDeleteRange:
        // GC deletes the versions of one key as a range.
        if (change->value != end || row.size() == key.size()) {
          OnRangeDeleted(*change, version);
          continue;
        }
        [[fallthrough]];
      case WriteBatch::Kind::kDelete: family.rows.OnDelete(row, version); break;
    }
    family.ranges.OnWrite(row, end, version);
  }
}

void ReadCache::OnRangeDeleted(const WriteBatch::Change& range, CacheVersion version) {
  if (!range.value.empty() && range.value <= range.key) return;
  Family& family = Of(range.family);
  // Rows are not ordered, so all of them go, including those that this round has updated.
  family.rows.SetOldestVersion(version + 1);
  if (range.value.empty()) return family.ranges.SetOldestVersion(version);
  std::string end;
  AssignEndOfRow(range.family, range.value, &end);
  family.ranges.OnWrite(RowOf(range.family, range.key), end, version);
}

void ReadCache::Suspend(ColumnFamily family) {
  if (family == ColumnFamily::kMeta || ++Of(family).suspensions > 1) return;
  rows(family).SetOldestVersion(kNoCacheVersion);
  ranges(family).SetOldestVersion(kNoCacheVersion);
}

void ReadCache::Resume(ColumnFamily family, CacheVersion version) {
  if (family == ColumnFamily::kMeta || --Of(family).suspensions > 0) return;
  rows(family).SetOldestVersion(version);
  ranges(family).SetOldestVersion(version);
}

void ReadCache::Trim() {
  budget_.Settle();
  for (Family& family : families_) {
    family.rows.Trim();
    family.ranges.Trim();
  }
  budget_.Settle();
}

}  // namespace rutile::engine
