#include "client/routing/placement_client.h"

#include <algorithm>

#include "base/diagnostics/probe.h"
#include "client/routing/members_request.h"
#include "proto/pdpb.pb.h"
#include "transport/received_error.h"

namespace rutile::client {
namespace {

constexpr char kScheme[] = "://";
constexpr Duration kMembersInterval = Seconds(3);

std::string AddressOf(const pdpb::Member& member) {
  if (member.client_urls_size() == 0) return {};
  const std::string& url = member.client_urls(0);
  const std::size_t scheme = url.find(kScheme);
  return scheme == std::string::npos ? url : url.substr(scheme + sizeof kScheme - 1);
}

// Returns whether every member would return this error at any time, so that retrying is useless.
bool IsFinal(const Status& status) {
  switch (status.code()) {
    case Code::kInvalidArgument:
    case Code::kNotFound:
    case Code::kAlreadyExists:
    case Code::kFailedPrecondition:
    case Code::kUnimplemented: return true;
    default: return false;
  }
}

}  // namespace

Status PlacementClient::StatusOf(const pdpb::Error& error) {
  switch (error.type()) {
    case pdpb::OK: return {};
    case pdpb::INVALID_VALUE: return Status(Code::kInvalidArgument, error.message());
    case pdpb::STORE_TOMBSTONE:
    case pdpb::ENTRY_NOT_FOUND: return Status(Code::kNotFound, error.message());
    // PD has no error type for some errors, and reports them only in the message.
    case pdpb::UNKNOWN:
      if (error.message().ends_with("not found")) return Status(Code::kNotFound, error.message());
      break;
    default: break;
  }
  return transport::ReceivedError(Code::kUnavailable, error.message());
}

void PlacementClient::Submit(PlacementRequest request) {
  const auto pending = std::make_shared<PendingRequest>(PendingRequest{
      .request = std::move(request), .backoff = NewBackoff(), .keep_alive = shared_from_this()});
  executor_.Post([this, pending] { Advance(pending); });
}

void PlacementClient::CallEncoded(PlacementCall call,
                                  std::function<void(Result<std::string>)> done) {
  Submit({.method = call.method,
          .what = "a response to " + call.method,
          .deadline = clock_.Now() + call.timeout,
          .is_once = call.is_once,
          .encode = std::move(call.request),
          .on_response =
              [done](const std::string& bytes) {
                done(bytes);
                return Status();
              },
          .fail = [done = std::move(done)](Status status) { done(std::move(status)); }});
}

void PlacementClient::Finish(PendingRequest& pending, Status why) {
  pending.is_finished = true;
  const std::shared_ptr<PlacementClient> self = std::move(pending.keep_alive);
  // Timers and outstanding attempts keep `pending` alive for a while, so release the caller's
  // callbacks now.
  const PlacementRequest request = std::exchange(pending.request, {});
  if (!why.ok()) request.fail(std::move(why));
}

PlacementClient::Step PlacementClient::MakeContinuation(
    const std::shared_ptr<PendingRequest>& pending) {
  return [weak = weak_from_this(), pending] {
    if (const auto self = weak.lock()) self->Advance(pending);
  };
}

PlacementClient::Step PlacementClient::WithHedgeTimer(Instant deadline, Step step) {
  const auto shared = std::make_shared<Step>(std::move(step));
  Step once = [shared] {
    if (*shared != nullptr) std::exchange(*shared, nullptr)();
  };
  // The outstanding attempt keeps the step alive. The timer does not.
  executor_.PostAfter(
      std::clamp(deadline - clock_.Now(), Duration(), options_.hedge_delay),
      [weak = std::weak_ptr<Step>(shared)] {
        const std::shared_ptr<Step> alive = weak.lock();
        if (alive == nullptr || *alive == nullptr) return;
        RUTILE_SOMETIMES(true,
                         "client: a request is hedged because a placement member is unresponsive");
        std::exchange(*alive, nullptr)();
      });
  return once;
}

void PlacementClient::Advance(const std::shared_ptr<PendingRequest>& pending) {
  if (pending->is_finished) return;
  const Instant now = clock_.Now();
  const Instant deadline = pending->request.deadline;
  if (now >= deadline) {
    if (pending->may_have_executed) {
      return Finish(*pending, Status(Code::kDeadlineExceeded,
                                     "the outcome is unknown: placement did not respond in time"));
    }
    std::string text = "placement did not return " + pending->request.what + " in time";
    if (!pending->last_error.ok()) text += ": " + std::string(pending->last_error.message());
    return Finish(*pending, Status(Code::kUnavailable, pending->last_error.reason(), text));
  }
  if (!leader_.empty() && !pending->tried.contains(leader_)) return SendToMember(pending, leader_);
  if (!std::exchange(pending->has_looked_up_leader, true)) {
    // The deadline may pass before the lookup has queried all members.
    executor_.PostAfter(deadline - now, MakeContinuation(pending));
    return FindLeader(MakeContinuation(pending));
  }
  // There is no leader, or it is unreachable. Another member may be able to respond.
  for (const std::string& member : Members()) {
    if (!pending->tried.contains(member)) return SendToMember(pending, member);
  }
  // A single address can pass to another cluster while this one lives on at the others.
  const Status other = std::exchange(pending->other_cluster, {});
  if (!std::exchange(pending->may_be_alive, false) && !other.ok()) return Finish(*pending, other);
  pending->tried.clear();
  pending->has_looked_up_leader = false;
  executor_.PostAfter(std::min(pending->backoff.Next(), deadline - now), MakeContinuation(pending));
}

void PlacementClient::SendToMember(const std::shared_ptr<PendingRequest>& pending,
                                   const std::string& address) {
  pending->tried.insert(address);
  const PlacementRequest& request = pending->request;
  const Step resume = request.is_once ? MakeContinuation(pending)
                                      : WithHedgeTimer(request.deadline, MakeContinuation(pending));
  const Instant began = clock_.Now();
  const Duration left = request.deadline - began;
  const Duration timeout = request.is_once ? left : std::min(left, options_.attempt_timeout);
  pending->may_have_executed = request.is_once;
  connections_.To(address).Call(
      request.method, request.encode(cluster_id()), timeout,
      [weak = weak_from_this(), pending, address, resume, end = began + timeout](
          Status status, std::string bytes) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        self->executor_.Post([self, pending, address, resume, end, status = std::move(status),
                              bytes = std::move(bytes)]() mutable {
          if (pending->is_finished) return;
          // An earlier error is more informative than a timeout, so a timeout does not replace it.
          const bool timed_out = self->clock_.Now() >= end;
          Status before = timed_out ? pending->last_error : Status();
          self->OnResponse(*pending, address, std::move(status), bytes);
          if (!before.ok()) pending->last_error = std::move(before);
          resume();
        });
      });
}

