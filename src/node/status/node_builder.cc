#include "node/status/node_builder.h"

#include <algorithm>

#include "base/hex.h"
#include "codec/reserved_keys.h"
#include "node/status/listed_fences.h"
#include "node/status/restorable.h"
#include "placement/min_retention.h"

namespace rutile::node {
namespace {

constexpr std::size_t kMaxListedReplicas = 1000;

ListedFollower ListFollower(const store::Region& region, const raft::PeerStatus& peer, Index last) {
  const store::Peer* region_peer = region.FindPeer(peer.id);
  return {.peer = peer.id,
          .store = region_peer == nullptr ? StoreId() : region_peer->store,
          .state = peer.state,
          .match = peer.match,
          .next = peer.next,
          .lag = last.value() - peer.match.value(),
          .is_active = peer.active,
          .inflight = peer.inflight};
}

std::vector<ListedHotRange> ListHotRanges(const StatusInput& input) {
  std::vector<ListedHotRange> all;
  for (const schedule::HotRange& range : input.hot) {
    const std::optional<placement::Route> route = input.placement.regions().FindRoute(range.region);
    if (!route) continue;
    all.push_back({.region = range.region,
                   .start_key = EscapeBytes(route->region.start_key),
                   .end_key = EscapeBytes(route->region.end_key),
                   .reads_per_second = range.reads,
                   .writes_per_second = range.writes,
                   .bytes_per_second = range.bytes,
                   .cpus = range.cpus});
    if (!range.key) continue;
    all.back().key = EscapeBytes(*range.key);
    all.back().key_requests_per_second = range.key_requests;
  }
  return all;
}

ListedReplica ListReplica(const store::ReplicaStatus& replica) {
  const store::Region& region = replica.region;
  ListedReplica listed{.region = region.id,
                       .kind = region.id == store::kPlacementRegion ? "placement" : "keys",
                       .start_key = EscapeBytes(region.start_key),
                       .end_key = EscapeBytes(region.end_key),
                       .conf_version = region.epoch.conf_version,
                       .version = region.epoch.version,
                       .peer = replica.self,
                       .role = std::string(raft::ToString(replica.role)),
                       .is_hibernated = replica.hibernated,
                       .leader = replica.leader,
                       .term = replica.term,
                       .base = replica.base,
                       .applied = replica.applied,
                       .durable = replica.durable,
                       .committed = replica.committed,
                       .last = replica.last,
                       .applying = replica.applying,
                       .submitted = replica.submitted,
                       .first_in_memory = replica.first_resident,
                       .log_bytes_in_memory = replica.resident_bytes,
                       .log_segments = replica.log_segments,
                       .waiting_writes = replica.waiting_writes,
                       .waiting_write_bytes = replica.waiting_write_bytes,
                       .waiting_reads = replica.waiting_reads};
  for (const raft::TermRun& run : replica.terms) {
    listed.terms.push_back({.from = run.start, .term = run.term});
  }
  for (const store::Peer& peer : region.peers) {
    listed.members.push_back(
        {.peer = peer.id, .store = peer.store, .role = std::string(PeerRoleName(peer.role))});
  }
  for (const raft::PeerStatus& peer : replica.peers) {
    listed.followers.push_back(ListFollower(region, peer, replica.last));
  }
  if (replica.impaired_until) listed.impaired_until = replica.impaired_until->index;
  if (!replica.poisoned.empty()) listed.poisoned = replica.poisoned;
  if (region.pending_merge) listed.frozen_for = region.pending_merge->target;
  return listed;
}

ListedMember ListMember(const placement::StoreStatus& store) {
  ListedMember member{.store = store.info.id,
                      .name = store.info.name,
                      .address = store.info.address,
                      .tikv_version = store.info.version,
                      .rutile_version = std::string(store.RutileVersion()),
                      .commit = store.heartbeat.process_info.commit,
                      .started_ms = store.heartbeat.process_info.started_ms,
                      .is_leaving = store.state == placement::StoreState::kDecommissioning,
                      .status_address = store.heartbeat.status_address};
  if (store.clock_skew) member.clock_off_by_seconds = ToSeconds(*store.clock_skew);
  if (store.heartbeat_age) member.silent_seconds = ToSeconds(*store.heartbeat_age);
  return member;
}

bool IsImpairedOrPoisoned(const store::ReplicaStatus& replica) {
  return replica.impaired_until || !replica.poisoned.empty();
}

bool IsLaggingOrMerging(const store::ReplicaStatus& replica) {
  constexpr std::uint64_t kMaxLag = 1000;
  const auto is_lagging = [&](Index index) {
    return index.value() + kMaxLag < replica.last.value();
  };
  return replica.region.pending_merge || is_lagging(replica.applied) ||
         std::ranges::any_of(replica.peers, [&](const raft::PeerStatus& peer) {
           return !peer.active || is_lagging(peer.match);
         });
}

void AddReplicas(const StatusInput& input, NodeStatus* status) {
  const bool lists_all = input.scope.ListsAll(input.replicas.size() + input.idle.replicas);
  // Each category has its own limit, so that one cannot crowd out another.
  std::size_t broken = 0, leaderless = 0, behind = 0;
  ReplicaTotals unlisted = input.idle;
  for (const store::ReplicaStatus& replica : input.replicas) {
    const RegionId id = replica.region.id;
    if (lists_all || id == input.scope.region || id == store::kPlacementRegion ||
        (IsImpairedOrPoisoned(replica) && ++broken <= kMaxListedReplicas) ||
        (replica.leader.IsZero() && ++leaderless <= kMaxListedReplicas) ||
        (IsLaggingOrMerging(replica) && ++behind <= kMaxListedReplicas)) {
      status->replicas.push_back(ListReplica(replica));
      continue;
    }
    unlisted.Add(TotalsOf(replica));
  }
  if (unlisted.replicas > 0) status->unlisted = unlisted;
}

}  // namespace

bool StatusScope::ListsAll(std::size_t replicas) const {
  return !is_brief || replicas <= kMaxListedReplicas;
}

bool NeedsAttention(const store::ReplicaStatus& replica) {
  return IsImpairedOrPoisoned(replica) || replica.leader.IsZero() || IsLaggingOrMerging(replica);
}

ReplicaTotals TotalsOf(const store::ReplicaStatus& replica) {
  return {.replicas = 1,
          .leaders = replica.role == raft::Role::kLeader ? 1U : 0U,
          .hibernated = replica.hibernated ? 1U : 0U,
          .log_bytes = replica.resident_bytes};
}

void ReplicaTotals::Add(const ReplicaTotals& other) {
  replicas += other.replicas;
  leaders += other.leaders;
  hibernated += other.hibernated;
  log_bytes += other.log_bytes;
}

void ReplicaTotals::Subtract(const ReplicaTotals& other) {
  replicas -= other.replicas;
  leaders -= other.leaders;
  hibernated -= other.hibernated;
  log_bytes -= other.log_bytes;
}

std::string_view PeerRoleName(store::PeerRole role) {
  switch (role) {
    case store::PeerRole::kVoter: return "voter";
    case store::PeerRole::kLearner: return "learner";
    case store::PeerRole::kIncomingVoter: return "incoming";
    case store::PeerRole::kDemotingVoter: return "demoting";
    case store::PeerRole::kLeavingVoter: return "leaving";
  }
  return "";
}

NodeStatus BuildNodeStatus(const StatusInput& input) {
  const std::shared_ptr<const placement::State> state = input.placement.View();
  const std::uint64_t version = state->cluster_version;
  const bool is_newest = version >= placement::cluster_version::kNewest;
  const placement::VersionAgreement agreed = input.placement.store_tracker().AgreedVersion();
  NodeStatus status{.cluster = input.identity.cluster,
                    .store = input.identity.store,
                    .name = input.identity.name,
                    .api_version = std::string(ToString(input.identity.api)),
                    .uptime_seconds = ToSeconds(input.uptime),
                    .health = input.health,
                    .cluster_version = version,
                    .cluster_version_held_by = is_newest ? "" : agreed.held_by,
                    .is_cluster_version_on_hold = agreed.is_on_hold,
                    .hot = ListHotRanges(input),
                    .disk = {.free_bytes = input.disk.free_bytes(), .damage = input.damage},
                    .gc = {.safe_point = input.gc.safe_point.value(),
                           .waiting_regions = input.gc.waiting,
                           .records_removed = input.gc.records,
                           .records_scanned = input.gc.scanned,
                           .records_filtered = input.filtered,
                           .regions_done = input.gc.regions,
                           .regions_skipped = input.gc.skipped,
                           .regions_failed = input.gc.failures},
                    .feeds = {input.feeds_json},
                    .warnings = input.process.warnings,
                    .unsupported_calls = input.process.unsupported_calls,
                    .engine = input.engine,
                    .backups = ListRestorable(state->etcd),
                    .jobs = input.process.jobs,
                    .fences = ListFences(state->etcd.Get(codec::kFencesKey).value_or("")),
                    .min_retention_seconds = placement::MinRetentionSeconds(*state)};
  if (const auto leader = input.placement.Leader()) status.placement_leader = leader->name;
  for (const placement::StoreStatus& store : input.placement.Stores()) {
    status.members.push_back(ListMember(store));
  }
  AddReplicas(input, &status);
  if (std::string reason = input.disk.reason(); !reason.empty())
    status.disk.refuses_growth = std::move(reason);
  return status;
}

}  // namespace rutile::node
