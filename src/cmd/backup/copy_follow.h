#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "base/status.h"
#include "job/posix/progress_line.h"
#include "transfer/copy/copy.h"
#include "transfer/copy/follow/follow_status.h"

// The parts of `rutile copy` for --follow and --status. See docs/migrate/copy.md.
namespace rutile::cmd {

// Follows the source and shows the lag, until SIGINT or SIGTERM. Then prints what the destination
// equals, and returns an error unless it has caught up.
Status RunCopyFollow(const copy::Options& options, std::size_t buffer_bytes, bool as_json,
                     job::ProgressLine& progress);

// Prints the status that a copy with --follow has recorded at `path`. It connects to no cluster.
Status PrintCopyStatus(const std::string& path, bool as_json);

// Returns a function that prints each status as a line of JSON, or shows its lag in `progress`.
std::function<void(const copy::FollowStatus&)> FollowStatusPrinter(bool as_json,
                                                                   job::ProgressLine& progress);

}  // namespace rutile::cmd
