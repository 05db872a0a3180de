#pragma once

#include <optional>
#include <string_view>

#include "cop/expr/regexp/scanner.h"
#include "cop/expr/regexp/tree.h"

namespace rutile::cop::regexp {

// Parses a pattern in the syntax of Rust's regex crate, and charges the tree to `memory`. Returns
// nullopt if the request has failed.
std::optional<Tree> ParsePattern(std::string_view pattern, Flags flags, Context& context,
                                 Reservation& memory);

}  // namespace rutile::cop::regexp
