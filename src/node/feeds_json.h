#pragma once

#include <cstddef>
#include <string>

namespace rutile::feed {
struct Statistics;
}  // namespace rutile::feed

namespace rutile::node {

inline constexpr std::size_t kMaxListedConsumers = 500;

// Returns the state of a node's change feeds as one JSON object. It lists the consumers with the
// highest lag first. docs/reference/status.md describes the fields.
std::string FeedsJson(const feed::Statistics& feeds);

}  // namespace rutile::node
