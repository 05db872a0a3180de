// The calls that are about a store or its regions.

#include "rpc/services/tikv/store_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <string>
#include <thread>

#include "codec/memcomparable.h"
#include "rpc/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;

class StoreServiceTest : public TxnServiceFixture {
 protected:
  template <class Request, class Response>
  Response Ask(void (StoreService::*call)(const Request&, Response*, StoreService::Finished),
               const Request& request) {
    Response response;
    std::promise<void> finished;
    (calls_.*call)(request, &response, [&finished] { finished.set_value(); });
    finished.get_future().wait();
    return response;
  }
  static kvrpcpb::SplitRegionRequest SplitAt(const std::string& key) {
    kvrpcpb::SplitRegionRequest request;
    request.add_split_keys(key);
    request.mutable_context()->set_region_id(store::kFirstUserRegion.value());
    return request;
  }

  const Served served_{.cluster = node_->node().cluster().id};
  StoreService calls_{
      node_->node().store(), node_->node().txn(), served_,
      [](const store::RequestHeader& header, std::vector<std::string> keys, store::SplitDone done) {
        node_->node().splitter().Split(header, std::move(keys), std::move(done));
      }};
};

// client-go's SplitRegions takes the last region for the one that was there before.
TEST_F(StoreServiceTest, ASplitIsAnsweredWithAllParts) {
  std::string before;  // Where the last part begins.
  for (const bool is_raw : {false, true}) {
    const std::string key = is_raw ? "!2" : "!1";
    kvrpcpb::SplitRegionRequest request = SplitAt(key);
    request.set_is_raw_kv(is_raw);
    const auto answer = Ask(&StoreService::SplitRegion, request);
    EXPECT_FALSE(answer.has_region_error()) << answer.DebugString();
    ASSERT_THAT(answer.regions(), SizeIs(2));
    const std::string border = is_raw ? key : codec::EncodeMemcomparable(key);
    EXPECT_EQ(answer.regions(0).start_key(), before);
    EXPECT_EQ(answer.regions(0).end_key(), border);
    EXPECT_EQ(answer.regions(1).start_key(), border);
    EXPECT_EQ(answer.regions(1).id(), store::kFirstUserRegion.value());
    EXPECT_THAT(answer.regions(1).peers(), SizeIs(1));
    const auto again = Ask(&StoreService::SplitRegion, request);
    EXPECT_THAT(again.regions(), SizeIs(1)) << "it begins there already";
    before = border;
  }
  const auto outside = Ask(&StoreService::SplitRegion, SplitAt(" "));
  EXPECT_TRUE(outside.region_error().has_key_not_in_region()) << outside.DebugString();
}

TEST_F(StoreServiceTest, WhoKnowsTheRegionWrongIsToldSoFirst) {
  kvrpcpb::SplitRegionRequest request = SplitAt(Key("k"));
  request.mutable_context()->mutable_region_epoch()->set_version(4711);
  EXPECT_TRUE(Ask(&StoreService::SplitRegion, request).region_error().has_epoch_not_match());
  request = SplitAt(Key("k"));
  request.mutable_context()->set_region_id(4711);
  EXPECT_TRUE(Ask(&StoreService::SplitRegion, request).region_error().has_region_not_found());
  request.mutable_context()->set_cluster_id(4711);
  EXPECT_THAT(Ask(&StoreService::SplitRegion, request).region_error().message(), HasSubstr("4711"));
}

// client-go asks every store every two seconds, and lets nobody read below the lowest answer.
TEST_F(StoreServiceTest, StaleReadsAreServedUpToWhatIsTold) {
  const std::string key = Key("k");
  std::uint64_t safe = 0;
  while ((safe = Ask(&StoreService::GetStoreSafeTs, kvrpcpb::StoreSafeTSRequest()).safe_ts()) ==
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
  EXPECT_GE(Ask(&StoreService::GetStoreSafeTs, some).safe_ts(), safe);
}

// client-go reads elsewhere from 80 on.
TEST(SlowScore, IsThatOfADiskThatStandsStill) {
  EXPECT_EQ(StoreService::SlowScoreOf(Duration()), 1);
  EXPECT_EQ(StoreService::SlowScoreOf(Milliseconds(99)), 1);
  EXPECT_EQ(StoreService::SlowScoreOf(Milliseconds(100)), 10);
  EXPECT_EQ(StoreService::SlowScoreOf(Milliseconds(800)), 80);
  EXPECT_EQ(StoreService::SlowScoreOf(Seconds(60)), 100);
}

TEST_F(StoreServiceTest, AStoreTellsHowItIs) {
  const auto answer = Ask(&StoreService::GetHealthFeedback, kvrpcpb::GetHealthFeedbackRequest());
  EXPECT_EQ(answer.health_feedback().store_id(), node_->node().store().id().value());
  EXPECT_GE(answer.health_feedback().slow_score(), 1);
  EXPECT_GT(answer.health_feedback().feedback_seq_no(), 0u);
}

}  // namespace
}  // namespace rutile::rpc
