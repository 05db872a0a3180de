#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>

#include "base/check.h"

namespace rutile {
namespace internal {

// The storage and the size of a SmallVector. It neither constructs nor destroys values.
template <class T, std::size_t Inline>
class SmallVectorMemory {
 public:
  // The constructor leaves the inline storage uninitialized.
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init,modernize-use-equals-default)
  SmallVectorMemory() {}
  std::size_t size() const { return size_; }
  std::size_t capacity() const { return capacity_; }
  bool IsInline() const { return capacity_ == Inline; }  // A heap buffer is always larger.
  T* data() { return IsInline() ? std::launder(reinterpret_cast<T*>(inline_)) : heap_; }
  void set_size(std::size_t size) { size_ = static_cast<std::uint32_t>(size); }

  // Allocates a heap buffer for more than Inline values. The caller must pass it to Replace().
  static T* Allocate(std::size_t capacity) { return std::allocator<T>().allocate(capacity); }
  // Frees the current heap buffer, if any, and takes ownership of the result of Allocate(capacity).
  void Replace(T* memory, std::size_t capacity) {
    if (!IsInline()) std::allocator<T>().deallocate(heap_, capacity_);
    heap_ = memory;
    capacity_ = static_cast<std::uint32_t>(capacity);
  }
  // Takes the heap buffer of `other`. Requires that `other` has one and this object has none.
  void MoveFrom(SmallVectorMemory& other) {
    heap_ = other.heap_;
    size_ = std::exchange(other.size_, 0);
    capacity_ = std::exchange(other.capacity_, std::uint32_t{Inline});
  }
  void Free() {
    if (IsInline()) return;
    std::allocator<T>().deallocate(heap_, capacity_);
    capacity_ = Inline;
  }

 private:
  std::uint32_t size_ = 0;
  std::uint32_t capacity_ = Inline;
  union {
    T* heap_;
    alignas(T) std::byte inline_[std::max(Inline * sizeof(T), sizeof(T*))];
  };
};

// The specialization without inline storage. It is a single pointer to a heap block, which holds
// the size and the capacity followed by the values.
template <class T>
class SmallVectorMemory<T, 0> {
 public:
  std::size_t size() const { return header_ == nullptr ? 0 : header_->size; }
  std::size_t capacity() const { return header_ == nullptr ? 0 : header_->capacity; }
  bool IsInline() const { return header_ == nullptr; }
  T* data() { return header_ == nullptr ? nullptr : ValuesOf(header_); }
  void set_size(std::size_t size) {
    if (header_ != nullptr) header_->size = static_cast<std::uint32_t>(size);
  }

  static T* Allocate(std::size_t capacity) {
    void* const block = ::operator new(kOffset + capacity * sizeof(T));
    return ValuesOf(::new (block) Header{.capacity = static_cast<std::uint32_t>(capacity)});
  }
  void Replace(T* memory, std::size_t /*capacity*/) {
    Header* const header =
        reinterpret_cast<Header*>(reinterpret_cast<std::byte*>(memory) - kOffset);
    header->size = static_cast<std::uint32_t>(size());
    Free();
    header_ = header;
  }
  void MoveFrom(SmallVectorMemory& other) { header_ = std::exchange(other.header_, nullptr); }
  void Free() { ::operator delete(std::exchange(header_, nullptr)); }

 private:
  struct Header {
    std::uint32_t size = 0;
    std::uint32_t capacity = 0;
  };
  static_assert(alignof(T) <= alignof(std::max_align_t));
  static constexpr std::size_t kOffset = std::max(sizeof(Header), alignof(T));

  static T* ValuesOf(Header* header) {
    return std::launder(reinterpret_cast<T*>(reinterpret_cast<std::byte*>(header) + kOffset));
  }

  Header* header_ = nullptr;
};

}  // namespace internal

// A vector that stores up to `Inline` values in the object itself and allocates for more. It suits
// lists that usually have one or two values and are created and moved on hot paths. With Inline ==
// 0 it is a single pointer, which suits lists that are usually empty in objects that are numerous.
//
// Unlike with std::vector, a move also moves the inline values, so it invalidates references and
// iterators. Bounds are checked in every build. Not thread-safe.
//
// absl::InlinedVector cannot replace it: this header is installed with the Raft library, whose
// users must not need Abseil, and InlinedVector has no one-pointer form without inline values.
template <class T, std::size_t Inline>
class SmallVector {
 public:
  using value_type = T;
  using size_type = std::size_t;
  using difference_type = std::ptrdiff_t;
  using reference = T&;
  using const_reference = const T&;
  using iterator = T*;
  using const_iterator = const T*;

  // The constructors leave the inline storage uninitialized.
  // NOLINTBEGIN(cppcoreguidelines-pro-type-member-init,modernize-use-equals-default)
  SmallVector() {}
  SmallVector(std::initializer_list<T> values) : SmallVector(values.begin(), values.end()) {}
  template <std::input_iterator Iterator>
  SmallVector(Iterator first, Iterator last) {
    insert(end(), first, last);
  }
  SmallVector(const SmallVector& other) : SmallVector(other.begin(), other.end()) {}
  SmallVector(SmallVector&& other) noexcept { MoveFrom(other); }
  // NOLINTEND(cppcoreguidelines-pro-type-member-init,modernize-use-equals-default)
  SmallVector& operator=(const SmallVector& other) {
    if (this != &other) *this = SmallVector(other);
    return *this;
  }
  SmallVector& operator=(SmallVector&& other) noexcept {
    if (this == &other) return *this;
    Destroy();
    MoveFrom(other);
    return *this;
  }
  ~SmallVector() { Destroy(); }

