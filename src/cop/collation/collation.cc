#include "cop/collation/collation.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "cop/collation/like.h"
#include "cop/collation/weights.h"

namespace rutile::cop {

// What LIKE compares.
enum class LikeUnit : std::uint8_t {
  kByte,
  kCodePoint,
  kWeights,
  // Like kWeights, but a character with more than four weights, or beyond the Basic Multilingual
  // Plane, matches only itself.
  kShortWeights,
};

// The behavior of a collation, which those of several character sets may share.
struct CollationRules {
  // Returns the weights. If this is null, the bytes of a string are its sort key.
  const WeightTable& (*weights)() = nullptr;
  bool pads_spaces = false;  // In MySQL's terms, the collation is PAD SPACE.
  bool is_case_insensitive = false;
  // A sort key omits the leading zero bytes of a weight, down to this size.
  std::uint8_t min_weight_bytes = 1;
  std::uint8_t max_key_bytes_per_byte = 1;
  bool has_ignorable_characters = false;
  LikeUnit like = LikeUnit::kCodePoint;
};

namespace {

constexpr CollationRules kBinaryRules = {.like = LikeUnit::kByte};
constexpr CollationRules kNoPadBinRules = {};
constexpr CollationRules kBinRules = {.pads_spaces = true};
constexpr CollationRules kGbkBinRules = {.weights = GbkBinWeights, .pads_spaces = true};
constexpr CollationRules kGb18030BinRules = {.weights = Gb18030BinWeights,
                                             .pads_spaces = true,
                                             .max_key_bytes_per_byte = 4,
                                             .like = LikeUnit::kByte};
constexpr CollationRules kGeneralRules = {.weights = GeneralWeights,
                                          .pads_spaces = true,
                                          .is_case_insensitive = true,
                                          .min_weight_bytes = 2,
                                          .max_key_bytes_per_byte = 2,
                                          .like = LikeUnit::kWeights};
constexpr CollationRules kUca400Rules = {.weights = Uca400Weights,
                                         .pads_spaces = true,
                                         .is_case_insensitive = true,
                                         .min_weight_bytes = 2,
                                         .max_key_bytes_per_byte = 6,
                                         .has_ignorable_characters = true,
                                         .like = LikeUnit::kShortWeights};
constexpr CollationRules kUca900Rules = {.weights = Uca900Weights,
                                         .is_case_insensitive = true,
                                         .min_weight_bytes = 2,
                                         .max_key_bytes_per_byte = 6,
                                         .has_ignorable_characters = true,
                                         .like = LikeUnit::kWeights};
constexpr CollationRules kGbkChineseRules = {.weights = GbkChineseWeights,
                                             .pads_spaces = true,
                                             .is_case_insensitive = true,
                                             .like = LikeUnit::kWeights};
constexpr CollationRules kGb18030ChineseRules = {.weights = Gb18030ChineseWeights,
                                                 .pads_spaces = true,
                                                 .is_case_insensitive = true,
                                                 .max_key_bytes_per_byte = 2,
                                                 .like = LikeUnit::kWeights};

std::string_view WithoutPadding(std::string_view text, const CollationRules& rules) {
  while (rules.pads_spaces && text.ends_with(' ')) text.remove_suffix(1);
  return text;
}

// Reads the weights of a string one by one, without allocating memory.
//
// An invalid byte ends the string in a case-insensitive collation, and counts as U+FFFD in others.
//
// Not thread-safe.
class WeightReader {
 public:
  // These results of Next() are less than all weights.
  static constexpr std::int64_t kEnd = -2;
  static constexpr std::int64_t kInvalid = -1;

  WeightReader(std::string_view text, const WeightTable& table, const CollationRules& rules)
      : text_(text), table_(table), stops_at_invalid_(rules.is_case_insensitive) {}
  WeightReader(const WeightReader&) = delete;
  WeightReader& operator=(const WeightReader&) = delete;

