// The conversions that TiDB inserts between binary strings and character strings. A character
// string is in UTF-8 whatever its character set, so only GBK and GB18030 change any bytes.
#include <fmt/core.h>

#include <string>

#include "base/hex.h"
#include "cop/collation/gb18030.h"
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

bool IsGbCharset(Charset charset) {
  return charset == Charset::kGbk || charset == Charset::kGb18030;
}

// Returns whether `text` is the same in `charset` as in UTF-8, and valid.
bool NeedsNoConversion(Charset charset, StringRef text) {
  if (charset == Charset::kBinary) return true;
  // TiKV accepts characters of four bytes in utf8 too, and takes latin1 for UTF-8.
  return charset == Charset::kAscii || IsGbCharset(charset) ? IsAscii(text) : IsValidUtf8(text);
}

// Allocates the result of a conversion, in which no character more than doubles in size. Returns
// null if the query has failed.
char* AllocateConverted(Context& context, StringRef text) {
  return context.CheckTimeAfter(text.size()) ? context.arena().Allocate(2 * text.size()).data()
                                             : nullptr;
}

SqlError InvalidCharacterError(Charset charset, StringRef character) {
  const std::string hex = ToUpperHex(character);
  return {.code = 1300,
          .message = fmt::format("Invalid {} character string: '{}'", CharsetName(charset), hex)};
}

SqlError CannotConvertError(Charset charset, StringRef bytes) {
  constexpr std::size_t kMaxShownBytes = 6;
  std::string shown;
  for (const char byte : bytes.substr(0, kMaxShownBytes)) {
    const auto value = static_cast<unsigned char>(byte);
    if (value == 0x7F) continue;
    shown += value >= ' ' && value < 0x7F ? std::string(1, byte) : fmt::format("\\x{:02X}", value);
  }
  if (bytes.size() > kMaxShownBytes) shown += "...";
  return {.code = 3854,
          .message = fmt::format("Cannot convert string '{}' from binary to {}", shown,
                                 CharsetName(charset))};
}

// Encodes a string in the character set of its type.
std::optional<StringRef> EncodeInCharset(const Function& call, const StringRef& text) {
  const Charset charset = call.argument_type(0).charset;
  if (!IsGbCharset(charset) || IsAscii(text)) return text;
  char* const begin = AllocateConverted(call.context(), text);
  if (begin == nullptr) return std::nullopt;
  char* end = begin;
  for (StringRef rest = text; !rest.empty();) {
    const Utf8Character character = FirstCharacter(rest);
    const std::optional<GbCode> code = EncodeGb(charset, character.code_point);
    if (!code || !character.is_valid()) {
      return call.context().Fail(InvalidCharacterError(charset, rest.substr(0, character.size)));
    }
    for (std::size_t i = 0; i < code->size(); ++i) *end++ = static_cast<char>(code->byte(i));
    rest.remove_prefix(character.size);
  }
  return StringRef(begin, end);
}

// Decodes bytes from the character set of the result. For an explicit cast, TiDB itself only warns
// about invalid bytes, but its request does not say which casts are explicit. So they all fail, as
// they do in TiKV.
std::optional<StringRef> DecodeFromCharset(const Function& call, const StringRef& bytes) {
  const Charset charset = call.type().charset;
  if (NeedsNoConversion(charset, bytes)) return bytes;
  if (!IsGbCharset(charset)) return call.context().Fail(CannotConvertError(charset, bytes));
  char* const begin = AllocateConverted(call.context(), bytes);
  if (begin == nullptr) return std::nullopt;
  char* end = begin;
  for (StringRef rest = bytes; !rest.empty();) {
    const std::optional<std::uint32_t> code_point = ConsumeGb(charset, &rest);
    if (!code_point) return call.context().Fail(CannotConvertError(charset, bytes));
    end = WriteCharacter(*code_point, end);
  }
  return StringRef(begin, end);
}

}  // namespace

void AddCharsets(Signatures* all) {
  all->Add<Strict<EncodeInCharset>>(tipb::ToBinary, "to_binary");
  all->Add<Strict<DecodeFromCharset>>(tipb::FromBinary, "from_binary");
}

}  // namespace rutile::cop