  bool empty() const { return size() == 0; }
  std::size_t size() const { return memory_.size(); }
  std::size_t capacity() const { return memory_.capacity(); }
  T* data() { return memory_.data(); }
  const T* data() const { return const_cast<SmallVector*>(this)->data(); }
  iterator begin() { return data(); }
  iterator end() { return data() + size(); }
  const_iterator begin() const { return data(); }
  const_iterator end() const { return data() + size(); }
  std::reverse_iterator<const_iterator> rbegin() const { return std::reverse_iterator(end()); }
  std::reverse_iterator<const_iterator> rend() const { return std::reverse_iterator(begin()); }

  T& operator[](std::size_t i) {
    RUTILE_CHECK(i < size());
    return data()[i];
  }
  const T& operator[](std::size_t i) const { return const_cast<SmallVector&>(*this)[i]; }
  T& front() { return (*this)[0]; }
  const T& front() const { return (*this)[0]; }
  T& back() { return (*this)[size() - 1]; }
  const T& back() const { return (*this)[size() - 1]; }

  void reserve(std::size_t new_size) {
    if (new_size > capacity()) Grow(new_size);
  }
  void push_back(const T& value) { emplace_back(value); }
  void push_back(T&& value) { emplace_back(std::move(value)); }
  // Uses brace initialization, so it also works for aggregates.
  template <class... Arguments>
  T& emplace_back(Arguments&&... arguments) {
    const std::size_t old_size = size();
    if (old_size == capacity()) return GrowAndEmplace(std::forward<Arguments>(arguments)...);
    void* const position = data() + old_size;
    memory_.set_size(old_size + 1);
    // Default initialization avoids the zeroing that `T{}` would do first.
    if constexpr (sizeof...(arguments) == 0) return *::new (position) T;
    return *::new (position) T{std::forward<Arguments>(arguments)...};
  }
  void pop_back() {
    RUTILE_CHECK(!empty());
    memory_.set_size(size() - 1);
    std::destroy_at(data() + size());
  }
  // Destroys the values and keeps the capacity.
  void clear() {
    std::destroy_n(data(), size());
    memory_.set_size(0);
  }
  void resize(std::size_t new_size) {
    while (size() > new_size) pop_back();
    reserve(new_size);
    while (size() < new_size) emplace_back();
  }

  // Requires that [first, last) does not point into this vector.
  template <std::input_iterator Iterator>
  iterator insert(const_iterator at, Iterator first, Iterator last) {
    const auto position = at - begin();
    const auto count = static_cast<std::size_t>(std::distance(first, last));
    const std::size_t old_size = size();
    reserve(old_size + count);
    std::uninitialized_copy(first, last, end());
    memory_.set_size(old_size + count);
    std::rotate(begin() + position, begin() + old_size, end());
    return begin() + position;
  }
  iterator insert(const_iterator at, T value) {
    return insert(at, std::make_move_iterator(&value), std::make_move_iterator(&value + 1));
  }
  iterator erase(const_iterator first, const_iterator last) {
    T* const from = begin() + (first - begin());
    T* const kept = std::move(begin() + (last - begin()), end(), from);
    std::destroy(kept, end());
    memory_.set_size(static_cast<std::size_t>(kept - begin()));
    return from;
  }
  iterator erase(const_iterator at) { return erase(at, at + 1); }

  // Returns the number of values removed.
  template <class Predicate>
  friend std::size_t erase_if(SmallVector& values, Predicate predicate) {
    const std::size_t old_size = values.size();
    values.erase(std::remove_if(values.begin(), values.end(), predicate), values.end());
    return old_size - values.size();
  }
  friend bool operator==(const SmallVector& a, const SmallVector& b) {
    return std::equal(a.begin(), a.end(), b.begin(), b.end());
  }

 private:
  static_assert(std::is_nothrow_move_constructible_v<T>);

  // The slow path of emplace_back(). It constructs the value before growing, because the arguments
  // may refer to elements that growing moves.
  template <class... Arguments>
  [[gnu::noinline]] T& GrowAndEmplace(Arguments&&... arguments) {
    T value{std::forward<Arguments>(arguments)...};
    const std::size_t old_size = size();
    Grow(old_size + 1);
    memory_.set_size(old_size + 1);
    return *::new (static_cast<void*>(data() + old_size)) T(std::move(value));
  }
  // Grows the capacity by at least 50 %, and to at least `new_size`.
  void Grow(std::size_t new_size) {
    const std::size_t new_capacity = std::max(new_size, capacity() + capacity() / 2 + 1);
    RUTILE_CHECK(new_capacity <= UINT32_MAX);
    T* const memory = memory_.Allocate(new_capacity);
    std::uninitialized_move_n(data(), size(), memory);
    std::destroy_n(data(), size());
    memory_.Replace(memory, new_capacity);
  }
  // Takes the contents of `other` and leaves it empty. Requires this vector to be empty and to have
  // no heap buffer.
  void MoveFrom(SmallVector& other) noexcept {
    if (!other.memory_.IsInline()) return memory_.MoveFrom(other.memory_);
    T* const from = other.data();
    for (std::size_t i = 0; i < other.size(); ++i) {
      ::new (static_cast<void*>(data() + i)) T(std::move(from[i]));
      std::destroy_at(from + i);
    }
    memory_.set_size(other.size());
    other.memory_.set_size(0);
  }
  void Destroy() noexcept {
    clear();
    memory_.Free();
  }

  internal::SmallVectorMemory<T, Inline> memory_;
};

}  // namespace rutile
