#include "client/routing/region_request_sender.h"

#include <algorithm>
#include <utility>

#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

// One attempt has half of the time that is left, so that a server that has stopped does not eat the
// time of the others. But not less than this.
constexpr Duration kLeastAttempt = Seconds(1);

Route ToRoute(const metapb::Region& region, std::uint64_t leader) {
  Route route{.region = RegionId(region.id()),
              .start_key = region.start_key(),
              .end_key = region.end_key(),
              .conf_version = region.region_epoch().conf_ver(),
              .version = region.region_epoch().version(),
              .has_leader = leader != 0};
  for (const metapb::Peer& peer : region.peers()) {
    if (peer.id() == leader) route.target = route.peers.size();
    route.peers.push_back({.id = PeerId(peer.id()), .store = StoreId(peer.store_id())});
  }
  return route;
}

// Where the region is has not changed.
bool WillPass(const errorpb::Error& error) {
  return error.has_server_is_busy() || error.has_disk_full() || error.has_stale_command() ||
         error.has_max_timestamp_not_synced() || error.has_read_index_not_ready() ||
         error.has_proposal_in_merging_mode() || error.has_data_is_not_ready() ||
         error.has_region_not_initialized() || error.has_undetermined_result() ||
         error.has_recoveryinprogress() || error.has_flashbackinprogress();
}

}  // namespace

Operations::Operations(const RawClientOptions& options, Connect connect, const Clock& clock,
                       Executor& executor)
    : PlacementCalls({.endpoints = options.endpoints,
                      .attempt_timeout = options.attempt_timeout,
                      .patience = std::min(options.attempt_timeout, options.timeout) / 10,
                      .backoff_min = options.backoff_min,
                      .backoff_max = options.backoff_max},
                     std::move(connect), clock, executor),
      options_(options) {}

std::optional<Route> Operations::Known(const Where& where) const {
  return where.below ? routes_.FindBelow(where.key) : routes_.Find(where.key);
}

void Operations::Start(const std::shared_ptr<Attempt>& attempt) {
  std::optional<Route> route = Known(attempt->where);
  if (route) {
    ChooseTarget(*attempt, &*route);
    return SendTo(attempt, *route);
  }
  attempt->before = false;
  LookUp(attempt);
}

void Operations::LookUp(const std::shared_ptr<Attempt>& attempt) {
  pdpb::GetRegionRequest request;
  request.set_region_key(attempt->where.key);
  AskFor<pdpb::GetRegionResponse>(
      attempt->before ? "/pdpb.PD/GetPrevRegion" : "/pdpb.PD/GetRegion", "the region of a key",
      std::move(request), attempt->deadline,
      [](const pdpb::GetRegionResponse& response) {
        if (response.region().peers_size() > 0) return Status();
        return Status(Code::kUnavailable, "placement does not know the region");
      },
      [self = Self(), attempt](const Result<pdpb::GetRegionResponse>& found) {
        if (!found.ok()) return self->Retry(attempt, found.status());
        self->OnRegion(attempt, ToRoute(found.value().region(), found.value().leader().id()));
      });
}

void Operations::OnRegion(const std::shared_ptr<Attempt>& attempt, Route route) {
  const Where& where = attempt->where;
  // Right below a key lies the region that holds it, unless that begins there: then the one before.
  if (where.below && !attempt->before && route.start_key == where.key) {
    attempt->before = true;
    return LookUp(attempt);
  }
  routes_.Put(route);
  ChooseTarget(*attempt, &route);
  SendTo(attempt, route);
}

