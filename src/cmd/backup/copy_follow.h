#pragma once

#include <cstddef>
#include <string>

#include "base/status.h"
#include "job/posix/progress_line.h"
#include "transfer/copy/copy.h"

// The parts of `rutile copy` for --follow and --status. See docs/operations/copy.md.
namespace rutile::cmd {

// Follows the source and shows the lag, until SIGINT or SIGTERM. Then prints what the destination
// equals, and returns an error unless it has caught up.
Status RunCopyFollow(const copy::Options& options, std::size_t buffer_bytes, bool as_json,
                     job::ProgressLine& progress);

// Prints the status that a copy with --follow has recorded at `path`. It connects to no cluster.
Status PrintCopyStatus(const std::string& path, bool as_json);

}  // namespace rutile::cmd
