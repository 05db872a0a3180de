#include "cop/collation/collation.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <optional>
#include <utility>

#include "cop/collation/weights.h"

namespace rutile::cop {
namespace {

// kPadded compares bytes but ignores trailing spaces. kGeneral also ignores case and accents.
enum class Mode : std::uint8_t { kBytes, kPadded, kGeneral, kUnknown };

// Removes the first character from `text` and returns its weight.
std::uint32_t ConsumeWeight(const Collation& collation, std::string_view* text) {
  if (collation.charset() == Charset::kBinary) {
    const auto byte = static_cast<unsigned char>(text->front());
    text->remove_prefix(1);
    return byte;
  }
  const std::uint32_t character = ConsumeCharacter(text);
  return collation.is_case_insensitive() ? GeneralWeight(character) : character;
}

std::string_view WithoutPadding(std::string_view text) {
  return text.substr(0, text.find_last_not_of(' ') + 1);
}

}  // namespace

struct Collation::Definition {
  int id;
  Charset charset;
  Mode mode;
};

Collation::Collation() : Collation(-63) {}

Collation::Collation(int id) : id_(id), definition_(nullptr) {
  static constexpr auto kDefinitions = std::to_array<Definition>({
      {-63, Charset::kBinary, Mode::kBytes},
      {63, Charset::kBinary, Mode::kBytes},
      {-309, Charset::kUtf8mb4, Mode::kBytes},
      {-46, Charset::kUtf8mb4, Mode::kPadded},
      {-47, Charset::kLatin1, Mode::kPadded},
      {-65, Charset::kAscii, Mode::kPadded},
      {-83, Charset::kUtf8, Mode::kPadded},
      {-33, Charset::kUtf8, Mode::kGeneral},
      {-45, Charset::kUtf8mb4, Mode::kGeneral},
  });
  static constexpr Definition kLegacy = {0, Charset::kUtf8mb4, Mode::kBytes};
  static constexpr Definition kUnknown = {0, Charset::kUtf8mb4, Mode::kUnknown};
  const auto* const found = std::ranges::find(kDefinitions, id, &Definition::id);
  definition_ = found != kDefinitions.end() ? found : id >= 0 ? &kLegacy : &kUnknown;
}

bool Collation::is_supported() const { return definition_->mode != Mode::kUnknown; }
Charset Collation::charset() const { return definition_->charset; }
bool Collation::is_case_insensitive() const { return definition_->mode == Mode::kGeneral; }
bool Collation::sort_key_is_value() const { return definition_->mode <= Mode::kPadded; }
std::size_t Collation::MaxSortKeyBytes(std::size_t bytes) const { return 2 * bytes; }

Status Collation::CheckSupported() const {
  if (is_supported()) return {};
  return Status(Code::kUnimplemented, "comparing texts by collation " +
                                          std::to_string(-std::int64_t{id_}) +
                                          " (SHOW COLLATION has its name) is not supported");
}

std::strong_ordering Collation::Compare(std::string_view a, std::string_view b) const {
  if (definition_->mode == Mode::kBytes || definition_->mode == Mode::kUnknown) return a <=> b;
  a = WithoutPadding(a);
  b = WithoutPadding(b);
  if (definition_->mode == Mode::kPadded) return a <=> b;
  while (!a.empty() && !b.empty()) {
    const auto order = ConsumeWeight(*this, &a) <=> ConsumeWeight(*this, &b);
    if (std::is_neq(order)) return order;
  }
  return a.size() <=> b.size();
}

void Collation::AppendSortKey(std::string_view text, std::string* out) const {
  if (definition_->mode == Mode::kPadded || definition_->mode == Mode::kGeneral)
    text = WithoutPadding(text);
  AppendUntrimmedSortKey(text, out);
}

void Collation::AppendUntrimmedSortKey(std::string_view text, std::string* out) const {
  if (definition_->mode != Mode::kGeneral) {
    out->append(text);
    return;
  }
  while (!text.empty()) {
    const std::uint32_t weight = ConsumeWeight(*this, &text);
    out->push_back(static_cast<char>(weight >> 8));
    out->push_back(static_cast<char>(weight));
  }
}

bool Collation::Matches(std::string_view text, std::string_view pattern, char escape,
                        const std::function<bool()>& may_continue) const {
  constexpr std::size_t kStepsBetweenChecks = std::size_t{1} << 16;
  // The backtracking point: the text and the pattern after the last '%'. After a mismatch, that '%'
  // consumes one more character.
  std::optional<std::pair<std::string_view, std::string_view>> retry;
  for (std::size_t step = 1; !text.empty() || !pattern.empty(); ++step) {
    if (step % kStepsBetweenChecks == 0 && may_continue && !may_continue()) return false;
    const char next = pattern.empty() ? '\0' : pattern.front();
    if (next == '%' && next != escape) {
      pattern.remove_prefix(1);
      retry.emplace(text, pattern);
      continue;
    }
    if (!text.empty() && !pattern.empty()) {
      if (next == escape && pattern.size() > 1) pattern.remove_prefix(1);
      const bool is_same = ConsumeWeight(*this, &pattern) == ConsumeWeight(*this, &text);
      if (is_same || (next == '_' && next != escape)) continue;
    }
    if (!retry || retry->first.empty()) return false;
    ConsumeWeight(*this, &retry->first);
    text = retry->first;
    pattern = retry->second;
  }
  return true;
}

}  // namespace rutile::cop
