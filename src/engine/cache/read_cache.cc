#include "engine/cache/read_cache.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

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
          Resume(Suspend(change->family, key, change->value), version);
          continue;
        }
        [[fallthrough]];
      case WriteBatch::Kind::kDelete: family.rows.OnDelete(row, version); break;
    }
    family.ranges.OnWrite(row, end, version);
  }
}

ReadCache::Suspension ReadCache::Suspend(ColumnFamily family, std::string_view begin,
                                         std::string_view end) {
  if (family == ColumnFamily::kMeta || (!end.empty() && end <= begin)) return {};
  std::string widened(end);
  if (family == ColumnFamily::kWrite && !end.empty()) {
    // The range must cover all versions of each key that it touches. Its bounds need not have a
    // timestamp, so they are widened as if they ended in a whole one.
    begin = begin.substr(0, begin.size() - std::min(begin.size(), kVersionBytes));
    const std::size_t kept = end.size() - std::min(end.size(), kVersionBytes + 1);
    widened.replace(kept, std::string::npos, 2 * (kVersionBytes + 1), '\xff');
  }
  const auto range = std::make_shared<ChangedRange>(std::string(begin), std::move(widened));
  rows(family).Invalidate(range);
  ranges(family).BeginChange(range);
  return {.family = family, .range = range};
}

void ReadCache::Resume(const Suspension& suspension, CacheVersion version) {
  if (suspension.range == nullptr) return;
  suspension.range->visible_from = version;
  ranges(suspension.family).EndChange(suspension.range);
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
