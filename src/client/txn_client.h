#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "base/time.h"
#include "client/channel.h"
#include "client/txn_error.h"
#include "client/write_buffer.h"
#include "codec/api_version.h"
#include "env/env.h"

namespace rutile::client {

class HeldLocks;
class KnownCluster;
class TxnCore;

// Selects the locking mode and the commit protocols of one transaction.
struct TransactionOptions {
  // Allows the transaction to lock keys before it commits; see Transaction::Lock().
  bool is_pessimistic = false;
  // Enables async commit: the stores calculate commit_ts, and the transaction is committed as soon
  // as all keys are prewritten. It applies only to small transactions (see TxnClientOptions).
  // Larger ones, and those that a store declines, fall back to two-phase commit.
  bool use_async_commit = true;
  // Enables one-phase commit (1PC): if all keys fit into one request, the store calculates
  // commit_ts and commits them in that request.
  bool try_one_phase = true;
  // The txn_source that stores record with the writes. A value from 1 to 255 marks them as
  // replicated from another cluster, so that change feeds with `filter_loop` leave them out.
  std::uint64_t source = 0;
};

// A lock of a live transaction that blocks an operation.
struct BlockingLock {
  std::string key = {};
  Timestamp start = {};  // The start_ts of the transaction that holds the lock.
  Duration age = {};     // The age of that transaction.
  Duration left = {};    // The remaining TTL of the lock, unless a heartbeat extends it.
};
// Former name of BlockingLock, kept for compatibility.
using LockInTheWay = BlockingLock;

// Selects the cluster, and sets the timeouts, size limits and commit behavior of a TxnClient.
struct TxnClientOptions {
  std::vector<std::string> endpoints = {};  // Placement addresses, as "host:port".
  // The time limit of an operation, including retries and lock waits. For a commit, it applies
  // separately to the prewrite phase and to the commit phase. Neither this limit nor the next
  // counts the time in which a large transfer makes progress.
  Duration timeout = Seconds(20);
  // The time limit of one attempt, and the bounds of the exponential backoff between attempts.
  Duration attempt_timeout = Seconds(5);
  Duration backoff_min = Milliseconds(10);
  Duration backoff_max = Milliseconds(500);
  // The TTL of a lock is `lock_ttl`, plus `lock_ttl_per_mib` for each MiB that the transaction
  // writes, up to `lock_ttl_max`. Heartbeats extend it during a long commit and while a transaction
  // holds pessimistic locks.
  Duration lock_ttl = Seconds(3);
  Duration lock_ttl_per_mib = Seconds(1);
  Duration lock_ttl_max = Seconds(20);
  // Heartbeats stop when a transaction reaches this age, because its locks hold back GC.
  Duration max_life = Seconds(3600);
  // The limits of one request to a region. `batch_bytes` is also the approximate size of a read
  // response.
  std::size_t batch_keys = 256;
  std::size_t batch_bytes = std::size_t{1} << 20;
  // Async commit is used only up to this number and total size of keys, because the primary lock
  // lists all of them.
  std::size_t async_keys = 256;
  std::size_t async_key_bytes = 4096;
  // How far ahead of the current timestamp a store may place commit_ts (this sets max_commit_ts).
  // Reads at future timestamps can push it further, and the transaction then falls back to
  // two-phase commit.
  Duration commit_window = Seconds(2);
  // Lets readers bypass this client's locks by pushing their min_commit_ts, instead of waiting for
  // them.
  bool readers_pass = true;
  // Spreads reads round-robin over all peers of a region, with the same results. A follower asks
  // the leader first, unless it knows that it has all data up to the read timestamp.
  bool follower_reads = false;
  // Makes Commit() wait until the secondary keys are committed too. Otherwise it completes as soon
  // as the transaction is committed.
  bool await_all_keys = false;
  // The API version that the cluster was started with.
  codec::ApiVersion api = codec::ApiVersion::kV1;
  std::uint32_t keyspace = 0;  // The keyspace that transactions use. API V2 only.
  // Called repeatedly while a lock blocks an operation. It runs on the executor and must not block.
  std::function<void(const BlockingLock&)> on_wait = {};
  std::shared_ptr<KnownCluster> known = {};  // It is internal, and set by Client.
};

// Options of Transaction::Lock().
struct LockOptions {
  // How long to wait for the locks of other transactions. Zero means not to wait, and nullopt means
  // to wait until the operation times out.
  std::optional<Duration> wait = {};
  // Takes shared locks, which several transactions may hold at once. Use them for keys that must
  // only stay unchanged: this transaction can neither write them nor upgrade the locks later. Its
  // first locked key, the primary, is always locked exclusively.
  bool is_shared = false;
};

// A transaction with snapshot isolation. It reads the data as of start_ts together with its own
// writes, which it buffers until Commit(). If two concurrent transactions write the same key, one
// of them fails.
//
// An optimistic transaction takes no locks before Commit(). A pessimistic transaction may lock keys
// earlier with Lock(), and no other transaction can then write them until it ends.
//
// Not thread-safe: run one operation at a time, from one thread at a time. `done` runs on the
// client's executor and must not block. After Commit() or Rollback(), all operations fail with
// kRefused. Destroying the transaction rolls it back.
class Transaction {
 public:
  using Pair = std::pair<std::string, std::string>;
  using Pairs = std::map<std::string, std::string>;

