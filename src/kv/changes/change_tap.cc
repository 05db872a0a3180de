#include "kv/changes/change_tap.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "codec/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using MutationKind = store::Mutation::Kind;

std::size_t QueuedBytes(const TappedCommand& command) {
  std::size_t bytes = sizeof(command);
  for (const std::string& key : command.versions) bytes += sizeof(std::string) + key.size();
  for (const TappedCommand::Lock& lock : command.locks) bytes += sizeof(lock) + lock.key.size();
  return bytes;
}

std::size_t QueuedBytes(const TappedRawCommand& command) {
  std::size_t bytes = sizeof(command);
  for (const RawKeyChange& one : command.changes) {
    bytes += sizeof(one) + one.key.size() + (one.change.value ? one.change.value->size() : 0) +
             (one.change.old_value ? one.change.old_value->size() : 0);
  }
  for (const auto* ranges : {&command.deleted, &command.imported}) {
    for (const KeyRange& one : *ranges) bytes += sizeof(one) + one.lower.size() + one.upper.size();
  }
  return bytes;
}

bool IsFinal(TapState state) {
  return state == TapState::kInterrupted || state == TapState::kOverflowed;
}

bool OverlapsRegion(const KeyRange& range, const store::Region& region) {
  return !range.Intersect({region.start_key, region.end_key}).empty();
}

std::vector<KeyRange> ClipAll(const std::vector<KeyRange>& ranges, const KeyRange& within) {
  std::vector<KeyRange> clipped;
  for (const KeyRange& range : ranges) {
    if (KeyRange part = range.Intersect(within); !part.empty()) clipped.push_back(std::move(part));
  }
  return clipped;
}

// Returns whether putting `record` under `key` in the write CF commits a new put or deletion.
Result<bool> IsNewVersion(const std::string& key, std::string_view record,
                          store::ApplyBatch& batch) {
  const auto is_version = [](const Result<mvcc::Write>& write) {
    return write.ok() && write.value().is_version();
  };
  const Result<mvcc::Write> write = mvcc::DecodeWrite(record);
  if (!is_version(write)) return false;
  if (!write.value().has_overlapped_rollback) return true;
  // A rollback marks an earlier commit by writing it again.
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          batch.Get(engine::ColumnFamily::kWrite, key));
  return !stored || !is_version(mvcc::DecodeWrite(*stored));
}

Result<TappedCommand> Summarize(Index index, const store::Command& command,
                                store::ApplyBatch& batch) {
  TappedCommand tapped{.index = index};
  const bool has_history = command.timestamp != 0 && IsRawWrite(command);
  for (const store::Mutation& mutation : command.mutations) {
    if (mutation.raw_cf != codec::RawCf::kDefault) continue;
    const bool is_put = mutation.kind == MutationKind::kPut;
    if (mutation.kind == MutationKind::kDeleteRange) {
      tapped.deletes_range = true;
    } else if (has_history) {
      tapped.versions.push_back(RawHistoryKey(mutation.key, mvcc::Timestamp(command.timestamp)));
    } else if (mutation.family == engine::ColumnFamily::kLock) {
      tapped.locks.push_back({.key = codec::DataKey(mutation.key), .is_removed = !is_put});
    } else if (mutation.family == engine::ColumnFamily::kWrite && is_put && !command.is_import) {
      std::string key = codec::DataKey(mutation.key);
      RUTILE_ASSIGN_OR_RETURN(const bool is_new, IsNewVersion(key, mutation.value, batch));
      if (is_new) tapped.versions.push_back(std::move(key));
    }
  }
  return tapped;
}

Result<store::Region> StoredRegion(RegionId id, store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          batch.Get(engine::ColumnFamily::kMeta, codec::RegionKey(id)));
  return store::DecodeRegion(stored.value_or(""));
}

}  // namespace

// --- ChangeTaps.

template <class Command>
void ChangeTaps::Append(Queue<Command>& queue, Command command) {
  if (IsFinal(queue.state)) return;
  const std::size_t bytes = QueuedBytes(command);
  // A single write must not end a feed that has kept up.
  constexpr std::size_t kLargeCommandBytes = std::size_t{1} << 20;
  if (bytes_ == 0) largest_bytes_ = 0;
  if (bytes > kLargeCommandBytes) largest_bytes_ = std::max(largest_bytes_, bytes);
  if (bytes_ + bytes > std::max(memory_limit_, 2 * largest_bytes_))
    return Fail(queue, TapState::kOverflowed);
  bytes_ += bytes;
  queue.bytes += bytes;
  queue.state = TapState::kChanged;
  queue.commands.push_back(std::move(command));
}

template <class Command>
void ChangeTaps::Fail(Queue<Command>& queue, TapState state) {
  bytes_ -= std::exchange(queue.bytes, 0);
  queue.commands.clear();
  queue.state = state;
}

