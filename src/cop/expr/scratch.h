#pragma once

#include <algorithm>
#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

#include "cop/memory_budget.h"

namespace rutile::cop {

// A growable array for intermediate results whose size is not known in advance.
//
// Its capacity is charged to a memory budget, and is kept for the next row. Once the budget has
// rejected it, the query has failed and additions are dropped.
//
// Not thread-safe.
template <class T>
class Scratch {
 public:
  explicit Scratch(MemoryBudget& budget) : memory_(budget) {}

  std::size_t size() const { return items_.size(); }
  std::span<T> items() { return items_; }
  std::span<const T> items() const { return items_; }
  // REQUIRES: `T` is char.
  std::string_view view() const { return {items_.data(), items_.size()}; }

  // These functions return false if the budget rejects the memory. Resize() adds zeros.
  bool Resize(std::size_t size) {
    if (!Reserve(size)) return false;
    items_.resize(size);
    return true;
  }
  bool Push(const T& item) {
    if (!Reserve(size() + 1)) return false;
    items_.push_back(item);
    return true;
  }
  // REQUIRES: `T` is char, and `text` is not part of this array.
  bool Append(std::string_view text) {
    if (!Reserve(size() + text.size())) return false;
    items_.insert(items_.end(), text.begin(), text.end());
    return true;
  }
  void Clear() { items_.clear(); }

 private:
  bool Reserve(std::size_t size) {
    if (size <= items_.capacity()) return true;
    const std::size_t old_bytes = memory_.bytes();
    const std::size_t capacity = std::max(size, 2 * items_.capacity());
    if (!memory_.Grow(capacity * sizeof(T))) return false;
    items_.reserve(capacity);
    memory_.Shrink(old_bytes);
    return true;
  }

  Reservation memory_;
  std::vector<T> items_;
};

}  // namespace rutile::cop
