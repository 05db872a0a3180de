#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace rutile {

// An immutable, reference-counted byte string. Copies and slices share the buffer, so the payload
// of a log entry travels from the network to the log, the followers and apply without being copied.
//
// Any thread may read it. The last owner frees the buffer.
class Bytes {
 public:
  Bytes() = default;
  explicit Bytes(std::string data) {
    if (data.empty()) return;
    auto owned = std::make_shared<const std::string>(std::move(data));
    size_ = owned->size();
    const char* const at = owned->data();
    data_ = std::shared_ptr<const char>(std::move(owned), at);
  }
  // Wraps `view` without copying, and keeps `owner` alive. `owner` must own the memory of `view`.
  Bytes(std::shared_ptr<const void> owner, std::string_view view)
      : data_(std::move(owner), view.data()), size_(view.size()) {}

  // Copies `data`, using a single allocation for the bytes and the reference count.
  static Bytes Copy(std::string_view data) {
    if (data.empty()) return Bytes();
    auto owned = std::make_shared_for_overwrite<char[]>(data.size());
    std::copy(data.begin(), data.end(), owned.get());
    const char* const at = owned.get();
    return Bytes(std::move(owned), {at, data.size()});
  }

  std::string_view view() const { return {data_.get(), size_}; }
  std::size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }

  // Returns the bytes in [offset, offset + length), which must be in bounds. They share this
  // buffer.
  Bytes Slice(std::size_t offset, std::size_t length) const {
    return Bytes(data_, view().substr(offset, length));
  }

  friend bool operator==(const Bytes& a, const Bytes& b) { return a.view() == b.view(); }

 private:
  // Points to the first byte, and shares ownership of the whole underlying buffer.
  std::shared_ptr<const char> data_ = {};
  std::size_t size_ = 0;
};

}  // namespace rutile
