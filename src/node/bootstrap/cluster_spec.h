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

// The nodes that a cluster begins with, or those that a running cluster is known to have. All
// founders are given the same list, and the ids of stores, regions and peers follow from it.
struct ClusterSpec {
  std::vector<placement::Member> members = {};  // Sorted by name; stores are numbered from 1.
  // Parse() derives this from the list, and earlier releases used that value as the cluster's id.
  // A node replaces it with the random id that the founders agree on; see Founder.
  ClusterId id = {};
  // That of a cluster which began with this list when addresses of IPv6 had no brackets yet.
  ClusterId earlier_id = {};
  // How many of the members, in their order, the region of keys begins on; zero: all.
  std::size_t replicas = 0;
  codec::ApiVersion api = codec::ApiVersion::kV1;
  bool begins = true;  // Else nothing follows from the list.

  // "n1=host:port,n2=host:port,...". `token` tells clusters with the same list apart.
  static Result<ClusterSpec> Parse(std::string_view list, std::string_view token,
                                   std::size_t replicas = 0,
                                   codec::ApiVersion api = codec::ApiVersion::kV1);
  // One node on its own.
  static ClusterSpec Single(const std::string& name, const std::string& address,
                            std::string_view token, codec::ApiVersion api = codec::ApiVersion::kV1);

  static ClusterSpec Known(ClusterId id, codec::ApiVersion api,
                           std::vector<placement::Member> nodes);

  const placement::Member* Find(std::string_view name) const;
  const placement::Member* Find(StoreId store) const;
  // The placement group, with a peer on every member, and one region that holds all keys. None of a
  // cluster that has begun.
  std::vector<store::Region> InitialRegions() const;
};

}  // namespace rutile::node
