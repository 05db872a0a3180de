#pragma once

#include <map>
#include <string>

namespace rutile::placement {

// The labels of a store, such as zone=a. Keys are in lowercase, and no value is empty.
using Labels = std::map<std::string, std::string>;

inline constexpr char kZoneLabel[] = "zone";

}  // namespace rutile::placement
