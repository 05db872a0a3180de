#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/time.h"
#include "client/txn/txn_core.h"
#include "client/txn/txn_heartbeat.h"
#include "client/txn_client.h"
#include "client/txn_error.h"

namespace rutile::client {

// Acquires and tracks the pessimistic locks of one transaction.
//
// Each key is locked at a for_update_ts. Its value is the latest one at or below that timestamp,
// and nothing has been committed to it since. A key keeps the for_update_ts that it was locked at,
// so a delayed lock request finds either this lock or a later commit, and acquires nothing.
//
// Internal to this module. Not thread-safe: used on the executor, one operation at a time.
class HeldLocks : public std::enable_shared_from_this<HeldLocks> {
 public:
  using Pairs = Transaction::Pairs;
  using Values = std::map<std::string, std::optional<std::string>>;

  // `began` is the local time at which `start_ts` was requested.
  HeldLocks(std::shared_ptr<TxnCore> core, Timestamp start_ts, Instant began);

  // Implements Transaction::Lock().
  void Lock(std::set<std::string> keys, const LockOptions& options, TxnDone<Pairs> done);
  // Releases, in the background, every key that was ever requested. No key can be locked
  // afterwards.
  void RollBack();

  // --- Accessors for the commit, which takes over the locks and the heartbeat.

  // Returns the primary key, which is empty if nothing is locked.
  const std::string& primary() const { return primary_; }
  // Returns the highest for_update_ts that has been used.
  Timestamp for_update_ts() const { return for_update_ts_; }
  // Returns the locked keys with their values. A key that does not exist has nullopt.
  const Values& values() const { return values_; }
  // Returns the locked keys whose lock is shared.
  const std::set<std::string>& shared() const { return shared_; }
  const std::shared_ptr<TxnHeartbeat>& heartbeat() const { return heartbeat_; }

 private:
  class Statement;

  // Releases the locks on `keys` in the background. They may be locked again at a later
  // for_update_ts.
  void PessimisticRollback(const std::set<std::string>& keys);

  const std::shared_ptr<TxnCore> core_;
  const Timestamp start_ts_;
  const std::shared_ptr<TxnHeartbeat> heartbeat_;
  std::string primary_ = {};  // It does not change once a key is locked.
  Timestamp for_update_ts_;   // The highest one that has been used.
  // A rollback of the locks at or below `for_update_ts_` may be in progress. New locks need a later
  // timestamp, so that it cannot remove them.
  bool needs_timestamp_ = false;
  std::set<std::string> requested_ = {};  // Every key for which a lock was ever requested.
  Values values_ = {};
  std::set<std::string> shared_ = {};
  bool is_finished_ = false;
};

}  // namespace rutile::client
