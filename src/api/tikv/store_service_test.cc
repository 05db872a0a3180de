// Tests the calls that concern a store or whole regions.

#include "api/tikv/store_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <string>
#include <thread>

#include "api/testing/txn_testing.h"
#include "codec/memcomparable.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;

class StoreServiceTest : public TxnServiceFixture {
 protected:
  template <class Request, class Response>
  Response CallStore(void (StoreService::*call)(const RequestContext&, const Request&, Response*,
                                                StoreService::Finished),
                     const Request& request) {
    Response response;
    std::promise<void> finished;
    (calls_.*call)({}, request, &response, [&finished] { finished.set_value(); });
    finished.get_future().wait();
    return response;
  }
  static kvrpcpb::SplitRegionRequest SplitAt(const std::string& key) {
    kvrpcpb::SplitRegionRequest request;
    request.add_split_keys(key);
    request.mutable_context()->set_region_id(store::kFirstUserRegion.value());
    return request;
  }

  const ServingConfig config_{.cluster = node_->node().cluster().id};
  StoreService calls_{
      node_->node().store(), node_->node().txn(), config_,
      [](const store::RequestHeader& header, std::vector<std::string> keys, store::SplitDone done) {
        node_->node().splitter().Split(header, std::move(keys), std::move(done));
      }};
};

// client-go's SplitRegions assumes that the last region is the original one.
TEST_F(StoreServiceTest, ASplitReturnsAllResultingRegions) {
  std::string before;  // The start key of the last region.
  for (const bool is_raw : {false, true}) {
    const std::string key = is_raw ? "!2" : "!1";
    kvrpcpb::SplitRegionRequest request = SplitAt(key);
    request.set_is_raw_kv(is_raw);
    const auto response = CallStore(&StoreService::SplitRegion, request);
    EXPECT_FALSE(response.has_region_error()) << response.DebugString();
    ASSERT_THAT(response.regions(), SizeIs(2));
    const std::string boundary = is_raw ? key : codec::EncodeMemcomparable(key);
    EXPECT_EQ(response.regions(0).start_key(), before);
    EXPECT_EQ(response.regions(0).end_key(), boundary);
    EXPECT_EQ(response.regions(1).start_key(), boundary);
    EXPECT_EQ(response.regions(1).id(), store::kFirstUserRegion.value());
    EXPECT_THAT(response.regions(1).peers(), SizeIs(1));
    EXPECT_EQ(response.left().id(), response.regions(0).id());
    EXPECT_EQ(response.right().id(), response.regions(1).id());
    const auto again = CallStore(&StoreService::SplitRegion, request);
    EXPECT_THAT(again.regions(), SizeIs(1)) << "the region already starts at that key";
    before = boundary;
  }
  const auto outside = CallStore(&StoreService::SplitRegion, SplitAt(" "));
  EXPECT_TRUE(outside.region_error().has_key_not_in_region()) << outside.DebugString();
}

TEST_F(StoreServiceTest, ASplitWithStaleRoutingGetsARegionError) {
  kvrpcpb::SplitRegionRequest request = SplitAt(Key("k"));
  request.mutable_context()->mutable_region_epoch()->set_version(4711);
  EXPECT_TRUE(CallStore(&StoreService::SplitRegion, request).region_error().has_epoch_not_match());
  request = SplitAt(Key("k"));
  request.mutable_context()->set_region_id(4711);
  EXPECT_TRUE(CallStore(&StoreService::SplitRegion, request).region_error().has_region_not_found());
  request.mutable_context()->set_cluster_id(4711);
  EXPECT_THAT(CallStore(&StoreService::SplitRegion, request).region_error().message(),
              HasSubstr("4711"));
}

// client-go polls every store every two seconds, and uses the lowest result as its safe timestamp
// for stale reads.
TEST_F(StoreServiceTest, StaleReadsAreServedUpToTheSafeTs) {
  const std::string key = Key("k");
  std::uint64_t safe = 0;
  while (
      (safe = CallStore(&StoreService::GetStoreSafeTs, kvrpcpb::StoreSafeTSRequest()).safe_ts()) ==
      0) {
    std::this_thread::yield();
  }
  kvrpcpb::GetRequest get;
  get.set_key(key);
  get.set_version(safe);
  get.mutable_context()->set_stale_read(true);
  EXPECT_TRUE(Call(&TxnService::Get, get).not_found());
  kvrpcpb::StoreSafeTSRequest some;
  some.mutable_key_range()->set_start_key(key);
  some.mutable_key_range()->set_end_key(key + "x");
  EXPECT_GE(CallStore(&StoreService::GetStoreSafeTs, some).safe_ts(), safe);
}

// client-go reads from other replicas at a score of 80 and above.
TEST(SlowScore, RisesWithTheLogWriteWait) {
  EXPECT_EQ(StoreService::SlowScoreOf(Duration()), 1);
  EXPECT_EQ(StoreService::SlowScoreOf(Milliseconds(99)), 1);
  EXPECT_EQ(StoreService::SlowScoreOf(Milliseconds(100)), 10);
  EXPECT_EQ(StoreService::SlowScoreOf(Milliseconds(800)), 80);
  EXPECT_EQ(StoreService::SlowScoreOf(Seconds(60)), 100);
}

TEST_F(StoreServiceTest, AStoreReportsItsHealth) {
  const auto response =
      CallStore(&StoreService::GetHealthFeedback, kvrpcpb::GetHealthFeedbackRequest());
  EXPECT_EQ(response.health_feedback().store_id(), node_->node().store().id().value());
  EXPECT_GE(response.health_feedback().slow_score(), 1);
  EXPECT_GT(response.health_feedback().feedback_seq_no(), 0u);
}

}  // namespace
}  // namespace rutile::rpc
