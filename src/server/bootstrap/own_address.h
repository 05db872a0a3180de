#pragma once

#include "base/status.h"
#include "env/env.h"
#include "server/server_options.h"

// The address that a node advertises when neither --advertise nor --cluster gives one.
namespace rutile::server {

// Fills in the addresses of a node that joins: it advertises --listen, or the address by which this
// machine reaches --join.
Status CompleteJoinAddresses(ServerOptions* options);

// A restarted node advertises the address that it had before. This sets `options->advertise`
// instead if the node used to listen on that address and now listens elsewhere. An address that
// belongs to a NAT or a proxy is kept.
void FollowListenAddress(FileSystem& files, ServerOptions* options);

// Records for FollowListenAddress() whether the node listens on the address that it advertises.
// REQUIRES: both addresses are set.
Status SaveOwnAddress(FileSystem& files, const ServerOptions& options);

}  // namespace rutile::server
