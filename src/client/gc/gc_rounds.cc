#include "client/gc/gc_rounds.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "base/hex.h"
#include "client/routing/region_cursor.h"
#include "client/txn/lock_resolver.h"
#include "client/txn/txn_core.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"
#include "transport/message_text.h"

namespace rutile::client {
namespace {

// The service ID of the GC worker. Placement treats its service safe point as the transaction safe
// point, below which no other service can register.
constexpr char kGcServiceId[] = "gc_worker";

Timestamp SubtractDuration(Timestamp now, Duration life_time) {
  const std::uint64_t lower =
      static_cast<std::uint64_t>(std::max<std::int64_t>(ToMilliseconds(life_time), 0))
      << kTimestampCountBits;
  return now.value() > lower ? Timestamp(now.value() - lower) : Timestamp();
}

// Describes a key for a message, escaping bytes that are not printable ASCII.
std::string DescribeKey(const std::string& key) {
  return key.empty() ? "the first key" : "key " + EscapeBytes(key);
}

// Returns the range of all transactional keys, in all keyspaces. An empty bound is unbounded.
KeyRange TxnKeyRange(codec::ApiVersion api) {
  constexpr codec::KeyMode kMode = codec::KeyMode::kTransactional;
  if (api == codec::ApiVersion::kV1) return {};
  return {codec::ModeBegin(kMode), codec::ModeEnd(kMode)};
}

// One GC round; see GcRounds for its steps. Everything after Start() runs on the executor.
class Round : public std::enable_shared_from_this<Round> {
 public:
  Round(std::shared_ptr<TxnCore> core, const GcOptions& options,
        std::shared_ptr<const std::atomic<bool>> is_stopped, GcRounds::Done done)
      : core_(std::move(core)),
        life_time_(options.life_time),
        page_limit_(options.batch_locks),
        range_(TxnKeyRange(options.client.api)),
        is_stopped_(std::move(is_stopped)),
        done_(std::move(done)) {}

  void Start() {
    core_->GetTimestamp(core_->NewDeadline(),
                        [self = shared_from_this()](const Result<Timestamp>& now) {
                          if (!now.ok()) return self->done_(now.status());
                          self->target_ = SubtractDuration(now.value(), self->life_time_);
                          self->LoadSafePoint();
                        });
  }

 private:
  void LoadSafePoint() {
    Call<pdpb::GetGCSafePointResponse>(
        "GetGCSafePoint", "the safe point", pdpb::GetGCSafePointRequest(),
        [](Round& round, const pdpb::GetGCSafePointResponse& response) {
          round.result_.safe_point = Timestamp(response.safe_point());
          if (round.CannotAdvance()) return round.done_(std::move(round.result_));
          round.ScanLocksFrom(round.range_.lower);
        });
  }

  // Resolves the locks from `key` to the end of the range, page by page. The position is a key, so
  // concurrent splits and merges do not affect the scan.
  void ScanLocksFrom(const std::string& key) { ScanLocks(key, core_->NewDeadline()); }
  void ScanLocks(const std::string& key, Instant deadline) {
    if (*is_stopped_) return done_(Stopped());
    kvrpcpb::ScanLockRequest request;
    request.set_max_version(target_.value());
    request.set_start_key(key);
    if (!range_.upper.empty()) request.set_end_key(range_.upper);
    request.set_limit(static_cast<std::uint32_t>(page_limit_));
    core_->Send<kvrpcpb::ScanLockResponse>(
        {.method = "KvScanLock", .effect = RequestSpec::Effect::kNone, .deadline = deadline}, key,
        std::move(request), [](const Route&, kvrpcpb::ScanLockRequest*) {},
        [self = shared_from_this(), key, deadline](const Result<kvrpcpb::ScanLockResponse>& reply,
                                                   const Route& route) {
          if (!reply.ok()) return self->FailAt(key, reply.status());
          self->OnPage(key, deadline, reply.value(), route);
        });
  }

  void OnPage(const std::string& key, Instant deadline, const kvrpcpb::ScanLockResponse& page,
              const Route& route) {
    // The lock is only in memory, because its write is still being proposed. It cannot be scanned
    // until it reaches the engine.
    if (page.error().has_locked()) return RetryScan(key, deadline);
    if (page.has_error()) {
      return FailAt(key, Status(Code::kInternal, "region " + ToString(route.region) + ": " +
                                                     transport::MessageLine(page.error())));
    }
    if (result_.regions == 0 || route.region != region_) ++result_.regions;
    region_ = route.region;
    RegionCursor cursor({key, range_.upper}, {});
    const bool is_full =
        page.locks_size() > 0 && static_cast<std::size_t>(page.locks_size()) >= page_limit_;
    is_full ? cursor.SkipKey(page.locks().rbegin()->key()) : cursor.SkipRegion(route);
    const std::optional<std::string> next = cursor.next();
    std::vector<EncounteredLock> locks;
    for (const kvrpcpb::LockInfo& lock : page.locks()) locks.push_back(ToEncounteredLock(lock));
    if (locks.empty()) return ContinueScan(next);
    const Instant resolve_deadline = core_->NewDeadline();
    ResolveLocks(
        core_, locks, /*reader_ts=*/{}, resolve_deadline,
        [self = shared_from_this(), key, locks, next](const Result<ResolveLocksResult>& resolved) {
          if (!resolved.ok()) return self->FailAt(key, resolved.status());
          self->OnResolved(locks, resolved.value());
          self->ContinueScan(next);
        });
  }

