#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/status.h"
#include "client/txn/txn_core.h"
#include "sim/cluster/client_network.h"
#include "sim/workloads/table_rows.h"

namespace rutile::sim {

// Imports `rows` with the commit timestamp `commit` as TiDB does: for each region, it streams the
// rows to all peers and then asks the leader to ingest them. `id` must be unique to this call.
//
// It does not retry. After a failure, any part of the rows may have been imported, or still may be.
void RunTableImport(std::shared_ptr<client::TxnCore> core, ClientNetwork& network, std::string id,
                    TableRows rows, client::Timestamp commit,
                    std::function<void(const Status&)> done);

}  // namespace rutile::sim
