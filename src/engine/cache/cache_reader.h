#pragma once

#include <memory>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "engine/cache/read_cache.h"
#include "engine/kv_engine.h"
#include "engine/range_guard.h"

namespace rutile::engine {

// What the iterators of one snapshot read from. The snapshot owns it.
struct CacheReader {
  // These read the backing engine. Iterators call them when they first need it.
  std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const {
    if (guards == nullptr) return stored.NewIterator(family, std::move(bounds));
    return guards->NewGuardedIterator(stored, family, std::move(bounds));
  }
  std::unique_ptr<Cursor> NewVersionCursor() const {
    return guards == nullptr ? stored.NewVersionCursor() : guards->NewGuardedVersionCursor(stored);
  }

  ReadCache& cache;
  const Snapshot& stored;
  CacheVersion version = 0;
  const RangeGuardSource* guards = nullptr;  // See Snapshot::GuardLateReads().
};

// A base class for a cursor whose current record comes from changing sources. `Base` is Cursor or
// Iterator.
template <class Base>
class PositionedCursor : public Base {
 public:
  bool Valid() const final { return is_valid_; }
  std::string_view key() const final {
    RUTILE_CHECK(is_valid_);
    return key_;
  }
  std::string_view value() const final {
    RUTILE_CHECK(is_valid_);
    return value_;
  }
  Status status() const final { return is_valid_ ? Status() : status_; }

 protected:
  void MoveTo(std::string_view key, std::string_view value) {
    is_valid_ = true;
    key_ = key;
    value_ = value;
  }
  void Invalidate(Status status = {}) {
    is_valid_ = false;
    status_ = std::move(status);
  }
  // Takes the position or the status of `source`.
  void Follow(const Cursor& source) {
    source.Valid() ? MoveTo(source.key(), source.value()) : Invalidate(source.status());
  }

 private:
  bool is_valid_ = false;
  std::string_view key_;
  std::string_view value_;
  Status status_;
};

}  // namespace rutile::engine
