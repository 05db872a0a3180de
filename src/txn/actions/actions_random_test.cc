// A randomized test in which clients read, lock, prewrite and commit with 2PC, async commit and
// 1PC. They crash between any two steps, repeat requests and resolve each other's locks. The
// history must satisfy snapshot isolation, and what a pessimistic client read under a lock must
// stay valid until it commits.

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>

#include "engine/testing/engines.h"
#include "mvcc/reader.h"
#include "txn/actions/check_secondary_locks.h"
#include "txn/actions/check_status.h"
#include "txn/actions/commit.h"
#include "txn/actions/pessimistic_lock.h"
#include "txn/actions/pessimistic_rollback.h"
#include "txn/actions/prewrite.h"
#include "txn/actions/resolve.h"
#include "txn/actions/rollback.h"

namespace rutile::txn {
namespace {

using engine::testing::EngineKind;
using engine::testing::EngineUnderTest;
using engine::testing::FromEnvironment;

// A time at which every lock's TTL has expired.
constexpr Timestamp kMuchLater{std::uint64_t{9} << mvcc::kLogicalBits};

// One transaction, as its client sees it.
struct Client {
  enum class State : std::uint8_t { kLocking, kPrewriting, kCommitting, kDone, kFailed, kDead };
  enum class Protocol : std::uint8_t { kTwoPhases, kAsync, kOnePhase };
  State state = State::kPrewriting;
  Protocol protocol = Protocol::kTwoPhases;
  Timestamp start_ts = {};
  Timestamp max_commit_ts = {};
  Timestamp commit_ts = {};
  std::vector<Mutation> mutations = {};  // The first one's key is the primary.
  std::size_t next = 0;                  // The mutation to lock, prewrite or commit next.
  bool has_prewritten = true;            // A prewrite request may be in flight.

  // These are for pessimistic transactions. Some use allow_lock_with_conflict, and those always
  // send the for_update_ts that they expect of each lock.
  bool is_pessimistic = false;
  bool with_conflict = false;
  Timestamp for_update_ts = {};
  // By mutation: the for_update_ts of the latest lock request, or zero.
  std::vector<Timestamp> requested_at = {};
  // By mutation: the timestamp after which no other transaction may have written the key.
  std::vector<Timestamp> locked_at = {};

  // The model's knowledge. It includes responses that the client did not live to receive.
  bool fell_back = false;     // The transaction fell back to 2PC.
  bool is_committed = false;  // Committed at `commit_ts`, whichever client crashes.
  std::map<std::size_t, Timestamp> min_commits = {};  // By mutation.

  const std::string& primary() const { return mutations.front().key; }
  PrewriteRequest PrewriteOf(std::size_t i) const {
    PrewriteRequest request = {.mutations = {mutations[i]},
                               .primary = primary(),
                               .start_ts = start_ts,
                               .ttl_ms = 1,
                               .use_async_commit = protocol == Protocol::kAsync,
                               .try_one_pc = protocol == Protocol::kOnePhase,
                               .max_commit_ts = max_commit_ts,
                               .for_update_ts = for_update_ts};
    if (request.try_one_pc) request.mutations = mutations;
    for (std::size_t k = 1; request.use_async_commit && k < mutations.size(); ++k) {
      request.secondaries.push_back(mutations[k].key);
    }
    return request;
  }
  PessimisticLockRequest LockOf(std::size_t i) const {
    return {.keys = {{.key = mutations[i].key, .is_shared = Shares(i)}},
            .primary = primary(),
            .start_ts = start_ts,
            .for_update_ts = requested_at[i],
            .ttl_ms = 1,
            .return_values = true,
            .allow_lock_with_conflict = with_conflict};
  }
  bool Shares(std::size_t i) const { return mutations[i].kind == Mutation::Kind::kSharedLock; }
  bool Locks(std::size_t i) const {
    return is_pessimistic && mutations[i].check == Mutation::Check::kLocked;
  }
};

struct Read {
  std::string key = {};
  Timestamp at = {};
  std::optional<std::string> value = {};
};

// The clients, the engine and the model of one run.
class World {
 public:
  explicit World(std::uint64_t seed) : random_(seed) {}

