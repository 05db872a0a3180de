#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace rutile::cmd {

// Counts the distinct and the repeated keys of a stream in bounded memory.
//
// It keeps a 63-bit hash of each key. Whenever there are too many, it drops half of the hash space
// and doubles the weight of the rest, so the counts become estimates (Gibbons: "Distinct sampling
// for highly-accurate answers to distinct values queries and event reports", 2001).
//
// Not thread-safe.
class KeyCounter {
 public:
  // The counts are exact up to `max_keys` distinct keys, which take 16 bytes each. It must be a
  // power of two.
  explicit KeyCounter(std::size_t max_keys = std::size_t{1} << 20) : max_keys_(max_keys) {}

  void Add(std::string_view key);

  std::uint64_t distinct() const { return distinct_ << level_; }
  // Returns how many of the distinct keys occurred more than once.
  std::uint64_t repeated() const { return repeated_ << level_; }
  bool is_exact() const { return level_ == 0; }

 private:
  bool IsSampled(std::uint64_t hash) const;
  // Returns the slot that holds `hash`, or the empty one where it belongs.
  std::uint64_t& SlotOf(std::uint64_t hash);
  void MakeRoom();

  const std::size_t max_keys_;
  // A hash table with linear probing that is at most half full. An empty slot is zero. The lowest
  // bit of any other says that the key was repeated.
  std::vector<std::uint64_t> slots_ = std::vector<std::uint64_t>(2);
  int level_ = 0;  // Only hashes that begin with this many zero bits are counted.
  std::uint64_t distinct_ = 0;
  std::uint64_t repeated_ = 0;
};

}  // namespace rutile::cmd
