#include "placement/etcd/lessor.h"

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "placement/command.h"

namespace rutile::placement {
namespace {

constexpr std::size_t kMaxLeasesPerRevocation = 1000;

}  // namespace

void Lessor::RenewLease(std::int64_t id, Done done) {
  ForwardToLeader(LeaderRequest::Kind::kRenewLease, id, std::move(done));
}

void Lessor::GetLeaseTime(std::int64_t id, Done done) {
  ForwardToLeader(LeaderRequest::Kind::kLeaseTime, id, std::move(done));
}

void Lessor::ForwardToLeader(LeaderRequest::Kind kind, std::int64_t id, Done done) {
  relay_.Forward({.kind = kind, .payload = std::to_string(id)},
                 [done = std::move(done)](LeaderResponse response) mutable {
                   const Result<std::string> result = ToResult(std::move(response));
                   if (!result.ok()) return done(result.status());
                   done(ParseRelayedNumber<std::int64_t>(result.value()));
                 });
}

void Lessor::Serve(const LeaderRequest& request, LeaderRelay::Done done) {
  // The time is read before the leadership is confirmed, so any later leader starts the TTL later.
  const Instant now = clock_.Now();
  leadership_.Confirm(
      [this, now, id = ParseRelayedNumber<std::int64_t>(request.payload),
       renews = request.kind == LeaderRequest::Kind::kRenewLease,
       done = std::move(done)](const Result<Leadership::Confirmation>& leader) mutable {
        if (!leader.ok()) {
          return done({.outcome = LeaderResponse::Outcome::kRetryable,
                       .body = std::string(leader.status().message())});
        }
        const std::shared_ptr<const Lease> lease = group_.View()->etcd.FindLease(id);
        std::int64_t seconds = 0;
        if (lease != nullptr) {
          MutexLock lock(mutex_);
          // If a later term has begun meanwhile, its deadlines apply. They were started after
          // `now`.
          deadlines_.BeginTerm(leader.value().term);
          if (!renews) {
            seconds =
                std::chrono::ceil<std::chrono::seconds>(deadlines_.Remaining(*lease, now)).count();
          } else if (deadlines_.Renew(*lease, now)) {
            seconds = lease->ttl_seconds;
          }
        }
        done({.outcome = LeaderResponse::Outcome::kDone, .body = std::to_string(seconds)});
      });
}

void Lessor::RevokeExpired() {
  const std::optional<Term> term = group_.LeaderTerm();
  if (!term) return;
  const std::shared_ptr<const State> state = group_.View();
  RevokeLeases revocation;
  {
    MutexLock lock(mutex_);
    if (is_revoking_ || !deadlines_.BeginTerm(*term)) return;
    revocation.leases = deadlines_.TakeExpired(state->etcd, clock_.Now(), kMaxLeasesPerRevocation);
    if (revocation.leases.empty()) return;
    is_revoking_ = true;
  }
  // The deadlines are valid only in this term, so the command must not enter the log in another.
  group_.Propose(*term, EncodeCommand(EtcdCommand(std::move(revocation))),
                 [this](const store::WriteOutcome& outcome) {
                   MutexLock lock(mutex_);
                   is_revoking_ = false;
                   if (std::holds_alternative<store::RegionError>(outcome))
                     deadlines_.OnRevokeFailed();
                 },
                 /*on_step_down=*/{});
}

}  // namespace rutile::placement
