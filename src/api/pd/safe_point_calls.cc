#include <fmt/core.h>

#include <algorithm>
#include <limits>
#include <memory>
#include <string>
#include <utility>

#include "api/pd/keyspace_gc_update.h"
#include "api/pd/placement_call.h"
#include "api/pd/placement_service.h"
#include "api/txn/txn_safe_point.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

using placement::KeyspaceGc;
using placement::LowestSafePoint;
using placement::Placement;
using placement::ServiceSafePoint;
using placement::State;
using View = std::shared_ptr<const State>;

constexpr std::uint32_t kNoKeyspace = 0xFFFF'FFFF;
// The etcd key that holds the external timestamp as a decimal string.
constexpr char kExternalTimestampKey[] = "/rutile/external_timestamp";

// Returns the expiry time in seconds. It rounds up, so that a barrier lasts at least as long as
// requested.
std::uint64_t ExpiryAfter(std::int64_t ttl_seconds, std::uint64_t now_ms) {
  if (ttl_seconds <= 0) return 0;
  if (ttl_seconds == std::numeric_limits<std::int64_t>::max()) return ServiceSafePoint::kNever;
  return (now_ms + 999) / 1000 + static_cast<std::uint64_t>(ttl_seconds);
}

// Returns the remaining TTL, rounded down to whole seconds.
std::int64_t SecondsLeft(const ServiceSafePoint& point, std::uint64_t now_ms) {
  if (point.expires_at == ServiceSafePoint::kNever) return std::numeric_limits<std::int64_t>::max();
  const std::uint64_t now_seconds = (now_ms + 999) / 1000;
  return static_cast<std::int64_t>(point.expires_at - std::min(point.expires_at, now_seconds));
}

// Completes the call with an error. As in PD, a rejection goes into the header, where clients may
// match its message, and a transient failure becomes a gRPC error.
template <class Response>
void RejectInHeader(const Status& why, Response* response, Done& done) {
  if (why.code() == Code::kUnavailable || why.code() == Code::kInternal) return done(why);
  SetHeaderError(pdpb::UNKNOWN, std::string(why.message()), response);
  done();
}

void FillLowest(const std::string& service, const ServiceSafePoint& point, std::uint64_t now_ms,
                pdpb::UpdateServiceGCSafePointResponse* response) {
  response->set_service_id(service);
  response->set_ttl(SecondsLeft(point, now_ms));
  response->set_min_safe_point(point.safe_point);
}

// Handles the service safe point "gc_worker", with which older GC workers advance the txn safe
// point. The response tells the worker how far it may collect. A target below the current txn safe
// point returns the current value.
void UpdateWorkerSafePoint(Placement& placement, std::uint64_t now_ms,
                           const pdpb::UpdateServiceGCSafePointRequest& request,
                           pdpb::UpdateServiceGCSafePointResponse* response, Done done) {
  if (request.ttl() != std::numeric_limits<std::int64_t>::max()) {
    return done(
        Status(Code::kInvalidArgument, "TTL of gc_worker's service safe point must be infinity"));
  }
  AdvanceTxnSafePoint(
      placement, request.safe_point(), now_ms / 1000,
      FinishWith(std::move(done), [now_ms, response](const TxnSafePointMove& move) {
        const std::optional<Blocker>& blocker = move.blocker;
        FillLowest(blocker ? blocker->name : std::string(placement::kGcWorker),
                   {.safe_point = move.after,
                    .expires_at = blocker ? blocker->point.expires_at : ServiceSafePoint::kNever},
                   now_ms, response);
      }));
}

