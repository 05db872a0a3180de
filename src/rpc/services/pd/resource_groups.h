#pragma once

#include "rpc/services/methods.h"
#include "rpc/services/unsupported_calls.h"

namespace rutile::rpc {

// Resource groups, without which TiDB runs no statement. There is one, `default`, and it has no
// limits: whoever asks gets what he asks for, from any node. Changes are refused.
// Attempts to change groups are recorded in `unsupported`, which may be null.
void RegisterResourceGroups(Methods* methods, UnsupportedCalls* unsupported = nullptr);

}  // namespace rutile::rpc
