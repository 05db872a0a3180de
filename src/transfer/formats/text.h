#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::cmd {

// The encoding of keys and values on the command line and in a command's output.
enum class TextFormat {
  kText,     // The bytes are used unchanged.
  kHex,      // Each byte is two hexadecimal digits.
  kEscaped,  // Printable ASCII is unchanged, a backslash is \\ and any other byte is \xNN.
};

// Parses the value of --format: "text", "hex" or "escaped".
Result<TextFormat> ParseTextFormat(std::string_view name);
// Decodes `text`. On malformed input, returns kInvalidArgument with the position of the error.
Result<std::string> ParseBytes(TextFormat format, std::string_view text);
std::string FormatBytes(TextFormat format, std::string_view bytes);
// The same without control characters, so that they cannot forge a column or a line. Text keeps its
// UTF-8, and can be parsed as TextFormat::kEscaped.
std::string FormatColumn(TextFormat format, std::string_view bytes);

// Returns the length of a line that holds the largest key and value.
std::size_t MaxLineBytes(TextFormat format);

}  // namespace rutile::cmd
