#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "api/pd_http/store_caller.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "console/api/keys.h"
#include "console/api/sources.h"
#include "monitoring/history/sample.h"
#include "proto/rutile/console.pb.h"

namespace rutile::rpc::console {

inline constexpr char kGatherCall[] = "/rutile.Console/Gather";
inline constexpr Duration kGatherTimeout = Seconds(2);

// The parts that the nodes have returned for one request.
struct Gathered {
  // These decode each node's part. A malformed sample is left out.
  std::map<std::string, Json> json() const;
  std::map<std::string, std::vector<monitoring::Sample>> samples() const;

  std::map<std::string, GatherResponse> parts = {};  // The key is the node's name.
  std::vector<std::string> unreachable = {};
};

// Asks the nodes of the cluster for their parts of a view, all at once.
//
// It takes the nodes from this node's own copy of the membership, so it needs no placement leader.
// Nodes that are known to be down are not called, so they cost no time.
//
// Thread-safe. Gather() blocks for up to kGatherTimeout.
class Gatherer {
 public:
  // `sources` outlives the object.
  explicit Gatherer(const Sources& sources)
      : sources_(sources), caller_(sources.node, sources.connect) {}

  const Sources& sources() const { return sources_; }
  node::Node& node() const { return sources_.node; }
  std::uint64_t now_ms() const { return node().regions().clock().WallMillis(); }

  // Asks the stores in `only`, or all if it is empty.
  Gathered Gather(const GatherRequest& request, const std::set<StoreId>& only = {});
  Gathered Gather(GatherRequest::Part part, const std::set<StoreId>& only = {});
  // Returns Node::DescribeCluster(). That visits every region, so a result is reused for ten times
  // as long as it took, which bounds the cost however many consoles are open.
  Json DescribeCluster();

 private:
  const Sources& sources_;
  StoreCaller caller_;
  Mutex mutex_;
  std::string description_ GUARDED_BY(mutex_);
  Instant described_until_ GUARDED_BY(mutex_) = Instant::min();
};

}  // namespace rutile::rpc::console
