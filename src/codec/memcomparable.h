#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace rutile::codec {

// Returns the memcomparable encoding of `bytes`. The encoding preserves order, and no encoded
// string is a prefix of another, so more data can follow it. TiKV clients expect region boundaries
// in this form.
//
// The input is split into groups of eight bytes, and the last group is padded with zeros. Each
// group is followed by a marker byte: 0xff minus the number of padding bytes. If the length is a
// multiple of eight, the last group consists only of padding.
std::string EncodeMemcomparable(std::string_view bytes);
// Like EncodeMemcomparable(), but leaves zero bytes around the encoding for the caller to fill in.
std::string EncodeMemcomparableWithMargins(std::string_view bytes, std::size_t before,
                                           std::size_t after);

// Decodes one string from the front of `input` and advances `input` past it. If `input` does not
// begin with a valid encoding, returns nullopt and leaves it unchanged.
std::optional<std::string> DecodeMemcomparable(std::string_view* input);

// Decodes one memcomparable string after another into a buffer that it reuses, as a scan does with
// its keys. Not thread-safe.
class MemcomparableDecoder {
 public:
  // Returns false, and leaves decoded() unspecified, unless `encoded` is exactly one encoding.
  bool Decode(std::string_view encoded);
  // The result is valid until the next Decode().
  std::string_view decoded() const { return {buffer_.data(), size_}; }

 private:
  std::string buffer_;  // It holds whole groups, and never shrinks.
  std::size_t size_ = 0;
};

// Returns the smallest string whose encoding is >= `bound`. `bound` need not be a valid encoding.
std::string MemcomparableLowerBound(std::string_view bound);

}  // namespace rutile::codec
