#include "placement/group/leader_relay.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "codec/fields.h"
#include "codec/integers.h"

namespace rutile::placement {
namespace {

using Outcome = LeaderResponse::Outcome;

constexpr std::uint8_t kRelayFormat = 1;
// On a slow link, an inquiry could overtake a larger command.
constexpr std::size_t kMaxInquiredBytes = std::size_t{8} << 10;
enum class RelayMessage : std::uint8_t { kRequest = 1, kResponse = 2, kInquiry = 3 };

// `code` is the kind of a request or the outcome of a response.
std::string EncodeRelayed(RelayMessage kind, std::uint64_t id, std::uint8_t code,
                          std::string_view body) {
  return codec::EncodeTagged(kRelayFormat, codec::Fixed(kind), id, codec::Fixed(code), body);
}

}  // namespace

Result<std::string> ToResult(LeaderResponse response) {
  switch (response.outcome) {
    case Outcome::kDone: return std::move(response.body);
    case Outcome::kRetryable:
    case Outcome::kRejected: return Status(Code::kUnavailable, response.body);
    case Outcome::kUnknown: break;
  }
  return Status(Code::kDeadlineExceeded, "the outcome is unknown: " + response.body);
}

void LeaderRelay::Forward(LeaderRequest request, Done done) {
  Attempt(std::make_shared<Call>(Call{.request = std::move(request),
                                      .deadline = deps_.clock.Now() + kTimeout,
                                      .done = std::move(done)}));
}

void LeaderRelay::Attempt(std::shared_ptr<Call> call) {
  const std::optional<StoreId> leader = deps_.leader();
  if (leader && *leader != deps_.self) return Send(*leader, call);
  // The request is also tried locally if no leader is known, because the local replica is the first
  // to learn of a new one.
  const LeaderRequest& request = call->request;
  deps_.serve(request, [this, call = std::move(call)](LeaderResponse response) {
    Finish(call, std::move(response));
  });
}

void LeaderRelay::Send(StoreId leader, const std::shared_ptr<Call>& call) {
  if (call->request.payload.size() > kMaxMessageBytes) {
    return Finish(call, {.outcome = Outcome::kRejected, .body = "the command is too large"});
  }
  std::uint64_t id = 0;
  {
    MutexLock lock(mutex_);
    id = next_id_++;
    in_flight_.emplace(id, InFlight{.to = leader, .call = call});
  }
  const Duration left = std::max(call->deadline - deps_.clock.Now(), Duration());
  deps_.executor.PostAfter(call->request.is_idempotent() ? std::min(left, kResponseTimeout) : left,
                           [this, id] { OnTimeout(id, "the placement leader did not respond"); });
  if (!call->request.is_idempotent() && call->request.payload.size() <= kMaxInquiredBytes) {
    deps_.executor.PostAfter(kInquiryDelay, [this, id] { Inquire(id); });
  }
  deps_.send(leader,
             EncodeRelayed(RelayMessage::kRequest, id,
                           static_cast<std::uint8_t>(call->request.kind), call->request.payload));
}

// The command itself cannot be sent again, because a leader that has restarted would repeat it.
void LeaderRelay::Inquire(std::uint64_t id) {
  StoreId leader;
  {
    MutexLock lock(mutex_);
    const auto found = in_flight_.find(id);
    if (found == in_flight_.end()) return;
    leader = found->second.to;
  }
  deps_.send(leader, EncodeRelayed(RelayMessage::kInquiry, id, 0, {}));
}

void LeaderRelay::OnInquiry(StoreId from, std::uint64_t id) {
  {
    MutexLock lock(mutex_);
    if (executing_.contains({from, id})) return;
  }
  deps_.send(
      from, EncodeRelayed(RelayMessage::kResponse, id, static_cast<std::uint8_t>(Outcome::kUnknown),
                          "the command or its response was lost between two nodes"));
}

void LeaderRelay::Finish(const std::shared_ptr<Call>& call, LeaderResponse response) {
  if (response.outcome == Outcome::kRetryable &&
      deps_.clock.Now() + kRetryBackoff < call->deadline) {
    return deps_.executor.PostAfter(kRetryBackoff, [this, call] { Attempt(call); });
  }
  call->done(std::move(response));
}

void LeaderRelay::OnTimeout(std::uint64_t id, const char* reason) {
  bool is_idempotent = false;
  {
    MutexLock lock(mutex_);
    const auto found = in_flight_.find(id);
    if (found == in_flight_.end()) return;
    is_idempotent = found->second.call->request.is_idempotent();
  }
  OnResponse(id,
             {.outcome = is_idempotent ? Outcome::kRetryable : Outcome::kUnknown, .body = reason});
}

void LeaderRelay::OnLeaderChanged() {
  const std::optional<StoreId> leader = deps_.leader();
  if (!leader) return;
  std::vector<std::uint64_t> to_retry, in_doubt;
  {
    MutexLock lock(mutex_);
    for (const auto& [id, sent] : in_flight_) {
      if (sent.to == *leader) continue;
      (sent.call->request.is_idempotent() ? to_retry : in_doubt).push_back(id);
    }
  }
  static constexpr char kReason[] = "the placement leader has changed";
  for (const std::uint64_t id : to_retry) OnTimeout(id, kReason);
  for (const std::uint64_t id : in_doubt) {
    deps_.executor.PostAfter(kResponseTimeout, [this, id] { OnTimeout(id, kReason); });
  }
}

void LeaderRelay::OnResponse(std::uint64_t id, LeaderResponse response) {
  std::shared_ptr<Call> call;
  {
    MutexLock lock(mutex_);
    const auto found = in_flight_.find(id);
    if (found == in_flight_.end()) return;
    call = std::move(found->second.call);
    in_flight_.erase(found);
  }
  Finish(call, std::move(response));
}

bool LeaderRelay::IsDuplicate(StoreId from, std::uint64_t id) {
  MutexLock lock(mutex_);
  if (!seen_.emplace(from, id).second) return true;
  executing_.emplace(from, id);
  seen_in_order_.emplace_back(from, id);
  if (seen_in_order_.size() > kMaxSeenCommands) {
    seen_.erase(seen_in_order_.front());
    seen_in_order_.pop_front();
  }
  return false;
}

void LeaderRelay::OnRequest(StoreId from, std::uint64_t id, const LeaderRequest& request) {
  if (!request.is_idempotent() && IsDuplicate(from, id)) return;
  // The request is never forwarded again. If this node is not the leader, the sender retries once
  // it knows the new one.
  deps_.serve(request, [this, from, id](LeaderResponse response) {
    if (response.body.size() > kMaxMessageBytes) {
      response = {.outcome = Outcome::kUnknown, .body = "the response is too large to forward"};
    }
    deps_.send(from, EncodeRelayed(RelayMessage::kResponse, id,
                                   static_cast<std::uint8_t>(response.outcome), response.body));
    MutexLock lock(mutex_);
    executing_.erase({from, id});
  });
}

void LeaderRelay::OnDatagram(StoreId from, std::string_view payload) {
  codec::Reader reader(payload);
  const std::uint8_t format = reader.Fixed8();
  const auto kind = static_cast<RelayMessage>(reader.Fixed8());
  const std::uint64_t id = reader.Varint();
  const std::uint8_t code = reader.Fixed8();
  std::string body(reader.Bytes());
  if (format != kRelayFormat || !reader.Done()) return;  // It is malformed or from another release.
  switch (kind) {
    case RelayMessage::kRequest:
      return OnRequest(
          from, id, {.kind = static_cast<LeaderRequest::Kind>(code), .payload = std::move(body)});
    case RelayMessage::kInquiry: return OnInquiry(from, id);
    case RelayMessage::kResponse:
      return OnResponse(id, {.outcome = static_cast<Outcome>(code), .body = std::move(body)});
  }
}

}  // namespace rutile::placement
