#include "engine/rocks/rocks_backlog.h"

#include <rocksdb/db.h>
#include <rocksdb/options.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <thread>

#include "base/text.h"
#include "engine/rocks/damage/rocks_health.h"

namespace rutile::engine {
namespace {

constexpr std::chrono::microseconds kBacklogPollInterval = std::chrono::milliseconds(10);
constexpr int kMaxFlushPolls = 200;
constexpr int kMaxLevel0Polls = 10;
constexpr int kUnreachableCount = 1 << 14;
// This many bytes of pending compactions take up one byte of headroom.
constexpr std::uint64_t kPendingBytesPerHeadroom = 256;

std::uint64_t RoomBelow(std::uint64_t limit, std::uint64_t used) {
  return limit - std::min(limit, used);
}

}  // namespace

RocksBacklog::RocksBacklog(rocksdb::Options* settings)
    : memtable_bytes_(settings->write_buffer_size),
      behind_unflushed_bytes_(memtable_bytes_ *
                              static_cast<std::uint64_t>(settings->max_write_buffer_number)),
      behind_level0_files_(static_cast<std::uint64_t>(settings->level0_slowdown_writes_trigger)),
      max_level0_files_(static_cast<std::uint64_t>(settings->level0_stop_writes_trigger)),
      behind_pending_bytes_(settings->soft_pending_compaction_bytes_limit) {
  settings->max_write_buffer_number = kUnreachableCount;
  settings->level0_slowdown_writes_trigger = kUnreachableCount;
  settings->level0_stop_writes_trigger = kUnreachableCount;
  // RocksDB runs more compactions at once from a quarter of this limit on.
  settings->soft_pending_compaction_bytes_limit *= 4;
}

RocksBacklog::State RocksBacklog::Update(const RocksColumnFamilies& families) {
  using P = rocksdb::DB::Properties;
  State state;
  std::uint64_t unflushed = 0, active = 0, level0 = 0, pending = 0;
  for (const ColumnFamily family : kAllColumnFamilies) {
    rocksdb::ColumnFamilyHandle* const handle = families.Of(family).handle;
    const auto number = [&](const std::string& property) {
      std::uint64_t value = 0;
      return families.db.GetIntProperty(handle, property, &value) ? value : 0;
    };
    unflushed += number(P::kCurSizeAllMemTables);
    state.immutable_memtables =
        std::max(state.immutable_memtables, number(P::kNumImmutableMemTable));
    std::string text;
    families.db.GetProperty(handle, P::kNumFilesAtLevelPrefix + "0", &text);
    const std::uint64_t files = ParseInteger<std::uint64_t>(text).value_or(0);
    const std::uint64_t bytes = number(P::kEstimatePendingCompactionBytes);
    const bool is_notable = 2 * files >= behind_level0_files_ || 2 * bytes >= behind_pending_bytes_;
    // Waiting would not help while compactions are paused.
    if (!is_notable || families.db.GetOptions(handle).disable_auto_compactions) continue;
    level0 = std::max(level0, files);
    pending = std::max(pending, bytes);
    active = std::max(active, number(P::kCurSizeActiveMemTable));
  }
  const auto limit_to = [&state](std::uint64_t bytes) {
    state.headroom = std::min(state.headroom.value_or(bytes), bytes);
  };
  // Without an immutable memtable no flush is running, so waiting would not help.
  if (state.immutable_memtables > 0 && unflushed >= behind_unflushed_bytes_) {
    limit_to(RoomBelow(max_unflushed_bytes_, unflushed));
    state.are_memtables_full = unflushed >= max_unflushed_bytes_;
  }
  const std::uint64_t trickle = memtable_bytes_ / 16;
  if (level0 >= behind_level0_files_) {
    const std::uint64_t flushes = RoomBelow(max_level0_files_, level0 + state.immutable_memtables);
    limit_to(std::max(trickle, RoomBelow(flushes * memtable_bytes_, active)));
    state.is_level0_full = level0 >= max_level0_files_;
  }
  if (pending >= behind_pending_bytes_) {
    const std::uint64_t room = RoomBelow(2 * behind_pending_bytes_, pending);
    limit_to(std::max(trickle, room / kPendingBytesPerHeadroom));
  }
  state.compactions =
      std::max(static_cast<double>(level0) / static_cast<double>(behind_level0_files_),
               static_cast<double>(pending) / static_cast<double>(behind_pending_bytes_));
  is_behind_ = state.headroom.has_value();
  is_stalled_ = state.are_memtables_full || state.is_level0_full;
  return state;
}

bool RocksBacklog::IsCompactionBehind(const RocksColumnFamilies& families) {
  const State state = Update(families);
  return state.compactions >= 0.5 || state.headroom;
}

void RocksBacklog::WaitForRoomToWrite(const RocksColumnFamilies& families,
                                      const RocksHealth& health) {
  for (int polls = 0; health.Check().ok(); ++polls) {
    const State state = Update(families);
    if (!state.are_memtables_full && (!state.is_level0_full || polls >= kMaxLevel0Polls)) return;
    std::this_thread::sleep_for(kBacklogPollInterval);
    stall_micros_ += static_cast<std::uint64_t>(kBacklogPollInterval.count());
  }
}

void RocksBacklog::WaitForRoomToFlush(const RocksColumnFamilies& families) {
  for (int i = 0; i < kMaxFlushPolls; ++i) {
    const State state = Update(families);
    if (state.immutable_memtables < 2 && state.compactions < 0.75) return;
    std::this_thread::sleep_for(kBacklogPollInterval);
  }
}

}  // namespace rutile::engine
