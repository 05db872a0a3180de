#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <utility>

#include "base/check.h"

namespace rutile::raft {

// A queue in a ring buffer that grows by 50 %. Up to `Inline` values are stored in the object
// itself.
//
// Unlike std::deque, it allocates nothing until it is used, and keeps little memory once it is
// empty again. That matters because a process has many thousands of idle groups, each with several
// queues.
//
// It has no iterators, and a push invalidates references. Not thread-safe.
template <class T, std::size_t Inline = 0>
class RingQueue {
 public:
  // The constructors leave the inline storage uninitialized.
  // NOLINTBEGIN(cppcoreguidelines-pro-type-member-init,modernize-use-equals-default)
  RingQueue() {}
  RingQueue(const RingQueue& other) {
    for (std::size_t i = 0; i < other.size(); ++i) push_back(other[i]);
  }
  RingQueue(RingQueue&& other) noexcept { MoveFrom(other); }
  // NOLINTEND(cppcoreguidelines-pro-type-member-init,modernize-use-equals-default)
  RingQueue& operator=(const RingQueue& other) {
    if (this != &other) *this = RingQueue(other);
    return *this;
  }
  RingQueue& operator=(RingQueue&& other) noexcept {
    if (this == &other) return *this;
    clear();
    MoveFrom(other);
    return *this;
  }
  ~RingQueue() { clear(); }

  bool empty() const { return size_ == 0; }
  std::size_t size() const { return size_; }

  const T& operator[](std::size_t i) const {
    RUTILE_CHECK(i < size_);
    return slots()[Slot(i)];
  }
  T& operator[](std::size_t i) { return const_cast<T&>(std::as_const(*this)[i]); }
  const T& front() const { return (*this)[0]; }
  const T& back() const { return (*this)[std::size_t{size_} - 1]; }
  T& front() { return (*this)[0]; }
  T& back() { return (*this)[std::size_t{size_} - 1]; }

  void push_back(T value) { emplace_back(std::move(value)); }
  // Uses brace initialization, so it also works for aggregates. The arguments must not refer to
  // elements of this queue.
  template <class... Arguments>
  T& emplace_back(Arguments&&... arguments) {
    if (size_ == capacity_) Grow();
    T* const slot = slots() + Slot(size_);
    ::new (static_cast<void*>(slot)) T{std::forward<Arguments>(arguments)...};
    ++size_;
    return *slot;
  }
  void pop_front() {
    RUTILE_CHECK(size_ > 0);
    std::destroy_at(slots() + head_);
    head_ = static_cast<std::uint32_t>(Slot(1));
    if (--size_ == 0) OnEmptied();
  }
  void pop_back() {
    RUTILE_CHECK(size_ > 0);
    std::destroy_at(slots() + Slot(std::size_t{size_} - 1));
    if (--size_ == 0) OnEmptied();
  }
  void clear() {
    for (std::size_t i = 0; i < size_; ++i) std::destroy_at(slots() + Slot(i));
    size_ = 0;
    Deallocate();
  }

 private:
  static constexpr std::size_t kInitialBytes = 64;  // The approximate size of the first allocation.
  // An empty queue frees a buffer larger than this.
  static constexpr std::size_t kMaxIdleBytes = 256;

  bool IsInline() const { return capacity_ == Inline; }
  T* slots() { return IsInline() ? std::launder(reinterpret_cast<T*>(inline_)) : heap_; }
  const T* slots() const { return const_cast<RingQueue*>(this)->slots(); }
  // Returns the buffer position of the i-th value. Requires i <= size().
  std::size_t Slot(std::size_t i) const {
    const std::size_t slot = head_ + i;
    return slot < capacity_ ? slot : slot - capacity_;
  }

  void Grow() {
    const std::size_t new_capacity =
        std::max(std::max<std::size_t>(kInitialBytes / sizeof(T), Inline + 1),
                 std::size_t{capacity_} + capacity_ / 2 + 1);
    RUTILE_CHECK(new_capacity <= UINT32_MAX);
    T* const memory = std::allocator<T>().allocate(new_capacity);
    const std::uint32_t size = size_;
    for (std::size_t i = 0; i < size; ++i) {
      T& from = slots()[Slot(i)];
      ::new (static_cast<void*>(memory + i)) T(std::move(from));
      std::destroy_at(&from);
    }
    Deallocate();
    heap_ = memory;
    capacity_ = static_cast<std::uint32_t>(new_capacity);
    head_ = 0;
  }

  // Keeps a small buffer, so that a queue that alternates between zero and one value does not
  // allocate each time.
  void OnEmptied() {
    head_ = 0;
    if (!IsInline() && capacity_ * sizeof(T) > kMaxIdleBytes) Deallocate();
  }
  // Frees the heap buffer, if any. Requires that all values are destroyed or moved out.
  void Deallocate() noexcept {
    if (!IsInline()) std::allocator<T>().deallocate(heap_, capacity_);
    capacity_ = Inline;
    head_ = 0;
  }
  // Takes the contents of `other` and leaves it empty. Requires this queue to be empty and to have
  // no heap buffer.
  void MoveFrom(RingQueue& other) noexcept {
    if (other.IsInline()) {
      for (std::size_t i = 0; i < other.size_; ++i) emplace_back(std::move(other[i]));
      other.clear();
      return;
    }
    heap_ = other.heap_;
    capacity_ = std::exchange(other.capacity_, std::uint32_t{Inline});
    head_ = std::exchange(other.head_, 0);
    size_ = std::exchange(other.size_, 0);
  }

  std::uint32_t capacity_ = Inline;  // Invariant: exceeds Inline exactly when heap_ is in use.
  std::uint32_t head_ = 0;           // The buffer position of the first value.
  std::uint32_t size_ = 0;
  union {
    T* heap_;
    alignas(T) std::byte inline_[std::max(Inline * sizeof(T), sizeof(T*))];
  };
};

}  // namespace rutile::raft