void UpdateServiceSafePoint(Placement& placement, std::uint64_t now_ms,
                            const pdpb::UpdateServiceGCSafePointRequest& request,
                            pdpb::UpdateServiceGCSafePointResponse* response, Done done) {
  if (request.service_id().empty()) {
    return done(Status(Code::kInvalidArgument, "a service safe point needs a service id"));
  }
  if (request.service_id() == placement::kGcWorker) {
    return UpdateWorkerSafePoint(placement, now_ms, request, response, std::move(done));
  }
  ExecuteAndDecode(
      placement,
      placement::SetServiceSafePoint{.service = request.service_id(),
                                     .point = {.safe_point = request.safe_point(),
                                               .expires_at = ExpiryAfter(request.ttl(), now_ms)},
                                     .now_seconds = now_ms / 1000},
      placement::DecodeLowestSafePoint,
      FinishWith(std::move(done), [now_ms, response](const LowestSafePoint& lowest) {
        FillLowest(lowest.service, lowest.point, now_ms, response);
      }));
}

void FillBarrier(const std::string& id, const ServiceSafePoint& point, std::uint64_t now_ms,
                 pdpb::GCBarrierInfo* out) {
  out->set_barrier_id(id);
  out->set_barrier_ts(point.safe_point);
  out->set_ttl_seconds(SecondsLeft(point, now_ms));
}

// All keyspaces without keyspace-level GC share this state.
void FillGcState(const State& state, bool with_barriers, std::uint64_t now_ms, pdpb::GCState* out) {
  out->mutable_keyspace_scope()->set_keyspace_id(kNoKeyspace);
  out->set_txn_safe_point(TxnSafePoint(state));
  out->set_gc_safe_point(state.gc_safe_point);
  if (!with_barriers) return;
  for (const auto& [service, point] : state.service_safe_points) {
    if (point.expires_at <= now_ms / 1000 || service == placement::kGcWorker) continue;
    FillBarrier(service, point, now_ms, out->add_gc_barriers());
  }
}

void FillKeyspaceGc(std::uint32_t keyspace, const KeyspaceGc& gc, bool with_barriers,
                    std::uint64_t now_ms, pdpb::GCState* out) {
  out->mutable_keyspace_scope()->set_keyspace_id(keyspace);
  out->set_is_keyspace_level_gc(true);
  out->set_txn_safe_point(gc.txn_safe_point);
  out->set_gc_safe_point(gc.gc_safe_point);
  if (!with_barriers) return;
  for (const auto& [id, point] : gc.barriers) {
    if (point.expires_at > now_ms / 1000) FillBarrier(id, point, now_ms, out->add_gc_barriers());
  }
}

bool HasOwnGcState(const State& state, const pdpb::KeyspaceScope& scope) {
  if (scope.keyspace_case() != pdpb::KeyspaceScope::kKeyspaceId) return false;
  const placement::Keyspace* keyspace =
      placement::FindKeyspace(state.keyspaces, scope.keyspace_id());
  return keyspace != nullptr && placement::HasKeyspaceLevelGc(*keyspace);
}

// How a call uses the GC state. Any existing keyspace may be named to read the state or to change a
// barrier. Advancing a safe point requires keyspace-level GC, because advancing the shared one
// would also remove versions of other keyspaces.
enum class GcAccess { kReadOrBarrier, kAdvance };

// Checks the scope of a request that uses the shared GC state.
Status CheckKeyspace(const State& state, const pdpb::KeyspaceScope& scope, GcAccess kind) {
  constexpr std::uint32_t kIdBits = 0x00FF'FFFF;
  const bool is_named = scope.keyspace_case() == pdpb::KeyspaceScope::kKeyspaceId;
  const std::uint32_t id = is_named ? scope.keyspace_id() : kNoKeyspace;
  if ((id & ~kIdBits) != 0) return {};
  const placement::Keyspace* keyspace = placement::FindKeyspace(state.keyspaces, id);
  if (keyspace == nullptr) {
    return Status(Code::kNotFound,
                  fmt::format("[PD:keyspace:ErrKeyspaceNotFound]keyspace {} does not exist", id));
  }
  if (kind == GcAccess::kReadOrBarrier) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("[PD:gc:ErrGCOnInvalidKeyspace]trying to manage GC in keyspace {} (id: "
                            "{}) where keyspace level GC is not enabled",
                            keyspace->name, id));
}

