#include "base/diagnostics/buggify.h"

#include <string_view>

namespace rutile {
namespace {

// Computes FNV-1a. Hashing a point's name rather than its address gives the same result on every
// machine and in every build.
std::uint64_t HashOf(std::string_view name) {
  std::uint64_t hash = 0xCBF29CE484222325u;
  for (const char c : name) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001B3u;
  return hash;
}

}  // namespace

constinit thread_local Buggify* Buggify::current_ = nullptr;

Buggify::Buggify(std::uint64_t seed, std::uint64_t percent)
    : seed_(seed), percent_(percent), outer_(current_), random_(seed) {
  current_ = this;
}

Buggify::~Buggify() { current_ = outer_; }

bool Buggify::Decide(Probe& point) {
  SeededRandom point_random(seed_ ^ HashOf(point.name()));
  if (point_random.Below(100) >= percent_) return false;
  // An enabled point fires with a fixed probability between 1/2 and 1/256.
  const std::uint64_t one_in = std::uint64_t{2} << point_random.Below(8);
  if (!random_.OneIn(one_in)) return false;
  point.Hit();
  return true;
}

}  // namespace rutile
