#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.h"
#include "codec/memcomparable.h"
#include "kv/txn/txn_kv.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"
#include "store/testing/simulated_stores.h"

namespace rutile::kv::testing {

// A fixture with three simulated stores, their transactional APIs, and `regions_` regions.
class TxnStores : public store::testing::SimulatedStores {
 protected:
  static constexpr RegionId kRegion{kFirstRegion};

  void SetUp() override {
    store::testing::SimulatedStores::SetUp();
    if (IsSkipped()) return;
    Begin(regions_);
    for (std::size_t i = 0; i < kStores; ++i) Serve(i);
    leader_ = AwaitLeaderOf(0);
  }
  std::string StartKeyOf(std::uint64_t number) const override {
    return codec::EncodeMemcomparable(KeyOf(number));
  }
  // Creates a new TxnKv for store `i`. The commands of the previous one are lost.
  void Serve(std::size_t i) {
    Executor& oracle = processes_[i].machine->NewExecutor("oracle");
    kv_[i] = std::make_unique<TxnKv>(
        store(i), processes_[i].machine->NewExecutor("txn"), limits_,
        [this, &oracle](TimestampDone done) {
          if (!has_oracle_) return done(Status(Code::kUnavailable, "no timestamps today"));
          oracle.PostAfter(Milliseconds(1),
                           [this, done = std::move(done)]() mutable { done(Now()); });
        });
  }
  void Stop(std::size_t i) {
    Kill(i);
    kv_[i] = nullptr;
  }
  void Restart(std::size_t i) {
    Start(i);
    Serve(i);
  }

  TxnKv& kv() { return *kv_[leader_]; }
  static store::RequestHeader Header() { return {.region = kRegion}; }
  // Returns the header for the region of a key that consists of KeyOf() and a suffix.
  static store::RequestHeader HeaderOf(const std::string& key) {
    return {.region = RegionOf(std::stoull(key.substr(0, 8)))};
  }
  static std::string Key(const std::string& suffix) { return KeyOf(0) + suffix; }
  // Returns a new timestamp, made of the simulated clock's milliseconds and a counter.
  mvcc::Timestamp Now() {
    const auto millis = static_cast<std::uint64_t>(ToMilliseconds(world_.Now()));
    return mvcc::Timestamp(((millis + 1) << mvcc::kLogicalBits) + ++count_);
  }

  // Makes a call on the leader and waits for its reply.
  template <class T, class Component, class Request>
  TxnReply<T> Await(void (Component::*call)(const store::RequestHeader&, Request, TxnDone<T>),
                    Request request, const store::RequestHeader& header = Header()) {
    auto response = std::make_shared<std::optional<TxnReply<T>>>();
    (kv().*call)(header, std::move(request),
                 [response](TxnReply<T> reply) { *response = std::move(reply); });
    EXPECT_TRUE(world_.RunUntil([&] { return response->has_value(); }, Seconds(10)));
    return **std::move(response);
  }
  template <class T>
  T Must(TxnReply<T> reply) {
    if (auto* outcome = std::get_if<T>(&reply)) return std::move(*outcome);
    ADD_FAILURE() << (std::holds_alternative<Status>(reply)
                          ? std::get<Status>(reply).ToString()
                          : ToString(std::get<store::RegionError>(reply)));
    return {};
  }
  static txn::PrewriteRequest Puts(const std::vector<std::string>& keys, const std::string& value,
                                   mvcc::Timestamp start) {
    txn::PrewriteRequest request{.primary = keys.front(), .start_ts = start, .ttl_ms = 3000};
    for (const std::string& key : keys) request.mutations.push_back({.key = key, .value = value});
    return request;
  }
  txn::PrewriteRequest OnePhase(const std::vector<std::string>& keys, const std::string& value) {
    txn::PrewriteRequest request = Puts(keys, value, Now());
    request.try_one_pc = true;
    return request;
  }
  txn::PrewriteRequest Async(const std::vector<std::string>& keys, const std::string& value) {
    txn::PrewriteRequest request = Puts(keys, value, Now());
    request.use_async_commit = true;
    request.secondaries.assign(keys.begin() + 1, keys.end());
    return request;
  }
  void Write(const std::vector<std::string>& keys, const std::string& value) {
    const mvcc::Timestamp start = Now();
    EXPECT_THAT(Must(Await(&TxnKv::Prewrite, Puts(keys, value, start))).outcome.errors,
                ::testing::IsEmpty());
    EXPECT_THAT(Must(Await(&TxnKv::Commit,
                           txn::CommitRequest{.keys = keys, .start_ts = start, .commit_ts = Now()}))
                    .errors,
                ::testing::IsEmpty());
  }
  void Delete(const std::string& key) {
    const mvcc::Timestamp start = Now();
    txn::PrewriteRequest request{.primary = key, .start_ts = start, .ttl_ms = 3000};
    request.mutations.push_back({.kind = txn::Mutation::Kind::kDelete, .key = key});
    EXPECT_THAT(Must(Await(&TxnKv::Prewrite, std::move(request))).outcome.errors,
                ::testing::IsEmpty());
    Must(Await(&TxnKv::Commit,
               txn::CommitRequest{.keys = {key}, .start_ts = start, .commit_ts = Now()}));
  }
  // Returns the number of records in the column family, for each store.
  std::vector<std::size_t> CountOf(engine::ColumnFamily family) {
    std::vector<std::size_t> counts;
    for (std::size_t i = 0; i < kStores; ++i) {
      std::size_t& count = counts.emplace_back();
      const auto snapshot = processes_[i].engine->GetSnapshot();
      const auto iterator = snapshot->NewIterator(family, {});
      for (iterator->Seek(""); iterator->Valid(); iterator->Next()) ++count;
    }
    return counts;
  }
  std::string Read(const std::string& key, mvcc::Timestamp at,
                   const store::RequestHeader& header = Header()) {
    std::optional<TxnReply<mvcc::ReadResult>> response;
    kv().Get(header, key, {.at = at}, [&](auto reply) { response = std::move(reply); });
    world_.RunUntil([&] { return response.has_value(); }, Seconds(10));
    if (!response) return "no answer";
    if (auto* status = std::get_if<Status>(&*response)) return status->ToString();
    if (auto* error = std::get_if<store::RegionError>(&*response)) return ToString(*error);
    auto& read = std::get<mvcc::ReadResult>(*response);
    if (auto* locked = std::get_if<mvcc::KeyIsLocked>(&read)) return "locked: " + locked->key;
    const auto& found = std::get<std::optional<mvcc::FoundValue>>(read);
    return found ? found->value : "absent";
  }

