#include "cop/analyze/cm_sketch.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <bit>
#include <span>

#include "codec/integers.h"

namespace rutile::cop {
namespace {

// It bounds the time for adding a value. TiDB's default is 5.
constexpr std::int32_t kMaxSketchDepth = 1024;

// Returns the two halves of MurmurHash3_x64_128 with a seed of zero.
std::array<std::uint64_t, 2> MurmurHash3(std::string_view bytes) {
  constexpr std::uint64_t kC1 = 0x87c37b91114253d5;
  constexpr std::uint64_t kC2 = 0x4cf5ad432745937f;
  constexpr std::size_t kBlockBytes = 16;
  const auto low = [](const char* block) {
    return std::rotl(codec::DecodeFixed64(block) * kC1, 31) * kC2;
  };
  const auto high = [](const char* block) {
    return std::rotl(codec::DecodeFixed64(block + 8) * kC2, 33) * kC1;
  };
  const auto avalanche = [](std::uint64_t bits) {
    bits = (bits ^ bits >> 33) * 0xff51afd7ed558ccd;
    bits = (bits ^ bits >> 33) * 0xc4ceb9fe1a85ec53;
    return bits ^ bits >> 33;
  };
  const std::uint64_t size = bytes.size();
  std::uint64_t h1 = 0;
  std::uint64_t h2 = 0;
  for (; bytes.size() >= kBlockBytes; bytes.remove_prefix(kBlockBytes)) {
    h1 = (std::rotl(h1 ^ low(bytes.data()), 27) + h2) * 5 + 0x52dce729;
    h2 = (std::rotl(h2 ^ high(bytes.data()), 31) + h1) * 5 + 0x38495ab5;
  }
  std::array<char, kBlockBytes> tail = {};
  std::ranges::copy(bytes, tail.begin());
  h1 ^= low(tail.data()) ^ size;
  h2 ^= high(tail.data()) ^ size;
  h1 += h2;
  h2 = avalanche(h2 + h1);
  h1 = avalanche(h1) + h2;
  return {h1, h1 + h2};
}

}  // namespace

Result<CmSketch> CmSketch::Make(std::int32_t depth, std::int32_t width, MemoryBudget& budget) {
  CmSketch sketch(budget);
  if (depth <= 0 || width <= 0) return sketch;
  if (depth > kMaxSketchDepth) {
    return Status(Code::kInvalidArgument,
                  fmt::format("CMSKETCH DEPTH cannot be greater than {}", kMaxSketchDepth));
  }
  sketch.depth_ = static_cast<std::size_t>(depth);
  sketch.width_ = static_cast<std::size_t>(width);
  // These sizes cover the sketch, the response and its encoding.
  constexpr std::size_t kCounterBytes = 16;
  constexpr std::size_t kRowBytes = 128;
  if (!sketch.memory_.Grow(sketch.depth_ * (kRowBytes + sketch.width_ * kCounterBytes))) {
    return budget.status();
  }
  sketch.counters_.resize(sketch.depth_ * sketch.width_);
  return sketch;
}

void CmSketch::Add(std::string_view value, std::uint64_t occurrences) {
  if (depth_ == 0) return;
  const auto [first, step] = MurmurHash3(value);
  for (std::size_t row = 0; row < depth_; ++row) {
    std::uint32_t& counter = counters_[row * width_ + (first + row * step) % width_];
    counter =
        static_cast<std::uint32_t>(std::min<std::uint64_t>(counter + occurrences, UINT32_MAX));
  }
}

void CmSketch::ToProto(tipb::CMSketch* out) const {
  for (std::size_t row = 0; row < depth_; ++row) {
    const auto counters = std::span(counters_).subspan(row * width_, width_);
    out->add_rows()->mutable_counters()->Add(counters.begin(), counters.end());
  }
}

}  // namespace rutile::cop
