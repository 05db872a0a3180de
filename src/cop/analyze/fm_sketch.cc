#include "cop/analyze/fm_sketch.h"

#include <farmhash.h>

#include <algorithm>

namespace rutile::cop {

FmSketch::FmSketch(std::int64_t max_hashes, MemoryBudget& budget)
    : max_hashes_(static_cast<std::size_t>(std::max<std::int64_t>(max_hashes, 1))),
      memory_(budget) {}

void FmSketch::Add(std::string_view value) {
  const std::uint64_t hash = util::Fingerprint64(value.data(), value.size());
  // This covers a node of the set, and the hash in the response and in its encoding.
  constexpr std::size_t kHashBytes = 80;
  if ((hash & mask_) != 0 || !memory_.GrowTo((hashes_.size() + 1) * kHashBytes)) return;
  hashes_.insert(hash);
  if (hashes_.size() <= max_hashes_) return;
  mask_ = mask_ << 1 | 1;
  std::erase_if(hashes_, [this](std::uint64_t kept) { return (kept & mask_) != 0; });
}

void FmSketch::ToProto(tipb::FMSketch* out) const {
  out->set_mask(mask_);
  out->mutable_hashset()->Add(hashes_.begin(), hashes_.end());
}

}  // namespace rutile::cop
