#include "kv/lock/deadlock_leader.h"

#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::kv {

std::vector<DeadlockVerdict> DeadlockDetectorLeader::OnReport(StoreId from,
                                                              const DeadlockReport& report,
                                                              Term term, Instant now) {
  std::vector<DeadlockVerdict> verdicts;
  MutexLock lock(mutex_);
  if (term != term_) {
    term_ = term;
    for (const auto& [store, reporter] : reporters_) detector_.RemoveStore(store);
    reporters_.clear();
  }
  ExpireReporters(now);
  if (!Accept(from, report, now)) return verdicts;
  if (report.is_full) detector_.RemoveStore(from);
  // All outdated edges are removed first, because they could form a false cycle with the new ones.
  for (const WaitId id : report.ended) detector_.Remove({.store = from, .number = id.value()});
  for (const auto& [id, wait] : report.waits) {
    detector_.Remove({.store = from, .number = id.value()});
  }
  for (const auto& [key, holders] : report.holders) detector_.SetHolders(from, key, {});
  for (const auto& [key, holders] : report.holders) {
    for (auto& victim : detector_.SetHolders(from, key, holders)) {
      verdicts.push_back({.id = WaitId(victim.id.number), .deadlock = std::move(victim.deadlock)});
    }
  }
  for (auto at = report.waits.begin(); at != report.waits.end();) {
    const WaitId id = at->first;
    std::vector<txn::WaitFor> waits;
    for (; at != report.waits.end() && at->first == id; ++at) waits.push_back(at->second);
    auto deadlock = detector_.Add({.store = from, .number = id.value()}, std::move(waits));
    if (deadlock) verdicts.push_back({.id = id, .deadlock = *std::move(deadlock)});
  }
  RUTILE_SOMETIMES(!verdicts.empty(), "store: a deadlock across stores is detected");
  return verdicts;
}

bool DeadlockDetectorLeader::Accept(StoreId from, const DeadlockReport& report, Instant now) {
  const auto known = reporters_.find(from);
  if (known == reporters_.end()) {
    if (!report.is_full) return false;
    reporters_[from] = {.number = report.number, .reported_at = now};
    return true;
  }
  const std::uint64_t last = known->second.number;
  // After a gap in the numbers, only a full report is accepted.
  const bool is_accepted = report.is_full ? report.number > last : report.number == last + 1;
  RUTILE_SOMETIMES(!is_accepted, "store: a lock wait report arrives out of sequence");
  if (is_accepted) known->second = {.number = report.number, .reported_at = now};
  return is_accepted;
}

void DeadlockDetectorLeader::ExpireReporters(Instant now) {
  for (auto at = reporters_.begin(); at != reporters_.end();) {
    if (now - at->second.reported_at < options_.timeout) {
      ++at;
      continue;
    }
    detector_.RemoveStore(at->first);
    at = reporters_.erase(at);
  }
}

}  // namespace rutile::kv
