#include "client/routing/region_request_sender.h"

#include <algorithm>
#include <utility>

#include "base/entry_limits.h"
#include "codec/boundaries.h"
#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"
#include "transport/received_error.h"

namespace rutile::client {
namespace {

// An attempt gets half of the remaining time, so that a hung server leaves time to try the others.
// This is the lower bound of that share.
constexpr Duration kMinAttemptTimeout = Seconds(1);

// Returns whether the error is temporary and leaves the cached route valid.
bool IsTransient(const errorpb::Error& error) {
  return error.has_server_is_busy() || error.has_disk_full() || error.has_stale_command() ||
         error.has_max_timestamp_not_synced() || error.has_read_index_not_ready() ||
         error.has_proposal_in_merging_mode() || error.has_data_is_not_ready() ||
         error.has_region_not_initialized() || error.has_undetermined_result() ||
         error.has_recoveryinprogress() || error.has_flashbackinprogress();
}

}  // namespace

RegionRequestSender::RegionRequestSender(const RawClientOptions& options, Connect connect,
                                         const Clock& clock, Executor& executor)
    : PlacementClient(
          {.endpoints = options.endpoints,
           .attempt_timeout = options.attempt_timeout,
           .hedge_delay = std::min({options.attempt_timeout, options.timeout, Seconds(5)}) / 10,
           .backoff_min = options.backoff_min,
           .backoff_max = options.backoff_max,
           .known = options.known},
          std::move(connect), clock, executor),
      options_(options) {}

std::optional<Route> RegionRequestSender::FindCachedRoute(const RequestSpec& spec) const {
  return spec.is_end_key ? routes_.FindByEndKey(spec.key) : routes_.Find(spec.key);
}

void RegionRequestSender::Start(const std::shared_ptr<RequestState>& state) {
  std::optional<Route> route = FindCachedRoute(state->spec);
  if (route) {
    ChooseTarget(*state, &*route);
    return ResolveStoreAndSend(state, *route);
  }
  state->wants_prev_region = false;
  LoadRegion(state);
}

void RegionRequestSender::LoadRegion(const std::shared_ptr<RequestState>& state) {
  pdpb::GetRegionRequest request;
  request.mutable_header()->set_caller_id(codec::kExactBoundariesCaller);
  request.set_region_key(state->spec.key);
  CallLeader<pdpb::GetRegionResponse>(
      state->wants_prev_region ? "/pdpb.PD/GetPrevRegion" : "/pdpb.PD/GetRegion",
      "the region of a key", std::move(request), state->deadline,
      [](const pdpb::GetRegionResponse& response) {
        if (response.region().peers_size() > 0) return Status();
        return Status(Code::kUnavailable, "placement does not know the region");
      },
      [self = Self(), state](const Result<pdpb::GetRegionResponse>& found) {
        if (!found.ok()) return self->Retry(state, found.status());
        self->OnRegionLoaded(state, ToRoute(found.value().region(), found.value().leader().id()));
      });
}

void RegionRequestSender::OnRegionLoaded(const std::shared_ptr<RequestState>& state, Route route) {
  const RequestSpec& spec = state->spec;
  // The keys just below a key are in the same region, unless that region starts at the key. Then
  // they are in the previous region.
  if (spec.is_end_key && !state->wants_prev_region && route.start_key == spec.key) {
    state->wants_prev_region = true;
    return LoadRegion(state);
  }
  // A split or a merge between the two lookups can yield a region that does not end at the key.
  if (state->wants_prev_region && route.end_key != spec.key) {
    return Retry(state, Status(Code::kUnavailable, "placement does not know the previous region"));
  }
  routes_.Put(route);
  ChooseTarget(*state, &route);
  ResolveStoreAndSend(state, route);
}

void RegionRequestSender::ResolveStoreAndSend(const std::shared_ptr<RequestState>& state,
                                              const Route& route) {
  const StoreId store = route.peers[route.target].store;
  if (const auto address = routes_.AddressOf(store)) return Send(state, route, *address);
  pdpb::GetStoreRequest request;
  request.set_store_id(store.value());
  CallLeader<pdpb::GetStoreResponse>(
      "/pdpb.PD/GetStore", "the address of store " + ToString(store), std::move(request),
      state->deadline,
      [store](const pdpb::GetStoreResponse& response) {
        if (!response.store().address().empty()) return Status();
        return Status(Code::kNotFound, "placement does not know store " + ToString(store));
      },
      [self = Self(), state, route, store](const Result<pdpb::GetStoreResponse>& found) {
        if (!found.ok()) {
          // The store no longer exists, so the region must have moved.
          if (found.status().code() == Code::kNotFound) self->routes_.Invalidate(route);
          return self->Retry(state, found.status());
        }
        const std::string& address = found.value().store().address();
        self->routes_.SetAddress(store, address);
        self->Send(state, route, address);
      });
}

void RegionRequestSender::Send(const std::shared_ptr<RequestState>& state, const Route& route,
                               const std::string& address) {
  const Instant now = clock().Now();
  const Duration left = state->deadline - now;
  if (left <= Duration()) return Retry(state, state->last_error);
  Channel& channel = connections().To(address);
  std::string request = state->encode(route, state->leader_only);
  const std::size_t sent = request.size();
  // Repeating a large write would only slow down the nodes that are still storing it.
  const Duration timeout =
      sent > kLargeEntryBytes
          ? left + LargeEntryAllowance(sent)
          : std::min({left, std::max(left / 2, kMinAttemptTimeout), options_.attempt_timeout});
  channel.Call(
      state->spec.method, std::move(request), timeout,
      [self = Self(), state, route, &channel, now, sent, timeout, before = channel.transfer_time()](
          Status status, const std::string& bytes) {
        const Duration elapsed = self->clock().Now() - now;
        // An attempt that has timed out has spent its timeout on something else.
        const Duration waited = status.code() == Code::kDeadlineExceeded ? timeout : Duration();
        const Duration transfer = std::min(channel.transfer_time() - before, elapsed - waited);
        if (transfer > Duration()) PostponeDeadline(*state, transfer);
        if (!status.ok()) return self->OnSendFailed(state, route, std::move(status));
        self->batch_size_.OnCall(sent + bytes.size(), elapsed, transfer);
        errorpb::Error error;
        if (state->decode(bytes, route, &error)) return;
        if (auto final = self->OnRegionError(*state, route, error)) {
          return state->fail(std::move(*final), route);
        }
        state->last_region_error = error.message();
        self->Retry(state, transport::ReceivedError(Code::kUnavailable, error.message()));
      });
}

void RegionRequestSender::OnSendFailed(const std::shared_ptr<RequestState>& state,
                                       const Route& route, Status status) {
  // Placement tells whether only this store has moved, or the whole cluster is gone.
  if (IsOtherCluster(status))
    status = Status(Code::kIoError, "a store's address belongs to another cluster");
  switch (status.code()) {
    case Code::kIoError:
      // The request was certainly not executed. The store may have a new address.
      routes_.InvalidateAddress(route.peers[route.target].store);
      break;
    case Code::kUnavailable:
    case Code::kDeadlineExceeded: MarkOutcomeUnknown(*state); break;
    default: return FailPermanently(*state, std::move(status), route);
  }
  routes_.SwitchPeer(route, std::nullopt);
  if (status.code() != Code::kIoError && !IsRepeatable(state->spec)) {
    return state->fail(
        Status(Code::kDeadlineExceeded, "the outcome is unknown: " + status.ToString()), route);
  }
  Retry(state, std::move(status));
}

void RegionRequestSender::PostponeDeadline(RequestState& state, Duration by) {
  state.deadline += by;
  if (const SharedDeadline& shared = state.spec.shared_deadline) {
    *shared = std::max(shared->load(), state.deadline);
  }
}

void RegionRequestSender::MarkOutcomeUnknown(RequestState& state) {
  state.may_have_executed = true;
  if (state.spec.has_unanswered_attempt) *state.spec.has_unanswered_attempt = true;
}

void RegionRequestSender::FailPermanently(RequestState& state, Status status, const Route& route) {
  if (state.may_have_executed && state.spec.effect != RequestSpec::Effect::kNone) {
    status =
        Status(Code::kDeadlineExceeded, IsOtherCluster(status) ? status.reason() : Reason::kNone,
               status.ToString() + "; an earlier attempt may have been executed");
  }
  state.fail(std::move(status), route);
}

std::optional<Status> RegionRequestSender::OnRegionError(RequestState& state, const Route& used,
                                                         const errorpb::Error& error) {
  // A follower that cannot serve the read may be far behind, so further attempts go to the leader.
  state.leader_only = true;
  if (error.has_raft_entry_too_large()) {
    // For a read it is the response that is too large, and readers then ask for fewer pairs.
    const bool can_shrink = state.spec.can_split || state.spec.effect == RequestSpec::Effect::kNone;
    return Status(can_shrink ? Code::kResourceExhausted : Code::kInvalidArgument,
                  Reason::kEntryTooLarge, error.message());
  }
  if (error.has_undetermined_result()) {
    MarkOutcomeUnknown(state);
    if (!IsRepeatable(state.spec)) {
      return Status(Code::kDeadlineExceeded, "the outcome is unknown: " + error.message());
    }
  }
  if (error.has_not_leader()) {
    std::optional<PeerId> leader;
    if (error.not_leader().has_leader()) leader = PeerId(error.not_leader().leader().id());
    const bool is_new =
        leader && std::ranges::find(used.peers, *leader, &Route::Peer::id) == used.peers.end();
    // If the leader is not among the cached peers, it was added later and the route must be
    // reloaded.
    is_new ? routes_.Invalidate(used) : routes_.SwitchPeer(used, leader);
    state.has_hint = leader.has_value();
  } else if (error.has_epoch_not_match() && error.epoch_not_match().current_regions_size() > 0) {
    bool is_updated = false;
    for (const metapb::Region& region : error.epoch_not_match().current_regions()) {
      // The cache holds only exact boundaries, so these must come from placement.
      if (codec::IsRegionAlias(region.id())) {
        routes_.InvalidateIfUnchanged(used);
        continue;
      }
      Route route = ToRoute(region, 0);
      // After a split, the store that led the parent most likely leads the child regions too.
      const StoreId responder = used.peers[used.target].store;
      const auto peer = std::ranges::find(route.peers, responder, &Route::Peer::store);
      if (peer != route.peers.end()) {
        route.target = static_cast<std::size_t>(peer - route.peers.begin());
      }
      is_updated |= routes_.Put(std::move(route));
    }
    // If the peer knows only older epochs than the cache, it is not the leader, so try another
    // peer. Otherwise, drop the route that was used unless it was just replaced: the reported
    // regions may no longer cover the key.
    is_updated ? routes_.InvalidateIfUnchanged(used) : routes_.SwitchPeer(used, std::nullopt);
    state.has_hint = is_updated;
  } else if (!IsTransient(error)) {
    if (error.has_store_not_match()) routes_.InvalidateAddress(used.peers[used.target].store);
    routes_.Invalidate(used);
  }
  return std::nullopt;
}

void RegionRequestSender::Retry(const std::shared_ptr<RequestState>& state, Status why) {
  if (IsDenial(why) || (IsOtherCluster(why) && cluster_id() != 0))
    return FailPermanently(*state, std::move(why), Route());
  state->last_error = std::move(why);
  const bool is_immediate = state->has_hint && !state->had_hint;
  state->had_hint = std::exchange(state->has_hint, false);
  const Duration pause = is_immediate ? Duration() : state->backoff.Next();
  if (clock().Now() + pause >= state->deadline) {
    const bool may_have_executed =
        state->may_have_executed && state->spec.effect != RequestSpec::Effect::kNone;
    std::string text = "gave up after " +
                       std::to_string(ToMilliseconds(clock().Now() - state->began)) +
                       " ms: " + std::string(state->last_error.message());
    // The last attempt may only have run out of time, so include the last region error too.
    if (!state->last_region_error.empty() &&
        state->last_region_error != state->last_error.message()) {
      text += "; last region error: " + state->last_region_error;
    }
    if (may_have_executed) text += "; an earlier attempt may have been executed";
    return state->fail(Status(may_have_executed ? Code::kDeadlineExceeded : Code::kUnavailable,
                              state->last_error.reason(), text),
                       Route());
  }
  executor().PostAfter(pause, [self = Self(), state] { self->Start(state); });
}

bool RegionRequestSender::IsRepeatable(const RequestSpec& spec) const {
  switch (spec.effect) {
    case RequestSpec::Effect::kNone: return true;
    case RequestSpec::Effect::kWrite: return options_.repeat_writes;
    case RequestSpec::Effect::kAtMostOnce: return false;
  }
  return false;
}

void RegionRequestSender::ChooseTarget(const RequestState& state, Route* route) {
  if (state.spec.effect != RequestSpec::Effect::kNone || !options_.follower_reads) return;
  if (state.leader_only) return;
  route->target = next_replica_.fetch_add(1, std::memory_order_relaxed) % route->peers.size();
}

void RegionRequestSender::SetContext(const RequestSpec& spec, const Route& route,
                                     kvrpcpb::Context* context) const {
  context->set_replica_read(spec.effect == RequestSpec::Effect::kNone && options_.follower_reads);
  if (options_.api == codec::ApiVersion::kV2) context->set_api_version(kvrpcpb::V2);
  context->set_cluster_id(cluster_id());
  context->set_task_id(task_id_.load(std::memory_order_relaxed));
  context->set_region_id(route.region.value());
  context->mutable_region_epoch()->set_conf_ver(route.conf_version);
  context->mutable_region_epoch()->set_version(route.version);
  const Route::Peer& peer = route.peers[route.target];
  context->mutable_peer()->set_id(peer.id.value());
  context->mutable_peer()->set_store_id(peer.store.value());
}

}  // namespace rutile::client
