#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/status.h"
#include "cmd/kv/pair_reader.h"

// Pairs as JSON Lines: each line is an object with the fields key, value and optionally ttl.
namespace rutile::cmd {

// Returns the line for a pair, without a line ending.
std::string FormatPairJson(const PairLayout& layout, const PairWithTtl& entry);

// Returns the line for the result of a compare-and-swap.
std::string FormatSwapJson(TextFormat format, bool swapped,
                           const std::optional<std::string>& previous);

// Opens `path`, or stdin if it is "-". An unknown field is an error, because it would be dropped.
Result<std::unique_ptr<PairReader>> OpenPairJson(const std::string& path, const PairLayout& layout);

}  // namespace rutile::cmd
