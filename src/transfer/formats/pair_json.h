#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/utf8.h"
#include "transfer/formats/pair_reader.h"

// Pairs as JSON Lines: each line is an object with the fields key, value and optionally ttl.
namespace rutile::cmd {

inline constexpr char kHexFieldSuffix[] = "_hex";

// Stores a key or value in the field `name` of `object`. A JSON string must be Unicode, so kText
// bytes that are not UTF-8 are stored as hexadecimal digits in `name`_hex.
template <class Json>
void SetBytesField(Json& object, const std::string& name, TextFormat format,
                   std::string_view bytes) {
  if (format == TextFormat::kText && !IsValidUtf8(bytes)) {
    object[name + kHexFieldSuffix] = FormatBytes(TextFormat::kHex, bytes);
  } else {
    object[name] = FormatBytes(format, bytes);
  }
}

// Returns the line for a pair, without a line ending.
std::string FormatPairJson(const PairLayout& layout, const PairWithTtl& entry);

// Returns the line for the result of a compare-and-swap.
std::string FormatSwapJson(TextFormat format, bool swapped,
                           const std::optional<std::string>& previous);

// Opens `path`, or stdin if it is "-". An unknown field is an error, because it would be dropped.
Result<std::unique_ptr<PairReader>> OpenPairJson(const std::string& path, const PairLayout& layout);

}  // namespace rutile::cmd
