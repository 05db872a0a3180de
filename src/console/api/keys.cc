#include "console/api/keys.h"

#include <nlohmann/json.hpp>
#include <optional>

#include "base/hex.h"
#include "codec/memcomparable.h"

namespace rutile::rpc::console {

std::string KeyText(std::string_view stored) {
  // API version 1 mixes plain raw keys with encoded transactional ones, so only the bytes tell.
  std::string_view rest = stored;
  std::optional<std::string> key = codec::DecodeMemcomparable(&rest);
  if (key) key->append(rest);
  return EscapeBytes((key ? std::string_view(*key) : stored).substr(0, kMaxShownKeyBytes));
}

Json KeyJson(std::string_view stored) {
  return {{"text", KeyText(stored)}, {"hex", ToHex(stored.substr(0, kMaxShownKeyBytes))}};
}

Result<std::string> ParseKeyText(std::string_view text) {
  std::string key;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\') {
      key += text[i];
      continue;
    }
    const bool is_escape = text.substr(i + 1).starts_with('x');
    const std::optional<char> byte = is_escape ? FirstHexByte(text.substr(i + 2)) : std::nullopt;
    if (!byte) {
      return Status(Code::kInvalidArgument,
                    "a backslash in a key must begin \\xNN; write \\x5c for the backslash itself");
    }
    key += *byte;
    i += 3;
  }
  return key;
}

}  // namespace rutile::rpc::console
