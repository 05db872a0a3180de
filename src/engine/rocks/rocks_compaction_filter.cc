#include "engine/rocks/rocks_compaction_filter.h"

#include <rocksdb/compaction_filter.h>

#include <string>
#include <utility>

namespace rutile::engine {
namespace {

// Adapts a filter pass to RocksDB's interface. It serves one compaction on one thread.
class PassAdapter final : public rocksdb::CompactionFilter {
 public:
  explicit PassAdapter(std::unique_ptr<engine::CompactionFilter::Pass> pass)
      : pass_(std::move(pass)) {}

  // RocksDB replaces a dropped record with a tombstone that has the same sequence number, and keeps
  // that while lower levels may contain the key. So no older value reappears and no newer one is
  // hidden. RocksDB ignores snapshots here, which is why the pass is given the stable sequence.
  bool Filter(int /*level*/, const rocksdb::Slice& key, const rocksdb::Slice& value,
              std::string* /*new_value*/, bool* /*value_changed*/) const override {
    return pass_->ShouldDrop({key.data(), key.size()}, {value.data(), value.size()});
  }
  const char* Name() const override { return "rutile.records"; }

 private:
  const std::unique_ptr<engine::CompactionFilter::Pass> pass_;
};

class Factory final : public rocksdb::CompactionFilterFactory {
 public:
  Factory(ColumnFamily family, std::shared_ptr<const RocksFilterSlot> slot)
      : family_(family), slot_(std::move(slot)) {}

  std::unique_ptr<rocksdb::CompactionFilter> CreateCompactionFilter(
      const rocksdb::CompactionFilter::Context& /*context*/) override {
    std::unique_ptr<CompactionFilter::Pass> pass = slot_->BeginPass(family_);
    if (pass == nullptr) return nullptr;
    return std::make_unique<PassAdapter>(std::move(pass));
  }
  const char* Name() const override { return "rutile.records"; }

 private:
  const ColumnFamily family_;
  const std::shared_ptr<const RocksFilterSlot> slot_;
};

}  // namespace

void RocksFilterSlot::Enable(std::function<std::uint64_t()> stable_sequence) {
  MutexLock lock(mutex_);
  stable_sequence_ = std::move(stable_sequence);
}

void RocksFilterSlot::Set(std::shared_ptr<CompactionFilter> filter) {
  MutexLock lock(mutex_);
  filter_ = std::move(filter);
}

std::unique_ptr<CompactionFilter::Pass> RocksFilterSlot::BeginPass(ColumnFamily family) const {
  std::function<std::uint64_t()> stable_sequence;
  std::shared_ptr<CompactionFilter> filter;
  {
    MutexLock lock(mutex_);
    stable_sequence = stable_sequence_;
    filter = filter_;
  }
  if (stable_sequence == nullptr || filter == nullptr) return nullptr;
  return filter->BeginPass(family, stable_sequence());
}

std::shared_ptr<rocksdb::CompactionFilterFactory> NewRocksFilterFactory(
    ColumnFamily family, std::shared_ptr<const RocksFilterSlot> slot) {
  return std::make_shared<Factory>(family, std::move(slot));
}

}  // namespace rutile::engine
