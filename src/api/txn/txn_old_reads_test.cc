// Tests that a read below the safe point gets its error in every field where a client looks for it.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <variant>

#include "api/testing/txn_testing.h"
#include "env/posix/thread_executor.h"
#include "kv/gc/region_gc.h"
#include "proto/kvrpcpb.pb.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;

class TxnOldReadsTest : public TxnServiceFixture {
 protected:
  // Allows GC to remove versions below `to`.
  static void RaiseSafePoint(std::uint64_t to) {
    posix::ThreadExecutor executor("collector");
    Inbox<bool> raised;
    kv::RegionGc::Run(
        node_->node().store(), node_->node().txn().scheduler(), executor,
        {.region = store::kFirstUserRegion,
         .safe_point = mvcc::Timestamp(to),
         .safe_point_only = true},
        {}, [&raised](const kv::RegionGc::Completion& ending) {
          raised.Put(std::holds_alternative<kv::TxnScheduler::Finished>(ending.result));
        });
    EXPECT_TRUE(raised.Take());
    executor.Shutdown();
  }
  // client-go and TiDB recognize the error by this message. It is retryable, because a new
  // transaction can succeed.
  static void ExpectGcError(const kvrpcpb::KeyError& error) {
    EXPECT_THAT(error.retryable(), HasSubstr("GC life time is shorter than transaction duration"));
    EXPECT_THAT(error.retryable(), HasSubstr("older than the safe point"));
  }
  // The Go and Java clients check `error`, while the Rust and Python clients check only the pairs.
  template <class Response>
  static void ExpectGcErrorAlsoInPairs(const Response& response) {
    ExpectGcError(response.error());
    ASSERT_THAT(response.pairs(), SizeIs(1));
    ExpectGcError(response.pairs(0).error());
  }
};

TEST_F(TxnOldReadsTest, TheErrorIsInTheResponseAndInThePairs) {
  const std::string key = Key("k");
  const std::uint64_t start = Now(), commit = Now(), old = Now();
  Lock({key}, start);
  Commit({key}, start, commit);
  EXPECT_EQ("of " + key, Get(key, old).value());
  RaiseSafePoint(Now());
  ExpectGcError(Get(key, old).error());

  kvrpcpb::BatchGetRequest gets;
  gets.add_keys(key);
  gets.set_version(old);
  ExpectGcErrorAlsoInPairs(Call(&TxnService::BatchGet, gets));
  kvrpcpb::BufferBatchGetRequest flushed;
  flushed.add_keys(key);
  flushed.set_version(old);
  ExpectGcErrorAlsoInPairs(Call(&TxnService::BufferBatchGet, flushed));
  kvrpcpb::ScanRequest scan;
  scan.set_limit(10);
  scan.set_version(old);
  ExpectGcErrorAlsoInPairs(Call(&TxnService::Scan, scan));
  scan.set_reverse(true);
  ExpectGcErrorAlsoInPairs(Call(&TxnService::Scan, scan));
  EXPECT_TRUE(Get(key, 0).not_found()) << "no version is needed to answer at timestamp zero";
}

}  // namespace
}  // namespace rutile::rpc
