#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <variant>
#include <vector>

#include "base/key_range.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "mvcc/reader.h"
#include "store/region/region_error.h"
#include "store/region_access.h"
#include "txn/concurrency_manager.h"
#include "txn/latches.h"
#include "txn/memory_locks.h"

namespace rutile::kv {

// Schedules the transactional write commands of one store, like TiKV's transaction scheduler. A
// command's action reads a snapshot and returns changes, which the scheduler proposes to the
// region. What the action has read about its keys is still true when the changes are applied:
//
//   - On this store, latches serialize commands that share a key, from the snapshot until the
//     proposal completes.
//   - Another store can lead only in a later term, and a proposal enters the log in the term of its
//     snapshot or not at all. The first snapshot of a later term contains everything that earlier
//     terms have committed.
//
// A command that waits for its latches or its snapshot beyond the header's time limit is rejected
// and has no effect. Once its changes are proposed, it runs to completion. If the store loses
// leadership meanwhile, the latches are released immediately, and `done` runs when the log has
// decided the outcome.
//
// Thread-safe. An action that need not wait for latches runs on the caller's thread or on a thread
// of the store. The others are started on `executor`.
class TxnScheduler {
 public:
  struct Options {
    // The limit on running and waiting commands, beyond which requests get ServerIsBusy. It is
    // scaled by the request's priority (see admission::LimitFor()).
    std::size_t max_commands = 10'000;
    txn::MemoryLocks::Options memory_locks = {};
    // Returns whether all nodes can decode last-change hints. Without it, none are added.
    std::function<bool()> hints_enabled = {};
  };
  // The result of an action.
  struct Plan {
    engine::WriteBatch changes = {};  // If it is empty, nothing is proposed.
    txn::KeyLocks locks = {};         // Held until the changes are applied or have failed.
    // Whether only the transaction's own client depends on the changes, so that pessimistic locks
    // among them may stay in memory (see MemoryLocks).
    bool may_stay_in_memory = false;
  };
  // Computes a command's changes, only from what the reader shows. An error fails the command.
  using Action = UniqueFunction<Result<Plan>(mvcc::Reader& reader)>;
  // Finished means that the command's changes are applied, or that it had none. After an error
  // nothing was applied, except that the region error Undetermined leaves this open.
  struct Finished {};
  using Completion = std::variant<Finished, store::RegionError, Status>;
  using Done = UniqueFunction<void(Completion)>;

  // The store and the executor outlive the scheduler, and run none of its tasks after it is
  // destroyed.
  TxnScheduler(store::RegionAccess& store, Executor& executor, Options options)
      : store_(store),
        executor_(executor),
        options_(std::move(options)),
        memory_locks_(options_.memory_locks) {}

  // Runs `action` under the latches of `keys`, the user keys that it reads or writes. They must all
  // be in the region. `done` runs once. If the command succeeds, the optional `finished` runs
  // before `done` and before the latches are released. `flashback` is the start_ts of the flashback
  // that the command belongs to, or zero.
  void Run(const store::RequestHeader& header, std::vector<std::string> keys, Action action,
           Done done, Task finished = {}, mvcc::Timestamp flashback = {});

  // Rejects commands on keys in `ranges`, which are sorted and encoded like region boundaries, with
  // ServerIsBusy for as long as the result exists. Returns null if such a command is in progress.
  std::shared_ptr<const std::vector<KeyRange>> TryFence(std::vector<KeyRange> ranges);

  // Returns the in-memory pessimistic locks, which are valid for one term of a local leader. An
  // action's reader includes those of its keys.
  txn::MemoryLocks& memory_locks() { return memory_locks_; }
  const txn::MemoryLocks& memory_locks() const { return memory_locks_; }
  // Counts the plans that were allowed to stay in memory, by whether they did or were proposed.
  struct MemoryLockTotals {
    std::uint64_t in_memory = 0;
    std::uint64_t in_log = 0;
  };
  MemoryLockTotals memory_lock_totals() const { return {in_memory_.load(), in_log_.load()}; }

