#pragma once

#include "rpc/dispatch/methods.h"
#include "rpc/dispatch/unsupported_calls.h"

namespace rutile::rpc {

// Registers the ResourceManager service, without which TiDB runs no statement. There is only the
// group `default`, and it has no limits: any node grants every token request in full. Attempts to
// change groups are rejected and recorded in `unsupported`, which may be null.
void RegisterResourceGroups(Methods* methods, UnsupportedCalls* unsupported = nullptr);

}  // namespace rutile::rpc
