#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/key_range.h"

// Converts between ranges of user keys and the engine keys of their raw history, which are in the
// write CF. See docs/internals/formats/raw-history.md.
namespace rutile::codec {

// Returns the prefix of the history records of `user_key`. The mapping preserves order.
std::string RawHistoryStartKey(std::string_view user_key);
// Returns the engine key for the exclusive upper bound `user_key`. An empty bound means the end of
// all history.
std::string RawHistoryEndKey(std::string_view user_key);

// Returns the user keys that may have history records in the engine keys [begin, end), if any.
std::optional<KeyRange> UserKeysOfRawHistory(std::string_view begin, std::string_view end);

}  // namespace rutile::codec
