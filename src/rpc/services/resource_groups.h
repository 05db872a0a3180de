#pragma once

#include "rpc/services/methods.h"

namespace rutile::rpc {

// Resource groups, without which TiDB runs no statement. There is one, `default`, and it has no
// limits: whoever asks gets what he asks for, from any node. Changes are refused.
void RegisterResourceGroups(Methods* methods);

}  // namespace rutile::rpc
