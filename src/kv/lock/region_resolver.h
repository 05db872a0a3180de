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
#include "store/store.h"
#include "txn/actions/outcome.h"

namespace rutile::kv {

// Transactions whose fate is known: their commit timestamps, or zero for who was rolled back.
using Fates = std::map<mvcc::Timestamp, mvcc::Timestamp>;

// Brings all locks that transactions have in a region to their end: looks for some, resolves them,
// and goes on behind them, so that it neither holds many nor works for long at once.
//
// Owns itself until `done` has run, once. `kv` outlives that.
class RegionResolver : public std::enable_shared_from_this<RegionResolver> {
 public:
  // Whether a key is one to be touched. Null: all are.
  using Reach = std::function<bool(std::string_view key)>;

  // With errors it ended early: a commit that cannot be.
  static void Run(TxnKv& kv, const store::RequestHeader& header, Fates fates,
                  TxnDone<txn::Outcome> done, Reach reach = {});
  // Gives up the pessimistic locks that one transaction has in a region, up to those of its
  // statement at `for_update`. Other locks of it stay.
  static void RollBackPessimistic(TxnKv& kv, const store::RequestHeader& header,
                                  mvcc::Timestamp start, mvcc::Timestamp for_update,
                                  TxnDone<txn::Outcome> done, Reach reach = {});

 private:
  // Of one transaction, in the order of their keys.
  using KeysOf = std::map<mvcc::Timestamp, std::vector<std::string>>;

  RegionResolver(TxnKv& kv, const store::RequestHeader& header, Fates fates,
                 TxnDone<txn::Outcome> done, Reach reach)
      : kv_(kv),
        header_(header),
        fates_(std::move(fates)),
        reach_(std::move(reach)),
        done_(std::move(done)) {}

  void Look();
  void OnLocks(const std::vector<mvcc::KeyIsLocked>& locks);
  void ResolveNext();
  void OnResolved(TxnReply<txn::Outcome> reply);

  TxnKv& kv_;
  const store::RequestHeader header_;
  const Fates fates_;
  const Reach reach_;
  std::optional<mvcc::Timestamp> pessimistic_up_to_ = {};  // Else all locks, to their fates.
  TxnDone<txn::Outcome> done_;
  std::string next_;  // Locks below are done with.
  bool at_end_ = false;
  KeysOf found_;
};

}  // namespace rutile::kv
