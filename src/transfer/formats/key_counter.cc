#include "transfer/formats/key_counter.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <utility>

namespace rutile::cmd {
namespace {

constexpr std::uint64_t kRepeatedBit = 1;

}  // namespace

void KeyCounter::Add(std::string_view key) {
  const std::uint64_t hash =
      std::max<std::uint64_t>(std::hash<std::string_view>()(key) & ~kRepeatedBit, 2);
  if (!IsSampled(hash)) return;
  std::uint64_t& slot = SlotOf(hash);
  if (slot == hash) ++repeated_;
  if (slot == 0) ++distinct_;
  slot = slot == 0 ? hash : hash | kRepeatedBit;
  while (2 * distinct_ > slots_.size()) MakeRoom();
}

bool KeyCounter::IsSampled(std::uint64_t hash) const { return std::countl_zero(hash) >= level_; }

std::uint64_t& KeyCounter::SlotOf(std::uint64_t hash) {
  for (std::uint64_t i = hash >> 1;; ++i) {
    std::uint64_t& slot = slots_[i & (slots_.size() - 1)];
    if (slot == 0 || (slot & ~kRepeatedBit) == hash) return slot;
  }
}

void KeyCounter::MakeRoom() {
  const bool can_grow = slots_.size() < 2 * max_keys_;
  if (!can_grow) ++level_;
  const std::vector<std::uint64_t> old =
      std::exchange(slots_, std::vector<std::uint64_t>(slots_.size() * (can_grow ? 2 : 1)));
  distinct_ = 0;
  repeated_ = 0;
  for (const std::uint64_t slot : old) {
    if (slot == 0 || !IsSampled(slot)) continue;
    SlotOf(slot & ~kRepeatedBit) = slot;
    ++distinct_;
    repeated_ += slot & kRepeatedBit;
  }
}

}  // namespace rutile::cmd