void Operations::SendTo(const std::shared_ptr<Attempt>& attempt, const Route& route) {
  const StoreId store = route.peers[route.target].store;
  if (const auto address = routes_.AddressOf(store)) return Send(attempt, route, *address);
  pdpb::GetStoreRequest request;
  request.set_store_id(store.value());
  AskFor<pdpb::GetStoreResponse>(
      "/pdpb.PD/GetStore", "the address of store " + ToString(store), std::move(request),
      attempt->deadline,
      [store](const pdpb::GetStoreResponse& response) {
        if (!response.store().address().empty()) return Status();
        return Status(Code::kNotFound, "placement does not know store " + ToString(store));
      },
      [self = Self(), attempt, route, store](const Result<pdpb::GetStoreResponse>& found) {
        if (!found.ok()) {
          // The region must have moved away from there.
          if (found.status().code() == Code::kNotFound) self->routes_.Drop(route);
          return self->Retry(attempt, found.status());
        }
        const std::string& address = found.value().store().address();
        self->routes_.SetAddress(store, address);
        self->Send(attempt, route, address);
      });
}

void Operations::Send(const std::shared_ptr<Attempt>& attempt, const Route& route,
                      const std::string& address) {
  const Duration left = attempt->deadline - clock().Now();
  if (left <= Duration()) return Retry(attempt, attempt->last_error);
  const Duration timeout =
      std::min({left, std::max(left / 2, kLeastAttempt), options_.attempt_timeout});
  connections().To(address).Call(
      attempt->where.method, attempt->encode(route, attempt->asks_leader), timeout,
      [self = Self(), attempt, route](Status status, const std::string& bytes) {
        if (!status.ok()) return self->OnFailed(attempt, route, std::move(status));
        errorpb::Error error;
        if (attempt->decode(bytes, route, &error)) return;
        if (auto final = self->Learn(*attempt, route, error)) {
          return attempt->fail(std::move(*final), route);
        }
        attempt->last_answer = error.message();
        self->Retry(attempt, Status(Code::kUnavailable, error.message()));
      });
}

void Operations::OnFailed(const std::shared_ptr<Attempt>& attempt, const Route& route,
                          Status status) {
  switch (status.code()) {
    case Code::kIoError:
      // Nothing was carried out, whatever it was. The store may have another address by now.
      routes_.ForgetAddress(route.peers[route.target].store);
      break;
    case Code::kUnavailable:
    case Code::kDeadlineExceeded: Lose(*attempt); break;
    default: return Refused(*attempt, std::move(status), route);
  }
  routes_.Redirect(route, std::nullopt);
  if (status.code() != Code::kIoError && !IsRepeatable(attempt->where)) {
    return attempt->fail(
        Status(Code::kDeadlineExceeded, "the outcome is unknown: " + status.ToString()), route);
  }
  Retry(attempt, std::move(status));
}

void Operations::Lose(Attempt& attempt) {
  attempt.unknown = true;
  if (attempt.where.is_late) *attempt.where.is_late = true;
}

void Operations::Refused(Attempt& attempt, Status status, const Route& route) {
  if (attempt.unknown && attempt.where.effect != Where::Effect::kNone) {
    status = Status(Code::kDeadlineExceeded,
                    status.ToString() + "; an attempt before may have been carried out");
  }
  attempt.fail(std::move(status), route);
}

