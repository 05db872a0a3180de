#pragma once

#include <span>
#include <string>

#include "transfer/formats/pair_reader.h"

namespace rutile::cmd {

// Says why the first pairs of an input may have been misread, although they can be meant as they
// are, or returns an empty string. It looks for what most of them have in common: an encoding,
// quotes, or the remains of another separator. `is_split_at_spaces` says that most came from lines
// without a tab, which is how any prose and most dumps are read.
std::string DescribeDoubt(const PairLayout& layout, std::span<const PairWithTtl> pairs,
                          bool is_split_at_spaces);

}  // namespace rutile::cmd
