#include "cop/collation/weights.h"

#include <algorithm>
#include <initializer_list>

#include "base/utf8.h"
#include "cop/collation/gb18030.h"

namespace rutile::cop {
namespace tables {
namespace {

#include "cop/collation/tables/gb18030_chinese.inc"
#include "cop/collation/tables/gbk_chinese.inc"
#include "cop/collation/tables/general.inc"
#include "cop/collation/tables/uca400.inc"
#include "cop/collation/tables/uca900.inc"

}  // namespace
}  // namespace tables

namespace {

Weights StoreWeights(std::initializer_list<std::uint32_t> weights, WeightBuffer* buffer) {
  std::ranges::copy(weights, buffer->begin());
  return {buffer->data(), weights.size()};
}

bool IsBetween(std::uint32_t character, std::uint32_t first, std::uint32_t last) {
  return character >= first && character <= last;
}

// The older collations give all characters beyond the Basic Multilingual Plane the same weight.
Weights GeneralRule(std::uint32_t character, WeightBuffer* buffer) {
  return StoreWeights({character > 0xFFFF ? kReplacementCharacter : character}, buffer);
}

// UCA derives two implicit weights from the code point of a character that its table lacks. The
// common ideographs come first, then their extensions, and then the unassigned code points.
Weights ImplicitWeights(std::uint32_t character, bool is_common, bool is_extension,
                        WeightBuffer* buffer) {
  const std::uint32_t base = is_common ? 0xFB40 : is_extension ? 0xFB80 : 0xFBC0;
  return StoreWeights({base + (character >> 15), 0x8000 | (character & 0x7FFF)}, buffer);
}

Weights Uca400Rule(std::uint32_t character, WeightBuffer* buffer) {
  if (character > 0xFFFF) return GeneralRule(character, buffer);
  return ImplicitWeights(character, IsBetween(character, 0x4E00, 0x9FA5),
                         IsBetween(character, 0x3400, 0x4DB5), buffer);
}

Weights Uca900Rule(std::uint32_t character, WeightBuffer* buffer) {
  constexpr std::uint32_t kFirstTangut = 0x17000;
  if (IsBetween(character, kFirstTangut, 0x18AFF)) {
    return StoreWeights({0xFB00, 0x8000 | (character - kFirstTangut)}, buffer);
  }
  const bool is_extension =
      IsBetween(character, 0x3400, 0x4DB5) || IsBetween(character, 0x20000, 0x2A6D6) ||
      IsBetween(character, 0x2A700, 0x2B734) || IsBetween(character, 0x2B740, 0x2B81D) ||
      IsBetween(character, 0x2B820, 0x2CEA1);
  return ImplicitWeights(character, IsBetween(character, 0x4E00, 0x9FD5), is_extension, buffer);
}

// Gives each Hangul syllable the weights of its two or three letters (jamo).
void AddHangulSyllables(WeightTable* table) {
  // As in MySQL, this includes the 12 unassigned code points at the end of the block.
  constexpr std::uint32_t kSyllables = 0xD7B0 - 0xAC00;
  constexpr std::uint32_t kVowels = 21;
  constexpr std::uint32_t kTrails = 28;  // The first one stands for none.
  WeightBuffer buffer = {};
  const auto weight = [&](std::uint32_t jamo) { return table->Find(jamo, &buffer).front(); };
  for (std::uint32_t index = 0; index < kSyllables; ++index) {
    const std::uint32_t trail = index % kTrails;
    const std::array weights = {weight(0x1100 + index / kTrails / kVowels),
                                weight(0x1161 + index / kTrails % kVowels), weight(0x11A7 + trail)};
    table->Add(0xAC00 + index, Weights(weights).first(trail == 0 ? 2 : 3));
  }
}

template <Charset kCharset>
Weights GbBinRule(std::uint32_t character, WeightBuffer* buffer) {
  const GbCode code = EncodeGb(kCharset, character).value_or(GbCode{'?'});
  std::size_t count = code.size();
  for (std::size_t i = 0; i < count; ++i) (*buffer)[i] = code.byte(i);
  // TiDB's sort keys have a zero byte after these characters.
  if (kCharset == Charset::kGb18030 && HasLostTwoByteCode(character)) (*buffer)[count++] = 0;
  return {buffer->data(), count};
}

// The table has all characters of GBK.
Weights GbkChineseRule(std::uint32_t /*character*/, WeightBuffer* buffer) {
  return StoreWeights({'?'}, buffer);
}

// The table has the Basic Multilingual Plane. Other characters keep the order of their codes.
Weights Gb18030ChineseRule(std::uint32_t character, WeightBuffer* buffer) {
  return StoreWeights({0xFF01E248 + character}, buffer);
}

template <class... Parts>
WeightTable MakeWeightTable(WeightTable::Rule rule, const Parts&... parts) {
  WeightTable table(rule);
  (table.Add(parts), ...);
  return table;
}

WeightTable MakeUcaTable(WeightTable::Rule rule, std::span<const tables::Run> runs,
                         std::span<const tables::Expansion> expansions) {
  WeightTable table = MakeWeightTable(rule, expansions);
  table.Add(runs, /*zero_is_ignorable=*/true);
  return table;
}

}  // namespace

const WeightTable& GeneralWeights() {
  static const WeightTable table = MakeWeightTable(GeneralRule, tables::kGeneralRuns);
  return table;
}

const WeightTable& Uca400Weights() {
  static const WeightTable table =
      MakeUcaTable(Uca400Rule, tables::kUca400Runs, tables::kUca400Expansions);
  return table;
}

const WeightTable& Uca900Weights() {
  static const WeightTable table = [] {
    WeightTable built = MakeUcaTable(Uca900Rule, tables::kUca900Runs, tables::kUca900Expansions);
    AddHangulSyllables(&built);
    return built;
  }();
  return table;
}

const WeightTable& GbkBinWeights() {
  static const WeightTable table(GbBinRule<Charset::kGbk>);
  return table;
}

const WeightTable& Gb18030BinWeights() {
  static const WeightTable table(GbBinRule<Charset::kGb18030>);
  return table;
}

const WeightTable& GbkChineseWeights() {
  static const WeightTable table =
      MakeWeightTable(GbkChineseRule, tables::kGbkChineseRuns, tables::kGbkChineseOrder);
  return table;
}

const WeightTable& Gb18030ChineseWeights() {
  // The order comes last, because the runs also cover its ideographs, with arbitrary weights.
  static const WeightTable table = MakeWeightTable(Gb18030ChineseRule, tables::kGb18030ChineseRuns,
                                                   tables::kGb18030ChineseOrder);
  return table;
}

}  // namespace rutile::cop
