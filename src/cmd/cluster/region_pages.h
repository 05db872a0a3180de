#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/time.h"
#include "cmd/client_session.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {

// Reads the routing table of a cluster page by page. Every node has the table, so this uses the
// first endpoint that responds, and works without a placement leader.
//
// Not thread-safe. All methods block.
class RegionPages {
 public:
  // `session` must outlive the object.
  RegionPages(ClientSession& session, const ClientFlags& flags)
      : session_(session),
        endpoints_(flags.EndpointList()),
        timeout_(Milliseconds(flags.timeout_ms)) {}

  Result<ListRegionsResponse> Fetch(const ListRegionsRequest& request);
  // Passes the pages that cover `range` to `on_page` in key order, until that returns false. The
  // pages are not a snapshot, so a region that merges meanwhile can appear twice.
  Status Scan(const KeyRange& range,
              const std::function<Result<bool>(const ListRegionsResponse&)>& on_page);

 private:
  ClientSession& session_;
  std::vector<std::string> endpoints_;  // Those that have failed are removed.
  const Duration timeout_;
};

}  // namespace rutile::cmd