// Handles a request for a keyspace with keyspace-level GC. It may run more than once.
template <class Request, class Response>
using KeyspaceHandler = Status (*)(const Request&, const State&, std::uint64_t now_ms, KeyspaceGc&,
                                   Response*);

// Handles a request for the GC state that all other keyspaces share.
template <class Request, class Response>
using SharedHandler = void (*)(Placement&, std::uint64_t now_ms, const Request&, const State&,
                               Response*, Done);

// Registers a call that names a keyspace. `in_keyspace` handles keyspaces with their own GC state,
// and `handler` handles all other existing ones.
template <class Request, class Response>
void HandleScoped(const PlacementCalls& pd, const Clock& clock, const char* name, GcAccess kind,
                  KeyspaceHandler<Request, Response> in_keyspace,
                  SharedHandler<Request, Response> handler) {
  Placement& placement = pd.placement;
  pd.Handle<Request, Response>(name, [&placement, &clock, kind, in_keyspace, handler](
                                         const Request& request, Response* response, Done done) {
    placement.CurrentView([&placement, &clock, &request, response, kind, in_keyspace, handler,
                           done = std::move(done)](Result<View> view) mutable {
      if (!view.ok()) return done(view.status());
      if (!clock.IsWallTimeKnown()) return done(UnknownTimeError());
      if (HasOwnGcState(*view.value(), request.keyspace_scope())) {
        return UpdateKeyspaceGc(
            placement, request.keyspace_scope().keyspace_id(),
            [&clock, &request, response, in_keyspace](const State& state, KeyspaceGc& gc) {
              return in_keyspace(request, state, clock.WallMillis(), gc, response);
            },
            [response, done = std::move(done)](const Status& status) mutable {
              if (status.ok()) return done();
              RejectInHeader(status, response, done);
            });
      }
      const Status scope = CheckKeyspace(*view.value(), request.keyspace_scope(), kind);
      if (!scope.ok()) return RejectInHeader(scope, response, done);
      handler(placement, clock.WallMillis(), request, *view.value(), response, std::move(done));
    });
  });
}

// Makes one attempt to raise the external timestamp from its value in `state`.
void RaiseExternalTimestamp(Placement& placement, std::uint64_t wanted, const State& state,
                            Done done) {
  const std::optional<std::string> current = state.etcd.Get(kExternalTimestampKey);
  if (current && ParseUintOrZero(*current) > wanted) {
    return done(Status(
        Code::kInvalidArgument,
        fmt::format("the external timestamp is at {} and cannot go back to {}", *current, wanted)));
  }
  placement.Execute(
      placement::CompareAndPutValue{
          .key = kExternalTimestampKey, .expected = current, .value = std::to_string(wanted)},
      [done = std::move(done)](const Result<std::string>& result) mutable {
        if (!result.ok()) return done(result.status());
        if (result.value() == "1") return done();
        done(Status(Code::kFailedPrecondition,
                    "the external timestamp was changed concurrently; try again"));
      });
}

void SetExternalTimestamp(Placement& placement, std::uint64_t wanted, Done done) {
  placement.tso().GetTimestamps(1, [&placement, wanted, done = std::move(done)](
                                       Result<placement::Timestamp> now) mutable {
    if (!now.ok()) return done(now.status());
    if (wanted == 0 || wanted > now.value().Compose()) {
      return done(
          Status(Code::kInvalidArgument, fmt::format("the external timestamp {} must be greater "
                                                     "than 0 and at most the current timestamp {}",
                                                     wanted, now.value().Compose())));
    }
    placement.CurrentView([&placement, wanted, done = std::move(done)](Result<View> view) mutable {
      if (!view.ok()) return done(view.status());
      RaiseExternalTimestamp(placement, wanted, *view.value(), std::move(done));
    });
  });
}

