#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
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
// A command that waits for its latches, its snapshot or for the disk beyond its deadline is
// rejected and has no effect. Once its changes are proposed, it runs to completion. If the store
// loses leadership meanwhile, the latches are released immediately, and `done` runs when the log
// has decided the outcome.
//
// An action first reads only cached data. If it misses, it runs again in the store's read pool,
// with the same snapshot and still under its latches. All its keys are loaded in parallel before
// that.
//
// Thread-safe. An action that need not wait for latches runs on the caller's thread or on a thread
// of the store. The others are started on `executor`.
// NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): the shards are aligned on purpose.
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
  // It may run twice, so it must pass on the reader's errors and have no effect before its last
  // read.
  using Action = UniqueFunction<Result<Plan>(mvcc::Reader& reader)>;
  // Finished means that the command's changes are applied, or that it had none. After an error
  // nothing was applied, except that the region error Undetermined leaves this open.
  struct Finished {};
  using Completion = std::variant<Finished, store::RegionError, Status>;
  using Done = UniqueFunction<void(Completion)>;
  // The optional parts of a command.
  struct Extras {
    // If the command succeeds, this runs before `done` and before the latches are released.
    Task finished = {};
    mvcc::Timestamp flashback = {};  // The start_ts of the flashback that the command belongs to.
    bool reads_values = false;  // The action reads the keys' values, and not only their records.
  };

  // The store and the executor outlive the scheduler, and run none of its tasks after it is
  // destroyed.
  TxnScheduler(store::RegionAccess& store, Executor& executor, Options options)
      : store_(store),
        executor_(executor),
        options_(std::move(options)),
        memory_locks_(options_.memory_locks) {}
  ~TxnScheduler();
  TxnScheduler(const TxnScheduler&) = delete;
  TxnScheduler& operator=(const TxnScheduler&) = delete;

  // Runs `action` under the latches of `keys`, the user keys that it reads or writes. They must all
  // be in the region. `done` runs once.
  void Run(const store::RequestHeader& header, std::vector<std::string> keys, Action action,
           Done done, Extras extras);
  void Run(const store::RequestHeader& header, std::vector<std::string> keys, Action action,
           Done done) {
    Run(header, std::move(keys), std::move(action), std::move(done), Extras());
  }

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
  std::size_t waiting() const {
    return static_cast<std::size_t>(std::max<std::ptrdiff_t>(waiting_.load(), 0));
  }

 private:
  struct Command;
  using CommandPtr = std::shared_ptr<Command>;
  using Fence = std::weak_ptr<const std::vector<KeyRange>>;

  // Returns the limit on commands for a request of this header's priority.
  std::size_t CommandLimitFor(const store::RequestHeader& header) const {
    return admission::LimitFor(header.context.requester.level, options_.max_commands);
  }
  bool IsFenced(const std::vector<std::string>& keys);
  // Ends the wait for latches. Returns false if a timeout or a release has already done that.
  bool EndWait(Command& command);
  // Takes the snapshot for a command that has its latches.
  void Execute(const CommandPtr& command);
  // Runs the action, or yields the time slice if that misses the caches.
  void Evaluate(const CommandPtr& command, const store::ReadView& view);
  // Applies the plan to the in-memory locks if possible, and returns whether it did.
  bool StaysInMemory(const Command& command, const mvcc::Reader& reader, const Plan& plan);
  void Propose(const CommandPtr& command, const engine::WriteBatch& changes);
  // Releases the command's in-memory locks and its latches, and starts those that waited for them.
  void Release(Command& command);
  void Finish(Command& command, Completion completion);

  store::RegionAccess& store_;
  Executor& executor_;
  const Options options_;
  txn::MemoryLocks memory_locks_;
  std::atomic<std::uint64_t> in_memory_ = 0;
  std::atomic<std::uint64_t> in_log_ = 0;

  txn::Latches latches_;
  std::atomic<std::size_t> commands_ = 0;    // Those that hold latches or wait for them.
  std::atomic<std::ptrdiff_t> waiting_ = 0;  // A wait may end before it is counted.
  // A command checks for fences once it has its latches, and a fence checks for commands
  // after it has been added. So at least one of the two sees the other.
  std::atomic<bool> has_fences_ = false;
  Mutex fence_mutex_;
  std::vector<Fence> fences_ GUARDED_BY(fence_mutex_);
};

// Returns an error unless the region, whose boundaries are memcomparable-encoded, contains the
// transactional user key.
std::optional<store::RegionError> KeyOutside(const store::Region& region, const std::string& key);

// Records a transactional user key for load sampling, in its encoded form.
void SampleTxnKey(const store::ReadView& view, const std::string& key);
// Adds `stats` to the counters of `trace`, which may be null.
void TraceReads(const mvcc::ReadStats& stats, RequestTrace* trace);

}  // namespace rutile::kv
