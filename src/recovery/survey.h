#pragma once

#include <cstdint>
#include <map>
#include <optional>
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
  Duration silent_for = {};  // The time since its last heartbeat.
};

// The state of one replica on a surveyed node.
struct ReplicaState {
  store::Region region = {};  // The applied descriptor. It has no peers while uninitialized.
  PeerId self = {};
  // The newest configuration in the log, which is the one that elections use.
  std::vector<PeerId> voters = {};
  // The outgoing voters. Empty unless the configuration is joint.
  std::vector<PeerId> outgoing = {};
  bool is_member = true;  // Whether that configuration contains this peer.
  LogId last = {};
  Index committed = {};
  Index applied = {};
  bool is_leader = false;
  bool is_impaired = false;  // It has lost acknowledged entries and does not campaign.
  // An impaired replica votes for a log that has reached this id. It is absent if the node runs an
  // earlier release, whose impaired replicas never vote.
  std::optional<LogId> impaired_until = {};
  bool is_poisoned = false;  // It has stopped because of a broken invariant.
  bool installs_snapshot = false;
  bool serves = false;  // A probe has confirmed this leader with a quorum.
};

// An entry in a node's routing table.
struct RouteState {
  store::Region region = {};
  StoreId leader = {};
};

// One node's view of its replicas and of the cluster. proto/rutile/recovery.proto describes the
// fields.
struct NodeSurvey {
  ClusterId cluster = {};
  StoreId store = {};
  std::vector<NodeRecord> nodes = {};
  std::set<StoreId> fenced = {};
  bool is_recovering = false;
  std::uint64_t pending_steps = 0;
  std::uint64_t next_id = 0;
  std::uint64_t clock_ms = 0;
  Duration clock_doubt = {};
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