  void Step() {
    if (clients_.size() < 400 && random_.OneIn(16)) Begin();
    if (clients_.empty()) return;
    // Mostly pick a recent client, to create contention, and sometimes an old one.
    const std::size_t recent = std::min<std::size_t>(clients_.size(), 6);
    Client& client = random_.OneIn(12) ? clients_[random_.Below(clients_.size())]
                                       : clients_[clients_.size() - 1 - random_.Below(recent)];
    const std::uint64_t what = random_.Below(20);
    if (what == 0) {
      Repeat(client);
    } else if (what == 1 && IsAlive(client) && random_.OneIn(3)) {
      client.state = Client::State::kDead;
    } else if (what < 6) {
      ReadSomething();
    } else if (IsAlive(client)) {
      Advance(client);
    }
  }

  // Resolves all remaining locks, and compares every read with the committed history.
  void Check() {
    is_finished_ = true;
    for (int i = 0; i < kKeys; ++i) {
      while (const std::optional<mvcc::Lock> lock = LockOn(Key(i))) {
        ResolveLock(Key(i), *lock, true);
      }
    }
    CheckFirstCommitterWon();
    for (std::uint64_t at = 1; at <= now_; at += 7) {
      for (int i = 0; i < kKeys; ++i) {
        ASSERT_EQ(ValueAt(Key(i), Timestamp(at)), History(Key(i), Timestamp(at)))
            << Key(i) << " at " << at;
      }
    }
    for (const Read& read : reads_) {
      ASSERT_EQ(read.value, History(read.key, read.at))
          << read.key << " had a different value when it was read at " << ToString(read.at);
    }
    for (const Client::Protocol protocol :
         {Client::Protocol::kTwoPhases, Client::Protocol::kAsync, Client::Protocol::kOnePhase}) {
      EXPECT_GT(std::ranges::count_if(
                    committed_,
                    [&](const auto& one) { return clients_[one.second].protocol == protocol; }),
                8);
    }
    EXPECT_GT(committed_.size(), clients_.size() / 10);
    EXPECT_LT(committed_.size(), clients_.size());
    EXPECT_GT(reads_.size(), 100u);
    const auto is_pessimistic = [&](const auto& commit_ts) {
      return clients_[commit_ts.second].is_pessimistic;
    };
    EXPECT_GT(std::ranges::count_if(committed_, is_pessimistic), 30);
  }

  // Returns how often two committed transactions held a shared lock on a key at the same time.
  std::size_t shared() const { return shared_; }

 private:
  static constexpr int kKeys = 8;
  static std::string Key(int i) { return std::string(1, static_cast<char>('a' + i)); }
  static bool IsAlive(const Client& client) {
    return client.state == Client::State::kLocking || client.state == Client::State::kPrewriting ||
           client.state == Client::State::kCommitting;
  }
  Timestamp Tick() { return Timestamp(++now_); }

  void Begin() {
    Client client = {.protocol = static_cast<Client::Protocol>(random_.Below(3)),
                     .start_ts = Tick()};
    if (random_.OneIn(5)) client.max_commit_ts = client.start_ts.Plus(1 + random_.Below(60));
    std::set<std::string> keys;
    for (std::uint64_t left = 1 + random_.Below(3); left > 0; --left) {
      keys.insert(Key(static_cast<int>(random_.Below(kKeys))));
    }
    for (const std::string& key : keys) {
      Mutation mutation = {.key = key};
      const std::uint64_t kind = random_.Below(10);
      if (kind == 0) {
        mutation.kind = Mutation::Kind::kLock;
      } else if (kind < 3) {
        mutation.kind = Mutation::Kind::kDelete;
      } else {
        // All values are distinct, and some are long.
        mutation.value = ToString(client.start_ts) + std::string(random_.OneIn(3) ? 300 : 0, '.');
      }
      client.mutations.push_back(std::move(mutation));
    }
    std::swap(client.mutations.front(), client.mutations[random_.Below(client.mutations.size())]);
    if (random_.OneIn(2)) BecomePessimistic(client);
    by_start_.emplace(client.start_ts, clients_.size());
    clients_.push_back(std::move(client));
  }

