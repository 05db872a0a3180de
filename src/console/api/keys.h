#pragma once

#include <cstddef>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "base/status.h"

// Converts keys to and from the forms in which the console shows them.
namespace rutile::rpc::console {

using Json = nlohmann::ordered_json;

inline constexpr std::size_t kMaxShownKeyBytes = 256;

// Returns a key that is encoded like a region boundary as printable ASCII, in the form in which a
// client sends it.
std::string KeyText(std::string_view stored);
// Returns the text and the hexadecimal digits of such a key.
Json KeyJson(std::string_view stored);
// Reverses the escapes of KeyText().
Result<std::string> ParseKeyText(std::string_view text);

}  // namespace rutile::rpc::console