  // Returns the items as "suffix=value" or "suffix locked", or the error.
  static std::vector<std::string> Show(const TxnReply<TxnKv::Items>& reply) {
    if (auto* status = std::get_if<Status>(&reply)) return {status->ToString()};
    if (auto* error = std::get_if<store::RegionError>(&reply)) return {ToString(*error)};
    std::vector<std::string> shown;
    for (const auto& item : std::get<TxnKv::Items>(reply)) {
      const auto* pair = std::get_if<mvcc::Scanner::Pair>(&item);
      shown.push_back(pair != nullptr
                          ? pair->key.substr(8) + "=" + pair->value
                          : std::get<mvcc::KeyIsLocked>(item).key.substr(8) + " locked");
    }
    return shown;
  }
  TxnReply<TxnKv::Items> Scan(TxnScan scan) {
    std::optional<TxnReply<TxnKv::Items>> response;
    kv().Scan(Header(), std::move(scan), {.at = Now()},
              [&](TxnReply<TxnKv::Items> reply) { response = std::move(reply); });
    EXPECT_TRUE(world_.RunUntil([&] { return response.has_value(); }, Seconds(10)));
    return *std::move(response);
  }
  // Writes a pair and a lock on either side of the region, directly into the leader's engine.
  void SurroundRegion() {
    engine::WriteBatch batch;
    for (const std::string& key : {std::string("0000000!"), KeyOf(1)}) {
      batch.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, mvcc::Timestamp(2)),
                mvcc::EncodeWrite({.start_ts = mvcc::Timestamp(1), .short_value = "theirs"}));
      batch.Put(engine::ColumnFamily::kLock, mvcc::LockKey(key + "a"),
                mvcc::EncodeLock({.primary = key, .start_ts = mvcc::Timestamp(3)}));
    }
    ASSERT_TRUE(processes_[leader_].engine->Write(batch).ok());
  }

  // Injects one random fault. It restarts a stopped store, stops a store with a probability of one
  // in `death_one_in` if all are running, or transfers the region's leadership.
  void Disturb(Random& random, std::uint64_t death_one_in, std::uint64_t region = 0) {
    const std::size_t i = random.Below(kStores);
    if (kv_[i] == nullptr) {
      Restart(i);
    } else if (random.OneIn(death_one_in) &&
               std::ranges::all_of(kv_, [](const auto& kv) { return kv != nullptr; })) {
      Stop(i);
    } else if (const auto leader = LeaderOf(region)) {
      store(*leader).TransferLeadership(RegionOf(region), PeerOf(region, i));
    }
  }
  void RestartAll() {
    for (std::size_t i = 0; i < kStores; ++i) {
      if (kv_[i] == nullptr) Restart(i);
    }
    world_.RunFor(Seconds(5));
  }
  // Resolves all locks of the first region on its current leader.
  void ResolveAllLocks(const std::string& first_key = Key("")) {
    leader_ = AwaitLeaderOf(0);
    const auto locks = std::get<std::vector<mvcc::KeyIsLocked>>(
        Await(&TxnKv::ScanLocks, mvcc::LockScan{.lower = first_key}));
    for (const mvcc::KeyIsLocked& lock : locks) {
      const auto status = std::get<txn::StatusOutcome>(
          Await(&TxnKv::CheckStatus, txn::StatusRequest{.primary = lock.lock.primary,
                                                        .start_ts = lock.lock.start_ts,
                                                        .current_ts = Now(),
                                                        .rollback_if_absent = true}));
      ASSERT_FALSE(status.status.lock);
      Must(Await(&TxnKv::Resolve, txn::ResolveRequest{.keys = {lock.key},
                                                      .start_ts = lock.lock.start_ts,
                                                      .commit_ts = status.status.commit_ts}));
    }
  }

  std::uint64_t regions_ = 1;
  bool has_oracle_ = true;
  TxnLimits limits_;
  std::array<std::unique_ptr<TxnKv>, kStores> kv_;
  std::size_t leader_ = 0;
  std::uint64_t count_ = 0;
};

}  // namespace rutile::kv::testing
