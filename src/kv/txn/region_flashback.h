#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "kv/lock/pessimistic_locks.h"
#include "kv/region_metadata.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/types.h"
#include "store/region/region_error.h"
#include "store/region_access.h"

namespace rutile::kv {

// Restores the keys of a region to their values at an earlier version, by writing those values
// again at a new timestamp. It has two phases, and each may be retried until it succeeds:
//
//   - Prepare() puts the region into the flashback state with a Raft command. From then on,
//     commands that do not belong to the flashback are rejected when they are applied, and so are
//     reads at or above the flashback's start_ts. It then rolls back all locks in the range.
//   - Run() writes the old values in batches and ends the flashback state.
//
// The caller must first resolve the locks of transactions that committed at or below the version,
// because Prepare() would roll them back too. The version must not be below the safe point.
//
// It owns itself until `done` has run, once, and its dependencies must outlive that. Only one step
// runs at a time, on the executor or on a thread of the store.
class RegionFlashback : public std::enable_shared_from_this<RegionFlashback> {
 public:
  struct Deps {
    store::RegionAccess& store;
    TxnScheduler& scheduler;
    PessimisticLocks& locks;
    Executor& executor;
  };
  struct Request {
    std::string lower = {};        // User keys. The range is clipped to the region.
    std::string upper = {};        // Exclusive. Empty means unbounded.
    mvcc::Timestamp version = {};  // The timestamp to restore.
    mvcc::Timestamp start_ts = {};
    mvcc::Timestamp commit_ts = {};  // Only Run() uses it.
  };
  using Completion = TxnScheduler::Completion;
  using Done = UniqueFunction<void(Completion)>;

  static void Prepare(Deps deps, const store::RequestHeader& header, Request request, Done done);
  static void Run(Deps deps, const store::RequestHeader& header, Request request, Done done);

 private:
  RegionFlashback(Deps deps, const store::RequestHeader& header, Request request, Done done)
      : deps_(deps), header_(header), request_(std::move(request)), done_(std::move(done)) {
    header_.from_follower = false;
  }

  // Read() runs `step` on a view of the region. If `step` returns a result, the flashback ends with
  // it. Otherwise `then` runs on the executor.
  using ReadStep = std::function<std::optional<Completion>(const store::ReadView& view,
                                                           const RegionMetadata& metadata)>;
  void Read(ReadStep step, Task then);
  // Replicates the new stage, and then runs `then` on the executor.
  void SetStage(FlashbackState::Stage stage, UniqueFunction<void()> then);
  Status Validate(const RegionMetadata& metadata) const;
  // Returns a hash of the arguments of Run(), which identifies a retry.
  std::uint64_t Digest() const;

  void RollBackLocks();
  void OnLocks(std::vector<std::string> keys);
  void FindChangedKeys();
  void RestoreKeys();

  const Deps deps_;
  store::RequestHeader header_;
  const Request request_;
  Done done_;
  std::string next_ = request_.lower;   // The key at which the next scan starts.
  bool at_end_ = false;                 // No changed keys follow `keys_`.
  std::vector<std::string> keys_ = {};  // Changed keys that are not restored yet.
};

}  // namespace rutile::kv
