#include "api/txn/txn_safe_point.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <memory>
#include <string_view>
#include <utility>

#include "base/hex.h"
#include "placement/min_retention.h"
#include "placement/tso/timestamp_lead.h"

namespace rutile::rpc {
namespace {

using placement::LowestSafePoint;
using placement::Placement;
using placement::ServiceSafePoint;
using placement::State;

// Under this etcd prefix, each TiDB server stores the start_ts of its oldest transaction as a
// decimal string.
constexpr std::string_view kMinStartTsPrefix = "/tidb/server/minstartts/";

// Quotes and escapes a client-supplied name for display.
std::string Quoted(std::string_view name) {
  std::string text = "\"";
  for (const char c : name) {
    text += c == '"' || c == '\\' ? std::string{'\\', c} : EscapeBytes({&c, 1});
  }
  return text + '"';
}

std::string DescribeBarrier(const std::string& name, const ServiceSafePoint& point,
                            std::uint64_t now_seconds) {
  const std::string end = point.expires_at == ServiceSafePoint::kNever
                              ? "never"
                              : fmt::format("in {} s", point.expires_at - now_seconds);
  return fmt::format("GCBarrier {{ BarrierID: {}, BarrierTS: {}, ExpirationTime: {} }}",
                     Quoted(name), point.safe_point, end);
}

// One run of AdvanceTxnSafePoint(). It starts again from a fresh read if a barrier or the saved
// safe point changes concurrently. Its callbacks keep it alive and run one at a time.
class TxnSafePointAdvancer : public std::enable_shared_from_this<TxnSafePointAdvancer> {
 public:
  using Done = UniqueFunction<void(Result<TxnSafePointMove>)>;

  TxnSafePointAdvancer(Placement& placement, std::uint64_t target, std::uint64_t now_seconds,
                       Done done)
      : placement_(placement), target_(target), now_seconds_(now_seconds), done_(std::move(done)) {}

  void Run() {
    if (attempts_left_-- == 0) {
      return done_(
          Status(Code::kUnavailable, "the txn safe point keeps changing concurrently; try again"));
    }
    placement_.CurrentView([self = shared_from_this()](Result<std::shared_ptr<const State>> view) {
      if (!view.ok()) return self->done_(view.status());
      self->Step(*view.value());
    });
  }

 private:
  void Step(const State& state) {
    if (Status status = CheckSafePointTarget(state, target_, now_seconds_); !status.ok()) {
      return done_(std::move(status));
    }
    const std::uint64_t current = TxnSafePoint(state);
    move_ = {.before = current, .after = std::max(current, target_), .blocker = {}};
    move_.blocker = FindBlocker(state, move_.after, now_seconds_);
    if (move_.blocker) move_.after = std::max(current, move_.blocker->point.safe_point);
    saved_value_ = state.etcd.Get(kTxnSafePointKey);
    if (move_.after == move_.before) return Publish();
    Reserve();
  }

  // Raises the service safe point of "gc_worker", so that no new barrier can be set below the new
  // txn safe point.
  void Reserve() {
    placement_.Execute(
        placement::SetServiceSafePoint{
            .service = std::string(placement::kGcWorker),
            .point = {.safe_point = move_.after, .expires_at = ServiceSafePoint::kNever},
            .now_seconds = now_seconds_},
        [self = shared_from_this()](const Result<std::string>& result) {
          if (!result.ok()) return self->done_(result.status());
          const Result<LowestSafePoint> lowest = placement::DecodeLowestSafePoint(result.value());
          if (!lowest.ok()) return self->done_(lowest.status());
          // A lower barrier was set between the read and this command. Start again to honor it.
          if (lowest.value().point.safe_point < self->move_.after) return self->Run();
          self->Publish();
        });
  }

  // Writes the new txn safe point to etcd, where clients see it.
  void Publish() {
    if (move_.after <= ParseUintOrZero(saved_value_.value_or(""))) return done_(std::move(move_));
    placement_.Execute(placement::CompareAndPutValue{.key = kTxnSafePointKey,
                                                     .expected = saved_value_,
                                                     .value = std::to_string(move_.after)},
                       [self = shared_from_this()](const Result<std::string>& result) {
                         if (!result.ok()) return self->done_(result.status());
                         if (result.value() != "1") return self->Run();
                         self->done_(std::move(self->move_));
                       });
  }