  // Returns the number of commands that wait for a latch.
  std::size_t waiting() const;

 private:
  struct Command {
    store::RequestHeader header = {};
    std::vector<std::string> keys = {};
    Action action = {};
    Done done = {};
    txn::KeyLocks locks = {};
    // The keys whose in-memory pessimistic locks the changes replace or remove.
    std::vector<std::string> replaced_memory_locks = {};
    Task finished = {};
    mvcc::Timestamp flashback = {};
    std::optional<Instant> deadline = {};
    bool waits_for_latches = true;  // Guarded by the mutex.
  };

  struct Admitted {
    txn::CommandId id = {};
    bool has_latches = false;  // If not, it is started when it gets them.
  };
  // Returns the limit on commands for a request of this header's priority.
  std::size_t CommandLimitFor(const store::RequestHeader& header) const {
    return admission::LimitFor(header.requester.level, options_.max_commands);
  }
  // Registers the command and requests its latches. Fails if the limit is reached or a key is
  // fenced.
  Result<Admitted> Admit(Command& command);
  Command& Find(txn::CommandId id);
  // Ends the wait for latches. Returns null if the command has timed out.
  Command* EndWait(txn::CommandId id);
  // Takes the snapshot for a command that has its latches. It does nothing if the command has timed
  // out.
  void Execute(txn::CommandId id);
  // Fails the command if it is still waiting for its latches.
  void OnLatchTimeout(txn::CommandId id);
  bool IsExpired(const Command& command) const;
  void PostExecute(const std::vector<txn::CommandId>& commands);
  void Evaluate(txn::CommandId id, const store::ReadView& view);
  // Applies the plan to the in-memory locks if possible, and returns whether it did.
  bool StaysInMemory(const Command& command, const mvcc::Reader& reader, const Plan& plan);
  void Propose(txn::CommandId id, const Command& command, const engine::WriteBatch& changes);
  void Finish(txn::CommandId id, Completion completion);
  // Releases the latches of a proposed command whose outcome is not known yet, because the store
  // has lost leadership. The command's callback moves to `undetermined_`.
  void OnLeadershipLost(txn::CommandId id);
  // Removes and returns the command's callback from `undetermined_`, or an empty one.
  Done TakeUndeterminedCallback(txn::CommandId id);

  store::RegionAccess& store_;
  Executor& executor_;
  const Options options_;
  txn::MemoryLocks memory_locks_;
  std::atomic<std::uint64_t> in_memory_ = 0;
  std::atomic<std::uint64_t> in_log_ = 0;

  mutable Mutex mutex_;
  txn::Latches latches_ GUARDED_BY(mutex_);
  // The mutex guards the map. A command's fields belong to the task that is currently processing
  // it. Looked up only, except by TryFence(), whose result does not depend on the order.
  std::unordered_map<txn::CommandId, Command> commands_ GUARDED_BY(mutex_);
  // The callbacks of commands whose store has lost leadership. The store's write admission bounds
  // their number.
  std::map<txn::CommandId, Done> undetermined_ GUARDED_BY(mutex_);
  std::vector<std::weak_ptr<const std::vector<KeyRange>>> fences_ GUARDED_BY(mutex_);
  std::uint64_t last_id_ GUARDED_BY(mutex_) = 0;
};

// Returns the deadline of a request that arrives now, or nullopt if it has no time limit.
std::optional<Instant> DeadlineOf(const store::RequestHeader& header, const Clock& clock);
// Returns an error unless the region, whose boundaries are memcomparable-encoded, contains the
// transactional user key.
std::optional<store::RegionError> KeyOutside(const store::Region& region, const std::string& key);

// Records a transactional user key for load sampling, in its encoded form.
void SampleTxnKey(const store::ReadView& view, const std::string& key);
// Adds `stats` to the counters of `trace`, which may be null.
void TraceReads(const mvcc::ReadStats& stats, RequestTrace* trace);

}  // namespace rutile::kv
