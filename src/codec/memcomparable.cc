#include "codec/memcomparable.h"

#include <algorithm>
#include <cstring>

namespace rutile::codec {
namespace {

constexpr std::size_t kGroupBytes = 8;
constexpr unsigned char kFullGroup = 0xff;

}  // namespace

std::string EncodeMemcomparable(std::string_view bytes) {
  std::string out;
  out.reserve((bytes.size() / kGroupBytes + 1) * (kGroupBytes + 1));
  for (std::size_t at = 0;; at += kGroupBytes) {
    const std::string_view group = bytes.substr(at, kGroupBytes);
    const std::size_t filling = kGroupBytes - group.size();
    out += group;
    out.append(filling, '\0');
    out.push_back(static_cast<char>(kFullGroup - filling));
    if (filling > 0) return out;
  }
}

std::optional<std::string> TakeMemcomparable(std::string_view* input) {
  std::string out;
  if (!TakeMemcomparable(input, &out)) return std::nullopt;
  return out;
}

bool TakeMemcomparable(std::string_view* input, std::string* out) {
  std::size_t groups = 0;
  std::size_t filling = 0;
  while (filling == 0) {
    const std::size_t end = ++groups * (kGroupBytes + 1);
    if (end > input->size()) return false;
    filling = kFullGroup - std::size_t{static_cast<unsigned char>((*input)[end - 1])};
  }
  if (filling > kGroupBytes) return false;
  const std::size_t taken = groups * (kGroupBytes + 1);
  const std::string_view filled = input->substr(taken - 1 - filling, filling);
  if (std::ranges::any_of(filled, [](char c) { return c != '\0'; })) return false;
  out->resize(groups * kGroupBytes - filling);
  char* to = out->data();
  const char* from = input->data();
  for (; groups > 1; --groups, to += kGroupBytes, from += kGroupBytes + 1) {
    std::memcpy(to, from, kGroupBytes);
  }
  std::memcpy(to, from, kGroupBytes - filling);
  input->remove_prefix(taken);
  return true;
}

std::string FirstMemcomparableFrom(std::string_view place) {
  std::string out;
  while (place.size() > kGroupBytes &&
         static_cast<unsigned char>(place[kGroupBytes]) == kFullGroup) {
    out += place.substr(0, kGroupBytes);
    place.remove_prefix(kGroupBytes + 1);
  }
  // Whatever ends the string is as short as can be.
  const std::string_view group = place.substr(0, kGroupBytes);
  std::string last(group.substr(0, group.find_last_not_of('\0') + 1));
  while (EncodeMemcomparable(last) < place) last.push_back('\0');
  return out + last;
}

}  // namespace rutile::codec
