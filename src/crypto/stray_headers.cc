#include "crypto/stray_headers.h"

#include <cstdint>
#include <memory>
#include <vector>

#include "crypto/keyring.h"

namespace rutile::crypto {
namespace {

// Returns whether the file had a stray header. An unreadable file is skipped: the scrubber reports
// it, and it must not keep the node from starting.
Result<bool> TruncateStrayHeader(FileSystem& disk, const std::string& path) {
  const Result<std::unique_ptr<File>> opened = disk.Open(path);
  if (!opened.ok()) return false;
  File& file = *opened.value();
  const Result<std::uint64_t> size = file.Size();
  if (!size.ok() || size.value() < 2 * Keyring::kHeaderBytes) return false;
  const std::uint64_t end = size.value() - Keyring::kHeaderBytes;
  const Result<std::string> tail = file.ReadAt(end, Keyring::kHeaderBytes);
  if (!tail.ok() || !Keyring::IsHeader(tail.value())) return false;
  RUTILE_RETURN_IF_ERROR(file.Truncate(end));
  RUTILE_RETURN_IF_ERROR(file.Sync());
  return true;
}

}  // namespace

Result<std::size_t> TruncateStrayHeaders(FileSystem& disk, const std::string& directory) {
  std::size_t repaired = 0;
  if (!disk.Exists(directory)) return repaired;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, disk.List(directory));
  const std::string prefix = directory + "/";
  for (const std::string& name : names) {
    RUTILE_ASSIGN_OR_RETURN(const bool truncated, TruncateStrayHeader(disk, prefix + name));
    if (truncated) ++repaired;
  }
  return repaired;
}

}  // namespace rutile::crypto
