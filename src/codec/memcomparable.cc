#include "codec/memcomparable.h"

#include <cstring>

#include "codec/integers.h"

namespace rutile::codec {
namespace {

constexpr std::size_t kGroupBytes = 8;
constexpr std::size_t kEncodedGroupBytes = kGroupBytes + 1;
constexpr unsigned char kFullGroup = 0xff;  // The marker byte of a group without padding.

// Returns how many bytes of padding the marker of an encoded group declares.
std::size_t PaddingOf(const char* group) {
  return kFullGroup - std::size_t{static_cast<unsigned char>(group[kGroupBytes])};
}

// Returns the number of groups of the encoding at the front of `input`, or zero if it is invalid.
inline std::size_t CountGroups(std::string_view input) {
  for (std::size_t groups = 1; input.size() >= kEncodedGroupBytes; ++groups) {
    const std::size_t padding = PaddingOf(input.data());
    if (padding > kGroupBytes) return 0;
    if (padding > 0) {
      // The shift leaves only the padding, which must be zero.
      return DecodeBigEndian64(input.data()) << 8 * (kGroupBytes - padding) == 0 ? groups : 0;
    }
    input.remove_prefix(kEncodedGroupBytes);
  }
  return 0;
}

// Returns the size of the string whose valid encoding has `groups` groups.
std::size_t DecodedSize(const char* encoded, std::size_t groups) {
  return groups * kGroupBytes - PaddingOf(encoded + (groups - 1) * kEncodedGroupBytes);
}

// Copies whole groups without their markers.
void CopyGroups(const char* encoded, std::size_t groups, char* to) {
  for (std::size_t i = 0; i < groups; ++i) {
    std::memcpy(to + i * kGroupBytes, encoded + i * kEncodedGroupBytes, kGroupBytes);
  }
}

}  // namespace

std::string EncodeMemcomparable(std::string_view bytes) {
  return EncodeMemcomparableWithMargins(bytes, 0, 0);
}

std::string EncodeMemcomparableWithMargins(std::string_view bytes, std::size_t before,
                                           std::size_t after) {
  std::string out(before + (bytes.size() / kGroupBytes + 1) * kEncodedGroupBytes + after, '\0');
  char* group = out.data() + before;
  for (; bytes.size() >= kGroupBytes; bytes.remove_prefix(kGroupBytes)) {
    std::memcpy(group, bytes.data(), kGroupBytes);
    group[kGroupBytes] = static_cast<char>(kFullGroup);
    group += kEncodedGroupBytes;
  }
  bytes.copy(group, bytes.size());
  group[kGroupBytes] = static_cast<char>(kFullGroup - (kGroupBytes - bytes.size()));
  return out;
}

std::optional<std::string> DecodeMemcomparable(std::string_view* input) {
  const std::size_t groups = CountGroups(*input);
  if (groups == 0) return std::nullopt;
  std::string out(DecodedSize(input->data(), groups), '\0');
  const std::size_t full = groups - 1;
  CopyGroups(input->data(), full, out.data());
  input->copy(&out[full * kGroupBytes], out.size() % kGroupBytes, full * kEncodedGroupBytes);
  input->remove_prefix(groups * kEncodedGroupBytes);
  return out;
}

bool MemcomparableDecoder::Decode(std::string_view encoded) {
  const std::size_t groups = CountGroups(encoded);
  if (groups == 0 || encoded.size() != groups * kEncodedGroupBytes) return false;
  if (buffer_.size() < groups * kGroupBytes) buffer_.resize(groups * kGroupBytes);
  CopyGroups(encoded.data(), groups, buffer_.data());
  size_ = DecodedSize(encoded.data(), groups);
  return true;
}

std::string MemcomparableLowerBound(std::string_view bound) {
  std::string out;
  while (bound.size() > kGroupBytes &&
         static_cast<unsigned char>(bound[kGroupBytes]) == kFullGroup) {
    out += bound.substr(0, kGroupBytes);
    bound.remove_prefix(kGroupBytes + 1);
  }
  // Choose the shortest final group whose encoding is not below the rest of the bound.
  const std::string_view group = bound.substr(0, kGroupBytes);
  std::string last(group.substr(0, group.find_last_not_of('\0') + 1));
  while (EncodeMemcomparable(last) < bound) last.push_back('\0');
  return out + last;
}

}  // namespace rutile::codec