  std::int64_t Next() {
    while (pending_.empty()) {
      if (text_.empty()) return kEnd;
      const Utf8Character character = FirstCharacter(text_);
      if (!character.is_valid() && stops_at_invalid_) return kInvalid;
      text_.remove_prefix(character.size);
      pending_ = table_.Find(character.code_point, &buffer_);
    }
    const std::uint32_t weight = pending_.front();
    pending_ = pending_.subspan(1);
    return weight;
  }

 private:
  std::string_view text_;
  const WeightTable& table_;
  const bool stops_at_invalid_;
  Weights pending_;  // The remaining weights of the last character, which may be in buffer_.
  WeightBuffer buffer_ = {};
};

// Compares two strings. With `kInvalidIsEqual`, it implements Compare(), and else CompareAsKeys().
template <bool kInvalidIsEqual>
std::strong_ordering CompareByRules(std::string_view a, std::string_view b,
                                    const CollationRules& rules) {
  a = WithoutPadding(a, rules);
  b = WithoutPadding(b, rules);
  if (rules.weights == nullptr) return a <=> b;
  // The weights of a character do not depend on its neighbors, so a common prefix has no effect.
  const std::size_t size = std::min(a.size(), b.size());
  std::size_t common = 0;
  while (common < size && a[common] == b[common] && (a[common] & 0x80) == 0) ++common;
  const WeightTable& table = rules.weights();
  WeightReader a_reader(a.substr(common), table, rules);
  WeightReader b_reader(b.substr(common), table, rules);
  while (true) {
    const std::int64_t x = a_reader.Next();
    const std::int64_t y = b_reader.Next();
    if (x >= 0 && y >= 0) {
      if (x != y) return x <=> y;
      continue;
    }
    if (!kInvalidIsEqual) return (x >= 0) <=> (y >= 0);
    // Where one string ends, TiDB reads on in the other only to skip ignorable characters.
    const bool has_ended = x == WeightReader::kEnd || y == WeightReader::kEnd;
    if (has_ended && !rules.has_ignorable_characters) return x <=> y;
    if (x == WeightReader::kInvalid || y == WeightReader::kInvalid) {
      return std::strong_ordering::equal;
    }
    return x <=> y;
  }
}

std::uint32_t ConsumeLikeByte(std::string_view* text) {
  const auto byte = static_cast<unsigned char>(text->front());
  text->remove_prefix(1);
  return byte;
}

}  // namespace

struct Collation::Definition {
  int id;
  Charset charset;
  const CollationRules& rules;
};

const Collation::Definition* Collation::FindDefinition(std::int64_t id) {
  static constexpr std::array<Definition, 15> kDefinitions = {{
      {63, Charset::kBinary, kBinaryRules},            // binary
      {46, Charset::kUtf8mb4, kBinRules},              // utf8mb4_bin
      {45, Charset::kUtf8mb4, kGeneralRules},          // utf8mb4_general_ci
      {224, Charset::kUtf8mb4, kUca400Rules},          // utf8mb4_unicode_ci
      {255, Charset::kUtf8mb4, kUca900Rules},          // utf8mb4_0900_ai_ci
      {309, Charset::kUtf8mb4, kNoPadBinRules},        // utf8mb4_0900_bin
      {83, Charset::kUtf8, kBinRules},                 // utf8_bin
      {33, Charset::kUtf8, kGeneralRules},             // utf8_general_ci
      {192, Charset::kUtf8, kUca400Rules},             // utf8_unicode_ci
      {65, Charset::kAscii, kBinRules},                // ascii_bin
      {47, Charset::kLatin1, kBinRules},               // latin1_bin
      {87, Charset::kGbk, kGbkBinRules},               // gbk_bin
      {28, Charset::kGbk, kGbkChineseRules},           // gbk_chinese_ci
      {249, Charset::kGb18030, kGb18030BinRules},      // gb18030_bin
      {248, Charset::kGb18030, kGb18030ChineseRules},  // gb18030_chinese_ci
  }};
  const auto* const found = std::ranges::find(kDefinitions, id, &Definition::id);
  return found == kDefinitions.end() ? nullptr : found;
}

Collation::Collation() : Collation(-63) {}

Collation::Collation(int id) : id_(id), definition_(FindDefinition(-std::int64_t{id})) {
  static constexpr Definition kFallback = {0, Charset::kUtf8mb4, kNoPadBinRules};
  if (definition_ == nullptr) definition_ = &kFallback;
}

bool Collation::is_supported() const { return id_ >= 0 || definition_->id != 0; }

Status Collation::CheckSupported() const {
  if (is_supported()) return {};
  return Status(
      Code::kUnimplemented,
      fmt::format("comparing texts by collation {} (SHOW COLLATION has its name) is not supported",
                  -std::int64_t{id_}));
}

Charset Collation::charset() const {
  // Without the new collation framework, the id still determines the character set.
  const Definition* const named = id_ > 0 ? FindDefinition(id_) : nullptr;
  return (named == nullptr ? definition_ : named)->charset;
}

bool Collation::is_case_insensitive() const { return definition_->rules.is_case_insensitive; }

bool Collation::sort_key_is_value() const { return definition_->rules.weights == nullptr; }

std::strong_ordering Collation::Compare(std::string_view a, std::string_view b) const {
  return CompareByRules</*kInvalidIsEqual=*/true>(a, b, definition_->rules);
}

std::strong_ordering Collation::CompareAsKeys(std::string_view a, std::string_view b) const {
  return CompareByRules</*kInvalidIsEqual=*/false>(a, b, definition_->rules);
}

void Collation::AppendSortKey(std::string_view text, std::string* out) const {
  AppendUntrimmedSortKey(WithoutPadding(text, definition_->rules), out);
}

void Collation::AppendUntrimmedSortKey(std::string_view text, std::string* out) const {
  const CollationRules& rules = definition_->rules;
  if (rules.weights == nullptr) {
    out->append(text);
    return;
  }
  WeightReader reader(text, rules.weights(), rules);
  for (std::int64_t weight = reader.Next(); weight >= 0; weight = reader.Next()) {
    int bytes = rules.min_weight_bytes;
    while (weight >> 8 * bytes != 0) ++bytes;
    while (bytes-- > 0) out->push_back(static_cast<char>(weight >> 8 * bytes));
  }
}

std::size_t Collation::MaxSortKeyBytes(std::size_t bytes) const {
  return bytes * definition_->rules.max_key_bytes_per_byte;
}

bool Collation::Matches(std::string_view text, std::string_view pattern, char escape,
                        const std::function<bool()>& may_continue) const {
  const CollationRules& rules = definition_->rules;
  const auto escape_unit = static_cast<unsigned char>(escape);
  const auto never = [](std::uint32_t /*a*/, std::uint32_t /*b*/) { return false; };
  if (rules.like == LikeUnit::kByte) {
    return MatchesLike<ConsumeLikeByte>(text, pattern, escape_unit, never, may_continue);
  }
  if (rules.like == LikeUnit::kCodePoint) {
    return MatchesLike<ConsumeCharacter>(text, pattern, escape_unit, never, may_continue);
  }
  const WeightTable& table = rules.weights();
  WeightBuffer a_buffer = {};
  WeightBuffer b_buffer = {};
  const auto have_same_weights = [&](std::uint32_t a, std::uint32_t b) {
    const Weights weights = table.Find(a, &a_buffer);
    if (!std::ranges::equal(weights, table.Find(b, &b_buffer))) return false;
    return rules.like == LikeUnit::kWeights || (weights.size() <= 4 && std::max(a, b) <= 0xFFFF);
  };
  return MatchesLike<ConsumeCharacter>(text, pattern, escape_unit, have_same_weights, may_continue);
}

}  // namespace rutile::cop
