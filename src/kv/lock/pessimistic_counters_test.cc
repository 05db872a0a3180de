// Tests pessimistic transactions on simulated stores. Each client reads counters for update,
// increments them and commits, while stores crash and leaders move. No increment may be lost.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <set>

#include "base/random.h"
#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using txn::KeyError;

class PessimisticCounters : public testing::TxnStores {
 protected:
  static constexpr std::size_t kClients = 6;

  struct Client {
    std::size_t store = 0;  // The store that it sends requests to.
    Timestamp start = {};
    Timestamp for_update = {};
    bool with_conflict = false;
    std::array<std::string, 2> counters = {};  // In locking order.
    std::array<std::uint64_t, 2> counts = {};
    std::array<Timestamp, 2> locked_at = {};
    std::size_t locked = 0;  // The number of counters locked so far.
    std::uint64_t generation = 0;
  };

  // Sends one request to the client's store. The client starts over after a timeout, as if the
  // response were lost.
  template <class T, class Component, class Request, class Then>
  void Send(Client& client,
            void (Component::*call)(const store::RequestHeader&, Request, TxnDone<T>),
            Request request, Then then) {
    const std::uint64_t generation = ++client.generation;
    world_.After(Milliseconds(600), [this, &client, generation] {
      if (client.generation == generation) StartTransaction(client);
    });
    TxnKv* const kv = kv_[client.store].get();
    if (kv == nullptr) return;
    (kv->*call)(Header(), std::move(request), [this, &client, generation, then](TxnReply<T> reply) {
      if (client.generation != generation) return;
      if (T* response = std::get_if<T>(&reply)) return then(std::move(*response));
      StartTransaction(client);
    });
  }

  // Starts a new transaction on some store.
  void StartTransaction(Client& client) {
    ++client.generation;
    client.store = random_.OneIn(3) ? random_.Below(kStores) : LeaderOf(0).value_or(0);
    if (stopping_) return;
    world_.After(Milliseconds(1 + static_cast<std::int64_t>(random_.Below(10))), [this, &client] {
      client.start = client.for_update = Now();
      client.with_conflict = random_.OneIn(2);
      client.counters = {Key("counter-0"), Key("counter-1")};
      if (random_.OneIn(2)) std::swap(client.counters[0], client.counters[1]);
      client.locked = 0;
      LockNext(client);
    });
  }

  void LockNext(Client& client) {
    if (client.locked == client.counters.size()) return Prewrite(client);
    LockRequest request{.lock = {.keys = {{.key = client.counters[client.locked]}},
                                 .primary = client.counters[0],
                                 .start_ts = client.start,
                                 .for_update_ts = client.for_update,
                                 .ttl_ms = 400,
                                 .return_values = true,
                                 .allow_lock_with_conflict = client.with_conflict},
                        .wait_ms = 200};
    Send(client, &TxnKv::PessimisticLock, std::move(request),
         [this, &client](const txn::PessimisticLockOutcome& result) { OnLock(client, result); });
  }

  void OnLock(Client& client, const txn::PessimisticLockOutcome& result) {
    if (!result.outcome.errors.empty()) return OnLockError(client, result.outcome.errors.front());
    const txn::LockedKey& key = result.keys.front();
    const Timestamp at = std::max(client.for_update, key.locked_with_conflict_at);
    client.for_update = at;
    client.counts[client.locked] = key.value ? std::stoull(*key.value) : 0;
    client.locked_at[client.locked] = at;
    ++client.locked;
    LockNext(client);
  }

  void OnLockError(Client& client, const KeyError& error) {
    if (const auto* locked = std::get_if<mvcc::KeyIsLocked>(&error)) {
      ++wait_timeouts_;
      return ResolveLock(client, *locked);
    }
    if (std::holds_alternative<txn::Deadlock>(error)) {
      ++deadlocks_;
      txn::PessimisticRollbackRequest request{.keys = {client.counters[0]},
                                              .start_ts = client.start,
                                              .for_update_ts = client.for_update};
      return Send(client, &TxnKv::PessimisticRollback, std::move(request),
                  [this, &client](const txn::Outcome&) { StartTransaction(client); });
    }
    const auto* conflict = std::get_if<txn::WriteConflict>(&error);
    if (conflict == nullptr || conflict->reason != txn::WriteConflict::Reason::kPessimisticRetry) {
      return StartTransaction(client);
    }
    client.for_update = Now();
    LockNext(client);
  }

