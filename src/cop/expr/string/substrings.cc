// The functions that measure a string or return a part of it. A part is a view of the argument.
#include <algorithm>
#include <cstdint>

#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"

namespace rutile::cop {
namespace {

// ByteUnits and CharacterUnits define what the positions and lengths of a signature count.
struct ByteUnits {
  static std::size_t Count(StringRef text) { return text.size(); }
  static StringRef First(StringRef text, std::size_t count) { return text.substr(0, count); }
  static bool Validate(Context& /*context*/, StringRef /*text*/) { return true; }
};

struct CharacterUnits {
  static std::size_t Count(StringRef text) { return CountCharacters(text); }
  static StringRef First(StringRef text, std::size_t count) { return FirstCharacters(text, count); }
  static bool Validate(Context& context, StringRef text) { return RequireUtf8(context, text); }
};

template <class Units>
std::optional<Int> LengthIn(const Function& call, const StringRef& text) {
  if (!Units::Validate(call.context(), text)) return std::nullopt;
  return static_cast<Int>(Units::Count(text));
}

std::optional<Int> LengthInBits(const Function& /*call*/, const StringRef& text) {
  return static_cast<Int>(8 * text.size());
}

std::optional<Int> FirstByteOf(const Function& /*call*/, const StringRef& text) {
  return text.empty() ? 0 : static_cast<unsigned char>(text.front());
}

// Returns `text` without its first `count` units. REQUIRES: `count` is not negative.
template <class Units>
StringRef SkipUnits(StringRef text, Int count) {
  return text.substr(Units::First(text, static_cast<std::size_t>(count)).size());
}

// Returns how many units precede SQL's `position`, which counts from 1, or from the end if it is
// negative. The result is negative if the position is before the string.
template <class Units>
Int UnitsBefore(StringRef text, Int position) {
  return position < 0 ? position + static_cast<Int>(Units::Count(text)) : position - 1;
}

template <class Units>
std::optional<StringRef> SubstringToEnd(const Function& call, const StringRef& text,
                                        const Int& position) {
  if (position != 0 && !Units::Validate(call.context(), text)) return std::nullopt;
  const Int start = UnitsBefore<Units>(text, position);
  return start < 0 ? StringRef() : SkipUnits<Units>(text, start);
}

template <class Units>
std::optional<StringRef> SubstringOfLength(const Function& call, const StringRef& text,
                                           const Int& position, const Int& length) {
  if (length <= 0) return StringRef();
  const std::optional<StringRef> rest = SubstringToEnd<Units>(call, text, position);
  if (!rest) return std::nullopt;
  return Units::First(*rest, static_cast<std::size_t>(length));
}

template <class Units>
std::optional<StringRef> RightPart(const Function& call, const StringRef& text, const Int& length) {
  if (length <= 0) return StringRef();
  if (!Units::Validate(call.context(), text)) return std::nullopt;
  return SkipUnits<Units>(text, std::max<Int>(UnitsBefore<Units>(text, -length), 0));
}

std::optional<StringRef> TrimLeadingSpaces(const Function& /*call*/, const StringRef& text) {
  return text.substr(std::min(text.find_first_not_of(' '), text.size()));
}

std::optional<StringRef> TrimTrailingSpaces(const Function& /*call*/, const StringRef& text) {
  return text.substr(0, text.find_last_not_of(' ') + 1);
}

}  // namespace

void AddSubstrings(Signatures* all) {
  all->Add<Strict<LengthIn<ByteUnits>>>(tipb::Length, "length");
  all->Add<Strict<LengthIn<ByteUnits>>>(tipb::CharLength, "char_length");
  all->Add<Strict<LengthIn<CharacterUnits>>>(tipb::CharLengthUTF8, "char_length");
  all->Add<Strict<LengthInBits>>(tipb::BitLength, "bit_length");
  all->Add<Strict<FirstByteOf>>(tipb::ASCII, "ascii");
  all->Add<Strict<SubstringToEnd<ByteUnits>>>(tipb::Substring2Args, "substring");
  all->Add<Strict<SubstringToEnd<CharacterUnits>>>(tipb::Substring2ArgsUTF8, "substring");
  all->Add<Strict<SubstringOfLength<ByteUnits>>>(tipb::Substring3Args, "substring");
  all->Add<Strict<SubstringOfLength<CharacterUnits>>>(tipb::Substring3ArgsUTF8, "substring");
  all->Add<Strict<RightPart<ByteUnits>>>(tipb::Right, "right");
  all->Add<Strict<RightPart<CharacterUnits>>>(tipb::RightUTF8, "right");
  all->Add<Strict<TrimLeadingSpaces>>(tipb::LTrim, "ltrim");
  all->Add<Strict<TrimTrailingSpaces>>(tipb::RTrim, "rtrim");
}

}  // namespace rutile::cop
