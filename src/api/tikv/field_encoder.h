#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace rutile::rpc {

// Encodes tags, lengths and integers in protobuf's wire format, for messages that are assembled
// from serialized parts. It has room for two fields. Not thread-safe.
class FieldEncoder {
 public:
  // Returns the encoded size of a length-delimited field, including its contents.
  static std::size_t DelimitedBytes(int number, std::size_t length) {
    return VarintBytes(TagOf(number)) + VarintBytes(length) + length;
  }

  // Adds the tag and the length of a length-delimited field.
  FieldEncoder& Header(int number, std::size_t length) {
    constexpr std::uint64_t kDelimitedType = 2;
    return Varint(TagOf(number) | kDelimitedType).Varint(length);
  }
  FieldEncoder& Integer(int number, std::uint64_t value) {
    return Varint(TagOf(number)).Varint(value);
  }
  // Adds an integer without a tag, as in a packed field.
  FieldEncoder& Varint(std::uint64_t value) {
    for (; value >= 0x80; value >>= 7) bytes_[size_++] = static_cast<char>(value | 0x80);
    bytes_[size_++] = static_cast<char>(value);
    return *this;
  }

  std::string_view bytes() const { return {bytes_.data(), size_}; }

 private:
  static std::size_t VarintBytes(std::uint64_t value) {
    std::size_t count = 1;
    for (; value >= 0x80; value >>= 7) ++count;
    return count;
  }
  static std::uint64_t TagOf(int number) { return static_cast<std::uint64_t>(number) << 3; }

  std::array<char, 32> bytes_ = {};
  std::size_t size_ = 0;
};

}  // namespace rutile::rpc