void PlacementClient::OnResponse(PendingRequest& pending, const std::string& address, Status status,
                                 const std::string& bytes) {
  pending.may_have_executed = false;
  if (status.ok()) status = pending.request.on_response(bytes);
  if (status.ok()) {
    if (clock_.Now() >= members_due_ || cluster_id() == 0) {
      // A former leader still answers route lookups, but they are stale if it is cut off.
      GetMembers(address, [this, address](std::string leader) {
        if (leader_ == address) leader_ = std::move(leader);
      });
    }
    return Finish(pending, {});
  }
  // An application's own UnaryChannel knows no reasons.
  if (status.reason() == Reason::kNone)
    status = transport::ReceivedError(status.code(), status.message());
  const bool is_foreign = IsOtherCluster(status) && cluster_id() != 0;
  if (is_foreign) {
    status = pending.other_cluster =
        Status(Code::kFailedPrecondition, Reason::kOtherCluster,
               address + " now belongs to another cluster (" + std::string(status.message()) +
                   "); a rebuilt cluster has none of the earlier data, so start over with it");
  }
  pending.may_be_alive |= !is_foreign && status.code() != Code::kIoError;
  // A request without the cluster ID is rejected for that reason alone, and can succeed once the ID
  // is known.
  const bool lacks_cluster_id =
      cluster_id() == 0 && status.code() == Code::kFailedPrecondition && !IsDenial(status);
  if (IsFinal(status) && !lacks_cluster_id && !is_foreign)
    return Finish(pending, std::move(status));
  const bool was_not_executed =
      status.code() == Code::kIoError || status.reason() == Reason::kNotLeader || is_foreign;
  if (pending.request.is_once && !was_not_executed) {
    return Finish(pending, Status(Code::kDeadlineExceeded,
                                  "the outcome is unknown: " + std::string(status.message())));
  }
  if (address == leader_) leader_.clear();
  pending.last_error = std::move(status);
}

