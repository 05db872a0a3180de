#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "raft/types.h"
#include "store/region/region.h"

namespace rutile::store {

// Converts between a region descriptor's peers and the Raft configuration. The descriptor reflects
// the applied configuration. The Raft core uses the last appended one, which is at most one change
// ahead.
//
// A region's joint configuration always has `auto_leave` set, because the descriptor cannot
// represent any other.

raft::Configuration ConfigurationOf(const Region& region);

// Encodes the ids and stores of new peers as the context of a configuration entry.
std::string EncodeNewPeers(const std::vector<Peer>& peers);
// Returns the new peers in a configuration entry's payload, or none if the payload is invalid.
std::vector<Peer> NewPeersOf(std::string_view payload);

// Returns the descriptor that results from applying a configuration entry. Its conf_version is one
// higher, and its peers are sorted by id. Returns kCorruption if the payload cannot be decoded,
// names a peer whose store is unknown, or is a joint configuration without `auto_leave`.
Result<Region> RegionAfter(const Region& region, std::string_view payload);

}  // namespace rutile::store
