#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "job/work.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {

// Prints a warning if replicas were known to differ when `backup` was made.
void WarnIfDiverged(const BackupManifest& backup, const job::WorkOptions& options);

// The amount of data that Verify() checked, and the damage that it found.
struct VerifyReport {
  std::size_t backups = 0;
  std::size_t segments = 0;
  std::uint64_t bytes = 0;
  std::vector<std::string> damage = {};  // One line per problem, naming the affected backups.
  // No backup after this timestamp needs a damaged file, nor does its log. It ignores gaps.
  std::uint64_t damaged_until = 0;
};
// Reads everything that a restore would read, without a cluster. It checks the backup `only` if
// that is set, and otherwise all backups and the log backup.
//
// A gap in the log backup counts as damage, unless the log backup was merely not running and a
// later backup exists. Such a gap only causes a warning.
Result<VerifyReport> Verify(Repository& repository, std::optional<std::uint64_t> only,
                            const job::WorkOptions& options);

}  // namespace rutile::backup