  void RetryScan(const std::string& key, Instant deadline) {
    core_->RetryAfterBackoff(
        &backoff_, deadline,
        [self = shared_from_this(), key, deadline] { self->ScanLocks(key, deadline); },
        [self = shared_from_this(), key] {
          self->FailAt(key, Status(Code::kUnavailable,
                                   "timed out waiting for locks that are still being written"));
        });
  }

  void OnResolved(const std::vector<EncounteredLock>& locks, const ResolveLocksResult& resolved) {
    for (const EncounteredLock& lock : locks) {
      const bool is_alive =
          resolved.blocking.contains(lock.start_ts) || resolved.bypassed.contains(lock.start_ts);
      if (!is_alive) {
        ++result_.locks_resolved;
      } else if (lock.start_ts <= target_) {
        RUTILE_SOMETIMES(true, "client: a live transaction holds back the safe point");
        LowerTarget(lock.start_ts.Prev(), "transaction " + ToString(lock.start_ts) +
                                              ", which has a lock on " + DescribeKey(lock.key));
      }
    }
  }

  void ContinueScan(const std::optional<std::string>& next) {
    backoff_.Reset();
    // The remaining locks are left to the round that does advance the safe point.
    if (CannotAdvance()) return done_(std::move(result_));
    if (next) return ScanLocksFrom(*next);
    UpdateServiceSafePoint();
  }

  // Advances the transaction safe point, after the locks of all regions are resolved. This comes
  // before the GC safe point: once it succeeds, clients that check it start nothing below it, and
  // no service can register below it.
  void UpdateServiceSafePoint() {
    pdpb::UpdateServiceGCSafePointRequest request;
    request.set_service_id(kGcServiceId);
    request.set_ttl(std::numeric_limits<std::int64_t>::max());
    request.set_safe_point(target_.value());
    Call<pdpb::UpdateServiceGCSafePointResponse>(
        "UpdateServiceGCSafePoint", "the minimum service safe point", request,
        [](Round& round, const pdpb::UpdateServiceGCSafePointResponse& response) {
          const Timestamp lowest(response.min_safe_point());
          if (lowest < round.target_) {
            RUTILE_SOMETIMES(true, "client: a service safe point holds back GC");
            round.LowerTarget(lowest, "service " + response.service_id());
          }
          if (round.CannotAdvance()) return round.done_(std::move(round.result_));
          round.UpdateGcSafePoint();
        });
  }

  // Advances the GC safe point. Stores may remove older versions once clients have had time to
  // notice it.
  void UpdateGcSafePoint() {
    pdpb::UpdateGCSafePointRequest request;
    request.set_safe_point(target_.value());
    Call<pdpb::UpdateGCSafePointResponse>(
        "UpdateGCSafePoint", "the new safe point", request,
        [](Round& round, const pdpb::UpdateGCSafePointResponse& response) {
          round.result_.safe_point = Timestamp(response.new_safe_point());
          round.result_.is_raised = round.result_.safe_point >= round.target_;
          if (!round.result_.is_raised) {
            return round.done_(
                Status(Code::kInternal, "placement was asked to advance the safe point to " +
                                            ToString(round.target_) + " but reports " +
                                            ToString(round.result_.safe_point)));
          }
          round.done_(std::move(round.result_));
        });
  }

  // Calls `method` on the placement leader and passes the response to `then`. An error fails the
  // round.
  template <class Response, class Request>
  void Call(const std::string& method, const std::string& what, const Request& request,
            void (*then)(Round&, const Response&)) {
    if (*is_stopped_) return done_(Stopped());
    core_->CallPlacement<Response>(
        method, what, request, core_->NewDeadline(),
        [self = shared_from_this(), then](const Result<Response>& reply) {
          if (!reply.ok()) return self->done_(reply.status());
          then(*self, reply.value());
        });
  }

  void LowerTarget(Timestamp to, std::string held_by) {
    target_ = to;
    result_.held_by = std::move(held_by);
  }
  bool CannotAdvance() const { return target_ <= result_.safe_point; }
  void FailAt(const std::string& key, const Status& status) {
    done_(Status(status).WithContext("resolving locks from " + DescribeKey(key)));
  }
  static Status Stopped() { return Status(Code::kUnavailable, "the GC round was stopped"); }

  const std::shared_ptr<TxnCore> core_;
  const Duration life_time_;
  const std::size_t page_limit_;
  const KeyRange range_;  // The round scans it for locks.
  const std::shared_ptr<const std::atomic<bool>> is_stopped_;
  const GcRounds::Done done_;
  // The candidate safe point. It only decreases, so every page of locks was scanned at least up to
  // it.
  Timestamp target_ = {};
  RegionId region_ = {};  // The region of the last page.
  Backoff backoff_ = core_->NewBackoff();
  // Until the final update, its safe_point is the one that placement had before the round.
  GcRoundResult result_;
};

}  // namespace

GcRounds::GcRounds(GcOptions options, Connect connect, const Clock& clock, Random& random,
                   Executor& executor)
    : options_(std::move(options)),
      core_(std::make_shared<TxnCore>(options_.client, std::move(connect), clock, random,
                                      executor)) {}

GcRounds::~GcRounds() { Stop(); }

void GcRounds::Run(Done done) {
  std::make_shared<Round>(core_, options_, is_stopped_, std::move(done))->Start();
}

void GcRounds::Stop() { *is_stopped_ = true; }

void GcRounds::Close(std::function<void()> done) {
  Stop();
  core_->SetOnDestroyed(std::move(done));
  core_ = nullptr;
}

}  // namespace rutile::client
