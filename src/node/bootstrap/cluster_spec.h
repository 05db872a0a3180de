#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "placement/placement.h"
#include "store/region/region.h"

namespace rutile::node {

// The initial nodes of a cluster, or the known nodes of a running one. All founders (the initial
// nodes) get the same list, and derive the ids of the first stores, regions and peers from it.
struct ClusterSpec {
  std::vector<placement::Member> members = {};  // Sorted by name; stores are numbered from 1.
  // Parse() derives this from the list, and earlier releases used that value as the cluster's id.
  // A node replaces it with the random id that the founders agree on; see Founder.
  ClusterId id = {};
  // The id that earlier releases derived from this list, when IPv6 addresses had no brackets.
  ClusterId legacy_id = {};
  // The first user region starts with replicas on the first `replicas` members. Zero means all.
  std::size_t replicas = 0;
  codec::ApiVersion api = codec::ApiVersion::kV1;
  // False if `members` are the known nodes of a running cluster. No ids or regions are derived from
  // such a list.
  bool is_initial = true;

  // Parses "n1=host:port,n2=host:port,...". `token` distinguishes clusters with the same list.
  static Result<ClusterSpec> Parse(std::string_view list, std::string_view token,
                                   std::size_t replicas = 0,
                                   codec::ApiVersion api = codec::ApiVersion::kV1);
  // Returns the spec of a single-node cluster.
  static ClusterSpec Single(const std::string& name, const std::string& address,
                            std::string_view token, codec::ApiVersion api = codec::ApiVersion::kV1);

  // Returns the spec of a running cluster that is known to have `nodes`.
  static ClusterSpec Known(ClusterId id, codec::ApiVersion api,
                           std::vector<placement::Member> nodes);

  // These return null if there is no such member.
  const placement::Member* Find(std::string_view name) const;
  const placement::Member* Find(StoreId store) const;
  // Returns the placement group, with a peer on every member, and one region that covers all keys.
  // Returns nothing unless `is_initial` is set.
  std::vector<store::Region> InitialRegions() const;
};

}  // namespace rutile::node
