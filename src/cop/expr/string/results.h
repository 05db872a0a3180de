// Helpers that build the results of string functions in the arena of the current batch. Each
// returns nullopt if the memory budget rejects the result, which also fails the request.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "base/utf8.h"
#include "cop/context.h"

namespace rutile::cop {

inline constexpr std::string_view kLowercaseHexDigits = "0123456789abcdef";
inline constexpr std::string_view kUppercaseHexDigits = "0123456789ABCDEF";

// Returns a string of `size` bytes, all of which `write(char* out)` must set.
template <class Write>
std::optional<StringRef> BuildString(Context& context, std::size_t size, const Write& write) {
  const std::span<char> bytes = context.arena().Allocate(size);
  if (bytes.size() < size) return std::nullopt;
  write(bytes.data());
  return StringRef(bytes.data(), size);
}

// Returns the concatenation of the pieces that `for_each_piece(visit)` passes to `visit`. It is
// called twice, to measure and to copy, and must produce the same pieces both times.
template <class ForEachPiece>
std::optional<StringRef> JoinPieces(Context& context, const ForEachPiece& for_each_piece) {
  std::size_t size = 0;
  for_each_piece([&](StringRef piece) { size += piece.size(); });
  return BuildString(context, size, [&](char* out) {
    for_each_piece([&](StringRef piece) { out += piece.copy(out, piece.size()); });
  });
}

// Returns UTF-8 `text` with each code point replaced by `map(code_point)`.
template <class Map>
std::optional<StringRef> MapCharacters(Context& context, StringRef text, const Map& map) {
  std::size_t size = 0;
  for (StringRef rest = text; !rest.empty();) size += CharacterBytes(map(ConsumeCharacter(&rest)));
  return BuildString(context, size, [&](char* out) {
    while (!text.empty()) out = WriteCharacter(map(ConsumeCharacter(&text)), out);
  });
}

// Fails the statement and returns false unless `text` is valid UTF-8, as TiKV does wherever it
// splits a string into characters. TiDB stores any bytes in a latin1 column.
bool RequireUtf8(Context& context, StringRef text);

// Returns two of the sixteen `digits` for each of `bytes`.
std::optional<StringRef> EncodeHex(Context& context, StringRef bytes, std::string_view digits);

}  // namespace rutile::cop