void PlacementClient::FindLeader(Step then) {
  std::shared_ptr<LeaderLookup> lookup = lookup_.lock();
  if (lookup != nullptr && !lookup->is_finished) return lookup->waiting.push_back(std::move(then));
  lookup_ = lookup = std::make_shared<LeaderLookup>();
  lookup->waiting.push_back(std::move(then));
  lookup->members = Members();
  if (lookup->members.empty()) return FinishLookup(*lookup);
  // Each lookup starts with a different member, because a partitioned member may report a stale
  // leader.
  const std::size_t first = next_lookup_start_++ % lookup->members.size();
  std::rotate(lookup->members.begin(), lookup->members.begin() + static_cast<std::ptrdiff_t>(first),
              lookup->members.end());
  QueryNextMember(lookup);
}

void PlacementClient::QueryNextMember(const std::shared_ptr<LeaderLookup>& lookup) {
  if (lookup->is_finished) return;
  if (lookup->next == lookup->members.size()) return FinishLookup(*lookup);
  // Asking another member is cheap, and every new client would wait for a frozen first endpoint.
  const bool is_last = lookup->next + 1 == lookup->members.size();
  const Duration delay = is_last ? options_.hedge_delay : options_.hedge_delay / 5;
  const Step resume = WithHedgeTimer(clock_.Now() + delay, [weak = weak_from_this(), lookup] {
    if (const auto self = weak.lock()) self->QueryNextMember(lookup);
  });
  GetMembers(lookup->members[lookup->next++], [this, lookup, resume](std::string leader) {
    // A late response may be stale, so it does not replace a known leader.
    if (!leader.empty() && (!lookup->is_finished || leader_.empty())) {
      leader_ = std::move(leader);
      FinishLookup(*lookup);
    }
    resume();
  });
}

void PlacementClient::GetMembers(const std::string& address,
                                 std::function<void(std::string)> then) {
  members_due_ = clock_.Now() + kMembersInterval;
  connections_.To(address).Call(
      "/pdpb.PD/GetMembers", OwnMembersRequest().SerializeAsString(), options_.attempt_timeout,
      [weak = weak_from_this(), then = std::move(then)](const Status& status, std::string bytes) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        self->executor_.Post([self, then, is_ok = status.ok(), bytes = std::move(bytes)] {
          then(is_ok ? self->OnMembers(bytes) : "");
        });
      });
}

std::string PlacementClient::OnMembers(const std::string& bytes) {
  pdpb::GetMembersResponse response;
  if (!response.ParseFromString(bytes) || !known_->Accept(response.header().cluster_id()) ||
      response.header().has_error()) {
    return {};
  }
  std::vector<std::string> members;
  for (const pdpb::Member& member : response.members()) members.push_back(AddressOf(member));
  known_->SetMembers(std::move(members));
  return AddressOf(response.leader());
}

std::vector<std::string> PlacementClient::Members() const {
  std::vector<std::string> all = options_.endpoints;
  for (std::string& address : known_->members()) {
    if (!address.empty() && std::ranges::count(all, address) == 0)
      all.push_back(std::move(address));
  }
  return all;
}

void PlacementClient::FinishLookup(LeaderLookup& lookup) {
  lookup.is_finished = true;
  std::vector<Step> waiting;
  waiting.swap(lookup.waiting);
  for (const Step& step : waiting) step();
}

}  // namespace rutile::client
