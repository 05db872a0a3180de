#include "recovery/survey.h"

#include <utility>

#include "proto/rutile/recovery.pb.h"

namespace rutile::recovery {
namespace {

Result<ReplicaState> DecodeReplica(const SurveyResponse::Replica& in) {
  ReplicaState replica{.self = PeerId(in.peer_id()),
                       .is_member = in.is_member(),
                       .last = {Term(in.last_term()), Index(in.last_index())},
                       .committed = Index(in.committed()),
                       .applied = Index(in.applied()),
                       .is_leader = in.is_leader(),
                       .is_impaired = in.is_impaired(),
                       .is_poisoned = in.is_poisoned(),
                       .installs_snapshot = in.installs_snapshot(),
                       .serves = in.serves()};
  if (in.impaired_index() != 0) {
    replica.impaired_until = LogId{Term(in.impaired_term()), Index(in.impaired_index())};
  }
  RUTILE_ASSIGN_OR_RETURN(replica.region, store::DecodeRegion(in.region()));
  for (const std::uint64_t id : in.voters()) replica.voters.emplace_back(id);
  for (const std::uint64_t id : in.outgoing()) replica.outgoing.emplace_back(id);
  return replica;
}

}  // namespace

Result<NodeSurvey> DecodeSurvey(std::string_view bytes) {
  SurveyResponse in;
  if (!in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || in.store_id() == 0) {
    return Status(Code::kCorruption, "the response is not a valid node survey");
  }
  NodeSurvey survey{.cluster = ClusterId(in.cluster_id()),
                    .store = StoreId(in.store_id()),
                    .is_recovering = in.is_recovering(),
                    .pending_steps = in.pending_steps(),
                    .next_id = in.next_id(),
                    .clock_ms = in.clock_ms(),
                    .clock_doubt = Milliseconds(static_cast<std::int64_t>(in.clock_doubt_ms())),
                    .has_lost_tombstones = in.has_lost_tombstones()};
  for (const SurveyResponse::Node& node : in.nodes()) {
    survey.nodes.push_back(
        {.store = StoreId(node.store_id()),
         .name = node.name(),
         .address = node.address(),
         .is_removed = node.is_removed(),
         .silent_for = Milliseconds(static_cast<std::int64_t>(node.silent_ms()))});
  }
  for (const std::uint64_t id : in.fenced()) survey.fenced.emplace(id);
  for (const SurveyResponse::Replica& replica : in.replicas()) {
    RUTILE_ASSIGN_OR_RETURN(ReplicaState state, DecodeReplica(replica));
    survey.replicas.push_back(std::move(state));
  }
  for (const SurveyResponse::Tombstone& tombstone : in.tombstones()) {
    RUTILE_ASSIGN_OR_RETURN(store::Region last, store::DecodeRegion(tombstone.region()));
    survey.tombstones.push_back({.peer = PeerId(tombstone.peer_id()), .last = std::move(last)});
  }
  for (const SurveyResponse::Route& route : in.routes()) {
    RUTILE_ASSIGN_OR_RETURN(store::Region region, store::DecodeRegion(route.region()));
    survey.routes.push_back(
        {.region = std::move(region), .leader = StoreId(route.leader_store_id())});
  }
  for (const auto& keyspace : in.keyspaces()) survey.keyspaces[keyspace.first] = keyspace.second;
  return survey;
}

}  // namespace rutile::recovery
