#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/gc_classifier.h"
#include "mvcc/types.h"
#include "store/apply/apply_queue.h"

namespace rutile::kv {

// Which records all replicas of a region have that have applied the same entries: all but garbage
// that compactions have left out on some and not yet on others (GarbageFilter).
class SharedRecords {
 public:
  // The safe point of the region, where they are read.
  explicit SharedRecords(mvcc::Timestamp safe_point) : safe_point_(safe_point) {}

  // Of the family kWrite, in the order of keys. The first is not in the midst of a key's versions.
  bool Has(std::string_view key, std::string_view value);

 private:
  const mvcc::Timestamp safe_point_;
  std::string of_;  // The key whose records come.
  mvcc::GarbageSieve sieve_{{}};
};

// A place between two records of a region, in the order of its ranges and keys.
struct DataPosition {
  std::size_t range = 0;
  std::string key = {};  // Empty: the range's beginning.

  friend bool operator==(const DataPosition&, const DataPosition&) = default;
};

// What two replicas compare instead of their data.
struct DataHash {
  std::uint64_t hash = 0;
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;
  DataPosition next = {};  // Behind all of it. The beginning: it was the rest.

  friend bool operator==(const DataHash&, const DataHash&) = default;
};

// Hashes a slice of what replicas share. From the same data and position all come to the same end.
class DataHasher {
 public:
  // The slice ends with the first key by which it has `slice_bytes`.
  DataHasher(RegionId region, store::ApplyQueue::View view, DataPosition from,
             std::size_t slice_bytes);

  // Reads about so much more. Nothing: there is more in the slice.
  Result<std::optional<DataHash>> GoOn(std::size_t bytes);

 private:
  const store::DataRange& range() const { return view_.ranges[found_.next.range]; }
  void Add(std::string_view key, std::string_view value);

  const RegionId region_;
  const store::ApplyQueue::View view_;
  const std::size_t slice_bytes_;
  DataHash found_;
  std::optional<SharedRecords> records_;
  std::unique_ptr<engine::Iterator> iterator_;  // Null: at the beginning of what is next.
};

}  // namespace rutile::kv
