#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "client/txn/txn_core.h"

namespace rutile::rpc {
class CoprocessorCacheModel;
}

namespace rutile::sim {

// A DAG request for a range of keys, which may span regions.
struct CoprocessorRead {
  client::Timestamp at = {};
  bool must_be_latest = false;  // Reads at the isolation level RCCheckTS.
  std::string plan = {};
  KeyRange range = {};  // It must have an upper bound.
  bool is_descending = false;
  std::uint64_t page_rows = 0;                             // Zero disables paging.
  std::shared_ptr<rpc::CoprocessorCacheModel> cache = {};  // It must be set.
};

// Runs `read` as TiDB does: region by region and page by page, through its cache, resolving the
// locks that it meets. `done` receives the partial results in order. It fails with kInvalidArgument
// if a node rejects the request, and with another code if the cluster is unavailable or a lock
// outlasts the timeout.
void RunCoprocessorRead(std::shared_ptr<client::TxnCore> core, CoprocessorRead read,
                        std::function<void(const Result<std::vector<std::string>>&)> done);

// Returns the keys of a route's region, as transactions name them.
KeyRange TxnRangeOf(const client::Route& route);

}  // namespace rutile::sim
