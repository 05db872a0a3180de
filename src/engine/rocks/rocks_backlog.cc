#include "engine/rocks/rocks_backlog.h"

#include <rocksdb/db.h>
#include <rocksdb/options.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <thread>

namespace rutile::engine {
namespace {

constexpr auto kBacklogPollInterval = std::chrono::milliseconds(10);
constexpr int kMaxBacklogPolls = 200;

// How close the fullest column family is to each limit at which RocksDB slows down writes. A value
// of one means that it has reached the limit.
struct Backlog {
  double memtables = 0;
  double compactions = 0;
};

Backlog MeasureBacklog(const RocksColumnFamilies& families) {
  using P = rocksdb::DB::Properties;
  Backlog backlog;
  for (rocksdb::ColumnFamilyHandle* handle : families.handles) {
    const rocksdb::Options options = families.db.GetOptions(handle);
    const auto share = [&](const std::string& property, auto limit) {
      std::string value;
      if (limit <= 0 || !families.db.GetProperty(handle, property, &value)) return 0.0;
      return std::stod(value) / static_cast<double>(limit);
    };
    backlog.memtables = std::max(
        backlog.memtables, share(P::kNumImmutableMemTable, options.max_write_buffer_number - 1));
    // RocksDB ignores the other limits while compactions are paused.
    if (options.disable_auto_compactions) continue;
    backlog.compactions = std::max(
        {backlog.compactions,
         share(P::kNumFilesAtLevelPrefix + "0", options.level0_slowdown_writes_trigger),
         share(P::kEstimatePendingCompactionBytes, options.soft_pending_compaction_bytes_limit)});
  }
  return backlog;
}

}  // namespace

bool IsRocksCompactionBehind(const RocksColumnFamilies& families) {
  return MeasureBacklog(families).compactions >= 0.5;
}

void WaitForRoomToFlush(const RocksColumnFamilies& families) {
  for (int i = 0; i < kMaxBacklogPolls; ++i) {
    const Backlog backlog = MeasureBacklog(families);
    if (backlog.memtables < 0.5 && backlog.compactions < 0.75) return;
    std::this_thread::sleep_for(kBacklogPollInterval);
  }
}

}  // namespace rutile::engine
