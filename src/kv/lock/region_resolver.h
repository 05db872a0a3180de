#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kv/txn/txn_kv.h"
#include "mvcc/types.h"
#include "store/region_access.h"
#include "txn/actions/outcome.h"

namespace rutile::kv {

// Maps the start_ts of finished transactions to their commit_ts, which is zero for a rollback.
using TxnStatuses = std::map<mvcc::Timestamp, mvcc::Timestamp>;

// Resolves all locks that the given transactions have in a region. It alternates between scanning a
// batch of locks and resolving them, which bounds its memory and the duration of each step.
//
// It owns itself until `done` has run, once. `kv` must outlive that. Only one step runs at a time,
// on the thread that completed the previous one.
class RegionResolver : public std::enable_shared_from_this<RegionResolver> {
 public:
  // Returns whether a key may be touched. A null filter allows all keys.
  using KeyFilter = std::function<bool(std::string_view key)>;

  // Commits or rolls back the locks according to `statuses`. If the outcome has errors, it stopped
  // early at a commit that is impossible.
  static void Run(TxnKv& kv, const store::RequestHeader& header, TxnStatuses statuses,
                  TxnDone<txn::Outcome> done, KeyFilter filter = {});
  // Releases one transaction's pessimistic locks in the region whose for_update_ts is at most
  // `for_update`. Its other locks remain.
  static void RollBackPessimistic(TxnKv& kv, const store::RequestHeader& header,
                                  mvcc::Timestamp start, mvcc::Timestamp for_update,
                                  TxnDone<txn::Outcome> done, KeyFilter filter = {});

 private:
  // Maps a transaction's start_ts to its locked keys, in key order.
  using KeysByTxn = std::map<mvcc::Timestamp, std::vector<std::string>>;

  RegionResolver(TxnKv& kv, const store::RequestHeader& header, TxnStatuses statuses,
                 TxnDone<txn::Outcome> done, KeyFilter filter)
      : kv_(kv),
        header_(header),
        statuses_(std::move(statuses)),
        filter_(std::move(filter)),
        done_(std::move(done)) {}

  void ScanNextBatch();
  void OnLocks(const std::vector<mvcc::KeyIsLocked>& locks, std::size_t limit);
  void ResolveNext();
  void OnResolved(TxnReply<txn::Outcome> reply);

  TxnKv& kv_;
  const store::RequestHeader header_;
  const TxnStatuses statuses_;
  const KeyFilter filter_;
  // If it is set, only pessimistic locks up to this for_update_ts are rolled back. Otherwise all
  // locks are resolved.
  std::optional<mvcc::Timestamp> pessimistic_up_to_ = {};
  TxnDone<txn::Outcome> done_;
  std::string next_;  // The key at which the next scan starts.
  bool at_end_ = false;
  KeysByTxn found_;
};

}  // namespace rutile::kv
