#pragma once

#include <cstdint>

// How much of what is written every node of the cluster can read. A cluster begins with the first,
// and placement raises it as soon as all nodes know more and none holds it back. Until then nothing
// is written that needs more, so each node can go back to the program that it had.
namespace rutile::placement::cluster_version {

inline constexpr std::uint64_t kFirst = 1;
// Regions that are split, revisions of placement's values, and locks that transactions share.
inline constexpr std::uint64_t kSplits = 2;
// Replicas that placement moves, and nodes that join and leave.
inline constexpr std::uint64_t kMoves = 3;
// Leases by nodes, and regions that merge.
inline constexpr std::uint64_t kManyRegions = 4;
// Settings of the cluster, and its users.
inline constexpr std::uint64_t kSettings = 5;
inline constexpr std::uint64_t kNewest = kSettings;

}  // namespace rutile::placement::cluster_version
