#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "kv/consistency/listed_record.h"
#include "mvcc/gc_classifier.h"
#include "mvcc/types.h"
#include "store/apply/apply_queue.h"

namespace rutile::kv {

// Selects the records that all replicas of a region have at the same applied index. It excludes the
// old versions that GcCompactionFilter may have dropped on some replicas but not yet on others.
//
// Not thread-safe.
class SharedRecords {
 public:
  // `safe_point` is the region's safe point in the snapshot that is being read.
  explicit SharedRecords(mvcc::Timestamp safe_point) : safe_point_(safe_point) {}

  // Returns whether every replica has this record. Pass the records of the write CF in key order,
  // starting with the newest version of a key.
  bool Has(std::string_view key, std::string_view value);

 private:
  const mvcc::Timestamp safe_point_;
  std::string lock_key_;  // The key whose versions are being passed.
  mvcc::GcClassifier classifier_{{}};
};

// A position between two records of a region, ordered by data range and then by key.
struct DataPosition {
  std::size_t range = 0;  // An index into the region's data ranges.
  std::string key = {};   // Empty means the start of the range.

  friend auto operator<=>(const DataPosition&, const DataPosition&) = default;
};

// The digest of one slice, which replicas compare instead of their data.
struct DataHash {
  std::uint64_t hash = 0;
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;
  // The position after the slice. It is the start of the region if this was the last slice.
  DataPosition next = {};

  friend bool operator==(const DataHash&, const DataHash&) = default;
};

// Incrementally hashes one slice of the records that all replicas share (see SharedRecords). Given
// the same data and start position, every replica ends the slice at the same position.
//
// Not thread-safe.
class DataHasher {
 public:
  // The slice ends with the key at which it reaches `slice_bytes`. If `lists` is set, it also
  // lists the records that it hashes.
  DataHasher(RegionId region, store::ApplyQueue::View view, DataPosition from,
             std::size_t slice_bytes, bool lists = false);

  // Reads about `bytes` more. Returns the hash, or nullopt if the slice is not finished yet.
  Result<std::optional<DataHash>> Resume(std::size_t bytes);
  // A slice cannot end among the versions of a key. So only the newest hundred are listed, and the
  // digest of the last covers the others.
  std::vector<ListedRecord> TakeListed() { return std::move(listed_); }

 private:
  const store::DataRange& range() const { return view_.ranges[result_.next.range]; }
  void Add(std::string_view key, std::string_view value);

  const RegionId region_;
  const store::ApplyQueue::View view_;
  const std::size_t slice_bytes_;
  const bool lists_;
  std::vector<ListedRecord> listed_;
  std::size_t versions_ = 0;  // How many records of the current key were hashed.
  DataHash result_;
  std::optional<SharedRecords> records_;
  std::unique_ptr<engine::Iterator> iterator_;  // Null until the current range is opened.
};

}  // namespace rutile::kv