  void BecomePessimistic(Client& client) {
    client.state = Client::State::kLocking;
    client.has_prewritten = false;
    client.is_pessimistic = true;
    client.with_conflict = random_.OneIn(2);
    client.for_update_ts = client.start_ts;
    client.requested_at.resize(client.mutations.size());
    client.locked_at.resize(client.mutations.size(), client.start_ts);
    for (std::size_t i = 0; i < client.mutations.size(); ++i) {
      // The primary key is always locked.
      const bool late = i > 0 && random_.OneIn(4);
      client.mutations[i].check = late ? Mutation::Check::kConstraint : Mutation::Check::kLocked;
      if (late || i == 0 || !random_.OneIn(2)) continue;
      // Request a shared lock. Most of them go to one key, or they would rarely overlap.
      const auto is_hot = [](const Mutation& mutation) { return mutation.key == Key(0); };
      if (std::ranges::none_of(client.mutations, is_hot)) client.mutations[i].key = Key(0);
      client.mutations[i].kind = Mutation::Kind::kSharedLock;
      client.mutations[i].value.clear();
      client.protocol = Client::Protocol::kTwoPhases;
    }
  }

  // Delivers an earlier request again, or late.
  void Repeat(Client& client) {
    const std::size_t i = random_.Below(client.mutations.size());
    if (client.Locks(i) && !client.requested_at[i].IsZero() && random_.OneIn(2)) {
      Lock(client.LockOf(i));
    } else if (client.has_prewritten) {
      SendPrewrite(client, i);
    }
  }

  PessimisticLockOutcome Lock(const PessimisticLockRequest& request) {
    max_ts_ = std::max(max_ts_, request.for_update_ts);
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot);
    Result<PessimisticLockOutcome> result = PessimisticLock(reader, request);
    RUTILE_CHECK(result.ok(), result.status().ToString());
    engine_.Write(result.value().outcome.changes);
    // Some requests that are blocked by a shared lock wait, which closes it to new holders.
    if (random_.OneIn(2)) engine_.Write(result.value().closing);
    return std::move(result).value();
  }

  void LockNext(Client& client) {
    if (client.next == client.mutations.size()) {
      client.state = Client::State::kPrewriting;
      client.has_prewritten = true;
      client.next = 0;
      return;
    }
    const std::size_t i = client.next;
    if (!client.Locks(i)) {
      ++client.next;
      return;
    }
    // A statement either takes a new for_update_ts or reuses the previous one.
    if (random_.OneIn(3)) client.for_update_ts = Tick();
    client.requested_at[i] = client.for_update_ts;
    const PessimisticLockOutcome result = Lock(client.LockOf(i));
    if (!result.outcome.errors.empty()) return OnLockError(client, result.outcome.errors.front());
    const LockedKey& locked = result.keys.front();
    Timestamp& at = client.locked_at[i];
    at = std::max(client.for_update_ts, locked.locked_with_conflict_at);
    // The transaction has now seen this timestamp, so its for_update_ts must not be lower.
    client.for_update_ts = std::max(client.for_update_ts, at);
    reads_.push_back({client.mutations[i].key, at, locked.value});
    if (client.with_conflict || random_.OneIn(2)) client.mutations[i].expected_for_update_ts = at;
    ++client.next;
  }

