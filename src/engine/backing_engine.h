#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "engine/kv_engine.h"

namespace rutile::engine {

// Some of the changes of a batch, in their order.
using Changes = std::span<const WriteBatch::Change* const>;

inline std::vector<const WriteBatch::Change*> AllChangesOf(const WriteBatch& batch) {
  std::vector<const WriteBatch::Change*> changes;
  changes.reserve(batch.changes().size());
  for (const WriteBatch::Change& change : batch.changes()) changes.push_back(&change);
  return changes;
}

// An engine that stores the data behind WithCaches().
//
// Its contents lag behind those of the caches, so it must never decide to flush. It may choose the
// point up to which writes become durable only during a call to Flush(), StartFlush(), Compact() or
// one of the ingestions.
class BackingEngine : public KvEngine {
 public:
  Status Write(const WriteBatch& batch) final { return WriteChanges(AllChangesOf(batch)); }
  virtual Status WriteChanges(Changes changes) = 0;

  // Blocks while the engine is too far behind to take `batch`. WriteChanges() itself never stalls,
  // so that a stalled writer holds up no other.
  virtual void WaitForRoom(const WriteBatch& /*batch*/) {}
  // Returns whether the memtables are full, so that the writer should call StartFlush().
  virtual bool NeedsFlush() = 0;
  // Sets the memory that other caches take from the block cache, and returns the capacity of the
  // block cache. Only one thread at a time may call it.
  virtual std::size_t ChargeBlockCache(std::size_t bytes) = 0;
};

}  // namespace rutile::engine
