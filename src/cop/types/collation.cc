#include "cop/types/collation.h"

#include <array>
#include <bit>
#include <cstdlib>
#include <optional>
#include <utility>

namespace rutile::cop {
namespace {

constexpr std::uint32_t kReplacement = 0xFFFD;

std::string_view WithoutPadding(std::string_view text) {
  return text.substr(0, text.find_last_not_of(' ') + 1);
}

}  // namespace

std::uint32_t ConsumeCharacter(std::string_view* text) {
  const auto first = static_cast<unsigned char>(text->front());
  text->remove_prefix(1);
  const auto size = static_cast<std::size_t>(std::countl_one(first));
  if (size == 0) return first;
  constexpr std::array<std::uint32_t, 5> kMinCodePoint = {0, 0, 0x80, 0x800, 0x10000};
  if (size == 1 || size >= kMinCodePoint.size() || text->size() < size - 1) return kReplacement;
  std::uint32_t character = first & (0x7FU >> size);
  for (const char next : text->substr(0, size - 1)) {
    if ((next & 0xC0) != 0x80) return kReplacement;
    character = character << 6 | (next & 0x3F);
  }
  const bool is_surrogate = character >> 11 == 0xD800 >> 11;
  if (character < kMinCodePoint[size] || character > 0x10FFFF || is_surrogate) return kReplacement;
  text->remove_prefix(size - 1);
  return character;
}

Collation::Collation(int id) : id_(id), is_binary_(id == 63 || id == -63) {
  if (id >= 0) return;
  switch (id) {
    case -63:   // binary
    case -309:  // utf8mb4_0900_bin
      break;
    case -46:  // utf8mb4_bin
    case -47:  // latin1_bin
    case -65:  // ascii_bin
    case -83:  // utf8_bin
      mode_ = Mode::kPadded;
      break;
    case -33:  // utf8_general_ci
    case -45:  // utf8mb4_general_ci
      mode_ = Mode::kGeneral;
      break;
    default: mode_ = Mode::kUnknown;
  }
}

Status Collation::CheckSupported() const {
  if (is_supported()) return {};
  const std::string id = std::to_string(-std::int64_t{id_});
  return Status(Code::kUnimplemented,
                "comparing texts by collation " + id +
                    " (SHOW COLLATION has its name) is not supported; give the column "
                    "utf8mb4_bin or utf8mb4_general_ci, or have TiDB compare: `rutile tidb-sql "
                    "--any-collation`");
}

std::uint32_t Collation::ConsumeWeight(std::string_view* text) const {
  if (is_binary_) {
    const auto byte = static_cast<unsigned char>(text->front());
    text->remove_prefix(1);
    return byte;
  }
  const std::uint32_t character = ConsumeCharacter(text);
  return mode_ == Mode::kGeneral ? GeneralWeight(character) : character;
}

std::strong_ordering Collation::Compare(std::string_view a, std::string_view b) const {
  if (mode_ == Mode::kBytes || mode_ == Mode::kUnknown) return a <=> b;
  a = WithoutPadding(a);
  b = WithoutPadding(b);
  if (mode_ == Mode::kPadded) return a <=> b;
  while (!a.empty() && !b.empty()) {
    const auto order = ConsumeWeight(&a) <=> ConsumeWeight(&b);
    if (std::is_neq(order)) return order;
  }
  return a.size() <=> b.size();
}

void Collation::AppendSortKey(std::string_view text, std::string* out) const {
  if (mode_ == Mode::kPadded || mode_ == Mode::kGeneral) text = WithoutPadding(text);
  if (mode_ != Mode::kGeneral) {
    out->append(text);
    return;
  }
  while (!text.empty()) {
    const std::uint32_t weight = ConsumeWeight(&text);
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
      const bool is_same = ConsumeWeight(&pattern) == ConsumeWeight(&text);
      if (is_same || (next == '_' && next != escape)) continue;
    }
    if (!retry || retry->first.empty()) return false;
    ConsumeWeight(&retry->first);
    text = retry->first;
    pattern = retry->second;
  }
  return true;
}

}  // namespace rutile::cop
