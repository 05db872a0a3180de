#include "cop/fm_sketch.h"

#include <farmhash.h>

#include <algorithm>

namespace rutile::cop {

FmSketch::FmSketch(std::int64_t most_hashes)
    : most_hashes_(static_cast<std::size_t>(std::max<std::int64_t>(most_hashes, 1))) {}

void FmSketch::Add(std::string_view value) {
  const std::uint64_t hash = util::Fingerprint64(value.data(), value.size());
  if ((hash & mask_) != 0) return;
  hashes_.insert(hash);
  if (hashes_.size() <= most_hashes_) return;
  mask_ = mask_ << 1 | 1;
  std::erase_if(hashes_, [this](std::uint64_t kept) { return (kept & mask_) != 0; });
}

void FmSketch::ToProto(tipb::FMSketch* out) const {
  out->set_mask(mask_);
  out->mutable_hashset()->Add(hashes_.begin(), hashes_.end());
}

std::size_t FmSketch::bytes() const {
  constexpr std::size_t kOfNode = 48;
  return hashes_.size() * kOfNode;
}

}  // namespace rutile::cop
