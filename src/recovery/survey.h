#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/status.h"
#include "base/time.h"
#include "store/region/region.h"
#include "store/region/tombstone.h"

namespace rutile::recovery {

// A node of the cluster, as another node knows it.
struct NodeRecord {
  StoreId store = {};
  std::string name = {};
  std::string address = {};
  bool is_removed = false;
  Duration silent_for = {};
};

struct ReplicaState {
  store::Region region = {};  // As applied. It has no peers if the replica has no data yet.
  PeerId self = {};
  // The newest configuration in the log, which is the one that elections use.
  std::vector<PeerId> voters = {};
  std::vector<PeerId> outgoing = {};
  bool is_member = true;  // Whether that configuration contains this peer.
  LogId last = {};
  Index committed = {};
  Index applied = {};
  bool is_leader = false;
  bool is_impaired = false;
  bool is_poisoned = false;
  bool installs_snapshot = false;
  bool serves = false;  // A probe has confirmed this leader with a quorum.
};

struct RouteState {
  store::Region region = {};
  StoreId leader = {};
};

// What one node has and knows. proto/rutile/recovery.proto describes the fields.
struct NodeSurvey {
  ClusterId cluster = {};
  StoreId store = {};
  std::vector<NodeRecord> nodes = {};
  std::set<StoreId> fenced = {};
  bool is_recovering = false;
  std::uint64_t pending_steps = 0;
  std::uint64_t next_id = 0;
  std::uint64_t clock_ms = 0;
  std::vector<ReplicaState> replicas = {};
  std::vector<store::Tombstone> tombstones = {};
  bool has_lost_tombstones = false;
  std::vector<RouteState> routes = {};
  std::map<std::uint32_t, std::string> keyspaces = {};
};

// Decodes a SurveyResponse.
Result<NodeSurvey> DecodeSurvey(std::string_view bytes);

inline KeyRange RangeOf(const store::Region& region) { return {region.start_key, region.end_key}; }

}  // namespace rutile::recovery
