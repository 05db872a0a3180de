#pragma once

#include <cstddef>
#include <string>

#include "base/status.h"

namespace rutile::posix {

// Returns whether `path` can be read repeatedly, unlike a pipe from the shell's <(...).
bool IsRegularFile(const std::string& path);

// This is far more than any file with settings, keys or certificates has.
inline constexpr std::size_t kMaxSmallFileBytes = std::size_t{16} << 20;

// Reads a whole file that the user has named, or standard input if `path` is "-". On failure,
// including when `path` is a directory, returns kInvalidArgument with the path and the reason.
Result<std::string> ReadFile(const std::string& path, std::size_t max_bytes = kMaxSmallFileBytes);

// Like ReadFile(), but decodes a text file as TextLines does. The result is UTF-8, and every line
// ends with LF. It fails above kMaxSmallFileBytes.
Result<std::string> ReadText(const std::string& path);

}  // namespace rutile::posix
