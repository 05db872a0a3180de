#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace rutile::codec {

// Encodes and decodes integers and byte strings. Fixed-width integers are little-endian unless the
// name says big-endian, which sorts in numeric order. Varints use the protobuf encoding: seven bits
// per byte, least significant first.

constexpr std::size_t kMaxVarintBytes = 10;

void PutFixed8(std::string* out, std::uint8_t value);
void PutFixed32(std::string* out, std::uint32_t value);
void PutFixed64(std::string* out, std::uint64_t value);
void PutBigEndian64(std::string* out, std::uint64_t value);
void PutVarint(std::string* out, std::uint64_t value);
// Appends the length as a varint, followed by the bytes.
void PutBytes(std::string* out, std::string_view bytes);

// These write or read a fixed-width integer in place. The buffer must be large enough.
void EncodeFixed32(char* to, std::uint32_t value);
void EncodeFixed64(char* to, std::uint64_t value);
inline std::uint32_t DecodeFixed32(const char* bytes) {
  std::uint32_t value = 0;
  std::memcpy(&value, bytes, sizeof value);
  return value;
}
inline std::uint64_t DecodeFixed64(const char* bytes) {
  std::uint64_t value = 0;
  std::memcpy(&value, bytes, sizeof value);
  return value;
}
inline std::uint64_t DecodeBigEndian64(const char* bytes) {
  return __builtin_bswap64(DecodeFixed64(bytes));
}

// Decodes values from the front of a buffer. Errors are sticky: after the first truncated or
// invalid value, ok() is false and every read returns zero or an empty view, so a decoder needs
// only one check at the end. Not thread-safe.
class Reader {
 public:
  // `input` must outlive the reader and the views that it returns.
  explicit Reader(std::string_view input) : rest_(input) {}

  std::uint8_t Fixed8();
  std::uint32_t Fixed32();
  std::uint64_t Fixed64();
  std::uint64_t BigEndian64();
  std::uint64_t Varint();
  std::string_view Bytes();             // Reads a length-prefixed string, as written by PutBytes.
  std::string_view Raw(std::size_t n);  // Reads exactly `n` bytes.

  bool ok() const { return ok_; }
  // Returns true if all reads succeeded and the whole input was consumed.
  bool Done() const { return ok_ && rest_.empty(); }
  std::string_view rest() const { return rest_; }

 private:
  // Returns true if `n` more bytes can be read. Otherwise puts the reader into the error state.
  bool EnsureAvailable(std::size_t n);

  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace rutile::codec
