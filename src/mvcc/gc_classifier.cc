#include "mvcc/gc_classifier.h"

#include <algorithm>

namespace rutile::mvcc {

GcClassifier::Verdict GcClassifier::Classify(Timestamp commit_ts, const Write& write) {
  if (commit_ts > safe_point_) return Verdict::kNeeded;
  const bool is_put = write.kind == Write::Kind::kPut;
  const bool is_newest = !has_newest_ && (is_put || write.kind == Write::Kind::kDelete);
  has_newest_ = has_newest_ || is_newest;
  // A record exactly at the safe point may hold the rollback of a transaction that started there.
  if (commit_ts == safe_point_) return Verdict::kNeeded;
  if (!is_newest) return Verdict::kGarbage;
  return is_put ? Verdict::kNeeded : Verdict::kLatestDelete;
}

bool HasLongValue(const Write& write) {
  return write.kind == Write::Kind::kPut && !write.short_value;
}

bool StartedBeforeSafePoint(const Lock& lock, Timestamp safe_point) {
  if (lock.kind != Lock::Kind::kShared) return lock.start_ts < safe_point;
  return std::any_of(lock.holders.begin(), lock.holders.end(),
                     [&](const Lock& holder) { return holder.start_ts < safe_point; });
}

}  // namespace rutile::mvcc
