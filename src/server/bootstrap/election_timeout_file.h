#pragma once

#include <functional>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "base/time.h"
#include "env/env.h"

// The file ELECTION_TIMEOUT holds the election timeout of the node's last process, in decimal
// milliseconds. A missing file stands for the default, and an unreadable one for the maximum.
namespace rutile::server {

// Blocks for as long as the recorded timeout exceeds `timeout`. A starting node rejects votes only
// according to its own timeout, but leases may still rely on the longer lease promises of its
// previous process. `pause` is as in Server::Process. Returns kUnavailable if `pause` asks to stop.
Status AwaitEarlierLeases(FileSystem& files, Duration timeout, const Clock& clock, Logger& logger,
                          const std::function<bool(Duration)>& pause);

// Records `timeout`. Call it after AwaitEarlierLeases() and before the node receives messages.
Status SaveElectionTimeout(FileSystem& files, Duration timeout);

}  // namespace rutile::server
