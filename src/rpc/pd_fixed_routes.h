#pragma once

#include "placement/placement.h"

namespace httplib {
class Server;
}

namespace rutile::rpc {

// The routes of TiKV's placement driver that have nothing to change here: what the cluster is, and
// the rules for placing regions, of which there are none. TiDB asks for these as it starts and with
// each change of a table. A rule that would have an effect is refused.
void AddPdFixedRoutes(httplib::Server& server, const placement::Placement& placement);

}  // namespace rutile::rpc
