#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::placement {

// The labels of a store, such as zone=a. Keys are in lowercase, and no value is empty.
using Labels = std::map<std::string, std::string>;

inline constexpr char kZoneLabel[] = "zone";
inline constexpr std::size_t kMaxLabels = 32;

// Validates a label that an operator has given, and adds it to `labels`. An empty value is kept,
// because in a change it removes the label. Fails with kInvalidArgument.
Status AddLabel(std::string_view key, std::string_view value, Labels* labels);
// Parses "KEY=VALUE,...", in which no value may be empty.
Result<Labels> ParseLabels(std::string_view text);
std::string FormatLabels(const Labels& labels);
// Returns an empty string if there is no such label.
std::string LabelValue(const Labels& labels, const std::string& key);

// The durable labels of a store. A label can be changed in the node's configuration or at run time,
// and the later change wins.
struct StoreLabels {
  Labels configured = {};  // What the node was last started with.
  Labels effective = {};

  // Applies the differences between `labels` and the previous configuration.
  void Configure(const Labels& labels);
  // Sets labels at run time. An empty value removes one.
  void Change(const Labels& changes);

  friend bool operator==(const StoreLabels&, const StoreLabels&) = default;
};

}  // namespace rutile::placement