  void OnLockError(Client& client, const KeyError& error) {
    if (const auto* locked = std::get_if<KeyIsLocked>(&error)) {
      ResolveLock(locked->key, locked->lock, random_.OneIn(8));
    } else if (const auto* conflict = std::get_if<WriteConflict>(&error);
               conflict != nullptr &&
               conflict->reason == WriteConflict::Reason::kPessimisticRetry) {
      client.for_update_ts = Tick();
    } else {
      client.state = Client::State::kFailed;
    }
    // Usually only the statement fails, but sometimes the client abandons the transaction.
    if (random_.OneIn(20)) client.state = Client::State::kFailed;
    if (client.state != Client::State::kFailed) return;
    for (const Mutation& mutation : client.mutations) {
      EXPECT_TRUE(Run(PessimisticRollback, {.keys = {mutation.key},
                                            .start_ts = client.start_ts,
                                            .for_update_ts = client.for_update_ts})
                      .empty());
    }
  }

  template <class Request>
  std::vector<KeyError> Run(Result<Outcome> (*action)(mvcc::Reader&, const Request&),
                            const Request& request) {
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot);
    Result<Outcome> outcome = action(reader, request);
    RUTILE_CHECK(outcome.ok(), outcome.status().ToString());
    engine_.Write(outcome.value().changes);
    return std::move(outcome).value().errors;
  }

  // Lets other clients run between two requests of the current one.
  void Interleave() {
    if (is_finished_ || depth_ == 3 || !random_.OneIn(3)) return;
    ++depth_;
    Step();
    --depth_;
  }

