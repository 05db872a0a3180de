#include "engine/range_guard.h"

#include <algorithm>
#include <string>
#include <utility>

namespace rutile::engine {
namespace {

std::string KeyAfter(std::string_view key) { return std::string(key) + '\0'; }

// The common part of the guarded cursors. After each move, a subclass reports the keys that the
// move passed, and the cursor fails if they overlap a guarded range. `Base` is Cursor or Iterator.
template <class Base>
class RangeGuardedCursor : public Base {
 public:
  RangeGuardedCursor(std::unique_ptr<Base> base, RangeGuard guard)
      : base_(std::move(base)), guard_(std::move(guard)) {}

  bool Valid() const override { return failure_.ok() && base_->Valid(); }
  std::string_view key() const override { return base_->key(); }
  std::string_view value() const override { return base_->value(); }
  Status status() const override { return failure_.ok() ? base_->status() : failure_; }

 protected:
  Base& base() { return *base_; }
  // Records that the last move has covered [begin, end).
  void Cover(ColumnFamily family, std::string_view begin, std::string_view end) {
    // An interrupted move claims nothing, and the caller repeats it.
    const bool gave_up = !base_->Valid() && IsInterrupted(base_->status());
    failure_ = gave_up ? Status() : guard_.Check(family, begin, end);
  }

 private:
  const std::unique_ptr<Base> base_;
  const RangeGuard guard_;
  Status failure_;
};

class RangeGuardedIterator final : public RangeGuardedCursor<Iterator> {
 public:
  RangeGuardedIterator(std::unique_ptr<Iterator> base, RangeGuard guard, ColumnFamily family,
                       Bounds bounds)
      : RangeGuardedCursor(std::move(base), std::move(guard)),
        family_(family),
        bounds_(std::move(bounds)) {}

  void Seek(std::string_view target) override {
    const std::string from(std::max<std::string_view>(target, bounds_.lower));
    base().Seek(target);
    CoverForward(from);
  }
  void Next() override {
    const std::string from(key());
    base().Next();
    CoverForward(from);
  }
  void SeekBefore(std::string_view target) override {
    const bool is_beyond = target.empty() || (!bounds_.upper.empty() && bounds_.upper < target);
    const std::string from(is_beyond ? std::string_view(bounds_.upper) : target);
    base().SeekBefore(target);
    CoverBackward(from);
  }
  void Prev() override {
    const std::string from(key());
    base().Prev();
    CoverBackward(from);
  }

 private:
  void CoverForward(std::string_view from) {
    Cover(family_, from, base().Valid() ? KeyAfter(key()) : bounds_.upper);
  }
  void CoverBackward(std::string_view from) {
    Cover(family_, base().Valid() ? key() : std::string_view(bounds_.lower), from);
  }

  const ColumnFamily family_;
  const Bounds bounds_;
};

class RangeGuardedVersions final : public RangeGuardedCursor<Cursor> {
 public:
  using RangeGuardedCursor::RangeGuardedCursor;

  // The seek covers all versions that later calls of Next() can reach.
  void Seek(std::string_view target) override {
    const std::string from(target);
    std::string end = from.substr(0, from.size() - std::min(from.size(), kVersionBytes));
    end.append(kVersionBytes + 1, '\xff');
    base().Seek(from);
    Cover(ColumnFamily::kWrite, from, end);
  }
  void Next() override { base().Next(); }
};

}  // namespace

bool Overlaps(const UnreadableRange& range, ColumnFamily family, std::string_view begin,
              std::string_view end) {
  if (range.family != family || range.end <= begin) return false;
  return end.empty() || (begin < end && range.begin < end);
}

RangeGuard::RangeGuard(std::shared_ptr<const Ranges> ranges, OnHit on_hit)
    : ranges_(std::move(ranges)), on_hit_(std::move(on_hit)) {}

Status RangeGuard::Check(ColumnFamily family, std::string_view begin, std::string_view end) const {
  for (const UnreadableRange& range : *ranges_) {
    if (!Overlaps(range, family, begin, end)) continue;
    if (on_hit_) on_hit_(range);
    return Status(range.code, range.what);
  }
  return {};
}

Status RangeGuard::CheckKey(ColumnFamily family, std::string_view key) const {
  return Check(family, key, KeyAfter(key));
}

std::unique_ptr<Iterator> RangeGuard::Guard(std::unique_ptr<Iterator> base, ColumnFamily family,
                                            Bounds bounds) const {
  auto within = std::make_shared<Ranges>();
  for (const UnreadableRange& range : *ranges_) {
    if (Overlaps(range, family, bounds.lower, bounds.upper)) within->push_back(range);
  }
  if (within->empty()) return base;
  return std::make_unique<RangeGuardedIterator>(
      std::move(base), RangeGuard(std::move(within), on_hit_), family, std::move(bounds));
}

std::unique_ptr<Cursor> RangeGuard::GuardVersions(std::unique_ptr<Cursor> base) const {
  return std::make_unique<RangeGuardedVersions>(std::move(base), *this);
}

std::unique_ptr<Iterator> RangeGuardSource::NewGuardedIterator(const Snapshot& snapshot,
                                                               ColumnFamily family,
                                                               Bounds bounds) const {
  std::unique_ptr<Iterator> iterator = snapshot.NewIterator(family, bounds);
  const std::optional<RangeGuard> guard = CurrentGuard();
  if (!guard) return iterator;
  return guard->Guard(std::move(iterator), family, std::move(bounds));
}

std::unique_ptr<Cursor> RangeGuardSource::NewGuardedVersionCursor(const Snapshot& snapshot) const {
  std::unique_ptr<Cursor> cursor = snapshot.NewVersionCursor();
  const std::optional<RangeGuard> guard = CurrentGuard();
  if (!guard) return cursor;
  return guard->GuardVersions(std::move(cursor));
}

RangePartition Partition(RangeGuard::Ranges ranges, const RangeGuard::Ranges& others) {
  RangePartition parts{.outside = std::move(ranges)};
  for (const UnreadableRange& other : others) {
    for (UnreadableRange& range : std::exchange(parts.outside, {})) {
      if (!Overlaps(range, other.family, other.begin, other.end)) {
        parts.outside.push_back(std::move(range));
        continue;
      }
      if (range.begin < other.begin) {
        parts.outside.emplace_back(range).end = other.begin;
        range.begin = other.begin;
      }
      if (other.end < range.end) {
        parts.outside.emplace_back(range).begin = other.end;
        range.end = other.end;
      }
      parts.inside.push_back(std::move(range));
    }
  }
  return parts;
}

}  // namespace rutile::engine
