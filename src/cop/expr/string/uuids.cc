// UUID, UUID_VERSION and UUID_TIMESTAMP. RFC 9562 defines the fields of a UUID.
#include <fmt/core.h>

#include <charconv>
#include <cstdint>

#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"

namespace rutile::cop {
namespace {

// The two layouts of a UUID's digits.
constexpr std::string_view kGroupedUuid = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
constexpr std::string_view kPlainUuid = "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx";

// Versions 1 and 6 count ticks of 100 ns since October 15, 1582.
constexpr std::uint64_t kUuidTicksPerMillisecond = 10'000;
constexpr std::uint64_t kUuidTicksAtUnixEpoch = 122'192'928'000'000'000;

// The first half of a UUID, which has its version and its timestamp.
struct UuidHead {
  std::uint64_t bits = 0;

  // Returns the first 32 bits, the next 16, and the 12 that follow the version.
  std::uint64_t first() const { return bits >> 32; }
  std::uint64_t second() const { return bits >> 16 & 0xFFFF; }
  std::uint64_t third() const { return bits & 0xFFF; }
  Int version() const { return static_cast<Int>(bits >> 12 & 0xF); }
};

// Removes a URN prefix or braces.
StringRef UnwrapUuid(StringRef text) {
  constexpr std::string_view kUrn = "urn:uuid:";
  if (text.size() == kGroupedUuid.size() + 2 && text.starts_with('{') && text.ends_with('}')) {
    return text.substr(1, kGroupedUuid.size());
  }
  const bool is_urn = text.size() == kUrn.size() + kGroupedUuid.size() && text.starts_with(kUrn);
  return is_urn ? text.substr(kUrn.size()) : text;
}

std::optional<UuidHead> ParseUuid(StringRef text) {
  const std::string_view layout = text.size() == kPlainUuid.size() ? kPlainUuid : kGroupedUuid;
  if (text.size() != layout.size()) return std::nullopt;
  UuidHead head;
  for (std::size_t i = 0, digits = 0; i < text.size(); ++i) {
    if (layout[i] == '-') {
      if (text[i] != '-') return std::nullopt;
      continue;
    }
    std::uint64_t digit = 0;
    if (std::from_chars(&text[i], &text[i] + 1, digit, 16).ec != std::errc()) return std::nullopt;
    if (++digits <= 2 * sizeof(head.bits)) head.bits = head.bits << 4 | digit;
  }
  return head;
}

std::optional<Int> VersionOfUuid(const Function& /*call*/, const StringRef& text) {
  const std::optional<UuidHead> head = ParseUuid(UnwrapUuid(text));
  return head ? std::optional(head->version()) : std::nullopt;
}

// Returns the seconds since the Unix epoch, or NULL for a version that has no timestamp.
std::optional<Decimal> TimestampOfUuid(const Function& /*call*/, const StringRef& text) {
  const std::optional<UuidHead> head = ParseUuid(UnwrapUuid(text));
  if (!head) return std::nullopt;
  const auto from_ticks = [](std::uint64_t ticks) {
    return Decimal((Int128{ticks} - kUuidTicksAtUnixEpoch) / 10, /*scale=*/6);
  };
  switch (head->version()) {
    case 1: return from_ticks(head->third() << 48 | head->second() << 32 | head->first());
    case 6: return from_ticks(head->first() << 28 | head->second() << 12 | head->third());
    case 7: return Decimal(Int128{head->first() << 16 | head->second()} * 1000, /*scale=*/6);
    default: return std::nullopt;
  }
}

// Returns a UUID of version 1, as MySQL does. The ticks within the millisecond, the clock sequence
// and the node are random, so that queries and nodes need no shared state to avoid duplicates.
std::optional<StringRef> GenerateUuid(const Function& call) {
  Context& context = call.context();
  const std::uint64_t ticks = kUuidTicksAtUnixEpoch +
                              context.WallMillis() * kUuidTicksPerMillisecond +
                              context.random().Below(kUuidTicksPerMillisecond);
  // The multicast bit marks a node that is not a MAC address.
  constexpr std::uint64_t kMulticastBit = std::uint64_t{1} << 40;
  constexpr std::uint64_t kVariantBits = std::uint64_t{0b10} << 62;
  const std::uint64_t tail = kVariantBits | kMulticastBit | context.random().Next() >> 2;
  const std::string uuid =
      fmt::format("{:08x}-{:04x}-1{:03x}-{:04x}-{:012x}", ticks & 0xFFFF'FFFF, ticks >> 32 & 0xFFFF,
                  ticks >> 48 & 0xFFF, tail >> 48, tail & 0xFFFF'FFFF'FFFF);
  return BuildString(context, uuid.size(), [&](char* out) { uuid.copy(out, uuid.size()); });
}

}  // namespace

void AddUuids(Signatures* all) {
  all->Add<Strict<GenerateUuid>>(tipb::UUID, "uuid");
  all->Add<Strict<VersionOfUuid>>(tipb::UUIDVersion, "uuid_version");
  all->Add<Strict<TimestampOfUuid>>(tipb::UUIDTimestamp, "uuid_timestamp");
}

}  // namespace rutile::cop
