#include "api/common/convert.h"

#include <variant>

#include "api/common/admission_gate.h"
#include "base/check.h"
#include "codec/boundaries.h"
#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/metapb.pb.h"

namespace rutile::rpc {
namespace {

// A visitor that fills in the errorpb::Error field for each kind of region error.
struct ErrorWriter {
  errorpb::Error* out;

  void operator()(const store::NotLeader& e) const {
    auto* error = out->mutable_not_leader();
    error->set_region_id(e.region.value());
    if (e.leader) ToProto(*e.leader, error->mutable_leader());
  }
  void operator()(const store::RegionNotFound& e) const {
    out->mutable_region_not_found()->set_region_id(e.region.value());
  }
  void operator()(const store::EpochNotMatch& e) const {
    auto* error = out->mutable_epoch_not_match();
    for (const store::Region& region : e.current) ToProto(region, error->add_current_regions());
  }
  void operator()(const store::KeyNotInRegion& e) const {
    auto* error = out->mutable_key_not_in_region();
    error->set_region_id(e.region.value());
    error->set_key(e.key);
    error->set_start_key(e.start_key);
    error->set_end_key(e.end_key);
  }
  void operator()(const store::StoreNotMatch& e) const {
    auto* error = out->mutable_store_not_match();
    error->set_request_store_id(e.requested.value());
    error->set_actual_store_id(e.actual.value());
  }
  void operator()(const store::MismatchPeerId& e) const {
    auto* error = out->mutable_mismatch_peer_id();
    error->set_request_peer_id(e.requested.value());
    error->set_store_peer_id(e.actual.value());
  }
  void operator()(const store::ServerIsBusy& e) const {
    auto* error = out->mutable_server_is_busy();
    error->set_reason(e.reason);
    error->set_backoff_ms(static_cast<std::uint64_t>(ToMilliseconds(e.backoff)));
    error->set_estimated_wait_ms(static_cast<std::uint32_t>(ToMilliseconds(e.estimated_wait)));
  }
  void operator()(const store::StaleCommand&) const { out->mutable_stale_command(); }
  void operator()(const store::RaftEntryTooLarge& e) const {
    auto* error = out->mutable_raft_entry_too_large();
    error->set_region_id(e.region.value());
    error->set_entry_size(e.entry_bytes);
  }
  // RaftEntryTooLarge is the only region error that every client reports with its message and does
  // not retry.
  void operator()(const store::ResponseTooLarge& e) const {
    auto* error = out->mutable_raft_entry_too_large();
    error->set_region_id(e.region.value());
    error->set_entry_size(e.limit_bytes);
  }
  void operator()(const store::DiskFull& e) const {
    auto* error = out->mutable_disk_full();
    error->add_store_id(e.store.value());
    error->set_reason(e.reason);
  }
  void operator()(const store::FlashbackInProgress& e) const {
    auto* error = out->mutable_flashbackinprogress();
    error->set_region_id(e.region.value());
    error->set_flashback_start_ts(e.start);
  }
  void operator()(const store::FlashbackNotPrepared& e) const {
    out->mutable_flashbacknotprepared()->set_region_id(e.region.value());
  }
  void operator()(const store::Merging& e) const {
    out->mutable_proposal_in_merging_mode()->set_region_id(e.region.value());
  }
  void operator()(const store::Undetermined& e) const {
    out->mutable_undetermined_result()->set_message(e.reason);
  }
};

metapb::PeerRole RoleOf(store::PeerRole role) {
  switch (role) {
    case store::PeerRole::kVoter: return metapb::Voter;
    case store::PeerRole::kLearner: return metapb::Learner;
    case store::PeerRole::kIncomingVoter: return metapb::IncomingVoter;
    case store::PeerRole::kDemotingVoter:
    // The protocol has no role for a voter that is removed without being demoted first.
    // DemotingVoter is the closest, because both lose their vote.
    case store::PeerRole::kLeavingVoter: return metapb::DemotingVoter;
  }
  RUTILE_UNREACHABLE();
}

}  // namespace

void ToProto(const store::Peer& peer, metapb::Peer* out) {
  out->set_id(peer.id.value());
  out->set_store_id(peer.store.value());
  out->set_role(RoleOf(peer.role));
}

void ToProto(const store::Region& region, metapb::Region* out) {
  out->set_id(region.id.value());
  out->set_start_key(region.start_key);
  out->set_end_key(region.end_key);
  out->mutable_region_epoch()->set_conf_ver(region.epoch.conf_version);
  out->mutable_region_epoch()->set_version(region.epoch.version);
  for (const store::Peer& peer : region.peers) ToProto(peer, out->add_peers());
}

void ToProto(placement::StoreState state, metapb::Store* out) {
  using placement::StoreState;
  switch (state) {
    case StoreState::kTombstone:
      out->set_state(metapb::Tombstone);
      out->set_node_state(metapb::Removed);
      return;
    case StoreState::kDecommissioning:
      out->set_state(metapb::Offline);
      out->set_node_state(metapb::Removing);
      return;
    case StoreState::kPreparing:
    case StoreState::kServing:
    case StoreState::kDraining:
      out->set_state(metapb::Up);
      out->set_node_state(state == StoreState::kPreparing ? metapb::Preparing : metapb::Serving);
      return;
  }
}

void ToProto(const store::RegionError& error, errorpb::Error* out) {
  out->set_message(store::ToString(error));
  std::visit(ErrorWriter{out}, error);
}

RequestContext ContextOf(const kvrpcpb::Context& context, Instant arrival) {
  // A longer limit counts as none, so that adding it to the clock cannot overflow.
  constexpr std::uint64_t kDay = std::uint64_t{24} * 60 * 60 * 1000;
  RequestContext result{.arrival = arrival, .task = context.task_id()};
  if (const std::uint64_t millis = context.max_execution_duration_ms();
      millis > 0 && millis <= kDay) {
    result.deadline = arrival + Milliseconds(static_cast<std::int64_t>(millis));
  }
  result.requester.level =
      LevelOf(context, /*has_low_group=*/false).value_or(admission::Level::kMedium);
  return result;
}

store::RequestHeader ToHeader(const kvrpcpb::Context& route, const RequestContext& context) {
  store::RequestHeader header{
      .region = codec::ResolveRegionAlias(route.region_id()),
      .epoch = {},
      .peer = PeerId(route.peer().id()),
      .store = StoreId(route.peer().store_id()),
      .term = Term(route.term()),
      .from_follower = route.replica_read() || route.stale_read(),
      .stale = route.stale_read(),
      .is_retry = route.is_retry_request(),
      .uses_reserve = route.disk_full_opt() != kvrpcpb::NotAllowedOnFull,
      .fills_cache = !route.not_fill_cache(),
      .context = context,
      .busy_threshold = std::chrono::milliseconds(route.busy_threshold_ms())};
  if (context.trace) context.trace->SetRegion(header.region);
  if (route.has_region_epoch()) {
    header.epoch = store::RegionEpoch{.conf_version = route.region_epoch().conf_ver(),
                                      .version = route.region_epoch().version()};
  }
  return header;
}

}  // namespace rutile::rpc
