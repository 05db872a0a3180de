#include "kv/timestamp/resolved_timestamps.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/diagnostics/probe.h"
#include "kv/txn/txn_read_admission.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/lock_scan.h"

namespace rutile::kv {
namespace {

using mvcc::Lock;
using mvcc::Timestamp;
using Locks = txn::ConcurrencyManager::Locks;

constexpr Duration kAskEvery = Seconds(1);

// Below the first timestamp at which the lock's transaction may be committed, as far as readers
// can tell.
Timestamp BoundOf(const Lock& lock, const txn::StatusCache& statuses) {
  switch (lock.kind) {
    case Lock::Kind::kPut:
    case Lock::Kind::kDelete: break;
    // Not prewritten: it will take its timestamp, or be given one, later than this. Or nothing is
    // written.
    case Lock::Kind::kPessimistic:
    case Lock::Kind::kShared:
    case Lock::Kind::kLock: return mvcc::kMaxTimestamp;
  }
  Timestamp min_commit = lock.min_commit;
  if (lock.generation != 0) min_commit = std::max(min_commit, statuses.MinCommit(lock.start));
  return min_commit > lock.start ? Timestamp(min_commit.value() - 1) : lock.start;
}

// Looks through the locks of a region for the first timestamp at which one of their transactions
// may be committed, in as many turns as it takes.
class BoundSearch {
 public:
  // `at`: what is locked above it does not matter. `locks` are in memory.
  BoundSearch(Timestamp at, Locks locks, const txn::StatusCache& statuses)
      : asked_(at), bound_(at), locks_(std::move(locks)), statuses_(statuses) {}

  // Below that timestamp; nothing: there is more, for another turn.
  Result<std::optional<Timestamp>> Go(const store::ReadView& data) {
    if (!std::exchange(has_begun_, true)) RUTILE_RETURN_IF_ERROR(HeedMemory(data));
    Result<mvcc::LocksFound> stored =
        mvcc::ScanSomeLocks(data.snapshot, {.lower = next_, .latest = asked_},
                            store::BoundsOf(data), data.turn->records_left());
    if (!stored.ok() && store::ReadTurn::HasSkippedTooMany(stored.status())) {
      return std::optional<Timestamp>();
    }
    if (!stored.ok()) return stored.status();
    for (const mvcc::KeyIsLocked& locked : stored.value().locks) Heed(locked.lock);
    next_ = std::move(stored.value().next);
    if (!next_.empty()) return std::optional<Timestamp>();
    return std::optional(bound_);
  }

 private:
  Status HeedMemory(const store::ReadView& data) {
    if (!data.answer.empty()) {
      RUTILE_ASSIGN_OR_RETURN(Locks at_leader, DecodeLocks(data.answer));
      locks_.merge(at_leader);
    }
    for (const auto& [key, lock] : locks_) {
      if (!KeyOutside(data.region, key)) Heed(lock);
    }
    return {};
  }
  void Heed(const Lock& lock) { bound_ = std::min(bound_, BoundOf(lock, statuses_)); }

  const Timestamp asked_;
  Timestamp bound_;
  Locks locks_;
  const txn::StatusCache& statuses_;
  bool has_begun_ = false;
  std::string next_;
};

}  // namespace

bool ResolvedTimestamps::Covers(const store::RequestHeader& header, Timestamp at) {
  if (!source_ || !header.epoch) return false;
  {
    MutexLock lock(state_->mutex);
    Resolved& resolved = state_->regions[header.region];
    if (resolved.version == header.epoch->version && at <= resolved.at) return true;
    if (std::exchange(resolved.is_asked, true)) return false;
  }
  source_([this, header](const Result<Timestamp>& fresh) {
    if (!fresh.ok()) return OnAnswer(*state_, header.region, std::nullopt);
    Ask(header, fresh.value());
  });
  return false;
}

Timestamp ResolvedTimestamps::Known(const store::Region& region) {
  const Instant now = store_.clock().Now();
  Timestamp known;
  {
    MutexLock lock(state_->mutex);
    Resolved& resolved = state_->regions[region.id];
    if (resolved.version == region.epoch.version) known = resolved.at;
    if (resolved.asked_at != Instant() && now - resolved.asked_at < kAskEvery) return known;
    resolved.asked_at = now;
  }
  // Nobody has a later one.
  Covers({.region = region.id, .epoch = region.epoch}, mvcc::kMaxTimestamp);
  return known;
}

void ResolvedTimestamps::Ask(const store::RequestHeader& header, Timestamp at) {
  store::RequestHeader anywhere = header;
  anywhere.from_follower = true;
  // As a reader of all keys: here, in case this store leads, and by the question on the leader.
  Locks locks = concurrency_.AdmitScan({.at = at}, "", "", SIZE_MAX);
  store_.Read(
      anywhere,
      [state = state_, region = header.region,
       search = BoundSearch(at, std::move(locks), state_->statuses)](
          const store::ReadView* data, const store::RegionError*) mutable {
        std::optional<Resolved> found;
        if (data != nullptr) {
          const Result<std::optional<Timestamp>> bound = search.Go(*data);
          if (bound.ok() && !bound.value()) return data->turn->GoOn();
          if (bound.ok()) {
            found = Resolved{.version = data->region.epoch.version, .at = *bound.value()};
          }
        }
        OnAnswer(*state, region, found);
      },
      Encode(ReadQuestion{.at = at}));
}

void ResolvedTimestamps::OnAnswer(State& state, RegionId region,
                                  const std::optional<Resolved>& found) {
  MutexLock lock(state.mutex);
  Resolved& resolved = state.regions[region];
  resolved.is_asked = false;
  if (!found) return;
  RUTILE_SOMETIMES(true, "store: a timestamp is resolved for stale reads");
  // What was known stays true.
  if (resolved.version == found->version) {
    resolved.at = std::max(resolved.at, found->at);
  } else {
    resolved.version = found->version;
    resolved.at = found->at;
  }
}

}  // namespace rutile::kv
