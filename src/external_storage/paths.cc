#include "external_storage/paths.h"

#include <algorithm>
#include <cstddef>

#include "base/printable.h"
#include "base/text.h"

namespace rutile::external {
namespace {

constexpr std::size_t kMaxPathBytes = 4096;

Status BadPath(std::string_view path, const char* why) {
  return Status(Code::kInvalidArgument, "the path '" + Printable(path) + "' " + why);
}

}  // namespace

std::vector<std::string> NonEmptyParts(std::string_view text, char separator) {
  std::vector<std::string> parts;
  while (!text.empty()) {
    if (const auto part = TakeField(&text, separator); !part.empty()) parts.emplace_back(part);
  }
  return parts;
}

Status CheckPath(std::string_view path) {
  if (path.size() > kMaxPathBytes) return BadPath(path, "must not be longer than 4096 bytes");
  if (path.find('\0') != std::string_view::npos) return BadPath(path, "must not contain NUL");
  std::string slashed(path);
  std::ranges::replace(slashed, '\\', '/');
  for (const std::string& part : NonEmptyParts(slashed, '/')) {
    if (part == "." || part == "..") return BadPath(path, "must not contain '.' or '..'");
  }
  return {};
}

Status CheckFileName(std::string_view name) {
  if (name.empty() || name.starts_with('/') || name.ends_with('/')) {
    return BadPath(name, "must be the name of a file, relative to the storage");
  }
  return CheckPath(name);
}

std::optional<std::string_view> PathBelow(std::string_view base, std::string_view path) {
  if (!path.starts_with(base)) return std::nullopt;
  path.remove_prefix(base.size());
  if (path.starts_with('/')) return path.substr(1);
  if (path.empty() || base.empty()) return path;
  return std::nullopt;
}

}  // namespace rutile::external
