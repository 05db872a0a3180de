#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "store/region/region.h"

namespace rutile::store {

// The record that a store keeps of a region whose replica it has destroyed. It is durable before
// any of the replica's state is deleted, and it is kept forever: a message that was delayed for any
// length of time must not recreate a peer that has forgotten its votes (docs/internals/store.md).
struct Tombstone {
  // No peer of the region with an id up to this one may ever be created on this store again.
  PeerId peer = {};
  // The last descriptor that was applied here or reported by another store. It has no peers if
  // there was none.
  Region last = {};

  friend bool operator==(const Tombstone&, const Tombstone&) = default;
};

// These convert a tombstone to and from its stored form (docs/internals/formats/region.md).
std::string EncodeTombstone(const Tombstone& tombstone);
Result<Tombstone> DecodeTombstone(std::string_view bytes);

}  // namespace rutile::store
