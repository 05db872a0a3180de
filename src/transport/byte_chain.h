#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace rutile::transport {

// A queue of bytes that passes large runs to another queue without copying them.
//
// It consists of slices of immutable, reference-counted blocks, followed by a tail that receives
// appended bytes. A full tail is sealed into a block instead of being reallocated. Short runs are
// cheaper to copy than to share, so a chain of small messages is only its tail. Every block is at
// least half full, and is freed with its last slice.
//
// Not thread-safe, but chains that share blocks may be used on different threads.
class ByteChain {
 public:
  // With a string's terminator, this is the largest size that jemalloc reuses through its thread
  // caches.
  static constexpr std::size_t kBlockBytes = (std::size_t{32} << 10) - 1;
  // Shorter runs are copied.
  static constexpr std::size_t kMinSharedBytes = std::size_t{4} << 10;

  ByteChain() = default;
  explicit ByteChain(std::string bytes) : tail_(std::move(bytes)) {}
  ByteChain(ByteChain&& other) noexcept { Swap(other); }
  ByteChain& operator=(ByteChain&&) = delete;

  std::size_t size() const { return sliced_bytes_ + tail_.size(); }
  bool empty() const { return sliced_bytes_ == 0 && tail_.empty(); }
  // Returns whether Flatten() has nothing to copy.
  bool is_flat() const { return slices_.empty(); }

  void Append(std::string_view bytes) {
    if (bytes.size() > room()) return AppendAcrossBlocks(bytes);
    tail_.append(bytes);
  }
  // Returns the tail, with capacity for at least `bytes` more. Callers may only append to it.
  std::string* Tail(std::size_t bytes = 0) {
    if (bytes > room()) Grow(bytes);
    return &tail_;
  }

  // These move the first `bytes`, which must exist, or all bytes to the end of another chain.
  void MoveTo(ByteChain* out, std::size_t bytes);
  void MoveTo(ByteChain* out) { MoveTo(out, size()); }
  // Fills `runs` with the first contiguous runs, and returns their number.
  std::size_t Peek(std::span<std::string_view> runs) const;
  // Makes all bytes contiguous and returns them. The chain then refers to no block.
  std::string_view Flatten();
  // Removes the first `bytes`, which must exist. A tail that is consumed whole keeps its capacity.
  void Consume(std::size_t bytes);
  // Removes all bytes. Only a small tail keeps its capacity.
  void Clear();
  void Swap(ByteChain& other) noexcept;

 private:
  struct Slice {
    std::shared_ptr<const std::string> block;
    std::string_view bytes;
  };

  std::size_t room() const { return tail_.capacity() - tail_.size(); }
  void AppendAcrossBlocks(std::string_view bytes);
  void Grow(std::size_t bytes);
  // Turns the tail into a slice, unless it is empty.
  void Seal();
  // Removes `bytes` from the first slice, which has at least that many.
  void ConsumeFromSlice(std::size_t bytes);

  std::vector<Slice> slices_;
  // The slices before this one have been consumed. Invariant: it exists, or slices_ is empty.
  std::size_t first_ = 0;
  std::size_t sliced_bytes_ = 0;  // The total size of the slices.
  std::string tail_;
};

}  // namespace rutile::transport
