#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Makes reads fail when they reach one of a fixed set of key ranges.
//
// A cursor fails as soon as a move lands in such a range or passes over it, whether or not the
// range contains keys. Copies share the ranges, and all calls are thread-safe.
class RangeGuard {
 public:
  using Ranges = std::vector<UnreadableRange>;
  using OnHit = std::function<void(const UnreadableRange&)>;

  // `on_hit`, if set, is called with the range that makes a read fail.
  explicit RangeGuard(std::shared_ptr<const Ranges> ranges, OnHit on_hit = {});

  // Fails if [begin, end) overlaps a range. An empty `end` means the end of the column family.
  Status Check(ColumnFamily family, std::string_view begin, std::string_view end) const;
  Status CheckKey(ColumnFamily family, std::string_view key) const;

  // `bounds` are those with which `base` was created.
  std::unique_ptr<Iterator> Guard(std::unique_ptr<Iterator> base, ColumnFamily family,
                                  Bounds bounds) const;
  // `base` comes from Snapshot::NewVersionCursor().
  std::unique_ptr<Cursor> GuardVersions(std::unique_ptr<Cursor> base) const;

 private:
  std::shared_ptr<const Ranges> ranges_;
  OnHit on_hit_;
};

// Knows the ranges that one snapshot cannot read, which may grow while it is open. Thread-safe.
class RangeGuardSource {
 public:
  virtual ~RangeGuardSource() = default;
  // Returns nullopt if the snapshot can read everything.
  virtual std::optional<RangeGuard> CurrentGuard() const = 0;

  // These create an iterator of `snapshot`, and then guard it.
  std::unique_ptr<Iterator> NewGuardedIterator(const Snapshot& snapshot, ColumnFamily family,
                                               Bounds bounds) const;
  std::unique_ptr<Cursor> NewGuardedVersionCursor(const Snapshot& snapshot) const;
};

// Returns whether `range` overlaps [begin, end) in `family`. An empty `end` means no upper bound.
bool Overlaps(const UnreadableRange& range, ColumnFamily family, std::string_view begin,
              std::string_view end);

// The parts of some ranges that lie in others, and the remaining parts.
struct RangePartition {
  RangeGuard::Ranges inside = {};
  RangeGuard::Ranges outside = {};
};
// The parts keep the descriptions that they have in `ranges`.
RangePartition Partition(RangeGuard::Ranges ranges, const RangeGuard::Ranges& others);

}  // namespace rutile::engine
