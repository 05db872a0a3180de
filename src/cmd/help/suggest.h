#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace rutile::cmd {

// Returns a clause such as "; did you mean 'list'?" with up to three of the `known` names that are
// closest to the mistyped `word`, or an empty string if none is close.
std::string DidYouMean(std::string_view word, const std::vector<std::string>& known);

}  // namespace rutile::cmd
