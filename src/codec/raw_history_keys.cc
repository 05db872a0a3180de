#include "codec/raw_history_keys.h"

#include "codec/keys.h"
#include "codec/memcomparable.h"

namespace rutile::codec {

std::string RawHistoryStartKey(std::string_view user_key) {
  return kRawHistoryPrefix + EncodeMemcomparable(user_key);
}

std::string RawHistoryEndKey(std::string_view user_key) {
  if (user_key.empty()) return {static_cast<char>(kRawHistoryPrefix + 1)};
  return RawHistoryStartKey(user_key);
}

std::optional<KeyRange> UserKeysOfRawHistory(std::string_view begin, std::string_view end) {
  if (begin >= RawHistoryEndKey("") || end <= RawHistoryStartKey("")) return std::nullopt;
  KeyRange keys;
  if (begin.starts_with(kRawHistoryPrefix)) {
    begin.remove_prefix(1);
    // A range that begins among the records of a key includes that key.
    const std::optional<std::string> first = DecodeMemcomparable(&begin);
    keys.lower = first ? *first : MemcomparableLowerBound(begin);
  }
  if (end.starts_with(kRawHistoryPrefix)) keys.upper = MemcomparableLowerBound(end.substr(1));
  if (keys.empty()) return std::nullopt;
  return keys;
}

}  // namespace rutile::codec
