#pragma once

#include <string_view>

#include "base/status.h"
#include "placement/etcd/commands.h"

// Keeps clients' etcd calls from changing Rutile's own keys, which they may still read.
namespace rutile::rpc {

// Returns kFailedPrecondition if the key is reserved.
Status CheckNotReserved(std::string_view key);

// Returns an operation that skips the reserved keys, or fails if `deletion` has no others. Its
// result may have nested results.
Result<placement::EtcdOp> WithoutReservedKeys(placement::EtcdDeleteOp deletion);

}  // namespace rutile::rpc
