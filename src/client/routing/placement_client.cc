#include "client/routing/placement_client.h"

#include <algorithm>

#include "base/diagnostics/probe.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

constexpr char kScheme[] = "://";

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

// A follower rejects a request with this message, without executing it.
bool IsNotLeader(const Status& status) {
  return status.message().find("not leader") != std::string_view::npos;
}

}  // namespace

bool IsDenial(const Status& status) {
  return status.code() == Code::kFailedPrecondition &&
         status.message().find("access denied") != std::string_view::npos;
}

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
  return Status(Code::kUnavailable, error.message());
}

void PlacementClient::Submit(PlacementRequest request) {
  const auto pending = std::make_shared<PendingRequest>(PendingRequest{
      .request = std::move(request), .backoff = NewBackoff(), .keep_alive = shared_from_this()});
  executor_.Post([this, pending] { Advance(pending); });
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
    return Finish(*pending, Status(Code::kUnavailable, text));
  }
  if (!leader_.empty() && !pending->tried.contains(leader_)) return SendToMember(pending, leader_);
  if (!std::exchange(pending->has_looked_up_leader, true)) {
    // The deadline may pass before the lookup has queried all members.
    executor_.PostAfter(deadline - now, MakeContinuation(pending));
    return FindLeader(MakeContinuation(pending));
  }
  // There is no leader, or it is unreachable. Another member may be able to respond.
  for (const std::string& member : members_) {
    if (!pending->tried.contains(member)) return SendToMember(pending, member);
  }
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
      request.method, request.encode(cluster_id_), timeout,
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
  if (status.ok()) return Finish(pending, {});
  // A request without the cluster ID is rejected for that reason alone, and can succeed once the ID
  // is known.
  const bool lacks_cluster_id =
      cluster_id_ == 0 && status.code() == Code::kFailedPrecondition && !IsDenial(status);
  if (IsFinal(status) && !lacks_cluster_id) return Finish(pending, std::move(status));
  const bool was_not_executed = status.code() == Code::kIoError || IsNotLeader(status);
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
  lookup->members = members_;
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
  const Step resume =
      WithHedgeTimer(clock_.Now() + options_.hedge_delay, [weak = weak_from_this(), lookup] {
        if (const auto self = weak.lock()) self->QueryNextMember(lookup);
      });
  connections_.To(lookup->members[lookup->next++])
      .Call("/pdpb.PD/GetMembers", {}, options_.attempt_timeout,
            [weak = weak_from_this(), lookup, resume](const Status& status, std::string bytes) {
              const auto self = weak.lock();
              if (self == nullptr) return;
              self->executor_.Post(
                  [self, lookup, resume, is_ok = status.ok(), bytes = std::move(bytes)] {
                    if (is_ok) self->OnMembers(*lookup, bytes);
                    resume();
                  });
            });
}

void PlacementClient::OnMembers(LeaderLookup& lookup, const std::string& bytes) {
  pdpb::GetMembersResponse response;
  if (!response.ParseFromString(bytes) || response.header().has_error()) return;
  // Ignore a member of another cluster that was started at one of the known addresses.
  if (cluster_id_ != 0 && response.header().cluster_id() != cluster_id_) return;
  // A late response may be stale, so it does not replace a known leader.
  if (lookup.is_finished && !leader_.empty()) return;
  UpdateMembers(response);
  if (!leader_.empty() && !lookup.is_finished) FinishLookup(lookup);
}

void PlacementClient::UpdateMembers(const pdpb::GetMembersResponse& response) {
  cluster_id_ = response.header().cluster_id();
  members_ = options_.endpoints;
  for (const pdpb::Member& member : response.members()) {
    std::string address = AddressOf(member);
    const bool is_new = std::ranges::find(members_, address) == members_.end();
    if (!address.empty() && is_new) members_.push_back(std::move(address));
  }
  leader_ = AddressOf(response.leader());
}

void PlacementClient::FinishLookup(LeaderLookup& lookup) {
  lookup.is_finished = true;
  std::vector<Step> waiting;
  waiting.swap(lookup.waiting);
  for (const Step& step : waiting) step();
}

}  // namespace rutile::client
