#include "engine/cache/gap_iterator.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "env/disk_wait.h"

namespace rutile::engine {
namespace {

// Skipping this many records costs about as much as a few seeks.
constexpr std::uint64_t kMaxSkippedQuickly = 64;

}  // namespace

GapIterator::GapIterator(const CacheReader& reader, ColumnFamily family, Bounds bounds)
    : reader_(reader), family_(family), bounds_(bounds) {
  if (bounds.max_skipped == 0 || bounds.max_skipped > kMaxSkippedQuickly) {
    bounds.max_skipped = kMaxSkippedQuickly;
  }
  quick_ = reader_.NewIterator(family, std::move(bounds));
}

void GapIterator::Seek(std::string_view target) {
  origin_ = std::max<std::string_view>(target, bounds_.lower);
  quick_->Seek(origin_);
  if (!FollowQuick()) CrossForward();
}

void GapIterator::SeekBefore(std::string_view target) {
  if (target.empty() || (!bounds_.upper.empty() && bounds_.upper < target)) target = bounds_.upper;
  origin_ = target;
  quick_->SeekBefore(origin_);
  if (!FollowQuick()) CrossBackward();
}

void GapIterator::Next() {
  origin_ = key();
  explorer_ != nullptr ? quick_->Seek(origin_ + '\0') : quick_->Next();
  if (FollowQuick()) return;
  origin_.push_back('\0');
  CrossForward();
}

void GapIterator::Prev() {
  origin_ = key();
  if (origin_.empty()) return Invalidate();
  explorer_ != nullptr ? quick_->SeekBefore(origin_) : quick_->Prev();
  if (!FollowQuick()) CrossBackward();
}

bool GapIterator::FollowQuick() {
  explorer_.reset();
  Follow(*quick_);
  // After a miss, an explorer would only miss again.
  return Valid() || !IsInterrupted(status()) ||
         (DiskPolicy::RefusesWaits() && DiskPolicy::Misses() > 0);
}

void GapIterator::CrossForward() {
  RangeCache& ranges = reader_.cache.ranges(family_);
  const auto is_within = [this](const std::string& key) {
    return bounds_.upper.empty() || key < bounds_.upper;
  };
  while (true) {
    const auto [skips_to, next] =
        ranges.Forward(RangeCache::Kind::kGap, origin_, reader_.version, 0);
    if (skips_to) {
      origin_ = *skips_to;
      if (!is_within(origin_)) return Invalidate();
      quick_->Seek(origin_);
      if (FollowQuick()) return;
    }
    const bool stops_at_next = next && is_within(*next);
    const std::string& limit = stops_at_next ? *next : bounds_.upper;
    OpenExplorer(origin_, limit);
    explorer_->Seek(origin_);
    Follow(*explorer_);
    if (!status().ok()) return;
    OfferGap(origin_, Valid() ? std::string(key()) : limit);
    if (Valid() || !stops_at_next) return;
    origin_ = limit;
  }
}

void GapIterator::CrossBackward() {
  RangeCache& ranges = reader_.cache.ranges(family_);
  while (true) {
    const auto [skips_to, next] =
        ranges.Backward(RangeCache::Kind::kGap, origin_, reader_.version, 0);
    if (skips_to) {
      origin_ = *skips_to;
      if (origin_ <= bounds_.lower) return Invalidate();
      quick_->SeekBefore(origin_);
      if (FollowQuick()) return;
    }
    const bool stops_at_next = next && *next > bounds_.lower;
    const std::string& limit = stops_at_next ? *next : bounds_.lower;
    OpenExplorer(limit, origin_);
    explorer_->SeekBefore(origin_);
    Follow(*explorer_);
    if (!status().ok()) return;
    OfferGap(Valid() ? std::string(key()) + '\0' : limit, origin_);
    if (Valid() || !stops_at_next) return;
    origin_ = limit;
  }
}

void GapIterator::OpenExplorer(std::string lower, std::string upper) {
  explorer_ = reader_.NewIterator(family_, {.lower = std::move(lower),
                                            .upper = std::move(upper),
                                            .max_skipped = bounds_.max_skipped,
                                            .is_bulk = bounds_.is_bulk});
}

void GapIterator::OfferGap(std::string begin, std::string end) const {
  reader_.cache.ranges(family_).Offer(RangeCache::Kind::kGap,
                                      {std::move(begin), std::move(end), reader_.version});
}

}  // namespace rutile::engine
