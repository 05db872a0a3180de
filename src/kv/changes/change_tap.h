#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/mutex.h"
#include "base/status.h"
#include "kv/changes/raw_history.h"
#include "store/apply/state_machine.h"

namespace rutile::kv {

class ChangeTap;

// The records that one command of a watched region has written. It holds only engine keys, and the
// feed reads the records from a snapshot.
struct TappedCommand {
  struct Lock {
    std::string key = {};
    bool is_removed = false;
  };
  Index index = {};
  std::vector<std::string> versions = {};  // Committed puts and deletions, and raw history.
  std::vector<Lock> locks = {};
  bool deletes_range = false;
};

// What one command has done to the raw keys of a watched range, which are in stored form.
struct TappedRawCommand {
  RegionId region = {};
  Index index = {};
  std::vector<RawKeyChange> changes = {};
  std::vector<KeyRange> deleted = {};
  std::vector<KeyRange> imported = {};
};

// The condition of a queue in ChangeTaps. The last two are final, and the queue is then empty.
enum class TapState : std::uint8_t {
  kEmpty,
  kChanged,
  kInterrupted,  // Changes no longer reach the queue, as after a snapshot.
  kOverflowed,   // The memory limit was reached.
};

// Passes what the replicas of a store apply to its change feeds, without ever making apply wait.
//
// A watched region has a queue of TappedCommands, which a split, a merge, a snapshot or the removal
// of the replica interrupts. A watched range of raw keys has a queue of TappedRawCommands from
// whichever regions hold its keys, which only a snapshot interrupts.
//
// A command is queued before the engine has it. So a reader takes an engine snapshot first, and
// then takes only the commands up to that snapshot's applied index.
//
// Thread-safe.
class ChangeTaps {
 public:
  struct Position {
    std::uint64_t version = 0;  // The version in the region's epoch.
    Index index = {};           // The last command that has begun to be applied.
  };
  struct Changed {
    std::vector<RegionId> regions = {};
    std::vector<std::uint64_t> ranges = {};
  };

  explicit ChangeTaps(std::size_t memory_limit_bytes) : memory_limit_(memory_limit_bytes) {}

  // `listener` runs on any thread when TakeChanged() has something new. It must not block.
  void SetListener(std::function<void()> listener);
  // Returns the queues that have changed since the last call.
  Changed TakeChanged();
  std::size_t memory_bytes() const;
  // Returns nothing if the region has no initialized replica here.
  std::optional<Position> PositionOf(RegionId region) const;

  // Starts queueing the region's commands. The queue has all after the returned position.
  std::optional<Position> WatchRegion(RegionId region);
  void UnwatchRegion(RegionId region);
  TapState StateOf(RegionId region) const;
  // Moves the commands up to `applied` to `commands`, and returns the state of the rest.
  TapState Take(RegionId region, Index applied, std::vector<TappedCommand>* commands);

  // Starts queueing the changes of raw keys in `range`, and returns the id of the queue. It has all
  // commands after a position that is read later.
  std::uint64_t WatchRange(KeyRange range);
  void UnwatchRange(std::uint64_t id);
  // Moves all commands to `commands`, and returns the state that follows them.
  TapState TakeRaw(std::uint64_t id, std::vector<TappedRawCommand>* commands);

 private:
  friend class ChangeTap;
  template <class Command>
  struct Queue {
    std::deque<Command> commands = {};
    std::size_t bytes = 0;
    TapState state = TapState::kEmpty;
    bool is_reported = false;  // It is listed in `changed_`.
  };
  struct RangeQueue : Queue<TappedRawCommand> {
    KeyRange range = {};
  };

  void OnLoaded(ChangeTap& tap, const store::Region& region, bool has_skipped_entries);
  void Detach(const ChangeTap& tap);
  void Add(const ChangeTap& tap, TappedCommand command);
  void AddRaw(const std::vector<std::uint64_t>& ids, const TappedRawCommand& command);
  std::vector<std::uint64_t> RangesIn(const store::Region& region) const;

  template <class Command>
  void Append(Queue<Command>& queue, Command command) REQUIRES(mutex_);
  template <class Command>
  void Fail(Queue<Command>& queue, TapState state) REQUIRES(mutex_);
  template <class Command, class Id>
  void Report(Queue<Command>& queue, Id id, std::vector<Id>* list) REQUIRES(mutex_);
  void InterruptRegion(RegionId region) REQUIRES(mutex_);
  // Calls the listener if a queue has been reported since the last TakeChanged().
  void NotifyListener();

  const std::size_t memory_limit_;
  std::atomic<std::uint64_t> ranges_version_ = 0;  // It changes whenever `ranges_` does.

  mutable Mutex mutex_;
  std::map<RegionId, ChangeTap*> taps_ GUARDED_BY(mutex_);
  std::map<RegionId, Queue<TappedCommand>> regions_ GUARDED_BY(mutex_);
  std::map<std::uint64_t, RangeQueue> ranges_ GUARDED_BY(mutex_);
  // The largest command above 1 MiB since the queues were last empty.
  std::size_t largest_bytes_ GUARDED_BY(mutex_) = 0;
  std::size_t bytes_ GUARDED_BY(mutex_) = 0;
  Changed changed_ GUARDED_BY(mutex_);
  bool is_listener_notified_ GUARDED_BY(mutex_) = false;
  std::function<void()> listener_ GUARDED_BY(mutex_);
};

// The end of ChangeTaps in one replica's state machine. A command that nobody watches costs one
// atomic store and two loads.
//
// Only the replica's apply executor calls it.
class ChangeTap {
 public:
  // If `taps` is null, nothing is ever watched.
  ChangeTap(std::shared_ptr<ChangeTaps> taps, RegionId region)
      : taps_(std::move(taps)), region_(region) {}
  ~ChangeTap();
  ChangeTap(const ChangeTap&) = delete;
  ChangeTap& operator=(const ChangeTap&) = delete;

  // Reports a command that has passed all checks, before any of its mutations are applied.
  Status OnCommand(Index index, const store::Command& command, store::ApplyBatch& batch) {
    // A watcher does the opposite in the same order, so either it learns that it must wait for this
    // index, or this call sees it.
    last_index_.store(index.value());
    if (taps_ == nullptr) return {};
    const bool has_ranges = !ranges_.empty() || taps_->ranges_version_.load() != ranges_version_;
    return is_watched_.load() || has_ranges ? RecordOrInterrupt(index, command, batch) : Status();
  }
  // These correspond to the methods of store::StateMachine.
  void OnSnapshotInstalled() { has_skipped_entries_ = true; }
  void OnLoaded(const store::Region& region);

 private:
  friend class ChangeTaps;

  Status RecordOrInterrupt(Index index, const store::Command& command, store::ApplyBatch& batch);
  Status Record(Index index, const store::Command& command, store::ApplyBatch& batch);
  Status RecordRaw(Index index, const store::Command& command, store::ApplyBatch& batch);

  const std::shared_ptr<ChangeTaps> taps_;
  const RegionId region_;
  std::atomic<std::uint64_t> last_index_ = 0;
  std::atomic<bool> is_watched_ = false;
  bool has_skipped_entries_ = false;
  std::uint64_t version_ = 0;  // The mutex of `taps_` guards it.
  // The watched ranges that overlap the region, as of that value of ChangeTaps::ranges_version_.
  std::vector<std::uint64_t> ranges_;
  std::uint64_t ranges_version_ = 0;
};

}  // namespace rutile::kv
