#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cop/memory_budget.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// A count-min sketch, from which statistics of version 1 estimate how often a value occurs. Each of
// its rows counts a value in one of its counters. TiDB queries the sketch, so the choice of the
// counters is part of the protocol. Not thread-safe.
class CmSketch {
 public:
  // A sketch whose depth or width is not positive is empty and counts nothing.
  static Result<CmSketch> Make(std::int32_t depth, std::int32_t width, MemoryBudget& budget);

  std::size_t depth() const { return depth_; }
  void Add(std::string_view value, std::uint64_t occurrences = 1);
  void ToProto(tipb::CMSketch* out) const;

 private:
  explicit CmSketch(MemoryBudget& budget) : memory_(budget) {}

  std::size_t depth_ = 0;
  std::size_t width_ = 0;
  Reservation memory_;
  std::vector<std::uint32_t> counters_;  // They are stored row by row.
};

}  // namespace rutile::cop
