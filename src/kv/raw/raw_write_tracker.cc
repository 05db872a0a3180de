#include "kv/raw/raw_write_tracker.h"

#include <algorithm>
#include <utility>

#include "base/exceptions.h"

namespace rutile::kv {
namespace {

bool MayWriteTo(const store::Command& command, const KeyRange& range) {
  return command.is_import ||
         std::ranges::any_of(command.mutations, [&range](const store::Mutation& mutation) {
           return range.Contains(mutation.key);
         });
}

}  // namespace

bool RawWriteTracker::Admit(RegionId region, const store::Command& command,
                            store::WriteDone* done) {
  const AbortOnException guard("tracking a raw write");
  const std::uint64_t sequence = Begin(region, command);
  if (sequence == 0) {
    (*done)(store::RegionError(
        store::BusyError("the transactional keys in this range are being deleted")));
    return false;
  }
  *done = [this, region, sequence, reply = std::move(*done)](store::WriteOutcome outcome) mutable {
    End(region, sequence);
    reply(std::move(outcome));
  };
  return true;
}

std::uint64_t RawWriteTracker::Begin(RegionId region, const store::Command& command) {
  Shard& shard = ShardOf(region);
  MutexLock lock(shard.mutex);
  std::erase_if(shard.watches, [](const auto& one) { return one.expired(); });
  for (const std::weak_ptr<Watch>& one : shard.watches) {
    const std::shared_ptr<Watch> watch = one.lock();
    if (!watch || watch->region != region || !MayWriteTo(command, watch->range)) continue;
    if (watch->is_sealed) return 0;
    watch->is_written = true;
  }
  ++shard.regions[region].commands;
  return ++shard.last_sequence;
}

void RawWriteTracker::End(RegionId region, std::uint64_t sequence) {
  Shard& shard = ShardOf(region);
  std::vector<Task> due;
  {
    MutexLock lock(shard.mutex);
    const auto found = shard.regions.find(region);
    RegionWrites& writes = found->second;
    for (Waiter& waiter : writes.waiters) {
      if (sequence <= waiter.last_sequence && --waiter.commands == 0) {
        due.push_back(std::move(waiter.ready));
      }
    }
    std::erase_if(writes.waiters, [](const Waiter& waiter) { return waiter.commands == 0; });
    if (--writes.commands == 0) shard.regions.erase(found);
  }
  for (Task& ready : due) ready();
}

bool RawWriteTracker::Start(const std::shared_ptr<Watch>& watch, Task ready) {
  Shard& shard = ShardOf(watch->region);
  MutexLock lock(shard.mutex);
  std::erase_if(shard.watches, [](const auto& one) { return one.expired(); });
  shard.watches.push_back(watch);
  const auto found = shard.regions.find(watch->region);
  if (found == shard.regions.end()) return true;
  found->second.waiters.push_back({.last_sequence = shard.last_sequence,
                                   .commands = found->second.commands,
                                   .ready = std::move(ready)});
  return false;
}

bool RawWriteTracker::TrySeal(Watch& watch) {
  MutexLock lock(ShardOf(watch.region).mutex);
  watch.is_sealed = !watch.is_written;
  return watch.is_sealed;
}

}  // namespace rutile::kv
