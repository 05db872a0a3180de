#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/testing/txn_stores.h"

namespace rutile::kv::testing {

// A fixture that sends pessimistic lock requests without waiting for their responses.
class LockClients : public TxnStores {
 protected:
  // The options of a lock request.
  struct LockOptions {
    std::int64_t wait_ms = 0;
    mvcc::Timestamp for_update = {};  // Zero means the current timestamp.
    bool with_conflict = false;
    std::uint64_t region = 0;
    bool is_shared = false;
    bool is_first = false;
    std::string primary = {};  // Empty means the key itself.
  };
  // The response to a request, as a string. It is empty until the response arrives.
  using PendingResponse = std::shared_ptr<std::optional<std::string>>;

  PendingResponse RequestLock(const std::string& key, mvcc::Timestamp start,
                              const LockOptions& lock_options) {
    return RequestLockOn(kv(), key, start, lock_options);
  }
  PendingResponse RequestLock(const std::string& key, mvcc::Timestamp start) {
    return RequestLock(key, start, LockOptions());
  }
  PendingResponse RequestLockOn(TxnKv& kv, const std::string& key, mvcc::Timestamp start,
                                const LockOptions& lock_options) {
    LockRequest request{
        .lock = {.keys = {{.key = key, .is_shared = lock_options.is_shared}},
                 .primary = lock_options.primary.empty() ? key : lock_options.primary,
                 .start_ts = start,
                 .for_update_ts = lock_options.for_update,
                 .ttl_ms = 10'000,
                 .return_values = true,
                 .allow_lock_with_conflict = lock_options.with_conflict},
        .wait_ms = lock_options.wait_ms,
        .is_first_lock = lock_options.is_first};
    if (lock_options.for_update.IsZero()) request.lock.for_update_ts = Now();
    auto response = std::make_shared<std::optional<std::string>>();
    kv.PessimisticLock({.region = RegionOf(lock_options.region)}, std::move(request),
                       [response](const PessimisticLocks::Reply& reply) {
                         EXPECT_FALSE(response->has_value()) << "answered twice";
                         *response = Show(reply);
                       });
    return response;
  }
  // Returns the response, or "waits" if it does not arrive within the given time.
  std::string Await(const PendingResponse& response, Duration within) {
    world_.RunUntil([&] { return response->has_value(); }, within);
    return response->value_or("waits");
  }
  std::string Await(const PendingResponse& response) { return Await(response, Seconds(10)); }
  using TxnStores::Await;

  static std::string Show(const PessimisticLocks::Reply& reply) {
    if (const auto* error = std::get_if<store::RegionError>(&reply)) return ToString(*error);
    if (const auto* status = std::get_if<Status>(&reply)) return status->ToString();
    const auto& result = std::get<txn::PessimisticLockOutcome>(reply);
    if (!result.outcome.errors.empty()) return Show(result.outcome.errors.front());
    const txn::LockedKey& key = result.keys.front();
    return std::string("locked, ") + key.value.value_or("absent") +
           (key.locked_with_conflict_at.IsZero() ? "" : ", with conflict");
  }
  static std::string Show(const txn::KeyError& error) {
    if (const auto* locked = std::get_if<mvcc::KeyIsLocked>(&error)) {
      std::string by;
      for (const mvcc::Timestamp start : KeyHolders::Of(locked->lock).starts) {
        by += (by.empty() ? "" : " and ") + ToString(start);
      }
      return "locked by " + by;
    }
    if (std::holds_alternative<txn::LockUpgradeConflict>(error)) return "second upgrader";
    if (std::holds_alternative<txn::SharedLockLost>(error)) return "share lost";
    if (const auto* conflict = std::get_if<txn::WriteConflict>(&error)) {
      const bool retry = conflict->reason == txn::WriteConflict::Reason::kPessimisticRetry;
      return retry ? "retry" : "conflict";
    }
    if (const auto* deadlock = std::get_if<txn::Deadlock>(&error)) {
      return "deadlock of " + std::to_string(deadlock->chain.size());
    }
    return "another error";
  }

  // Prewrites and commits a key that the transaction has locked.
  void Commit(const std::string& key, const std::string& value, mvcc::Timestamp start) {
    txn::PrewriteRequest prewrite = Puts({key}, value, start);
    prewrite.for_update_ts = start;
    prewrite.mutations.front().check = txn::Mutation::Check::kLocked;
    EXPECT_TRUE(Must(Await(&TxnKv::Prewrite, std::move(prewrite))).outcome.errors.empty());
    txn::CommitRequest commit{.keys = {key}, .start_ts = start, .commit_ts = Now()};
    EXPECT_TRUE(Must(Await(&TxnKv::Commit, std::move(commit))).errors.empty());
  }
  // Releases the transaction's pessimistic lock on the key.
  void ReleaseLock(const std::string& key, mvcc::Timestamp start) {
    txn::PessimisticRollbackRequest request{
        .keys = {key}, .start_ts = start, .for_update_ts = Now()};
    Must(Await(&TxnKv::PessimisticRollback, std::move(request)));
  }
};

}  // namespace rutile::kv::testing
