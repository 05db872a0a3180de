#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/repository/repository.h"
#include "backup/work.h"

namespace rutile::backup {

struct Verdict {
  std::size_t backups = 0;
  std::size_t segments = 0;
  std::uint64_t bytes = 0;
  std::vector<std::string> damage = {};  // A line each, with the backups that it concerns.
};
// Reads all that a restore would, of one backup or of all and of the archive, and needs no cluster.
// A gap in the log backup is damage, unless the log backup was merely not running and a later
// backup exists. Such a gap is only noted.
Result<Verdict> Verify(Repository& repository, std::optional<std::uint64_t> only,
                       const WorkOptions& options);

}  // namespace rutile::backup
