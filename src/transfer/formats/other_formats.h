#pragma once

#include <span>
#include <string>
#include <string_view>

namespace rutile::cmd {

// Nearly any text can be read as lines of keys and values. This function names the format that the
// input is plainly in and says how to read it, or returns an empty string. `lines` are the first
// lines that are not blank, and there is at least one.
std::string_view NameOtherFormat(std::string_view path, std::span<const std::string> lines);

}  // namespace rutile::cmd
