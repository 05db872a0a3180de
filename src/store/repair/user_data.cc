#include "store/repair/user_data.h"

#include <algorithm>
#include <string>
#include <utility>

#include "codec/keys.h"
#include "codec/raw_history_keys.h"

namespace rutile::store {

std::vector<KeyRange> UserKeysIn(const engine::UnreadableRange& range) {
  std::vector<KeyRange> ranges;
  const auto add = [&](codec::RawCf cf) {
    const std::string first = std::max(range.begin, codec::DataKey("", cf));
    const std::string last = codec::DataEndKey("", cf);
    if (first >= range.end || first >= last) return;
    ranges.push_back({std::string(codec::UserKey(first, cf)),
                      std::string(range.end >= last ? "" : codec::UserKey(range.end, cf))});
  };
  add(codec::RawCf::kDefault);
  if (range.family == engine::ColumnFamily::kDefault)
    std::ranges::for_each(codec::kExtraRawCfs, add);
  if (range.family != engine::ColumnFamily::kWrite) return ranges;
  if (auto keys = codec::UserKeysOfRawHistory(range.begin, range.end))
    ranges.push_back(*std::move(keys));
  return ranges;
}

std::vector<DataRange> UserDataOf(const Region& region) {
  std::vector<DataRange> ranges;
  for (const engine::ColumnFamily family : engine::kAllColumnFamilies) {
    if (family == engine::ColumnFamily::kMeta) continue;
    ranges.push_back({family, codec::DataKey(region.start_key), codec::DataEndKey(region.end_key)});
  }
  ranges.push_back({engine::ColumnFamily::kWrite, codec::RawHistoryStartKey(region.start_key),
                    codec::RawHistoryEndKey(region.end_key)});
  for (const codec::RawCf cf : codec::kExtraRawCfs) {
    ranges.push_back({engine::ColumnFamily::kDefault, codec::DataKey(region.start_key, cf),
                      codec::DataEndKey(region.end_key, cf)});
  }
  return ranges;
}

}  // namespace rutile::store
