#include "cop/expr/string/results.h"

namespace rutile::cop {

bool RequireUtf8(Context& context, StringRef text) {
  if (IsValidUtf8(text)) return true;
  context.Fail({.code = 1105, .message = "invalid input value: a string is not valid UTF-8"});
  return false;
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