std::optional<Status> Operations::Learn(Attempt& attempt, const Route& asked,
                                        const errorpb::Error& error) {
  // A follower that cannot serve the read may be long behind.
  attempt.asks_leader = true;
  if (error.has_raft_entry_too_large()) {
    return Status(attempt.where.is_parted ? Code::kResourceExhausted : Code::kInvalidArgument,
                  error.message());
  }
  if (error.has_undetermined_result()) {
    Lose(attempt);
    if (!IsRepeatable(attempt.where)) {
      return Status(Code::kDeadlineExceeded, "the outcome is unknown: " + error.message());
    }
  }
  if (error.has_not_leader()) {
    std::optional<PeerId> leader;
    if (error.not_leader().has_leader()) leader = PeerId(error.not_leader().leader().id());
    const bool is_new =
        leader && std::ranges::find(asked.peers, *leader, &Route::Peer::id) == asked.peers.end();
    // A peer that was added meanwhile leads.
    is_new ? routes_.Drop(asked) : routes_.Redirect(asked, leader);
    attempt.is_told = leader.has_value();
  } else if (error.has_epoch_not_match() && error.epoch_not_match().current_regions_size() > 0) {
    bool is_news = false;
    for (const metapb::Region& region : error.epoch_not_match().current_regions()) {
      Route route = ToRoute(region, 0);
      // Who answers for a part of what it led leads that, too.
      const StoreId answered = asked.peers[asked.target].store;
      const auto peer = std::ranges::find(route.peers, answered, &Route::Peer::store);
      if (peer != route.peers.end()) {
        route.target = static_cast<std::size_t>(peer - route.peers.begin());
      }
      is_news |= routes_.Put(std::move(route));
    }
    // Whoever knows less than the client is not who leads. And if all that it has are other keys by
    // now, it cannot say who has these.
    is_news ? routes_.DropIfSame(asked) : routes_.Redirect(asked, std::nullopt);
    attempt.is_told = is_news;
  } else if (!WillPass(error)) {
    if (error.has_store_not_match()) routes_.ForgetAddress(asked.peers[asked.target].store);
    routes_.Drop(asked);
  }
  return std::nullopt;
}

void Operations::Retry(const std::shared_ptr<Attempt>& attempt, Status why) {
  if (IsDenial(why)) return Refused(*attempt, std::move(why), Route());
  attempt->last_error = std::move(why);
  const bool at_once = attempt->is_told && !attempt->was_told;
  attempt->was_told = std::exchange(attempt->is_told, false);
  const Duration pause = at_once ? Duration() : attempt->backoff;
  if (!at_once) attempt->backoff = std::min(attempt->backoff * 2, options_.backoff_max);
  if (clock().Now() + pause >= attempt->deadline) {
    const bool unknown = attempt->unknown && attempt->where.effect != Where::Effect::kNone;
    std::string text = "gave up after " +
                       std::to_string(ToMilliseconds(clock().Now() - attempt->began)) +
                       " ms: " + std::string(attempt->last_error.message());
    // The last attempt may just have had no time left for an answer.
    if (!attempt->last_answer.empty() && attempt->last_answer != attempt->last_error.message()) {
      text += "; before that: " + attempt->last_answer;
    }
    if (unknown) text += "; an attempt before may have been carried out";
    return attempt->fail(
        Status(unknown ? Code::kDeadlineExceeded : Code::kUnavailable, std::move(text)), Route());
  }
  executor().PostAfter(pause, [self = Self(), attempt] { self->Start(attempt); });
}

bool Operations::IsRepeatable(const Where& where) const {
  switch (where.effect) {
    case Where::Effect::kNone: return true;
    case Where::Effect::kWrite: return options_.repeat_writes;
    case Where::Effect::kAtMostOnce: return false;
  }
  return false;
}

void Operations::ChooseTarget(const Attempt& attempt, Route* route) {
  if (attempt.where.effect != Where::Effect::kNone || !options_.follower_reads) return;
  if (attempt.asks_leader) return;
  route->target = turn_.fetch_add(1, std::memory_order_relaxed) % route->peers.size();
}

void Operations::SetContext(const Where& where, const Route& route,
                            kvrpcpb::Context* context) const {
  context->set_replica_read(where.effect == Where::Effect::kNone && options_.follower_reads);
  if (options_.api == codec::ApiVersion::kV2) context->set_api_version(kvrpcpb::V2);
  context->set_region_id(route.region.value());
  context->mutable_region_epoch()->set_conf_ver(route.conf_version);
  context->mutable_region_epoch()->set_version(route.version);
  const Route::Peer& peer = route.peers[route.target];
  context->mutable_peer()->set_id(peer.id.value());
  context->mutable_peer()->set_store_id(peer.store.value());
}

}  // namespace rutile::client
