#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "job/cluster.h"

// Reads and changes the records in placement that the service rutile.Jobs guards.
namespace rutile::job {

using Record = std::optional<std::string>;  // It has no value if the record does not exist.

Result<Record> ReadRecord(Cluster& cluster, std::string_view key, Duration limit = Duration::max());

// Changes a record with a compare-and-swap loop. `change` may be called again with its own result,
// if a response is lost. `reason` goes into the event log. An empty one marks the renewal of a
// job's runner, which only nodes may make.
//
// Returns kUnimplemented if the cluster is TiKV or is below cluster version 8.
Status ChangeRecord(Cluster& cluster, std::string_view key, const std::string& reason,
                    const std::function<Status(Record*)>& change, Duration limit = Duration::max());

// Fails as ChangeRecord() would because of the cluster's version or the caller's rights.
Status CheckCanChangeRecords(Cluster& cluster);

}  // namespace rutile::job