  void Prewrite(Client& client) {
    txn::PrewriteRequest request{.primary = client.counters[0],
                                 .start_ts = client.start,
                                 .ttl_ms = 400,
                                 .for_update_ts = client.for_update};
    for (std::size_t i = 0; i < client.counters.size(); ++i) {
      request.mutations.push_back({.key = client.counters[i],
                                   .value = std::to_string(client.counts[i] + 1),
                                   .check = txn::Mutation::Check::kLocked,
                                   .expected_for_update_ts = client.locked_at[i]});
    }
    Send(client, &TxnKv::Prewrite, std::move(request),
         [this, &client](const txn::PrewriteOutcome& result) {
           if (!result.outcome.errors.empty()) return StartTransaction(client);
           // The client dies and leaves its locks.
           if (random_.OneIn(12)) return StartTransaction(client);
           const Timestamp commit = Now();
           txn::CommitRequest primary{
               .keys = {client.counters[0]}, .start_ts = client.start, .commit_ts = commit};
           commit_attempts_.insert(client.start);
           Send(client, &TxnKv::Commit, std::move(primary),
                [this, &client, commit](const txn::Outcome& committed) {
                  if (!committed.errors.empty()) return StartTransaction(client);
                  ++acknowledged_;
                  txn::CommitRequest other{
                      .keys = {client.counters[1]}, .start_ts = client.start, .commit_ts = commit};
                  Send(client, &TxnKv::Commit, std::move(other),
                       [this, &client](const txn::Outcome&) { StartTransaction(client); });
                });
         });
  }

  // Checks the status of the blocking transaction at its primary key, and resolves the lock.
  void ResolveLock(Client& client, const mvcc::KeyIsLocked& locked) {
    const bool is_pessimistic = locked.lock.kind == mvcc::Lock::Kind::kPessimistic;
    txn::StatusRequest request{.primary = locked.lock.primary,
                               .start_ts = locked.lock.start_ts,
                               .current_ts = Now(),
                               .rollback_if_absent = true,
                               .resolving_pessimistic = is_pessimistic};
    Send(client, &TxnKv::CheckStatus, std::move(request),
         [this, &client, locked, is_pessimistic](const txn::StatusOutcome& result) {
           const auto then = [this, &client](const txn::Outcome&) { StartTransaction(client); };
           if (!result.outcome.errors.empty() || result.status.lock)
             return StartTransaction(client);
           if (is_pessimistic) {
             return Send(
                 client, &TxnKv::PessimisticRollback,
                 txn::PessimisticRollbackRequest{.keys = {locked.key},
                                                 .start_ts = locked.lock.start_ts,
                                                 .for_update_ts = locked.lock.for_update_ts},
                 then);
           }
           Send(client, &TxnKv::Resolve,
                txn::ResolveRequest{.keys = {locked.key},
                                    .start_ts = locked.lock.start_ts,
                                    .commit_ts = result.status.commit_ts},
                then);
         });
  }

  SeededRandom random_{1};
  std::array<Client, kClients> clients_;
  std::set<Timestamp> commit_attempts_;
  std::uint64_t acknowledged_ = 0;
  std::uint64_t deadlocks_ = 0;
  std::uint64_t wait_timeouts_ = 0;
  bool stopping_ = false;
};

TEST_F(PessimisticCounters, LoseNothingWhileLeadersChange) {
  for (Client& client : clients_) StartTransaction(client);
  for (int i = 0; i < 30; ++i) {
    world_.RunFor(Milliseconds(100 + static_cast<std::int64_t>(random_.Below(1000))));
    Disturb(random_, 3);
  }
  stopping_ = true;
  RestartAll();
  ResolveAllLocks();
  // Both counters are written by every transaction.
  const std::string count = Read(Key("counter-0"), Now());
  EXPECT_EQ(count, Read(Key("counter-1"), Now()));
  EXPECT_GE(std::stoull(count), acknowledged_) << "a commit was lost";
  EXPECT_LE(std::stoull(count), commit_attempts_.size()) << "a commit was applied twice";
  EXPECT_GT(acknowledged_, 50u);
  EXPECT_GT(deadlocks_, 0u);
  EXPECT_EQ(0u, kv().locks().waiting());
}

}  // namespace
}  // namespace rutile::kv
