#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/check.h"

namespace rutile {

// A hash index from a StrongId to an object that another container owns.
//
// It uses linear probing in one array, so a lookup usually touches one cache line, where the
// standard maps follow several pointers. It cannot be iterated, and never shrinks.
//
// Not thread-safe.
template <class Id, class T>
class IdIndex {
 public:
  IdIndex() = default;
  // Allocates enough for `expected` ids.
  explicit IdIndex(std::size_t expected) : slots_(std::bit_ceil(2 * expected)) {}
  // There are no copies, because that of an owner would point into the original.
  IdIndex(IdIndex&&) noexcept = default;
  IdIndex& operator=(IdIndex&&) noexcept = default;

  // Returns null if `id` is absent.
  T* Find(Id id) const { return slots_.empty() ? nullptr : slots_[Probe(id)].object; }

  // REQUIRES: `id` is absent.
  void Insert(Id id, T& object) {
    if (++size_ * 4 > slots_.size() * 3) Grow();
    Slot& slot = slots_[Probe(id)];
    RUTILE_CHECK(slot.object == nullptr);
    slot = {.id = id, .object = &object};
  }

  void Erase(Id id) {
    if (Find(id) == nullptr) return;
    --size_;
    const std::size_t hole = Probe(id);
    slots_[hole] = {};
    // The hole would end the search for the ids behind it, so they are inserted again.
    for (std::size_t i = Wrap(hole + 1); slots_[i].object != nullptr; i = Wrap(i + 1)) {
      const Slot moved = std::exchange(slots_[i], {});
      slots_[Probe(moved.id)] = moved;
    }
  }

 private:
  struct Slot {
    Id id = {};
    T* object = nullptr;  // Null if the slot is free.
  };

  std::size_t Wrap(std::size_t position) const { return position & (slots_.size() - 1); }

  // Returns the slot of `id`, or else the free slot where it belongs.
  std::size_t Probe(Id id) const {
    // Fibonacci hashing takes the top bits of this product, and spreads consecutive ids evenly.
    const std::uint64_t hash = id.value() * 0x9E3779B97F4A7C15U;
    std::size_t i = Wrap(std::rotl(hash, std::countr_zero(slots_.size())));
    while (slots_[i].object != nullptr && slots_[i].id != id) i = Wrap(i + 1);
    return i;
  }

  void Grow() {
    std::vector<Slot> old(std::max<std::size_t>(8, 2 * slots_.size()));
    old.swap(slots_);
    for (const Slot& slot : old) {
      if (slot.object != nullptr) slots_[Probe(slot.id)] = slot;
    }
  }

  std::vector<Slot> slots_;  // Invariant: its size is zero or a power of two, at most 3/4 used.
  std::size_t size_ = 0;
};

}  // namespace rutile
