#include "admission/controller.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/exceptions.h"

namespace rutile::admission {
namespace {

constexpr Duration kAdmissionTick = Milliseconds(5);
// Looking for expired writes visits all that wait.
constexpr Duration kExpiryInterval = Milliseconds(100);
// The memory that a waiting request takes besides its encoded size.
constexpr std::size_t kWaitingOverheadBytes = 1024;

std::size_t MemoryOf(const Controller::Request& request) {
  return request.bytes + kWaitingOverheadBytes;
}

}  // namespace

Controller::Account& Controller::AccountOf(Tenant& tenant) {
  Account& account = accounts_[tenant.id()];
  account.tenant = &tenant;
  return account;
}

bool Controller::HasTokens(Account& account, Instant now) {
  if (!account.share) return true;
  const double units = account.tenant->usage().units();
  // The charge comes first, so that the time since the last request pays for it.
  account.bucket.Take(units - std::exchange(account.charged_units, units));
  account.bucket.Refill(now, *account.share);
  return account.bucket.has_tokens();
}

bool Controller::TryAdmit(const Request& request) {
  const bool starts_pacing = request.is_write && !is_pacing_;
  const std::optional<std::uint64_t> headroom =
      starts_pacing ? deps_.write_headroom() : std::nullopt;
  const Instant now = deps_.clock.Now();
  const MutexLock lock(mutex_);
  if (headroom && !is_pacing_.exchange(true)) {
    pacer_.Update(now, headroom);
    ScheduleTick();
  }
  Tenant& tenant = *request.who.tenant;
  if (tenant.rate() != 0) {
    Account& account = AccountOf(tenant);
    if (!account.waiting.empty() || !HasTokens(account, now)) return false;
  }
  if (request.is_write) {
    if (!writes_.empty() || !pacer_.MayWrite()) return false;
    pacer_.Take(request.bytes);
  }
  Count(request.who);
  return true;
}

void Controller::Enqueue(const Request& request, Decision decide) {
  // The rejection must reach the client before it gives up and no longer knows the outcome.
  const Instant now = deps_.clock.Now();
  const Duration patience = request.deadline == Instant::max()
                                ? options_.max_wait
                                : std::min(options_.max_wait, (request.deadline - now) / 2);
  Waiting waiting{.request = request, .deadline = now + patience, .decide = std::move(decide)};
  {
    const AbortOnException guard("queueing a request for admission");
    const MutexLock lock(mutex_);
    if (is_stopped_ || TryQueue(waiting)) return;
  }
  waiting.decide(&*waiting.rejection);
}

// A tenant may hold as much as is still free, and unimportant requests a quarter of that. So room
// remains for the others, however much one of them sends.
bool Controller::TryQueue(Waiting& waiting) {
  const Request& request = waiting.request;
  Account& account = AccountOf(*request.who.tenant);
  const bool waits_for_rate = !account.waiting.empty() || !HasTokens(account, deps_.clock.Now());
  const Throttle why = waits_for_rate || !request.is_write ? Throttle::kRate : Throttle::kBacklog;
  const std::size_t free = options_.max_bytes - std::min(options_.max_bytes, waiting_bytes_);
  const std::size_t allowed = request.who.level < Level::kMedium ? free / 4 : free;
  if (waiting_bytes_ > 0 && account.bytes + MemoryOf(request) > allowed) {
    waiting.rejection = Reject(request, why);
    return false;
  }
  account.bytes += MemoryOf(request);
  waiting_bytes_ += MemoryOf(request);
  if (why == Throttle::kRate) {
    account.tenant->CountDelayed(why);
    account.is_saturated = true;
    account.waiting.push_back(std::move(waiting));
  } else {
    Count(request.who);
    QueueWrite(std::move(waiting));
  }
  ScheduleTick();
  return true;
}

void Controller::QueueWrite(Waiting waiting) {
  const Request request = waiting.request;
  request.who.tenant->CountDelayed(Throttle::kBacklog);
  writes_.Push(request.who, request.bytes, std::move(waiting));
}

Controller::Rejection Controller::Reject(const Request& request, Throttle why) {
  Tenant& tenant = *request.who.tenant;
  tenant.CountRejected(why);
  const Account& account = AccountOf(tenant);
  if (why == Throttle::kBacklog) {
    return {.reason = "writes arrive faster than this node's disk can flush and compact them",
            .estimated_wait = pacer_.TimeFor(account.bytes)};
  }
  const TenantName& name = tenant.name();
  return {.reason = fmt::format(
              "{} {}{} exceeds its rate of {} request units a second; see `rutile limit list`",
              ToString(name.kind), name.kind == TenantName::Kind::kKeyspace ? "with id " : "",
              name.name, tenant.rate()),
          .estimated_wait = account.bucket.TimeFor(static_cast<double>(account.waiting.size()))};
}

void Controller::Finish(Waiting waiting, Decided* decided) {
  AccountOf(*waiting.request.who.tenant).bytes -= MemoryOf(waiting.request);
  waiting_bytes_ -= MemoryOf(waiting.request);
  decided->push_back(std::move(waiting));
}

void Controller::ScheduleTick() {
  if (is_stopped_ || std::exchange(is_tick_scheduled_, true)) return;
  deps_.executor.PostAfter(kAdmissionTick, [this] { Tick(); });
}

void Controller::Tick() {
  const std::optional<std::uint64_t> headroom = deps_.write_headroom();
  const Instant now = deps_.clock.Now();
  Decided decided;
  {
    const MutexLock lock(mutex_);
    is_tick_scheduled_ = false;
    pacer_.Update(now, headroom);
    is_pacing_ = pacer_.is_pacing();
    ServeRates(now, &decided);
    ServeWrites(now, &decided);
    if (waiting_bytes_ > 0 || pacer_.is_pacing()) ScheduleTick();
  }
  for (Waiting& one : decided) one.decide(one.rejection ? &*one.rejection : nullptr);
}

void Controller::ServeRates(Instant now, Decided* decided) {
  for (auto& [id, account] : accounts_) {
    while (!account.waiting.empty()) {
      const bool has_expired = account.waiting.front().deadline <= now;
      if (!has_expired && !HasTokens(account, now)) break;
      Waiting next = std::move(account.waiting.front());
      account.waiting.pop_front();
      if (has_expired) {
        next.rejection = Reject(next.request, Throttle::kRate);
      } else {
        Count(next.request.who);
      }
      if (!has_expired && next.request.is_write && pacer_.is_pacing()) {
        QueueWrite(std::move(next));
      } else {
        Finish(std::move(next), decided);
      }
    }
  }
}

void Controller::ServeWrites(Instant now, Decided* decided) {
  if (now - writes_expired_at_ >= kExpiryInterval) {
    writes_expired_at_ = now;
    const auto has_expired = [now](const Waiting& waiting) { return waiting.deadline <= now; };
    for (Waiting& expired : writes_.ExtractIf(has_expired)) {
      expired.rejection = Reject(expired.request, Throttle::kBacklog);
      Finish(std::move(expired), decided);
    }
  }
  while (!writes_.empty() && pacer_.MayWrite()) {
    Waiting next = writes_.Pop();
    pacer_.Take(next.request.bytes);
    Finish(std::move(next), decided);
  }
}

void Controller::SetShare(Tenant& tenant, double units_per_second) {
  const MutexLock lock(mutex_);
  Account& account = AccountOf(tenant);
  // What the tenant has used while it had no rate is free.
  if (!account.share) account.charged_units = tenant.usage().units();
  account.share = units_per_second;
}

void Controller::ClearShare(Tenant& tenant) {
  const MutexLock lock(mutex_);
  Account& account = AccountOf(tenant);
  account.share.reset();
  account.bucket = TokenBucket(kRateBurst);
}

bool Controller::TakeSaturated(Tenant& tenant) {
  const MutexLock lock(mutex_);
  Account& account = AccountOf(tenant);
  return std::exchange(account.is_saturated, !account.waiting.empty());
}

void Controller::Stop() {
  // These are destroyed after the lock is released, because that completes their calls.
  std::map<std::uint64_t, Account> accounts;
  FairQueue<Waiting> writes;
  const MutexLock lock(mutex_);
  is_stopped_ = true;
  accounts.swap(accounts_);
  std::swap(writes, writes_);
  waiting_bytes_ = 0;
}

Controller::Statistics Controller::statistics() const {
  const MutexLock lock(mutex_);
  return {.waiting_bytes = waiting_bytes_,
          .write_bytes_per_second = pacer_.is_pacing() ? pacer_.bytes_per_second() : 0};
}

}  // namespace rutile::admission
