#pragma once

#include <span>
#include <string>
#include <string_view>

#include "transfer/formats/pair_reader.h"

// Nearly any text can be read as lines of keys and values. These functions recognize text that was
// meant differently. Each returns an empty string if it finds nothing.
namespace rutile::cmd {

// Names the format that the input is plainly in, and says how to read it. `lines` are its first
// lines that are not blank, and there is at least one.
std::string_view NameOtherFormat(std::string_view path, std::span<const std::string> lines);

// Says why the first pairs of an input may have been misread, although they can be meant as they
// are.
std::string_view DescribeDoubt(const PairLayout& layout, std::span<const PairWithTtl> pairs);

}  // namespace rutile::cmd