Status CheckBarrierId(const std::string& id) {
  if (id == placement::kGcWorker) {
    return Status(Code::kInvalidArgument,
                  "[PD:gc:ErrReservedGCBarrierID]trying to set a GC barrier with a barrier ID that "
                  "is reserved: " +
                      id);
  }
  if (!id.empty()) return {};
  return Status(Code::kInvalidArgument,
                "[PD:common:ErrInvalidArgument]a GC barrier needs a barrier ID");
}

Status BarrierBehindError(std::uint64_t wanted, std::uint64_t safe_point) {
  return Status(Code::kInvalidArgument,
                fmt::format("[PD:gc:ErrGCBarrierTSBehindTxnSafePoint]trying to set a GC barrier on "
                            "ts {} which is already behind the txn safe point {}",
                            wanted, safe_point));
}

Status CheckBarrier(const pdpb::SetGCBarrierRequest& request, std::uint64_t txn_safe_point) {
  Status rejection = CheckBarrierId(request.barrier_id());
  if (request.ttl_seconds() <= 0) {
    rejection = Status(
        Code::kInvalidArgument,
        fmt::format(
            "[PD:common:ErrInvalidArgument]a GC barrier needs a time to live, not {} seconds",
            request.ttl_seconds()));
  } else if (rejection.ok() && request.barrier_ts() < txn_safe_point) {
    rejection = BarrierBehindError(request.barrier_ts(), txn_safe_point);
  }
  return rejection;
}

Status SetKeyspaceBarrier(const pdpb::SetGCBarrierRequest& request, const State& /*state*/,
                          std::uint64_t now_ms, KeyspaceGc& gc,
                          pdpb::SetGCBarrierResponse* response) {
  // The barriers are part of one replicated value, whose size must stay bounded.
  constexpr std::size_t kMaxStateBytes = std::size_t{64} << 10;
  RUTILE_RETURN_IF_ERROR(CheckBarrier(request, gc.txn_safe_point));
  std::erase_if(gc.barriers,
                [&](const auto& barrier) { return barrier.second.expires_at <= now_ms / 1000; });
  const ServiceSafePoint point = {.safe_point = request.barrier_ts(),
                                  .expires_at = ExpiryAfter(request.ttl_seconds(), now_ms)};
  gc.barriers[request.barrier_id()] = point;
  if (placement::EncodeKeyspaceGc(gc).size() > kMaxStateBytes) {
    return Status(Code::kResourceExhausted,
                  "the GC barriers of a keyspace are limited to 64 KiB; delete some");
  }
  FillBarrier(request.barrier_id(), point, now_ms, response->mutable_new_barrier_info());
  return {};
}

Status DeleteKeyspaceBarrier(const pdpb::DeleteGCBarrierRequest& request, const State& /*state*/,
                             std::uint64_t now_ms, KeyspaceGc& gc,
                             pdpb::DeleteGCBarrierResponse* response) {
  RUTILE_RETURN_IF_ERROR(CheckBarrierId(request.barrier_id()));
  if (const auto deleted = gc.barriers.extract(request.barrier_id())) {
    FillBarrier(deleted.key(), deleted.mapped(), now_ms, response->mutable_deleted_barrier_info());
  }
  return {};
}

void SetBarrier(Placement& placement, std::uint64_t now_ms,
                const pdpb::SetGCBarrierRequest& request, const State& state,
                pdpb::SetGCBarrierResponse* response, Done done) {
  const Status rejection = CheckBarrier(request, TxnSafePoint(state));
  if (!rejection.ok()) return RejectInHeader(rejection, response, done);
  const ServiceSafePoint point = {.safe_point = request.barrier_ts(),
                                  .expires_at = ExpiryAfter(request.ttl_seconds(), now_ms)};
  ExecuteAndDecode(
      placement,
      placement::SetServiceSafePoint{
          .service = request.barrier_id(), .point = point, .now_seconds = now_ms / 1000},
      placement::DecodeLowestSafePoint,
      [now_ms, id = request.barrier_id(), point, response,
       done = std::move(done)](const Result<LowestSafePoint>& lowest) mutable {
        if (!lowest.ok()) return done(lowest.status());
        // If the barrier was accepted, the minimum of all service safe points cannot be above it.
        const std::uint64_t min_safe_point = lowest.value().point.safe_point;
        if (point.safe_point < min_safe_point) {
          return RejectInHeader(BarrierBehindError(point.safe_point, min_safe_point), response,
                                done);
        }
        FillBarrier(id, point, now_ms, response->mutable_new_barrier_info());
        done();
      });
}