  ~Transaction();
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  Timestamp start() const { return start_; }
  bool is_pessimistic() const { return held_ != nullptr; }
  // Returns for_update_ts, the timestamp at which the last Lock() read its values. Requires a
  // pessimistic transaction.
  Timestamp for_update() const;

  // --- Reads. They see the data as of start_ts, even for keys that this transaction has locked.
  // Errors: kLocked and kUnavailable, which may be retried; kRolledBack (the transaction is too
  // old), kRefused and kInternal.

  void Get(const std::string& key, TxnDone<std::optional<std::string>> done);
  // Returns only the keys that exist.
  void BatchGet(std::vector<std::string> keys, TxnDone<Pairs> done);
  // Reads at most `limit` pairs of [start, end) in ascending order. An empty `end` is unbounded.
  void Scan(const std::string& start, const std::string& end, std::size_t limit,
            TxnDone<std::vector<Pair>> done);
  // Reads at most `limit` pairs of [start, end) in descending order. An empty `end` is unbounded.
  void ReverseScan(const std::string& start, const std::string& end, std::size_t limit,
                   TxnDone<std::vector<Pair>> done);

  // --- Writes.

  void Put(const std::string& key, std::string value);
  // Like Put(), but the commit fails with kAlreadyExists if the key exists.
  void Insert(const std::string& key, std::string value);
  void Delete(const std::string& key);
  // Makes the commit conflict with other transactions' writes to these keys, without writing them.
  void LockKeys(const std::vector<std::string>& keys);

  // Acquires pessimistic locks on the keys, waiting for other holders, and returns the values of
  // those that exist. Requires a pessimistic transaction.
  //
  // The values are the latest committed ones, even if they were committed after start_ts, and do
  // not include this transaction's own writes. They stay current until the transaction ends. If its
  // heartbeats stop for so long that another transaction removes one of the locks, the commit fails
  // with kRolledBack. A key that is locked but not written is committed as with LockKeys(). Keys
  // that are already locked need no request.
  //
  // Errors: kLocked (the wait timed out), kDeadlock, kRolledBack, kUnavailable, kRefused and
  // kInternal. After an error, the keys that were locked before the call stay locked, and no others
  // are. The call may be retried, but after kDeadlock that helps only once a lock has been
  // released, because the other transaction waits for a key that this one holds.
  void Lock(const std::vector<std::string>& keys, const LockOptions& options, TxnDone<Pairs> done);

  // --- Commit and rollback.

  // Makes all writes visible atomically and returns commit_ts, or start_ts if there are no writes.
  // After any error except kUndetermined, none of the writes will ever be visible. A pessimistic
  // transaction cannot conflict on the keys that it has locked; it writes other keys as an
  // optimistic transaction does.
  void Commit(TxnDone<Timestamp> done);
  // Discards the writes and releases the locks in the background.
  void Rollback();

 private:
  friend class TxnClient;
  Transaction(std::shared_ptr<TxnCore> core, const TransactionOptions& options, Timestamp start,
              Instant began);
  void StartScan(const std::string& start, const std::string& end, std::size_t limit,
                 bool is_reverse, TxnDone<std::vector<Pair>> done);

  const std::shared_ptr<TxnCore> core_;
  const TransactionOptions options_;
  const Timestamp start_;
  const Instant began_;                    // The local time just before start_ts was requested.
  const std::shared_ptr<HeldLocks> held_;  // Null for an optimistic transaction.
  WriteBuffer writes_;                     // Its keys are encoded for requests.
  bool is_finished_ = false;
};

// A client for transactions. It locates regions, gets timestamps from placement's TSO, and runs the
// Percolator commit protocol (Peng and Dabek, 2010; docs/internals/transactions.md) as two-phase
// commit, async commit or 1PC. It resolves the locks of other transactions that have finished or
// whose TTL has expired.
//
// Thread-safe. After a commit has returned, its remaining locks are committed or rolled back in the
// background, even if the client is destroyed. If that fails, other clients resolve the locks when
// they encounter them.
class TxnClient {
 public:
  // `clock`, `random` and `executor` must outlive the client and all its operations; see Close().
  // `random` is used only on `executor`.
  TxnClient(const TxnClientOptions& options, Connect connect, const Clock& clock, Random& random,
            Executor& executor);
  ~TxnClient();

  // Begins a transaction by getting its start_ts. Fails with kUnavailable if that times out.
  void Begin(const TransactionOptions& options, TxnDone<std::shared_ptr<Transaction>> done);
  // Begins an optimistic transaction.
  void Begin(TxnDone<std::shared_ptr<Transaction>> done) { Begin({}, std::move(done)); }
  // Closes the client, and must be the last call. `done` runs, on any thread, once all transactions
  // are destroyed and all operations have finished, which the timeouts of a commit bound.
  void Close(std::function<void()> done);

 private:
  // Shared with the operations in progress. It does not change until Close().
  std::shared_ptr<TxnCore> core_;
};

}  // namespace rutile::client
