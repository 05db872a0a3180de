#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/repository.h"
#include "backup/work.h"

// What is done to a repository without a cluster.
namespace rutile::backup {

struct Verdict {
  std::size_t backups = 0;
  std::size_t segments = 0;
  std::uint64_t bytes = 0;
  std::vector<std::string> damage = {};  // A line each, with the backups that it concerns.
};
// Reads all that a restore would, of one backup or of all and of the archive.
Result<Verdict> Verify(Repository& repository, std::optional<std::uint64_t> only,
                       const WorkOptions& options);

struct Pruned {
  std::size_t backups = 0;
  std::size_t segments = 0;
  std::size_t files = 0;
};
// Removes all but the newest `keep` backups, which is at least one, and what only those others need
// of files and of the archive. A backup may be made meanwhile. If it is cut off, it is repeated.
Result<Pruned> Prune(Repository& repository, std::size_t keep);

}  // namespace rutile::backup