void DeleteBarrier(Placement& placement, std::uint64_t now_ms,
                   const pdpb::DeleteGCBarrierRequest& request, const State& state,
                   pdpb::DeleteGCBarrierResponse* response, Done done) {
  const Status rejection = CheckBarrierId(request.barrier_id());
  if (!rejection.ok()) return RejectInHeader(rejection, response, done);
  const auto found = state.service_safe_points.find(request.barrier_id());
  if (found == state.service_safe_points.end()) return done();
  FillBarrier(found->first, found->second, now_ms, response->mutable_deleted_barrier_info());
  placement.Execute(
      placement::SetServiceSafePoint{
          .service = request.barrier_id(), .point = {}, .now_seconds = now_ms / 1000},
      [done = std::move(done)](const Result<std::string>& result) mutable {
        done(result.status());
      });
}

Status GetKeyspaceGcState(const pdpb::GetGCStateRequest& request, const State& /*state*/,
                          std::uint64_t now_ms, KeyspaceGc& gc,
                          pdpb::GetGCStateResponse* response) {
  FillKeyspaceGc(request.keyspace_scope().keyspace_id(), gc, !request.exclude_gc_barriers(), now_ms,
                 response->mutable_gc_state());
  if (request.include_global_gc_barriers()) response->mutable_global_gc_barriers();
  return {};
}

void GetGcState(Placement& /*placement*/, std::uint64_t now_ms,
                const pdpb::GetGCStateRequest& request, const State& state,
                pdpb::GetGCStateResponse* response, Done done) {
  FillGcState(state, !request.exclude_gc_barriers(), now_ms, response->mutable_gc_state());
  if (request.include_global_gc_barriers()) response->mutable_global_gc_barriers();
  done();
}

void RaiseGcSafePoint(Placement& placement, std::uint64_t target,
                      UniqueFunction<void(Result<std::uint64_t>)> done) {
  placement.Execute(placement::RaiseGcSafePoint{target},
                    [done = std::move(done)](const Result<std::string>& result) mutable {
                      if (!result.ok()) return done(result.status());
                      done(ParseUintOrZero(result.value()));
                    });
}

std::string DescribeValues(std::uint64_t current, std::uint64_t target) {
  return fmt::format("current value: {}, given: {}", current, target);
}

// `kind` is the safe point's spelling in PD's error name, and `name` is its spelling in the
// message.
Status DecreasingSafePointError(const std::string& kind, const std::string& name,
                                std::uint64_t current, std::uint64_t target) {
  return Status(Code::kInvalidArgument,
                "[PD:gc:ErrDecreasing" + kind + "SafePoint]trying to update " + name +
                    " safe point to a smaller value, " + DescribeValues(current, target));
}

// Checks that the GC safe point may be advanced to `target`.
Status CheckGcTarget(std::uint64_t current, std::uint64_t txn_safe_point, std::uint64_t target) {
  if (target < current) return DecreasingSafePointError("GC", "GC", current, target);
  if (target <= txn_safe_point) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format("[PD:gc:ErrGCSafePointExceedsTxnSafePoint]trying to update GC safe point to a "
                  "too large value that exceeds the txn safe point, {}, current txn safe point: {}",
                  DescribeValues(current, target), txn_safe_point));
}

