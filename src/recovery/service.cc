#include "recovery/service.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "placement/tso/timekeeper.h"
#include "placement/tso/timestamp_lead.h"
#include "proto/rutile/recovery.pb.h"
#include "recovery/survey.h"
#include "store/repair/unsafe_recovery.h"
#include "store/store.h"

namespace rutile::recovery {
namespace {

using StepDone = UniqueFunction<void(Status)>;

// Far more than a recovery needs, and far too little to exhaust the ids.
constexpr std::uint64_t kMaxAllocatedIds = std::uint64_t{1} << 32;

// Joins concurrent operations, each of which holds a shared_ptr to it. When the last one is
// released, it calls `done` with the first error, or with OK. Thread-safe.
class Join {
 public:
  explicit Join(StepDone done) : done_(std::move(done)) {}
  Join(const Join&) = delete;
  Join& operator=(const Join&) = delete;
  ~Join() { done_(std::move(status_)); }

  void Add(const Status& status) {
    MutexLock lock(mutex_);
    if (status_.ok()) status_ = status;
  }

 private:
  StepDone done_;
  Mutex mutex_;
  Status status_;
};

// Lists the nodes that `node` knows. A node that has sent no heartbeat to this process is reported
// as disconnected for `uptime`.
void AddNodes(node::Node& node, Duration uptime, SurveyResponse* out) {
  std::set<StoreId> listed;
  const auto add = [&](const placement::StoreInfo& info, bool is_removed, Duration silent_for) {
    if (!listed.insert(info.id).second) return;
    SurveyResponse::Node* record = out->add_nodes();
    record->set_store_id(info.id.value());
    record->set_name(info.name);
    record->set_address(info.address);
    record->set_is_removed(is_removed);
    record->set_silent_ms(static_cast<std::uint64_t>(ToMilliseconds(silent_for)));
  };
  for (const placement::StoreStatus& one : node.placement().Stores(/*with_tombstones=*/true)) {
    add(one.info, one.state == placement::StoreState::kTombstone,
        one.heartbeat_age.value_or(uptime));
  }
  // A stale replica of placement does not know the nodes that joined later, but it still receives
  // their heartbeats.
  for (const placement::StoreInfo& info : node.placement().store_tracker().Reporters())
    add(info, false, uptime);
}

void AddReplica(const store::ReplicaStatus& in, SurveyResponse::Replica* out) {
  out->set_region(store::EncodeRegion(in.region));
  out->set_peer_id(in.self.value());
  for (const PeerId id : in.configuration.voters) out->add_voters(id.value());
  for (const PeerId id : in.configuration.outgoing) out->add_outgoing(id.value());
  out->set_is_member(in.configuration.IsMember(in.self));
  out->set_last_term(in.last_term.value());
  out->set_last_index(in.last.value());
  out->set_committed(in.committed.value());
  out->set_applied(in.applied.value());
  out->set_is_leader(in.role == raft::Role::kLeader);
  if (in.impaired_until) {
    out->set_is_impaired(true);
    out->set_impaired_term(in.impaired_until->term.value());
    out->set_impaired_index(in.impaired_until->index.value());
  }
  out->set_is_poisoned(!in.poisoned.empty());
  out->set_installs_snapshot(in.installs_snapshot);
}

void AddKnownRegions(node::Node& node, SurveyResponse* out) {
  out->set_has_lost_tombstones(node.store().unsafe_recovery().has_lost_tombstones());
  for (const store::Tombstone& tombstone : node.store().unsafe_recovery().Tombstones()) {
    SurveyResponse::Tombstone* added = out->add_tombstones();
    added->set_region(store::EncodeRegion(tombstone.last));
    added->set_peer_id(tombstone.peer.value());
  }
  for (const placement::Route& route : node.placement().regions().ScanRoutes("", "", 0)) {
    // A route without a leader is only the initial guess made when the cluster was bootstrapped.
    if (!route.leader) continue;
    SurveyResponse::Route* added = out->add_routes();
    added->set_region(store::EncodeRegion(route.region));
    added->set_leader_store_id(route.leader->store.value());
  }
  if (node.identity().api != codec::ApiVersion::kV2) return;
  const std::shared_ptr<const placement::State> state = node.placement().View();
  for (const auto& [id, keyspace] : state->keyspaces) {
    (*out->mutable_keyspaces())[id] = keyspace.name;
  }
}

// Records whether a leader can serve. Placement must grant a timestamp, and any other region must
// admit a linearizable read.
void Probe(node::Node& node, RegionId region, SurveyResponse::Replica* out,
           const std::shared_ptr<Join>& join) {
  if (region == store::kPlacementRegion) {
    return node.placement().tso().GetTimestamps(
        1, [out, join](const Result<placement::Timestamp>& got) { out->set_serves(got.ok()); });
  }
  node.store().CatchUp(region, [out, join](const std::optional<store::RegionError>& error) {
    out->set_serves(!error);
  });
}

void HandleSurvey(node::Node& node, Duration uptime, const SurveyRequest& request,
                  SurveyResponse* out, rpc::Done done) {
  const SurveyRequest::Detail detail = request.detail();
  store::UnsafeRecovery& unsafe_recovery = node.store().unsafe_recovery();
  const std::shared_ptr<const placement::State> state = node.placement().View();
  out->set_cluster_id(node.identity().cluster.value());
  out->set_store_id(node.identity().store.value());
  AddNodes(node, uptime, out);
  for (const StoreId store : unsafe_recovery.fence().stores()) out->add_fenced(store.value());
  out->set_is_recovering(unsafe_recovery.fence().is_recovering());
  // Read this before listing the replicas, so that zero means the list reflects every step.
  out->set_pending_steps(unsafe_recovery.pending());
  out->set_next_id(state->next_id);
  const std::uint64_t physical_ms =
      placement::ReadTimestampLead(*state->settings)
          .ToPhysical(node.placement().timekeeper().RecoveryMillis(request.wall_ms()));
  out->set_clock_ms(std::max(physical_ms, state->timestamp_bound_ms));
  if (request.wall_ms() != 0 && !node.placement().timekeeper().trusted_clock().IsWallTimeKnown()) {
    const auto [earlier, later] =
        std::minmax({node.placement().clock().MachineWallMillis(), request.wall_ms()});
    out->set_clock_doubt_ms(later - earlier);
  }
  if (detail == SurveyRequest::NODES) return done();
  AddKnownRegions(node, out);
  node.store().CollectStatus([&node, detail, out, done = std::move(done)](
                                 const std::vector<store::ReplicaStatus>& replicas) mutable {
    const auto join =
        std::make_shared<Join>([done = std::move(done)](const Status&) mutable { done(); });
    for (const store::ReplicaStatus& replica : replicas) {
      SurveyResponse::Replica* added = out->add_replicas();
      AddReplica(replica, added);
      if (detail == SurveyRequest::PROBE && added->is_leader()) {
        Probe(node, replica.region.id, added, join);
      }
    }
  });
}

// The lost leader may have granted ids and timestamps that this replica has never seen. The
// commands that skip them precede every other entry of the new term.
void TakeOverPlacement(node::Node& node, const RecoveryStepRequest::TakeOverPlacement& request,
                       StepDone done) {
  const std::shared_ptr<const placement::State> state = node.placement().View();
  const std::uint64_t skipped = std::max(request.min_next_id(), state->next_id) - state->next_id;
  std::vector<std::string> commands = {
      placement::EncodeCommand(placement::RaiseTimestampBound{request.min_timestamp_ms()}),
      placement::EncodeCommand(placement::AllocateIds{skipped})};
  store::UnsafeRecovery& unsafe_recovery = node.store().unsafe_recovery();
  for (const StoreId store : unsafe_recovery.fence().stores()) {
    std::string remove = placement::EncodeCommand(
        placement::SetStoreState{.store = store, .state = placement::StoreState::kTombstone});
    // If the cluster version is too low for this command, a later step raises it and removes the
    // store.
    if (state->cluster_version >= placement::ClusterVersionFor(remove)) {
      commands.push_back(std::move(remove));
    }
  }
  unsafe_recovery.TakeOver(store::kPlacementRegion, std::move(commands), std::move(done));
}

void RemoveFenced(node::Node& node, StepDone done) {
  const auto join = std::make_shared<Join>(std::move(done));
  for (const StoreId store : node.store().unsafe_recovery().fence().stores()) {
    node.placement().Execute(
        placement::SetStoreState{.store = store, .state = placement::StoreState::kTombstone},
        [join](const Result<std::string>& result) { join->Add(result.status()); });
  }
}

void AllocateIds(node::Node& node, std::uint64_t count, RecoveryStepResponse* out, StepDone done) {
  if (count == 0 || count > kMaxAllocatedIds) {
    return done(Status(Code::kInvalidArgument, "cannot allocate that number of ids"));
  }
  node.placement().NewIds(count,
                          [out, done = std::move(done)](const Result<std::uint64_t>& id) mutable {
                            if (id.ok()) out->set_first_id(id.value());
                            done(id.status());
                          });
}

Status ReplaceReplicas(store::UnsafeRecovery& unsafe_recovery,
                       const RecoveryStepRequest::Replacements& request) {
  for (const RecoveryStepRequest::Replacement& one : request.replicas()) {
    std::vector<store::Region> successors;
    for (const std::string& bytes : one.successors()) {
      RUTILE_ASSIGN_OR_RETURN(store::Region successor, store::DecodeRegion(bytes));
      successors.push_back(std::move(successor));
    }
    RUTILE_RETURN_IF_ERROR(unsafe_recovery.Replace(
        RegionId(one.region_id()), PeerId(one.peer_id()),
        {.conf_version = one.conf_version(), .version = one.version()}, std::move(successors)));
  }
  return {};
}

Status CheckFree(store::UnsafeRecovery& unsafe_recovery,
                 const RecoveryStepRequest::Regions& request) {
  for (const std::string& bytes : request.regions()) {
    RUTILE_ASSIGN_OR_RETURN(const store::Region region, store::DecodeRegion(bytes));
    if (unsafe_recovery.IsFree(RangeOf(region))) continue;
    return Status(Code::kUnavailable, "a replica here still has keys of a range that seemed lost");
  }
  return {};
}

Status CreateRegions(store::UnsafeRecovery& unsafe_recovery,
                     const RecoveryStepRequest::Regions& request) {
  for (const std::string& bytes : request.regions()) {
    RUTILE_ASSIGN_OR_RETURN(const store::Region region, store::DecodeRegion(bytes));
    RUTILE_RETURN_IF_ERROR(unsafe_recovery.Create(region));
  }
  return {};
}

void RunStep(node::Node& node, const RecoveryStepRequest& request, RecoveryStepResponse* out,
             StepDone done) {
  if (request.cluster_id() != node.identity().cluster.value() ||
      request.store_id() != node.identity().store.value()) {
    return done(Status(Code::kFailedPrecondition, "the step is meant for another node"));
  }
  store::UnsafeRecovery& unsafe_recovery = node.store().unsafe_recovery();
  if (!request.has_begin() && !unsafe_recovery.fence().is_recovering()) {
    return done(Status(Code::kFailedPrecondition, "no recovery has begun on this node"));
  }
  switch (request.step_case()) {
    case RecoveryStepRequest::kBegin: {
      std::set<StoreId> stores;
      for (const std::uint64_t id : request.begin().ids()) stores.emplace(id);
      return unsafe_recovery.Fence(std::move(stores), /*is_recovering=*/true, std::move(done));
    }
    case RecoveryStepRequest::kTakeOverPlacement:
      return TakeOverPlacement(node, request.take_over_placement(), std::move(done));
    case RecoveryStepRequest::kRemoveFenced: return RemoveFenced(node, std::move(done));
    case RecoveryStepRequest::kForceCommit:
      for (const std::uint64_t id : request.force_commit().ids())
        unsafe_recovery.ForceCommit(RegionId(id));
      return done({});
    case RecoveryStepRequest::kAllocateIds:
      return AllocateIds(node, request.allocate_ids(), out, std::move(done));
    case RecoveryStepRequest::kReplace:
      return done(ReplaceReplicas(unsafe_recovery, request.replace()));
    case RecoveryStepRequest::kCheckFree:
      return done(CheckFree(unsafe_recovery, request.check_free()));
    case RecoveryStepRequest::kCreate:
      return done(CreateRegions(unsafe_recovery, request.create()));
    case RecoveryStepRequest::kFinish:
      return unsafe_recovery.Fence({}, /*is_recovering=*/false, std::move(done));
    case RecoveryStepRequest::STEP_NOT_SET: break;
  }
  done(Status(Code::kInvalidArgument, "this release does not support the recovery step"));
}

}  // namespace

std::vector<placement::Member> FencedNodes(node::Node& node) {
  std::vector<placement::Member> nodes;
  for (const StoreId store : node.store().unsafe_recovery().fence().stores()) {
    if (auto member = node.placement().FindNode(store)) nodes.push_back(*std::move(member));
  }
  return nodes;
}

void RegisterRecoveryCalls(node::Node& node, rpc::Methods* methods) {
  methods->Handle<SurveyRequest, SurveyResponse>(
      kSurveyMethod, [&node, started = node.store().clock().Now()](
                         const SurveyRequest& request, SurveyResponse* response, rpc::Done done) {
        HandleSurvey(node, node.store().clock().Now() - started, request, response,
                     std::move(done));
      });
  methods->Handle<RecoveryStepRequest, RecoveryStepResponse>(
      kStepMethod,
      [&node](const RecoveryStepRequest& request, RecoveryStepResponse* response, rpc::Done done) {
        RunStep(node, request, response,
                [response, done = std::move(done)](const Status& status) mutable {
                  response->set_error(std::string(status.message()));
                  done();
                });
      });
}

}  // namespace rutile::recovery
