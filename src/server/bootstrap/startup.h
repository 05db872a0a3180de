#pragma once

#include <functional>
#include <string>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "base/time.h"
#include "env/posix/file_limit.h"

namespace rutile::server {

// Raises the process's limit of open files as far as possible, and divides it between the engine
// and connections. Logs a warning if the limit is low.
Result<posix::FileShares> ReserveOpenFiles(Logger& logger);

// Blocks until the host name in `listen` resolves to this machine, since peers could not reach the
// node before that. `pause` is as in Server::Process. Returns the last lookup error if `pause` asks
// to stop.
Status AwaitOwnName(const std::string& listen, Logger& logger,
                    const std::function<bool(Duration)>& pause);

// Blocks until `has_placement` returns true. A node that has just joined cannot answer requests
// before it has received the placement snapshot. Returns kUnavailable if `pause` asks to stop.
Status AwaitPlacement(const std::function<bool()>& has_placement, const std::string& node_name,
                      Logger& logger, const std::function<bool(Duration)>& pause);

}  // namespace rutile::server
