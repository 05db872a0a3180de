#include "store/repair/store_fence.h"

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "codec/fields.h"
#include "codec/keys.h"

namespace rutile::store {
namespace {

constexpr std::uint8_t kFenceFormat = 1;  // See docs/internals/formats/keys.md.

}  // namespace

Status StoreFence::Load(engine::KvEngine& engine) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          engine.Get(engine::ColumnFamily::kMeta, codec::StoreFenceKey()));
  if (!stored) return {};
  bool recovering = false;
  std::vector<StoreId> fenced;
  if (!codec::DecodeTagged(*stored, kFenceFormat, codec::Fixed(recovering), codec::Rest(fenced))) {
    return Status(Code::kCorruption,
                  "the list of fenced stores cannot be read; was it written by a newer version?");
  }
  Publish({fenced.begin(), fenced.end()}, recovering);
  return {};
}

Status StoreFence::Update(engine::KvEngine& engine, const std::set<StoreId>& stores,
                          bool is_recovering) {
  std::set<StoreId> fenced = this->stores();
  fenced.insert(stores.begin(), stores.end());
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kMeta, codec::StoreFenceKey(),
            codec::EncodeTagged(kFenceFormat, codec::Fixed(is_recovering), codec::Rest(fenced)));
  RUTILE_RETURN_IF_ERROR(engine.Write(batch));
  RUTILE_RETURN_IF_ERROR(engine.Flush());
  Publish(std::move(fenced), is_recovering);
  return {};
}

bool StoreFence::Contains(StoreId store) const {
  if (!has_any_.load(std::memory_order_acquire)) return false;
  MutexLock lock(mutex_);
  return stores_.contains(store);
}

std::set<StoreId> StoreFence::stores() const {
  MutexLock lock(mutex_);
  return stores_;
}

bool StoreFence::is_recovering() const {
  MutexLock lock(mutex_);
  return is_recovering_;
}

void StoreFence::Publish(std::set<StoreId> stores, bool is_recovering) {
  MutexLock lock(mutex_);
  stores_ = std::move(stores);
  is_recovering_ = is_recovering;
  has_any_.store(!stores_.empty(), std::memory_order_release);
}

}  // namespace rutile::store
