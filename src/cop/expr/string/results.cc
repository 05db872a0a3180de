#include "cop/expr/string/results.h"

#include <functional>

namespace rutile::cop {

std::optional<StringRef> RepairUtf8(Context& context, StringRef text) {
  return IsValidUtf8(text) ? text : MapCharacters(context, text, std::identity());
}

std::optional<StringRef> EncodeHex(Context& context, StringRef bytes, std::string_view digits) {
  return BuildString(context, 2 * bytes.size(), [&](char* out) {
    for (const char byte : bytes) {
      *out++ = digits[static_cast<unsigned char>(byte) / 16];
      *out++ = digits[static_cast<unsigned char>(byte) % 16];
    }
  });
}

}  // namespace rutile::cop
