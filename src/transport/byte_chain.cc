#include "transport/byte_chain.h"

#include <algorithm>

namespace rutile::transport {

void ByteChain::AppendAcrossBlocks(std::string_view bytes) {
  const std::size_t fitting = room();
  tail_.append(bytes.substr(0, fitting));
  bytes.remove_prefix(fitting);
  Tail(bytes.size())->append(bytes);
}

void ByteChain::Grow(std::size_t bytes) {
  if (tail_.size() < kMinSharedBytes) return tail_.reserve(tail_.size() + bytes);
  Seal();
  tail_.reserve(std::max(bytes, kBlockBytes));
}

void ByteChain::Seal() {
  if (tail_.empty()) return;
  auto block = std::make_shared<std::string>();
  // Quotas count bytes, not capacity, so a mostly empty buffer must not become a block.
  const bool is_sparse = room() > tail_.size();
  if (is_sparse) *block = tail_;
  std::string& bytes = *block;
  // The chain changes only after the last allocation, which may throw.
  slices_.push_back({.block = std::move(block), .bytes = {}});
  if (!is_sparse) bytes.swap(tail_);
  slices_.back().bytes = bytes;
  sliced_bytes_ += bytes.size();
  tail_.clear();
}

void ByteChain::ConsumeFromSlice(std::size_t bytes) {
  Slice& slice = slices_[first_];
  slice.bytes.remove_prefix(bytes);
  sliced_bytes_ -= bytes;
  if (!slice.bytes.empty()) return;
  slice.block.reset();
  ++first_;
  if (2 * first_ < slices_.size()) return;
  slices_.erase(slices_.begin(), slices_.begin() + static_cast<std::ptrdiff_t>(first_));
  first_ = 0;
}

void ByteChain::MoveTo(ByteChain* out, std::size_t bytes) {
  const bool moves_all = bytes == size();
  if (moves_all && out->empty()) return Swap(*out);
  const bool copies_tail = moves_all && tail_.size() < kMinSharedBytes;
  if (bytes > sliced_bytes_ && !copies_tail) Seal();
  while (bytes > 0 && !slices_.empty()) {
    const Slice& slice = slices_[first_];
    const std::string_view run = slice.bytes.substr(0, bytes);
    if (run.size() < kMinSharedBytes) {
      out->Append(run);
    } else {
      out->Seal();
      out->slices_.push_back({.block = slice.block, .bytes = run});
      out->sliced_bytes_ += run.size();
    }
    bytes -= run.size();
    ConsumeFromSlice(run.size());
  }
  if (copies_tail) out->Append(tail_);
  if (moves_all) Clear();
}

std::size_t ByteChain::Peek(std::span<std::string_view> runs) const {
  std::size_t count = std::min(runs.size(), slices_.size() - first_);
  for (std::size_t i = 0; i < count; ++i) runs[i] = slices_[first_ + i].bytes;
  if (count < runs.size() && !tail_.empty()) runs[count++] = tail_;
  return count;
}

std::string_view ByteChain::Flatten() {
  if (is_flat()) return tail_;
  std::string flat;
  flat.reserve(size());
  for (std::size_t i = first_; i < slices_.size(); ++i) flat += slices_[i].bytes;
  flat += tail_;
  ByteChain(std::move(flat)).Swap(*this);
  return tail_;
}

void ByteChain::Consume(std::size_t bytes) {
  if (bytes == size()) {
    bytes = sliced_bytes_;
    tail_.clear();
  } else if (bytes > sliced_bytes_) {
    Seal();
  }
  while (bytes > 0) {
    const std::size_t run = std::min(bytes, slices_[first_].bytes.size());
    ConsumeFromSlice(run);
    bytes -= run;
  }
}

void ByteChain::Clear() {
  constexpr std::size_t kMaxRetainedBytes = std::size_t{16} << 10;
  Consume(size());
  if (tail_.capacity() + slices_.capacity() * sizeof(Slice) > kMaxRetainedBytes) {
    ByteChain().Swap(*this);
  }
}

void ByteChain::Swap(ByteChain& other) noexcept {
  slices_.swap(other.slices_);
  std::swap(first_, other.first_);
  std::swap(sliced_bytes_, other.sliced_bytes_);
  tail_.swap(other.tail_);
}

}  // namespace rutile::transport