  std::vector<KeyError> SendPrewrite(Client& client, std::size_t i) {
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot);
    // Sometimes max_ts is unknown, as on a new leader.
    const std::optional<Timestamp> max_ts =
        random_.OneIn(12) ? std::nullopt : std::optional(max_ts_);
    const Result<PrewriteOutcome> result = Prewrite(reader, client.PrewriteOf(i), max_ts);
    RUTILE_CHECK(result.ok(), result.status().ToString());
    engine_.Write(result.value().outcome.changes);
    if (result.value().outcome.errors.empty()) RecordPrewrite(client, i, result.value());
    return result.value().outcome.errors;
  }

  // An async commit takes effect with its last prewrite, even if that is a repeated or late
  // request.
  void RecordPrewrite(Client& client, std::size_t i, const PrewriteOutcome& result) {
    if (client.protocol == Client::Protocol::kTwoPhases) return;
    if (client.protocol == Client::Protocol::kOnePhase) {
      EXPECT_TRUE(result.min_commit_ts.IsZero());
      if (!result.one_pc_commit_ts.IsZero()) return RecordCommit(client, result.one_pc_commit_ts);
      client.fell_back = true;
      return;
    }
    EXPECT_TRUE(result.one_pc_commit_ts.IsZero());
    const Timestamp first_returned =
        client.min_commits.try_emplace(i, result.min_commit_ts).first->second;
    if (first_returned != result.min_commit_ts) {
      EXPECT_TRUE(client.is_committed);
      EXPECT_EQ(result.min_commit_ts, client.commit_ts);
    }
    if (result.min_commit_ts.IsZero()) client.fell_back = true;
    if (client.fell_back || client.min_commits.size() < client.mutations.size()) return;
    Timestamp commit_ts;
    for (const auto& [mutation, min_commit_ts] : client.min_commits) {
      commit_ts = std::max(commit_ts, min_commit_ts);
    }
    RecordCommit(client, commit_ts);
  }

  void RecordCommit(Client& client, Timestamp commit_ts) {
    if (client.is_committed) {
      EXPECT_EQ(client.commit_ts, commit_ts);
      return;
    }
    client.is_committed = true;
    client.commit_ts = commit_ts;
    committed_.emplace(commit_ts, by_start_.at(client.start_ts));
  }

  void Advance(Client& client) {
    if (client.state == Client::State::kLocking) return LockNext(client);
    if (client.state == Client::State::kCommitting) return CommitNext(client);
    const std::vector<KeyError> errors = SendPrewrite(client, client.next);
    if (errors.empty()) {
      const bool all_at_once = client.protocol == Client::Protocol::kOnePhase;
      if (++client.next < client.mutations.size() && !all_at_once) return;
      client.next = 0;
      client.state = Client::State::kCommitting;
      if (!client.is_committed) client.commit_ts = Tick();
      if (client.is_committed && all_at_once) client.state = Client::State::kDone;
    } else if (const auto* locked = std::get_if<KeyIsLocked>(&errors.front())) {
      ResolveLock(locked->key, locked->lock, random_.OneIn(8));
    } else {
      client.state = Client::State::kFailed;
      std::vector<std::string> keys;
      for (const Mutation& mutation : client.mutations) keys.push_back(mutation.key);
      EXPECT_TRUE(Run(Rollback, {.keys = keys, .start_ts = client.start_ts}).empty());
    }
  }

  void CommitNext(Client& client) {
    const std::string& key = client.mutations[client.next].key;
    const std::vector<KeyError> errors =
        Run(Commit, {.keys = {key}, .start_ts = client.start_ts, .commit_ts = client.commit_ts});
    if (!errors.empty() && std::holds_alternative<CommitTsExpired>(errors.front())) {
      // The transaction has seen a commit at a timestamp that the TSO had not issued yet.
      EXPECT_TRUE(client.is_pessimistic && client.next == 0);
      client.commit_ts = Tick();
      return;
    }
    if (!errors.empty()) {
      // Another client rolled the transaction back, which is possible only before it is committed.
      EXPECT_FALSE(client.is_committed);
      EXPECT_TRUE(std::holds_alternative<LockNotFound>(errors.front()));
      client.state = Client::State::kFailed;
      return;
    }
    if (client.next == 0) RecordCommit(client, client.commit_ts);
    if (++client.next == client.mutations.size()) client.state = Client::State::kDone;
  }

  std::optional<mvcc::Lock> LockOn(const std::string& key) {
    const auto snapshot = engine_->GetSnapshot();
    return mvcc::Reader(*snapshot).LoadLock(key).value();
  }

  StatusOutcome SendCheckStatus(const StatusRequest& request) {
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot);
    StatusOutcome result = CheckStatus(reader, request).value();
    engine_.Write(result.outcome.changes);
    return result;
  }

  SecondaryLocksOutcome SendCheckSecondary(const std::string& key, Timestamp start_ts) {
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot);
    SecondaryLocksOutcome result =
        CheckSecondaryLocks(reader, {.keys = {key}, .start_ts = start_ts}).value();
    EXPECT_TRUE(result.outcome.errors.empty());
    engine_.Write(result.outcome.changes);
    return result;
  }

  // Resolves the lock on `key` according to its primary. An undecided transaction is left alone
  // unless `force` is set, which treats its TTL as expired.
  void ResolveLock(const std::string& key, const mvcc::Lock& lock, bool force) {
    if (lock.kind == mvcc::Lock::Kind::kShared) {
      for (const mvcc::Lock& holder : lock.holders) ResolveLock(key, holder, force);
      return;
    }
    if (lock.kind == mvcc::Lock::Kind::kPessimistic) return ResolvePessimistic(key, lock, force);
    const StatusOutcome result = SendCheckStatus({.primary = lock.primary,
                                                  .start_ts = lock.start_ts,
                                                  .current_ts = force ? kMuchLater : Timestamp(),
                                                  .rollback_if_absent = force});
    if (!result.outcome.errors.empty()) return;
    Interleave();
    if (!result.status.lock) {
      ResolveKeys({key}, lock.start_ts, result.status.commit_ts);
    } else if (force) {
      EXPECT_TRUE(result.status.lock->is_async_commit);
      if (const std::optional<Timestamp> commit_ts = AsyncCommitStatus(*result.status.lock)) {
        std::vector<std::string> keys = result.status.lock->secondaries;
        keys.push_back(lock.primary);
        ResolveKeys(std::move(keys), lock.start_ts, *commit_ts);
      }
    }
  }

  void ResolvePessimistic(const std::string& key, const mvcc::Lock& lock, bool force) {
    const StatusOutcome found = SendCheckStatus({.primary = lock.primary,
                                                 .start_ts = lock.start_ts,
                                                 .current_ts = force ? kMuchLater : Timestamp(),
                                                 .rollback_if_absent = true,
                                                 .must_be_primary = true,
                                                 .resolving_pessimistic = random_.OneIn(2)});
    EXPECT_TRUE(found.outcome.errors.empty());
    if (!found.status.lock) {
      ReleasePessimistic(key, lock, found.status);
    } else if (force) {
      // The transaction has started an async commit. It either does not need this lock, or will
      // detect that the lock is missing.
      EXPECT_TRUE(found.status.lock->is_async_commit);
      Run(PessimisticRollback,
          {.keys = {key}, .start_ts = lock.start_ts, .for_update_ts = lock.for_update_ts});
    }
  }

  void ReleasePessimistic(const std::string& key, const mvcc::Lock& lock,
                          const TransactionStatus& status) {
    Interleave();
    using Action = TransactionStatus::Action;
    const bool is_open = status.action == Action::kLockNotExistDoNothing ||
                         status.action == Action::kTtlExpirePessimisticRollback;
    if (is_open || random_.OneIn(2)) {
      // The key's lock may have been replaced in the meantime.
      Run(PessimisticRollback,
          {.keys = {key}, .start_ts = lock.start_ts, .for_update_ts = lock.for_update_ts});
    } else {
      ResolveKeys({key}, lock.start_ts, status.commit_ts);
    }
  }

  // Determines the commit_ts of an async commit by checking its secondaries one by one. Returns
  // zero if it is rolled back, and nullopt if the resolver crashes partway.
  std::optional<Timestamp> AsyncCommitStatus(const mvcc::Lock& primary) {
    Timestamp commit_ts = primary.min_commit_ts;
    for (const std::string& key : primary.secondaries) {
      const SecondaryLocksOutcome result = SendCheckSecondary(key, primary.start_ts);
      if (random_.OneIn(10)) return std::nullopt;
      Interleave();
      if (result.locks.empty()) return result.commit_ts;
      const mvcc::Lock& lock = result.locks.front().lock;
      if (!lock.is_async_commit) {
        const StatusOutcome forced = SendCheckStatus({.primary = primary.primary,
                                                      .start_ts = primary.start_ts,
                                                      .current_ts = kMuchLater,
                                                      .rollback_if_absent = true,
                                                      .force_sync_commit = true});
        EXPECT_FALSE(forced.status.lock);
        return forced.status.commit_ts;
      }
      commit_ts = std::max(commit_ts, lock.min_commit_ts);
    }
    return commit_ts;
  }

  // Resolves the keys in random order, and may stop early.
  void ResolveKeys(std::vector<std::string> keys, Timestamp start_ts, Timestamp commit_ts) {
    const Client& client = clients_[by_start_.at(start_ts)];
    EXPECT_EQ(client.is_committed, !commit_ts.IsZero());
    if (client.is_committed) {
      EXPECT_EQ(client.commit_ts, commit_ts);
    }
    for (; !keys.empty(); Interleave()) {
      std::swap(keys.back(), keys[random_.Below(keys.size())]);
      EXPECT_TRUE(
          Run(Resolve, {.keys = {keys.back()}, .start_ts = start_ts, .commit_ts = commit_ts})
              .empty());
      keys.pop_back();
      if (random_.OneIn(8)) return;
    }
  }

  // REQUIRES: the read was not blocked by a lock.
  static std::optional<std::string> ValueOf(const mvcc::ReadResult& read_result) {
    const auto& found = std::get<std::optional<mvcc::FoundValue>>(read_result);
    return found ? std::optional(found->value) : std::nullopt;
  }

  void ReadSomething() {
    const std::string key = Key(static_cast<int>(random_.Below(kKeys)));
    // Read at a fresh timestamp or at a past one.
    const Timestamp at = random_.OneIn(2) ? Tick() : Timestamp(1 + random_.Below(now_));
    max_ts_ = std::max(max_ts_, at);
    const auto snapshot = engine_->GetSnapshot();
    const mvcc::ReadResult read_result = mvcc::Reader(*snapshot).Get(key, {.at = at}).value();
    if (const auto* locked = std::get_if<KeyIsLocked>(&read_result)) {
      ResolveLock(key, locked->lock, random_.OneIn(4));
    } else {
      reads_.push_back({key, at, ValueOf(read_result)});
    }
  }

  std::optional<std::string> ValueAt(const std::string& key, Timestamp at) {
    const auto snapshot = engine_->GetSnapshot();
    const mvcc::ReadResult read_result = mvcc::Reader(*snapshot).Get(key, {.at = at}).value();
    return std::holds_alternative<KeyIsLocked>(read_result) ? "locked" : ValueOf(read_result);
  }

  // Returns the value that the committed transactions give the key at `at`.
  std::optional<std::string> History(const std::string& key, Timestamp at) const {
    std::optional<std::string> value;
    for (const auto& [commit_ts, client] : committed_) {
      if (commit_ts > at) break;
      for (const Mutation& mutation : clients_[client].mutations) {
        if (mutation.key != key || mutation.kind == Mutation::Kind::kLock ||
            mutation.kind == Mutation::Kind::kSharedLock) {
          continue;
        }
        value.reset();
        if (mutation.kind == Mutation::Kind::kPut) value = mutation.value;
      }
    }
    return value;
  }

  // Checks that no two committed transactions overlap in time on one key. A transaction that starts
  // exactly at another's commit_ts has seen that commit. For a key that it locks pessimistically, a
  // transaction starts at the lock's for_update_ts. Shared locks do not exclude each other.
  void CheckFirstCommitterWon() {
    std::map<std::string, Timestamp> last, last_shared;
    for (const auto& [commit_ts, client] : committed_) {
      const Client& committed = clients_[client];
      for (std::size_t i = 0; i < committed.mutations.size(); ++i) {
        const std::string& key = committed.mutations[i].key;
        const Timestamp since = committed.Locks(i) ? committed.locked_at[i] : committed.start_ts;
        ASSERT_LE(last[key], since) << key;
        if (committed.Shares(i)) {
          if (last_shared[key] > since) ++shared_;
          last_shared[key] = commit_ts;
          continue;
        }
        ASSERT_LE(last_shared[key], since) << key;
        last[key] = commit_ts;
      }
    }
  }

  EngineUnderTest engine_{EngineKind::kMemory};
  SeededRandom random_;
  std::uint64_t now_ = 0;
  Timestamp max_ts_ = {};  // The highest timestamp of any read.
  int depth_ = 0;          // The nesting depth of Interleave().
  bool is_finished_ = false;
  std::deque<Client> clients_;
  std::map<Timestamp, std::size_t> by_start_;        // Indexes into clients_, by start_ts.
  std::multimap<Timestamp, std::size_t> committed_;  // Indexes into clients_, by commit_ts.
  std::vector<Read> reads_;
  std::size_t shared_ = 0;
};

TEST(TxnActions, HistoriesSatisfySnapshotIsolation) {
  const std::uint64_t first = FromEnvironment("RUTILE_SEED", 1);
  const std::uint64_t seeds = 10 * FromEnvironment("RUTILE_TEST_SCALE", 1);
  std::size_t shared = 0;
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    SCOPED_TRACE("RUTILE_SEED=" + std::to_string(seed));
    World world(seed);
    for (int i = 0; i < 8000; ++i) world.Step();
    world.Check();
    if (HasFailure()) return;
    shared += world.shared();
  }
  EXPECT_GT(shared, 0u) << "no shared lock ever had two holders";
}

}  // namespace
}  // namespace rutile::txn