  Placement& placement_;
  const std::uint64_t target_;
  const std::uint64_t now_seconds_;
  Done done_;
  int attempts_left_ = 10;
  TxnSafePointMove move_;
  // The value of kTxnSafePointKey at the last read.
  std::optional<std::string> saved_value_;
};

}  // namespace

std::uint64_t ParseUintOrZero(std::string_view text) {
  std::uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

std::uint64_t TxnSafePoint(const State& state) {
  return std::max(state.gc_safe_point,
                  ParseUintOrZero(state.etcd.Get(kTxnSafePointKey).value_or("")));
}

Status CheckSafePointTarget(const State& state, std::uint64_t target, std::uint64_t now_seconds) {
  constexpr std::uint64_t kMaxDriftMs = 60'000;
  // No timestamp is above the replicated bound. The bound lags the clock while no timestamps are
  // requested.
  const std::uint64_t now_ms = std::max(state.timestamp_bound_ms, now_seconds * 1000);
  const std::uint64_t target_ms = target >> placement::Timestamp::kLogicalBits;
  if (target_ms <= now_ms + kMaxDriftMs) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("safe point {} is {} s ahead of the timestamp oracle, and no "
                            "transaction could start until then; use a timestamp from the past",
                            target, (target_ms - now_ms) / 1000));
}

bool IsGcManagedByTidb(const State& state) {
  return state.etcd.Find(kTidbSchemaVersionKey) != nullptr;
}

std::optional<Blocker> FindBarrier(const std::map<std::string, ServiceSafePoint>& barriers,
                                   std::uint64_t target, std::uint64_t now_seconds) {
  std::optional<Blocker> lowest;
  for (const auto& [service, point] : barriers) {
    if (service == placement::kGcWorker || point.expires_at <= now_seconds) continue;
    if (point.safe_point >= (lowest ? lowest->point.safe_point : target)) continue;
    lowest = Blocker{.name = service, .point = point};
  }
  if (lowest) lowest->description = DescribeBarrier(lowest->name, lowest->point, now_seconds);
  return lowest;
}

std::optional<Blocker> OrDowntime(std::optional<Blocker> lowest, const State& state,
                                  std::uint64_t target) {
  const std::uint64_t allowed = placement::GcTargetWithoutDowntime(*state.settings, target);
  if (allowed >= (lowest ? lowest->point.safe_point : target)) return lowest;
  return Blocker{
      .name = "downtime",
      .point = {.safe_point = allowed, .expires_at = ServiceSafePoint::kNever},
      .description = "the node's downtime, which does not count toward the GC life time"};
}

std::optional<Blocker> OrRetention(std::optional<Blocker> lowest, const State& state,
                                   std::uint64_t target, std::uint64_t now_seconds) {
  const std::uint64_t seconds = std::min(placement::MinRetentionSeconds(state), now_seconds);
  const std::uint64_t allowed = ((now_seconds - seconds) * 1000)
                                << placement::Timestamp::kLogicalBits;
  if (seconds == 0 || allowed >= (lowest ? lowest->point.safe_point : target)) return lowest;
  return Blocker{.name = "min-retention",
                 .point = {.safe_point = allowed, .expires_at = ServiceSafePoint::kNever},
                 .description = fmt::format("the minimum retention of {} s", seconds)};
}

std::optional<Blocker> FindBlocker(const State& state, std::uint64_t target,
                                   std::uint64_t now_seconds) {
  std::optional<Blocker> lowest =
      OrDowntime(FindBarrier(state.service_safe_points, target, now_seconds), state, target);
  lowest = OrRetention(std::move(lowest), state, target, now_seconds);
  const auto consider = [&](const placement::EtcdKeyValuePtr& pair) {
    const std::uint64_t start = ParseUintOrZero(pair->value);
    if (start == 0 || start >= (lowest ? lowest->point.safe_point : target)) return true;
    const std::string server = pair->key.substr(kMinStartTsPrefix.size());
    lowest = Blocker{.name = "tidb_min_start_ts_" + server,
                     .point = {.safe_point = start, .expires_at = ServiceSafePoint::kNever},
                     .description = fmt::format("TiDBMinStartTS {{ Key: {}, MinStartTS: {} }}",
                                                Quoted(server), start)};
    return true;
  };
  state.etcd.Visit(placement::EtcdKeyRange::WithPrefix(kMinStartTsPrefix),
                   placement::EtcdStore::kNewest, consider);
  return lowest;
}

void AdvanceTxnSafePoint(Placement& placement, std::uint64_t target, std::uint64_t now_seconds,
                         UniqueFunction<void(Result<TxnSafePointMove>)> done) {
  std::make_shared<TxnSafePointAdvancer>(placement, target, now_seconds, std::move(done))->Run();
}

}  // namespace rutile::rpc
