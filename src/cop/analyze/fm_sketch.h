#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string_view>

#include "cop/memory_budget.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// A Flajolet-Martin sketch, which estimates the number of distinct values. It keeps the hashes
// whose low bits under `mask_` are zero, and widens the mask by one bit whenever it has too many.
// TiDB merges the sketches of all regions, so the hash function must never change. Not thread-safe.
class FmSketch {
 public:
  FmSketch(std::int64_t max_hashes, MemoryBudget& budget);

  // Ignores the value if the budget rejects the memory for it.
  void Add(std::string_view value);
  void ToProto(tipb::FMSketch* out) const;

 private:
  std::size_t max_hashes_;
  Reservation memory_;
  std::uint64_t mask_ = 0;
  std::set<std::uint64_t> hashes_;
};

}  // namespace rutile::cop
