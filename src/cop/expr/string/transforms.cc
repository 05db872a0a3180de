// The functions that rewrite a string: UPPER, LOWER, REVERSE and REPLACE.
#include <algorithm>
#include <cstdint>
#include <cstring>

#include "cop/collation/charset.h"
#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"

namespace rutile::cop {
namespace {

// Binary strings have no case.
std::optional<StringRef> KeepCase(const Function& /*call*/, const StringRef& bytes) {
  return bytes;
}

// Maps each character with `kMap`. The ASCII letters that this changes start at `kFirstLetter`.
template <std::uint32_t (*kMap)(Charset, std::uint32_t), char kFirstLetter>
std::optional<StringRef> ChangeCase(const Function& call, const StringRef& text) {
  if (!IsAscii(text)) {
    if (!RequireUtf8(call.context(), text)) return std::nullopt;
    const Charset charset = call.argument_type(0).charset;
    return MapCharacters(call.context(), text,
                         [charset](std::uint32_t code_point) { return kMap(charset, code_point); });
  }
  const auto changes = [](char c) { return c >= kFirstLetter && c <= kFirstLetter + ('z' - 'a'); };
  if (std::ranges::none_of(text, changes)) return text;
  return BuildString(call.context(), text.size(), [&](char* out) {
    constexpr char kCaseBit = 'a' ^ 'A';
    for (const char c : text) *out++ = changes(c) ? static_cast<char>(c ^ kCaseBit) : c;
  });
}

std::optional<StringRef> ReverseBytes(const Function& call, const StringRef& bytes) {
  return BuildString(call.context(), bytes.size(),
                     [&](char* out) { std::ranges::reverse_copy(bytes, out); });
}

std::optional<StringRef> ReverseCharacters(const Function& call, const StringRef& text) {
  if (IsAscii(text)) return ReverseBytes(call, text);
  if (!RequireUtf8(call.context(), text)) return std::nullopt;
  return BuildString(call.context(), text.size(), [&](char* out) {
    for (StringRef rest = text; !rest.empty();) {
      const std::size_t size = FirstCharacter(rest).size;
      rest.copy(out + rest.size() - size, size);
      rest.remove_prefix(size);
    }
  });
}

// Like text.find(part), but in linear time for all inputs. REQUIRES: `part` is not empty.
std::size_t FindBytes(StringRef text, StringRef part) {
  if (text.empty()) return StringRef::npos;
  const auto* found =
      static_cast<const char*>(::memmem(text.data(), text.size(), part.data(), part.size()));
  return found == nullptr ? StringRef::npos : static_cast<std::size_t>(found - text.data());
}

// REPLACE compares bytes in every collation.
std::optional<StringRef> ReplaceBytes(const Function& call, const StringRef& text,
                                      const StringRef& from, const StringRef& to) {
  const std::size_t first = from.empty() ? StringRef::npos : FindBytes(text, from);
  if (first == StringRef::npos) return text;
  return JoinPieces(call.context(), [&](const auto& visit) {
    StringRef rest = text;
    for (std::size_t found = first; found != StringRef::npos; found = FindBytes(rest, from)) {
      visit(rest.substr(0, found));
      visit(to);
      rest.remove_prefix(found + from.size());
    }
    visit(rest);
  });
}

}  // namespace

void AddStringTransforms(Signatures* all) {
  all->Add<Strict<KeepCase>>(tipb::Upper, "upper");
  all->Add<Strict<ChangeCase<ToUpper, 'a'>>>(tipb::UpperUTF8, "upper");
  all->Add<Strict<KeepCase>>(tipb::Lower, "lower");
  all->Add<Strict<ChangeCase<ToLower, 'A'>>>(tipb::LowerUTF8, "lower");
  all->Add<Strict<ReverseBytes>>(tipb::Reverse, "reverse");
  all->Add<Strict<ReverseCharacters>>(tipb::ReverseUTF8, "reverse");
  all->Add<Strict<ReplaceBytes>>(tipb::Replace, "replace");
}

}  // namespace rutile::cop
