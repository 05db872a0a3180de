#pragma once

#include "codec/fields.h"
#include "placement/state.h"

namespace rutile::placement {

// These encodings are shared by the commands in the Raft log and the records in the engine.
void Fields(auto& io, codec::Is<StoreInfo> auto& store) {
  io(store.id, store.name, store.address, store.version);
}
void Fields(auto& io, codec::Is<StoreLabels> auto& labels) {
  io(labels.configured, labels.effective);
}
void Fields(auto& io, codec::Is<ServiceSafePoint> auto& point) {
  io(point.safe_point, point.expires_at);
}
void Fields(auto& io, codec::Is<Move> auto& move) {
  io(codec::Fixed(move.kind), move.from, move.to, move.peer);
}
void Fields(auto& io, codec::Is<Keyspace> auto& keyspace) {
  io(keyspace.id, keyspace.name, codec::Fixed(keyspace.state), keyspace.created_at,
     keyspace.state_changed_at, keyspace.config);
}

}  // namespace rutile::placement
