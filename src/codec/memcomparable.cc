#include "codec/memcomparable.h"

#include <algorithm>
#include <cstring>

namespace rutile::codec {
namespace {

constexpr std::size_t kGroupBytes = 8;
constexpr unsigned char kFullGroup = 0xff;  // The marker byte of a group without padding.

}  // namespace

std::string EncodeMemcomparable(std::string_view bytes) {
  std::string out;
  out.reserve((bytes.size() / kGroupBytes + 1) * (kGroupBytes + 1));
  for (std::size_t at = 0;; at += kGroupBytes) {
    const std::string_view group = bytes.substr(at, kGroupBytes);
    const std::size_t padding = kGroupBytes - group.size();
    out += group;
    out.append(padding, '\0');
    out.push_back(static_cast<char>(kFullGroup - padding));
    if (padding > 0) return out;
  }
}

std::optional<std::string> DecodeMemcomparable(std::string_view* input) {
  std::string out;
  if (!DecodeMemcomparable(input, &out)) return std::nullopt;
  return out;
}

bool DecodeMemcomparable(std::string_view* input, std::string* out) {
  std::size_t groups = 0;
  std::size_t padding = 0;
  while (padding == 0) {
    const std::size_t end = ++groups * (kGroupBytes + 1);
    if (end > input->size()) return false;
    padding = kFullGroup - std::size_t{static_cast<unsigned char>((*input)[end - 1])};
  }
  if (padding > kGroupBytes) return false;
  const std::size_t consumed = groups * (kGroupBytes + 1);
  const std::string_view padding_bytes = input->substr(consumed - 1 - padding, padding);
  if (std::ranges::any_of(padding_bytes, [](char c) { return c != '\0'; })) return false;
  out->resize(groups * kGroupBytes - padding);
  char* to = out->data();
  const char* from = input->data();
  for (; groups > 1; --groups, to += kGroupBytes, from += kGroupBytes + 1) {
    std::memcpy(to, from, kGroupBytes);
  }
  std::memcpy(to, from, kGroupBytes - padding);
  input->remove_prefix(consumed);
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
