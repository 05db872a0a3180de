#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string_view>

#include "cop/memory_budget.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// Estimates how many different values there are (Flajolet and Martin): it keeps the hashes that end
// in so many zero bits, and asks for one more whenever it has too many. TiDB joins the sketches of
// all regions, so the hash must stay the same.
class FmSketch {
 public:
  FmSketch(std::int64_t most_hashes, MemoryBudget& budget);

  // Leaves the value out if the budget refuses.
  void Add(std::string_view value);
  void ToProto(tipb::FMSketch* out) const;

 private:
  std::size_t most_hashes_;
  Reservation memory_;
  std::uint64_t mask_ = 0;
  std::set<std::uint64_t> hashes_;
};

}  // namespace rutile::cop