Status AdvanceKeyspaceTxnSafePoint(const pdpb::AdvanceTxnSafePointRequest& request,
                                   const State& state, std::uint64_t now_ms, KeyspaceGc& gc,
                                   pdpb::AdvanceTxnSafePointResponse* response) {
  const std::uint64_t target = request.target();
  if (target < gc.txn_safe_point)
    return DecreasingSafePointError("Txn", "txn", gc.txn_safe_point, target);
  RUTILE_RETURN_IF_ERROR(CheckSafePointTarget(state, target, now_ms / 1000));
  const std::optional<Blocker> blocker =
      OrRetention(OrDowntime(FindBarrier(gc.barriers, target, now_ms / 1000), state, target), state,
                  target, now_ms / 1000);
  response->set_old_txn_safe_point(gc.txn_safe_point);
  gc.txn_safe_point = std::max(gc.txn_safe_point, blocker ? blocker->point.safe_point : target);
  response->set_new_txn_safe_point(gc.txn_safe_point);
  response->set_blocker_description(blocker ? blocker->description : "");
  return {};
}

Status AdvanceKeyspaceGcSafePoint(const pdpb::AdvanceGCSafePointRequest& request,
                                  const State& /*state*/, std::uint64_t /*now_ms*/, KeyspaceGc& gc,
                                  pdpb::AdvanceGCSafePointResponse* response) {
  RUTILE_RETURN_IF_ERROR(CheckGcTarget(gc.gc_safe_point, gc.txn_safe_point, request.target()));
  response->set_old_gc_safe_point(std::exchange(gc.gc_safe_point, request.target()));
  response->set_new_gc_safe_point(gc.gc_safe_point);
  return {};
}

void AdvanceSharedTxnSafePoint(Placement& placement, std::uint64_t now_ms,
                               const pdpb::AdvanceTxnSafePointRequest& request,
                               const State& /*state*/, pdpb::AdvanceTxnSafePointResponse* response,
                               Done done) {
  AdvanceTxnSafePoint(placement, request.target(), now_ms / 1000,
                      [target = request.target(), response,
                       done = std::move(done)](const Result<TxnSafePointMove>& move) mutable {
                        if (!move.ok()) return done(move.status());
                        if (target < move.value().before) {
                          return RejectInHeader(
                              DecreasingSafePointError("Txn", "txn", move.value().before, target),
                              response, done);
                        }
                        response->set_old_txn_safe_point(move.value().before);
                        response->set_new_txn_safe_point(move.value().after);
                        if (move.value().blocker) {
                          response->set_blocker_description(move.value().blocker->description);
                        }
                        done();
                      });
}

void AdvanceSharedGcSafePoint(Placement& placement, std::uint64_t now_ms,
                              const pdpb::AdvanceGCSafePointRequest& request, const State& state,
                              pdpb::AdvanceGCSafePointResponse* response, Done done) {
  Status rejection = CheckGcTarget(state.gc_safe_point, TxnSafePoint(state), request.target());
  if (rejection.ok()) rejection = CheckSafePointTarget(state, request.target(), now_ms / 1000);
  if (!rejection.ok()) return RejectInHeader(rejection, response, done);
  response->set_old_gc_safe_point(state.gc_safe_point);
  RaiseGcSafePoint(placement, request.target(),
                   FinishWith(std::move(done), [response](std::uint64_t point) {
                     response->set_new_gc_safe_point(point);
                   }));
}

// Serves older GC workers, which know only one safe point. It advances the txn safe point as far as
// the barriers allow, and then the GC safe point. A target below the current value has no effect.
void UpdateGcSafePoint(Placement& placement, std::uint64_t now_seconds, std::uint64_t target,
                       UniqueFunction<void(Result<std::uint64_t>)> done) {
  AdvanceTxnSafePoint(
      placement, target, now_seconds,
      [&placement, target, done = std::move(done)](const Result<TxnSafePointMove>& move) mutable {
        if (!move.ok()) return done(move.status());
        RaiseGcSafePoint(placement, std::min(target, move.value().after), std::move(done));
      });
}

}  // namespace

