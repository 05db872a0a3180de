// Who reads below the safe point is told where his client looks for it.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <variant>

#include "env/posix/thread_executor.h"
#include "kv/gc/region_gc.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;

class TxnOldReadsTest : public TxnServiceFixture {
 protected:
  // Versions below may be removed from now on.
  static void RaiseSafePoint(std::uint64_t to) {
    posix::ThreadExecutor executor("collector");
    Inbox<bool> raised;
    kv::RegionCollection::Run(
        node_->node().store(), node_->node().txn().scheduler(), executor,
        {.region = store::kFirstUserRegion, .safe_point = mvcc::Timestamp(to), .only_raises = true},
        {}, [&raised](const kv::RegionCollection::Ending& ending) {
          raised.Put(std::holds_alternative<kv::TxnScheduler::Finished>(ending.how));
        });
    EXPECT_TRUE(raised.Take());
    executor.Shutdown();
  }
  // client-go and TiDB know it by these words. Transactions may begin anew.
  static void ExpectTold(const kvrpcpb::KeyError& error) {
    EXPECT_THAT(error.retryable(), HasSubstr("GC life time is shorter than transaction duration"));
    EXPECT_THAT(error.retryable(), HasSubstr("older than the safe point"));
  }
  // Go's and Java's clients look at the error, those in Rust and Python at the pairs alone.
  template <class Response>
  static void ExpectToldTwice(const Response& response) {
    ExpectTold(response.error());
    ASSERT_THAT(response.pairs(), SizeIs(1));
    ExpectTold(response.pairs(0).error());
  }
};

TEST_F(TxnOldReadsTest, IsToldByTheErrorAndByThePairs) {
  const std::string key = Key("k");
  const std::uint64_t start = Now(), commit = Now(), old = Now();
  Lock({key}, start);
  Commit({key}, start, commit);
  EXPECT_EQ("of " + key, Get(key, old).value());
  RaiseSafePoint(Now());
  ExpectTold(Get(key, old).error());

  kvrpcpb::BatchGetRequest gets;
  gets.add_keys(key);
  gets.set_version(old);
  ExpectToldTwice(Call(&TxnService::BatchGet, gets));
  kvrpcpb::BufferBatchGetRequest flushed;
  flushed.add_keys(key);
  flushed.set_version(old);
  ExpectToldTwice(Call(&TxnService::BufferBatchGet, flushed));
  kvrpcpb::ScanRequest scan;
  scan.set_limit(10);
  scan.set_version(old);
  ExpectToldTwice(Call(&TxnService::Scan, scan));
  scan.set_reverse(true);
  ExpectToldTwice(Call(&TxnService::Scan, scan));
}

}  // namespace
}  // namespace rutile::rpc