template <class Command, class Id>
void ChangeTaps::Report(Queue<Command>& queue, Id id, std::vector<Id>* list) {
  if (!std::exchange(queue.is_reported, true)) list->push_back(id);
}

void ChangeTaps::NotifyListener() {
  std::function<void()> listener;
  {
    const MutexLock lock(mutex_);
    if (changed_.regions.empty() && changed_.ranges.empty()) return;
    if (std::exchange(is_listener_notified_, true)) return;
    listener = listener_;
  }
  if (listener) listener();
}

void ChangeTaps::SetListener(std::function<void()> listener) {
  const MutexLock lock(mutex_);
  listener_ = std::move(listener);
}

ChangeTaps::Changed ChangeTaps::TakeChanged() {
  const MutexLock lock(mutex_);
  for (const RegionId region : changed_.regions) {
    if (const auto at = regions_.find(region); at != regions_.end()) at->second.is_reported = false;
  }
  for (const std::uint64_t id : changed_.ranges) {
    if (const auto at = ranges_.find(id); at != ranges_.end()) at->second.is_reported = false;
  }
  is_listener_notified_ = false;
  return std::exchange(changed_, {});
}

std::size_t ChangeTaps::memory_bytes() const {
  const MutexLock lock(mutex_);
  return bytes_;
}

std::optional<ChangeTaps::Position> ChangeTaps::PositionOf(RegionId region) const {
  const MutexLock lock(mutex_);
  const auto tap = taps_.find(region);
  if (tap == taps_.end()) return std::nullopt;
  return Position{.version = tap->second->version_, .index = Index(tap->second->last_index_)};
}

std::optional<ChangeTaps::Position> ChangeTaps::WatchRegion(RegionId region) {
  const MutexLock lock(mutex_);
  const auto tap = taps_.find(region);
  if (tap == taps_.end()) return std::nullopt;
  regions_.try_emplace(region);
  tap->second->is_watched_.store(true);
  return Position{.version = tap->second->version_, .index = Index(tap->second->last_index_)};
}

void ChangeTaps::UnwatchRegion(RegionId region) {
  const MutexLock lock(mutex_);
  if (const auto tap = taps_.find(region); tap != taps_.end()) tap->second->is_watched_ = false;
  if (const auto queue = regions_.extract(region)) bytes_ -= queue.mapped().bytes;
}

TapState ChangeTaps::StateOf(RegionId region) const {
  const MutexLock lock(mutex_);
  return regions_.at(region).state;
}

TapState ChangeTaps::Take(RegionId region, Index applied, std::vector<TappedCommand>* commands) {
  const MutexLock lock(mutex_);
  Queue<TappedCommand>& queue = regions_.at(region);
  while (!queue.commands.empty() && queue.commands.front().index <= applied) {
    const std::size_t bytes = QueuedBytes(queue.commands.front());
    bytes_ -= bytes;
    queue.bytes -= bytes;
    commands->push_back(std::move(queue.commands.front()));
    queue.commands.pop_front();
    if (queue.commands.empty()) queue.state = TapState::kEmpty;
  }
  return queue.state;
}

std::uint64_t ChangeTaps::WatchRange(KeyRange range) {
  const MutexLock lock(mutex_);
  const std::uint64_t id = ++ranges_version_;
  ranges_[id].range = std::move(range);
  return id;
}

void ChangeTaps::UnwatchRange(std::uint64_t id) {
  const MutexLock lock(mutex_);
  if (const auto queue = ranges_.extract(id)) bytes_ -= queue.mapped().bytes;
  ++ranges_version_;
}

TapState ChangeTaps::TakeRaw(std::uint64_t id, std::vector<TappedRawCommand>* commands) {
  const MutexLock lock(mutex_);
  RangeQueue& queue = ranges_.at(id);
  if (IsFinal(queue.state)) return queue.state;
  std::ranges::move(queue.commands, std::back_inserter(*commands));
  queue.commands.clear();
  bytes_ -= std::exchange(queue.bytes, 0);
  queue.state = TapState::kEmpty;
  return queue.state;
}

void ChangeTaps::InterruptRegion(RegionId region) {
  const auto queue = regions_.find(region);
  if (queue == regions_.end()) return;
  Fail(queue->second, TapState::kInterrupted);
  Report(queue->second, region, &changed_.regions);
}

void ChangeTaps::OnLoaded(ChangeTap& tap, const store::Region& region, bool has_skipped_entries) {
  {
    const MutexLock lock(mutex_);
    taps_[region.id] = &tap;
    tap.version_ = region.epoch.version;
    InterruptRegion(region.id);
    for (auto& [id, queue] : ranges_) {
      if (!has_skipped_entries) break;
      if (!OverlapsRegion(queue.range, region)) continue;
      Fail(queue, TapState::kInterrupted);
      Report(queue, id, &changed_.ranges);
    }
  }
  NotifyListener();
}

