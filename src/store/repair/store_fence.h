#pragma once

#include <atomic>
#include <set>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::store {

// The stores that an operator has declared lost. A store drops their messages forever: their logs
// and terms may be ahead of the history that the survivors have continued.
//
// Thread-safe, but only one thread may call Load() and Update(), which block on the engine.
class StoreFence {
 public:
  Status Load(engine::KvEngine& engine);
  // Adds `stores` and records whether a recovery is in progress. Both are durable on return.
  Status Update(engine::KvEngine& engine, const std::set<StoreId>& stores, bool is_recovering);

  // Takes no lock while no store is fenced.
  bool Contains(StoreId store) const;
  std::set<StoreId> stores() const;
  // Returns whether a recovery has begun and has not been verified as complete.
  bool is_recovering() const;

 private:
  void Publish(std::set<StoreId> stores, bool is_recovering);

  std::atomic<bool> has_any_ = false;
  mutable Mutex mutex_;
  std::set<StoreId> stores_ GUARDED_BY(mutex_);
  bool is_recovering_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::store
