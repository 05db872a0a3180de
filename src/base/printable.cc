#include "base/printable.h"

#include <cstdint>

#include "base/hex.h"
#include "base/utf8.h"

namespace rutile {

std::string Printable(std::string_view text, std::size_t max_bytes) {
  constexpr std::string_view kEllipsis = "...";
  std::string out;
  std::size_t truncated_size = 0;  // The last boundary after which the ellipsis still fits.
  while (!text.empty()) {
    const Utf8Character first = FirstCharacter(text);
    const std::uint32_t code = first.code_point;
    const bool is_kept = first.is_valid() && code >= 0x20 && (code < 0x7F || code >= 0xA0);
    const std::string_view bytes = text.substr(0, is_kept ? first.size : 1);
    out += is_kept ? std::string(bytes) : EscapeBytes(bytes);
    text.remove_prefix(bytes.size());
    if (out.size() > max_bytes) return out.substr(0, truncated_size).append(kEllipsis);
    if (out.size() + kEllipsis.size() <= max_bytes) truncated_size = out.size();
  }
  return out;
}

Status CheckPrintable(std::string_view what, std::string_view text, std::size_t max_bytes) {
  const std::string shown = Printable(text, max_bytes);
  if (shown == text) return {};
  const std::string why = text.size() > max_bytes
                              ? "has " + std::to_string(text.size()) + " bytes; the limit is " +
                                    std::to_string(max_bytes)
                              : "must be valid UTF-8 without control characters";
  return Status(Code::kInvalidArgument, std::string(what) + " '" + shown + "' " + why);
}

}  // namespace rutile
