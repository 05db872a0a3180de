#include "placement/cluster/labels.h"

#include <fmt/core.h>

#include <algorithm>
#include <cctype>

#include "base/printable.h"
#include "base/text.h"
#include "base/trim.h"

namespace rutile::placement {
namespace {

bool IsLabelCharacter(unsigned char c) {
  return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.' || c == '/';
}

bool IsWellFormedLabelKey(std::string_view key) {
  if (key.starts_with('$')) key.remove_prefix(1);
  return !key.empty() && std::ranges::all_of(key, IsLabelCharacter) &&
         std::isalnum(key.front()) != 0 && std::isalnum(key.back()) != 0;
}

Status InvalidStoreLabel(std::string_view key, std::string_view why) {
  return Status(Code::kInvalidArgument, fmt::format("label '{}': {}", Printable(key), why));
}

}  // namespace

Status AddLabel(std::string_view key, std::string_view value, Labels* labels) {
  RUTILE_RETURN_IF_ERROR(CheckPrintable("the label key", key));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("the label value", value));
  if (!IsWellFormedLabelKey(key)) {
    return InvalidStoreLabel(key,
                             "a key consists of letters and digits, with any of -_./ between them");
  }
  // Unlike PD, this accepts letters beyond ASCII, as --zone does.
  if (!std::ranges::all_of(value, [](unsigned char c) { return c > 127 || IsLabelCharacter(c); })) {
    return InvalidStoreLabel(key, "a value consists of letters, digits and -_./");
  }
  const std::string name = AsciiLower(key);
  if (name == "engine") {
    return InvalidStoreLabel(key, "clients recognize TiFlash by this key; choose another one");
  }
  if (labels->try_emplace(name, value).first->second != value) {
    return InvalidStoreLabel(key, "it has two different values; give only one");
  }
  if (labels->size() <= kMaxLabels) return {};
  return InvalidStoreLabel(key, fmt::format("a node has at most {} labels", kMaxLabels));
}

Result<Labels> ParseLabels(std::string_view text) {
  Labels labels;
  while (!text.empty()) {
    std::string_view value = Trim(TakeField(&text, ','));
    const std::string_view key = TakeField(&value, '=');
    if (value.empty()) return InvalidStoreLabel(key, "expected KEY=VALUE, such as rack=r1");
    RUTILE_RETURN_IF_ERROR(AddLabel(key, value, &labels));
  }
  return labels;
}

std::string FormatLabels(const Labels& labels) {
  std::string text;
  for (const auto& [key, value] : labels) {
    text += fmt::format("{}{}={}", text.empty() ? "" : ",", key, value);
  }
  return text;
}

std::string LabelValue(const Labels& labels, const std::string& key) {
  const auto found = labels.find(key);
  return found == labels.end() ? std::string() : found->second;
}

void StoreLabels::Configure(const Labels& labels) {
  for (const auto& [key, value] : configured) {
    if (!labels.contains(key) && LabelValue(effective, key) == value) effective.erase(key);
  }
  for (const auto& [key, value] : labels) {
    if (LabelValue(configured, key) != value) effective[key] = value;
  }
  configured = labels;
}

void StoreLabels::Change(const Labels& changes) {
  for (const auto& [key, value] : changes) effective[key] = value;
  std::erase_if(effective, [](const auto& label) { return label.second.empty(); });
}

}  // namespace rutile::placement
