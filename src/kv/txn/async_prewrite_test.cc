#include "kv/txn/async_prewrite.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>

#include "engine/memory/memory_engine.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class AsyncPrewriteTest : public ::testing::Test {
 protected:
  txn::PrewriteOutcome Prewrite() {
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot);
    return PrewriteAboveMaxTs(concurrency_, reader, request_, &held_).value();
  }
  mvcc::LockMap LocksBlocking(Timestamp at) {
    return concurrency_.AdmitRead({.at = at}, std::vector<std::string>{"a", "b"});
  }

  sim::World world_{1};
  sim::SimFileSystem files_{world_};
  std::unique_ptr<engine::KvEngine> engine_ = engine::OpenMemoryEngine(files_, "engine").value();
  txn::ConcurrencyManager concurrency_;
  txn::KeyLocks held_;
  txn::PrewriteRequest request_ = {.mutations = {{.key = "a", .value = "1"}},
                                   .primary = "a",
                                   .start_ts = Timestamp(10),
                                   .use_async_commit = true};
};

TEST_F(AsyncPrewriteTest, ItCommitsAboveEarlierReadsAndBlocksLaterOnes) {
  concurrency_.RaiseMaxTs(Timestamp(50));
  EXPECT_EQ(Prewrite().min_commit_ts, Timestamp(51));
  EXPECT_THAT(LocksBlocking(Timestamp(50)), IsEmpty());
  EXPECT_THAT(LocksBlocking(Timestamp(51)), SizeIs(1));
  held_.Release();
  EXPECT_THAT(LocksBlocking(Timestamp(51)), IsEmpty());
}

TEST_F(AsyncPrewriteTest, AFallbackToTwoPhasesKeepsNoLocksInMemory) {
  concurrency_.RaiseMaxTs(Timestamp(50));
  request_.max_commit_ts = Timestamp(40);
  const txn::PrewriteOutcome result = Prewrite();
  EXPECT_TRUE(result.min_commit_ts.IsZero());
  EXPECT_FALSE(result.outcome.changes.empty());
  EXPECT_EQ(concurrency_.locked_keys(), 0u);
}

TEST_F(AsyncPrewriteTest, AKeyThatIsOnlyLockedDoesNotBlockReaders) {
  request_.mutations.push_back({.kind = txn::Mutation::Kind::kLock, .key = "b"});
  request_.secondaries = {"b"};
  Prewrite();
  const mvcc::LockMap locks = LocksBlocking(Timestamp(99));
  ASSERT_THAT(locks, SizeIs(1));
  EXPECT_EQ(locks.at("a").secondaries, request_.secondaries);
}

}  // namespace

}  // namespace rutile::kv