void RegisterSafePointCalls(Placement& placement, const Clock& clock, Methods* methods) {
  const PlacementCalls pd{placement, methods};
  HandleScoped(pd, clock, "GetGCState", GcAccess::kReadOrBarrier, GetKeyspaceGcState, GetGcState);
  HandleScoped(pd, clock, "SetGCBarrier", GcAccess::kReadOrBarrier, SetKeyspaceBarrier, SetBarrier);
  HandleScoped(pd, clock, "DeleteGCBarrier", GcAccess::kReadOrBarrier, DeleteKeyspaceBarrier,
               DeleteBarrier);
  HandleScoped(pd, clock, "AdvanceTxnSafePoint", GcAccess::kAdvance, AdvanceKeyspaceTxnSafePoint,
               AdvanceSharedTxnSafePoint);
  HandleScoped(pd, clock, "AdvanceGCSafePoint", GcAccess::kAdvance, AdvanceKeyspaceGcSafePoint,
               AdvanceSharedGcSafePoint);
  pd.Handle<pdpb::GetAllKeyspacesGCStatesRequest, pdpb::GetAllKeyspacesGCStatesResponse>(
      "GetAllKeyspacesGCStates",
      FromView(placement, [&clock](const auto& request, const State& state, auto* response) {
        FillGcState(state, !request.exclude_gc_barriers(), clock.WallMillis(),
                    response->add_gc_states());
        for (const auto& [id, keyspace] : state.keyspaces) {
          if (!placement::HasKeyspaceLevelGc(keyspace)) continue;
          const Result<KeyspaceGc> gc = placement::LoadKeyspaceGc(state, id);
          if (!gc.ok()) return Status(gc.status());
          FillKeyspaceGc(id, gc.value(), !request.exclude_gc_barriers(), clock.WallMillis(),
                         response->add_gc_states());
        }
        return Status();
      }));
  pd.Handle<pdpb::GetGCSafePointRequest, pdpb::GetGCSafePointResponse>(
      "GetGCSafePoint", FromView(placement, [](const auto&, const State& state, auto* response) {
        response->set_safe_point(state.gc_safe_point);
        return Status();
      }));
  pd.Handle<pdpb::UpdateGCSafePointRequest, pdpb::UpdateGCSafePointResponse>(
      "UpdateGCSafePoint", [&placement, &clock](const auto& request, auto* response, Done done) {
        if (!clock.IsWallTimeKnown()) return done(UnknownTimeError());
        UpdateGcSafePoint(placement, clock.WallMillis() / 1000, request.safe_point(),
                          FinishWith(std::move(done), [response](std::uint64_t point) {
                            response->set_new_safe_point(point);
                          }));
      });
  pd.Handle<pdpb::UpdateServiceGCSafePointRequest, pdpb::UpdateServiceGCSafePointResponse>(
      "UpdateServiceGCSafePoint",
      [&placement, &clock](const auto& request, auto* response, Done done) {
        if (!clock.IsWallTimeKnown()) return done(UnknownTimeError());
        UpdateServiceSafePoint(placement, clock.WallMillis(), request, response, std::move(done));
      });
  pd.Handle<pdpb::GetExternalTimestampRequest, pdpb::GetExternalTimestampResponse>(
      "GetExternalTimestamp",
      FromView(placement, [](const auto&, const State& state, auto* response) {
        response->set_timestamp(
            ParseUintOrZero(state.etcd.Get(kExternalTimestampKey).value_or("")));
        return Status();
      }));
  pd.Handle<pdpb::SetExternalTimestampRequest, pdpb::SetExternalTimestampResponse>(
      "SetExternalTimestamp", [&placement](const auto& request, auto*, Done done) {
        SetExternalTimestamp(placement, request.timestamp(), std::move(done));
      });
}

}  // namespace rutile::rpc
