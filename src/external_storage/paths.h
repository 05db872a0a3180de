#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

// Checks of the paths, S3 prefixes and file names that come from requests.
namespace rutile::external {

// Returns the parts of `text` between separators, without the empty ones.
std::vector<std::string> NonEmptyParts(std::string_view text, char separator);

// Returns kInvalidArgument if `path` is longer than 4096 bytes, contains NUL, or has a component
// "." or "..". Backslashes count as separators here, as they do for some S3 servers.
Status CheckPath(std::string_view path);

// Like CheckPath(), but `name` must also be relative and not empty, and must not end with a slash.
Status CheckFileName(std::string_view name);

// If `path` is `base` or lies below it, returns the rest without a leading slash. Neither may end
// with a slash, and an empty `base` contains every path.
std::optional<std::string_view> PathBelow(std::string_view base, std::string_view path);

}  // namespace rutile::external
