#pragma once

#include <cstdint>

namespace rutile {

// A source of pseudo-random 64-bit numbers. In the simulator, the run's seed determines them.
class Random {
 public:
  virtual ~Random() = default;
  virtual std::uint64_t Next() = 0;

  // Returns a uniform number in [0, bound), with a bias below bound / 2^64. Requires bound > 0.
  std::uint64_t Below(std::uint64_t bound) { return Next() % bound; }
  // Returns true with probability 1/n.
  bool OneIn(std::uint64_t n) { return Below(n) == 0; }
};

// SplitMix64 (Steele, Lea, Flood: "Fast splittable pseudorandom number generators", 2014). Unlike
// the distributions of <random>, it yields the same numbers for a seed on every platform. It is not
// cryptographically secure, and not thread-safe.
class SeededRandom final : public Random {
 public:
  explicit SeededRandom(std::uint64_t seed) : state_(seed) {}

  std::uint64_t Next() override {
    state_ += 0x9E3779B97F4A7C15u;
    std::uint64_t z = state_;
    z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9u;
    z = (z ^ (z >> 27)) * 0x94D049BB133111EBu;
    return z ^ (z >> 31);
  }

 private:
  std::uint64_t state_;
};

}  // namespace rutile
