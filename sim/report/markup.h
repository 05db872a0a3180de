#pragma once

#include <string>
#include <string_view>

namespace rutile::sim {

// Escapes `text` for use in HTML and SVG, both as element content and in attribute values.
std::string EscapeMarkup(std::string_view text);

}  // namespace rutile::sim
