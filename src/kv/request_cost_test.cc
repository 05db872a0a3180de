// Tests small requests that would be expensive, and requests that throw, on simulated stores.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <new>
#include <optional>
#include <string>
#include <vector>

#include "kv/testing/txn_stores.h"
#include "kv/txn/metered_snapshot.h"

namespace rutile::kv {
namespace {

class RequestCost : public testing::TxnStores {
 protected:
  void SetUp() override {
    long_reads_.max_response_bytes = std::size_t{4} << 20;
    TxnStores::SetUp();
  }
  // Leaves a lock that lists 400 KB of secondary keys.
  void LeaveLargeLock(const std::string& key) {
    txn::PrewriteRequest request = Async({key}, "v");
    request.secondaries.assign(100, Key(std::string(4000, 's')));
    world_.RunFor(Seconds(1));  // The leader learns the oracle's time.
    ASSERT_FALSE(Must(Await(&TxnKv::Prewrite, std::move(request))).min_commit_ts.IsZero());
  }
};

TEST_F(RequestCost, LocksCountTowardTheSizeOfABatchGet) {
  LeaveLargeLock(Key("a"));
  std::optional<TxnReply<TxnKv::Items>> reply;
  kv().BatchGet(Header(), std::vector<std::string>(100, Key("a")), {.at = mvcc::kMaxTimestamp},
                [&](TxnReply<TxnKv::Items> got) { reply = std::move(got); });
  ASSERT_TRUE(world_.RunUntil([&] { return reply.has_value(); }, Seconds(10)));
  const auto* error = std::get_if<store::RegionError>(&*reply);
  ASSERT_NE(error, nullptr);
  EXPECT_TRUE(std::holds_alternative<store::ResponseTooLarge>(*error)) << ToString(*error);
}

TEST_F(RequestCost, LargeLocksAreScannedInPartsAndCount) {
  for (int i = 0; i < 7; ++i) LeaveLargeLock(Key(std::to_string(i)));
  EXPECT_EQ(Must(Await(&TxnKv::ScanLocks, mvcc::LockScan{.lower = Key("")})).size(), 7u);
  for (int i = 7; i < 16; ++i) LeaveLargeLock(Key(std::to_string(i)));
  EXPECT_TRUE(std::holds_alternative<store::RegionError>(
      Await(&TxnKv::ScanLocks, mvcc::LockScan{.lower = Key("")})));
}

TEST_F(RequestCost, AMeteredSnapshotCountsValuesAndLocksSeparately) {
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kDefault, "k", "12345");
  batch.Put(engine::ColumnFamily::kLock, "k", "12345");
  engine::KvEngine& engine = *processes_[leader_].engine;
  ASSERT_TRUE(engine.Write(batch).ok());
  const auto snapshot = engine.GetSnapshot();
  const MeteredSnapshot metered(*snapshot, {.value_bytes = 10, .lock_bytes = 5});
  EXPECT_TRUE(metered.Get(engine::ColumnFamily::kLock, "k").ok());
  EXPECT_TRUE(metered.Get(engine::ColumnFamily::kDefault, "k").ok());
  EXPECT_TRUE(metered.Get(engine::ColumnFamily::kDefault, "k").ok());
  EXPECT_EQ(metered.Get(engine::ColumnFamily::kDefault, "k").status().code(),
            Code::kInvalidArgument);
  EXPECT_EQ(metered.Get(engine::ColumnFamily::kLock, "k").status().code(), Code::kInvalidArgument);
}

TEST_F(RequestCost, ACommandThatThrowsFailsAndReleasesItsLatches) {
  TxnScheduler scheduler(store(leader_), processes_[leader_].machine->NewExecutor("test"), {});
  std::vector<TxnScheduler::Completion> completions;
  const auto done = [&](TxnScheduler::Completion completion) {
    completions.push_back(std::move(completion));
  };
  scheduler.Run(
      Header(), {Key("a")},
      [](mvcc::Reader&) -> Result<TxnScheduler::Plan> { throw std::bad_alloc(); }, done);
  scheduler.Run(
      Header(), {Key("a")},
      [](mvcc::Reader&) -> Result<TxnScheduler::Plan> { return TxnScheduler::Plan(); }, done);
  ASSERT_TRUE(world_.RunUntil([&] { return completions.size() == 2; }, Seconds(10)));
  EXPECT_EQ(std::get<Status>(completions[0]).code(), Code::kInternal);
  EXPECT_TRUE(std::holds_alternative<TxnScheduler::Finished>(completions[1]));
}

TEST_F(RequestCost, ALongReadThatThrowsIsDestroyedAndTheOthersContinue) {
  auto token = std::make_shared<int>();
  const std::weak_ptr<int> failing_reader = token;
  store(leader_).Read(
      Header(), [token = std::move(token)](const store::ReadView* view, const store::RegionError*) {
        ASSERT_NE(view, nullptr);
        if (view->time_slice->is_first()) return view->time_slice->Yield();
        throw std::bad_alloc();
      });
  int turns = 0;
  store(leader_).Read(Header(), [&](const store::ReadView* view, const store::RegionError*) {
    ASSERT_NE(view, nullptr);
    if (++turns < 5) view->time_slice->Yield();
  });
  EXPECT_TRUE(world_.RunUntil([&] { return turns == 5; }, Seconds(10)));
  EXPECT_TRUE(failing_reader.expired());
}

}  // namespace
}  // namespace rutile::kv