// The listener is not called, because a stopping node destroys its replicas after its executors.
// The feed notices within its idle interval.
void ChangeTaps::Detach(const ChangeTap& tap) {
  const MutexLock lock(mutex_);
  const auto at = taps_.find(tap.region_);
  if (at == taps_.end() || at->second != &tap) return;
  taps_.erase(at);
  InterruptRegion(tap.region_);
}

void ChangeTaps::Add(const ChangeTap& tap, TappedCommand command) {
  {
    const MutexLock lock(mutex_);
    const auto queue = regions_.find(tap.region_);
    if (queue == regions_.end()) return;
    Append(queue->second, std::move(command));
    Report(queue->second, tap.region_, &changed_.regions);
    if (is_listener_notified_) return;
  }
  NotifyListener();
}

void ChangeTaps::AddRaw(const std::vector<std::uint64_t>& ids, const TappedRawCommand& command) {
  {
    const MutexLock lock(mutex_);
    for (const std::uint64_t id : ids) {
      const auto at = ranges_.find(id);
      if (at == ranges_.end()) continue;
      RangeQueue& queue = at->second;
      TappedRawCommand part{.region = command.region,
                            .index = command.index,
                            .deleted = ClipAll(command.deleted, queue.range),
                            .imported = ClipAll(command.imported, queue.range)};
      for (const RawKeyChange& change : command.changes) {
        if (queue.range.Contains(change.key)) part.changes.push_back(change);
      }
      if (part.changes.empty() && part.deleted.empty() && part.imported.empty()) continue;
      Append(queue, std::move(part));
      Report(queue, id, &changed_.ranges);
    }
  }
  NotifyListener();
}

std::vector<std::uint64_t> ChangeTaps::RangesIn(const store::Region& region) const {
  const MutexLock lock(mutex_);
  std::vector<std::uint64_t> ids;
  for (const auto& [id, queue] : ranges_) {
    if (OverlapsRegion(queue.range, region)) ids.push_back(id);
  }
  return ids;
}

// --- ChangeTap.

ChangeTap::~ChangeTap() {
  if (taps_ != nullptr) taps_->Detach(*this);
}

void ChangeTap::OnLoaded(const store::Region& region) {
  if (taps_ == nullptr) return;
  ranges_version_ = taps_->ranges_version_.load();
  ranges_ = taps_->RangesIn(region);
  taps_->OnLoaded(*this, region, std::exchange(has_skipped_entries_, false));
}

// If damage hides what the command changes, the watchers must not get a gap, so they are
// interrupted.
Status ChangeTap::RecordOrInterrupt(Index index, const store::Command& command,
                                    store::ApplyBatch& batch) {
  Status status = Record(index, command, batch);
  if (status.ok()) return status;
  RUTILE_RETURN_IF_ERROR(batch.ContinueDespite(std::move(status), std::nullopt));
  RUTILE_ASSIGN_OR_RETURN(const store::Region region, StoredRegion(region_, batch));
  has_skipped_entries_ = true;
  OnLoaded(region);
  return {};
}

Status ChangeTap::Record(Index index, const store::Command& command, store::ApplyBatch& batch) {
  if (is_watched_) {
    RUTILE_ASSIGN_OR_RETURN(TappedCommand tapped, Summarize(index, command, batch));
    taps_->Add(*this, std::move(tapped));
  }
  if (const std::uint64_t version = taps_->ranges_version_; version != ranges_version_) {
    RUTILE_ASSIGN_OR_RETURN(const store::Region region, StoredRegion(region_, batch));
    ranges_ = taps_->RangesIn(region);
    ranges_version_ = version;
  }
  return ranges_.empty() ? Status() : RecordRaw(index, command, batch);
}

Status ChangeTap::RecordRaw(Index index, const store::Command& command, store::ApplyBatch& batch) {
  TappedRawCommand tapped{.region = region_, .index = index};
  if (IsRawWrite(command)) {
    const auto fail = [](const std::string& /*key*/, Status error) { return error; };
    RUTILE_ASSIGN_OR_RETURN(tapped.changes, RawChangesOf(command, batch, fail));
  }
  bool is_transactional = false;
  for (const store::Mutation& mutation : command.mutations) {
    if (mutation.raw_cf != codec::RawCf::kDefault) continue;
    if (mutation.family != engine::ColumnFamily::kDefault) {
      is_transactional = true;
    } else if (mutation.kind == MutationKind::kDeleteRange) {
      tapped.deleted.push_back({mutation.key, mutation.value});
    }
  }
  if (command.is_import && !is_transactional) {
    RUTILE_ASSIGN_OR_RETURN(const store::Region region, StoredRegion(region_, batch));
    tapped.imported.push_back({region.start_key, region.end_key});
  }
  taps_->AddRaw(ranges_, tapped);
  return {};
}

}  // namespace rutile::kv
