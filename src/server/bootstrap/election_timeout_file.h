#pragma once

#include <functional>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "base/time.h"
#include "env/env.h"

// The file ELECTION_TIMEOUT holds the election timeout of the node's last process, in decimal
// milliseconds. A missing file stands for the default, and an unreadable one for the maximum.
namespace rutile::server {

// Blocks for as long as the recorded timeout exceeds `timeout`. A starting node refuses votes only
// according to its own timeout, but leases may still rely on the longer promises of its previous
// process. `pause` is as in Server::Process; returns kUnavailable if that asks to stop.
Status AwaitEarlierPromises(FileSystem& files, Duration timeout, const Clock& clock, Logger& logger,
                            const std::function<bool(Duration)>& pause);

// Records `timeout`. Call it after AwaitEarlierPromises() and before the node takes messages.
Status SaveElectionTimeout(FileSystem& files, Duration timeout);

}  // namespace rutile::server
