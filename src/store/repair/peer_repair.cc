#include "store/repair/peer_repair.h"

#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "store/apply/applied_position.h"
#include "store/repair/check_record.h"
#include "store/repair/piece_reader.h"

namespace rutile::store {
namespace {

// A rebuild gets this long. It also cures what the disk has damaged without being noticed yet.
constexpr Duration kPeerRepairDelay = Seconds(10);
constexpr Duration kPiecePollInterval = Milliseconds(200);
constexpr Duration kPieceTimeout = Seconds(5);
constexpr Duration kCoverageLifetime = Seconds(60);

// Returns zero if the position is unknown.
Index StoredAppliedIndex(const engine::KvEngine& engine, RegionId region) {
  const Result<std::optional<LogId>> applied = ReadApplied(engine, region);
  return applied.ok() ? applied.value().value_or(LogId()).index : Index();
}

}  // namespace

void PeerRepair::SetNeeds(const std::set<Need>& needs) {
  std::erase_if(needs_, [&](const auto& one) { return !needs.contains(one.first); });
  const std::map<RegionId, Instant> known = std::exchange(due_at_, {});
  for (const Need& need : needs) {
    needs_.try_emplace(need, Progress{.next = need.begin});
    if (const auto due = known.find(need.region); due != known.end()) {
      due_at_.insert(*due);
    } else {
      const bool is_early = RUTILE_BUGGIFY("buggify store: a repair from peers races a rebuild");
      due_at_[need.region] = deps_.clock.Now() + (is_early ? Duration() : kPeerRepairDelay);
    }
  }
  if (!needs_.empty()) SchedulePoll();
}

bool PeerRepair::IsCovered(const Need& need) const {
  const auto found = needs_.find(need);
  return found != needs_.end() && found->second.next == need.end &&
         deps_.clock.Now() < found->second.done_at + kCoverageLifetime;
}

void PeerRepair::SchedulePoll() {
  if (std::exchange(is_poll_scheduled_, true)) return;
  deps_.executor.PostAfter(kPiecePollInterval, [this] {
    is_poll_scheduled_ = false;
    Poll();
  });
}

void PeerRepair::Poll() {
  if (attempt_ && (deps_.clock.Now() >= attempt_->deadline || attempt_->awaited.empty())) {
    last_failed_ = std::exchange(attempt_, std::nullopt)->need;
  }
  if (!attempt_) {
    BeginNext();
  } else if (attempt_->piece) {
    RefillIfApplied();
  }
  if (!needs_.empty()) SchedulePoll();
}

void PeerRepair::BeginNext() {
  auto next = needs_.upper_bound(last_failed_);
  for (std::size_t tried = 0; tried < needs_.size(); ++tried, ++next) {
    if (next == needs_.end()) next = needs_.begin();
    auto& [need, progress] = *next;
    if (deps_.clock.Now() < due_at_.at(need.region) || IsCovered(need)) continue;
    if (progress.next == need.end) progress.next = need.begin;
    return Begin(need, progress);
  }
}

void PeerRepair::Begin(const Need& need, const Progress& progress) {
  const std::vector<StoreId> stores = deps_.peers.stores_of(need.region);
  const DataRange range{.family = need.family, .begin = progress.next, .end = need.end};
  const std::uint64_t number = next_query_++;
  attempt_ = {.need = need,
              .query = {.number = number,
                        .region = need.region,
                        .range = range,
                        .wants_records = need.is_lost},
              .deadline = deps_.clock.Now() + kPieceTimeout,
              .awaited = {stores.begin(), stores.end()}};
  if (!need.is_lost) return Ask(StoredAppliedIndex(deps_.engine, need.region));
  if (!deps_.engine.BeginRefill(range.family, range.begin, range.end).ok()) {
    return attempt_->awaited.clear();
  }
  // Apply writes nothing for the region while it makes a view, so the engine records all later
  // entries.
  deps_.peers.request_view(need.region, [this, number, range](const AppliedView& view) {
    if (!HasUserData(view, range)) return;
    deps_.executor.Post([this, number, applied = view.applied] {
      if (IsCurrent(number)) Ask(applied);
    });
  });
}

void PeerRepair::Ask(Index min_applied) {
  attempt_->query.min_applied = min_applied;
  for (const StoreId store : attempt_->awaited)
    deps_.peers.send(store, ToDatagram(attempt_->query));
}

void PeerRepair::OnReply(StoreId from, PieceReply reply) {
  if (!IsCurrent(reply.number) || attempt_->piece) return;
  const PieceQuery& query = attempt_->query;
  if (reply.applied < query.min_applied) {
    return deps_.executor.PostAfter(kPiecePollInterval, [this, from, query] {
      if (IsCurrent(query.number) && !attempt_->piece) deps_.peers.send(from, ToDatagram(query));
    });
  }
  if (reply.end <= query.range.begin || reply.end > query.range.end) {
    attempt_->awaited.erase(from);
  } else if (query.wants_records) {
    attempt_->piece = std::move(reply);
    RefillIfApplied();
  } else {
    Complete(std::move(reply.end));
  }
}

void PeerRepair::RefillIfApplied() {
  const RegionId region = attempt_->need.region;
  const Index applied = StoredAppliedIndex(deps_.engine, region);
  RUTILE_SOMETIMES(applied < attempt_->piece->applied, "store: a piece waits for apply");
  if (applied < attempt_->piece->applied) return;
  PieceReply piece = *std::exchange(attempt_->piece, std::nullopt);
  engine::WriteBatch batch;
  for (auto& [key, value] : piece.records) batch.Put(attempt_->need.family, key, std::move(value));
  Status status;
  if (deps_.peers.has_check_records()) status = RecordCopy(deps_.engine, region, applied, &batch);
  if (status.ok()) status = deps_.engine.FinishRefill(piece.end, std::move(batch));
  if (status.code() == Code::kUnavailable || status.code() == Code::kCorruption) {
    return attempt_->awaited.clear();
  }
  // Once the replica counts as intact, a peer may discard its copy. No log has these records, so
  // they must be durable before then.
  const bool is_last = piece.end == attempt_->need.end;
  if (status.ok() && is_last) status = deps_.engine.Flush();
  if (!status.ok()) return deps_.on_failure(status);
  RUTILE_SOMETIMES(true, "store: a lost range is refilled from a peer");
  if (is_last) {
    RUTILE_EVENT(deps_.logger, kWarn, kRepair, "restored damaged keys from other replicas",
                 "damaged SST", {"region", ToString(region)});
  }
  Complete(std::move(piece.end));
}

void PeerRepair::Complete(std::string end) {
  const auto found = needs_.find(std::exchange(attempt_, std::nullopt)->need);
  if (found != needs_.end()) found->second = {.next = std::move(end), .done_at = deps_.clock.Now()};
  deps_.on_progress();
  BeginNext();
}

}  // namespace rutile::store
