#pragma once

#include <string>
#include <string_view>

namespace rutile::testing {

// Returns the absolute path of `relative`, a path from the root of the source tree.
//
// Only one object file holds the root, so the compiler cache can share all other test objects
// between checkouts.
std::string SourcePath(std::string_view relative);

}  // namespace rutile::testing
