#include "kv/gc/compaction_filter.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string_view>
#include <utility>

#include "base/diagnostics/probe.h"
#include "kv/gc/safe_point.h"
#include "mvcc/gc_classifier.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using mvcc::GcClassifier;

// The maximum number of safe points that a region queues until they take effect. Safe points rise
// every few minutes. When the queue is full, a new one replaces its last element.
constexpr std::size_t kMaxPendingUpdates = 8;

}  // namespace

// Filters the records of one compaction, which arrive in key order. Not thread-safe.
class GcCompactionFilter::FilterPass final : public engine::CompactionFilter::Pass {
 public:
  // `ranges` are sorted and do not overlap.
  FilterPass(std::shared_ptr<GcCompactionFilter> filter, std::vector<Range> ranges)
      : filter_(std::move(filter)), ranges_(std::move(ranges)) {}

  ~FilterPass() override { filter_->dropped_.fetch_add(dropped_, std::memory_order_relaxed); }
  FilterPass(const FilterPass&) = delete;
  FilterPass& operator=(const FilterPass&) = delete;

  bool ShouldDrop(std::string_view key, std::string_view value) override {
    const auto parts = mvcc::SplitVersionKey(key);
    if (!parts) return false;
    if (!classifier_ || parts->lock_key != lock_key_) StartKey(parts->lock_key);
    if (parts->timestamp > safe_point_) return false;
    const Result<mvcc::Write> write = mvcc::DecodeWrite(value);
    if (!write.ok()) return false;  // Keep it, so that a reader reports the corruption.
    const bool is_obsolete =
        classifier_->Classify(parts->timestamp, write.value()) == GcClassifier::Verdict::kGarbage &&
        !mvcc::HasLongValue(write.value()) && !HasOldLock();
    RUTILE_SOMETIMES(is_obsolete, "store: the compaction filter drops an old version");
    if (is_obsolete) ++dropped_;
    return is_obsolete;
  }

 private:
  // Resets the per-key state for the versions of the next key.
  void StartKey(std::string_view lock_key) {
    lock_key_ = lock_key;
    has_old_lock_.reset();
    const auto after = [](const engine::Bounds& within, std::string_view key) {
      return !within.upper.empty() && within.upper <= key;
    };
    while (next_ < ranges_.size() && after(ranges_[next_].within, lock_key)) ++next_;
    const bool is_inside = next_ < ranges_.size() && ranges_[next_].within.lower <= lock_key;
    safe_point_ = is_inside ? ranges_[next_].safe_point : mvcc::Timestamp();
    classifier_.emplace(safe_point_);
  }

  // Returns whether a transaction that started below the safe point still has a lock on the key. GC
  // scans skip such keys too.
  bool HasOldLock() {
    if (has_old_lock_) return *has_old_lock_;
    has_old_lock_ = true;
    MutexLock reading(filter_->close_mutex_);
    if (filter_->is_closed_) return true;
    const auto stored = filter_->engine_.Get(engine::ColumnFamily::kLock, lock_key_);
    if (!stored.ok()) return true;
    if (!stored.value()) {
      has_old_lock_ = false;
    } else if (const auto lock = mvcc::DecodeLock(*stored.value()); lock.ok()) {
      has_old_lock_ = mvcc::StartedBeforeSafePoint(lock.value(), safe_point_);
      RUTILE_SOMETIMES(*has_old_lock_,
                       "store: a lock stops the compaction filter from dropping old versions");
    }
    return *has_old_lock_;
  }

  const std::shared_ptr<GcCompactionFilter> filter_;
  const std::vector<Range> ranges_;
  std::size_t next_ = 0;  // The range that contains or follows the current key.
  std::string lock_key_;
  mvcc::Timestamp safe_point_;  // Zero if the current key is in no range.
  std::optional<GcClassifier> classifier_;
  std::optional<bool> has_old_lock_;  // Cached for the current key.
  std::uint64_t dropped_ = 0;
};

void GcCompactionFilter::Close() {
  MutexLock lock(close_mutex_);
  is_closed_ = true;
}

void GcCompactionFilter::OnRegionPresent(const store::Region& region) {
  if (region.IsUninitialized() || region.id < store::kFirstUserRegion) return;
  const auto snapshot = engine_.GetSnapshot();
  const Result<mvcc::Timestamp> stored = SafePointOf({.snapshot = *snapshot, .region = region});
  // Reads of the region report an engine error. The filter just drops fewer versions.
  if (!stored.ok() || stored.value().IsZero()) return;
  const mvcc::Timestamp safe_point = stored.value();
  const std::uint64_t sequence = engine_.WrittenSequence();
  MutexLock lock(mutex_);
  RegionState& state = regions_[region.id];
  // The region has grown by a merge, and its earlier safe points did not cover the source's keys.
  if (store::BoundsOf(region).lower < state.within.lower) state.updates.clear();
  state.within = store::BoundsOf(region);
  if (!state.updates.empty() && state.updates.back().safe_point >= safe_point) return;
  if (state.updates.size() == kMaxPendingUpdates) state.updates.pop_back();
  state.updates.push_back({.sequence = sequence, .safe_point = safe_point});
}

void GcCompactionFilter::OnRegionRemoved(RegionId region) {
  MutexLock lock(mutex_);
  regions_.erase(region);
}

std::unique_ptr<engine::CompactionFilter::Pass> GcCompactionFilter::BeginPass(
    engine::ColumnFamily family, std::uint64_t seen) {
  if (family != engine::ColumnFamily::kWrite) return nullptr;
  std::vector<Range> ranges;
  {
    MutexLock lock(mutex_);
    for (auto& [region, state] : regions_) {
      const auto first_pending =
          std::find_if(state.updates.begin(), state.updates.end(),
                       [seen](const SafePointUpdate& one) { return one.sequence > seen; });
      RUTILE_SOMETIMES(first_pending != state.updates.end(),
                       "store: a safe point is not yet in effect for the compaction filter");
      if (first_pending == state.updates.begin()) continue;
      state.updates.erase(state.updates.begin(), first_pending - 1);
      ranges.push_back({state.within, state.updates.front().safe_point});
    }
  }
  if (ranges.empty()) return nullptr;
  std::sort(ranges.begin(), ranges.end(), [](const Range& left, const Range& right) {
    return left.within.lower < right.within.lower;
  });
  return std::make_unique<FilterPass>(shared_from_this(), std::move(ranges));
}

}  // namespace rutile::kv
