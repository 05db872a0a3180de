#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "api/admin/services.h"
#include "api/pd/placement_service.h"
#include "api/pd_http/pd_api.h"
#include "api/testing/node_testing.h"
#include "api/tikv/store_service.h"
#include "proto/pdpb.pb.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

using ::testing::Contains;
using ::testing::SizeIs;

// Runs a node that reaches its own regions through its port, as it would reach those of other
// nodes.
class SplitCallsTest : public ::testing::Test {
 protected:
  SplitCallsTest() {
    node_.AwaitLeaders();
    Methods methods;
    RegisterPlacementService(node_.placement(), node_.clock(), &methods);
    store_.Register(&methods);
    client::RawClientOptions options{.endpoints = {"any"}, .timeout = Seconds(60)};
    RegisterSplitCalls(
        node_.placement(),
        std::make_shared<client::RegionAdminClient>(
            options, [this](const std::string&) { return NewChannel(LocalAddress(*server_)); },
            node_.clock(), executor_),
        &methods);
    server_ = StartLocal(std::move(methods));
    channel_ = NewChannel(LocalAddress(*server_));
  }
  ~SplitCallsTest() override {
    channel_.reset();
    server_->Stop(Seconds(60));
    executor_.Shutdown();
  }

  template <class Response, class Request>
  Response Call(const std::string& name, const Request& request) {
    Response response;
    const Status status = CallAndWait(*channel_, "/pdpb.PD/" + name, request, &response);
    EXPECT_TRUE(status.ok()) << name << ": " << status.ToString();
    return response;
  }
  std::string StartKeyOf(std::uint64_t region) {
    pdpb::GetRegionByIDRequest request;
    request.set_region_id(region);
    return Call<pdpb::GetRegionResponse>("GetRegionByID", request).region().start_key();
  }

  LocalNet net_;
  TestNode node_{node::ClusterSpec::Single("n1", "127.0.0.1:20160", "t"), "n1", net_};
  posix::ThreadExecutor executor_{"calls"};
  StoreService store_{node_.node().store(),
                      node_.node().txn(),
                      {.cluster = node_.node().cluster().id},
                      [this](const store::RequestHeader& header, std::vector<std::string> keys,
                             store::SplitDone done) {
                        node_.node().splitter().Split(header, std::move(keys), std::move(done));
                      }};
  std::unique_ptr<Server> server_;
  std::unique_ptr<transport::Channel> channel_;
};

TEST_F(SplitCallsTest, RegionsStartAtTheSplitKeys) {
  pdpb::SplitRegionsRequest request;
  for (const char* key : {"m", "c", "x", "c"}) request.add_split_keys(key);
  const auto response = Call<pdpb::SplitRegionsResponse>("SplitRegions", request);
  EXPECT_FALSE(response.header().has_error()) << response.DebugString();
  EXPECT_EQ(response.finished_percentage(), 100u);
  ASSERT_THAT(response.regions_id(), SizeIs(3));
  EXPECT_EQ(StartKeyOf(response.regions_id(0)), "c");
  EXPECT_EQ(StartKeyOf(response.regions_id(1)), "m");
  EXPECT_EQ(StartKeyOf(response.regions_id(2)), "x");
  const auto again = Call<pdpb::SplitRegionsResponse>("SplitRegions", request);
  EXPECT_EQ(again.finished_percentage(), 100u) << "the regions already start at these keys";
  EXPECT_THAT(again.regions_id(), SizeIs(3));
}

TEST_F(SplitCallsTest, BothSidesOfASplitKeyHaveCurrentRoutesWhenTheCallReturns) {
  for (char letter = 'a'; letter <= 'j'; ++letter) {
    const std::string key(1, letter);
    pdpb::SplitRegionsRequest request;
    request.add_split_keys(key);
    Call<pdpb::SplitRegionsResponse>("SplitRegions", request);
    const auto left = node_.placement().regions().FindRouteBefore(key);
    const auto right = node_.placement().regions().FindRoute(key);
    ASSERT_TRUE(left && right);
    EXPECT_EQ(right->region.start_key, key);
    EXPECT_NE(left->region.id, right->region.id);
    EXPECT_EQ(left->region.epoch.version, right->region.epoch.version);
  }
}

// This is more keys than one split command in the Raft log can hold.
TEST_F(SplitCallsTest, OneRequestCreatesThousandsOfRegions) {
  constexpr int kMany = 2000;
  pdpb::SplitRegionsRequest request;
  for (int i = 0; i < kMany; ++i) request.add_split_keys("t" + std::to_string(i));
  const auto response = Call<pdpb::SplitRegionsResponse>("SplitRegions", request);
  EXPECT_FALSE(response.header().has_error()) << response.header().DebugString();
  EXPECT_EQ(response.finished_percentage(), 100u);
  EXPECT_THAT(response.regions_id(), SizeIs(kMany));
}

TEST_F(SplitCallsTest, InvalidSplitKeysAreReported) {
  pdpb::SplitRegionsRequest request;
  request.add_split_keys("");
  const auto none = Call<pdpb::SplitRegionsResponse>("SplitRegions", request);
  EXPECT_EQ(none.finished_percentage(), 0u);
  EXPECT_TRUE(none.header().has_error());
  request.add_split_keys("k");
  const auto one = Call<pdpb::SplitRegionsResponse>("SplitRegions", request);
  EXPECT_EQ(one.finished_percentage(), 50u);
  EXPECT_FALSE(one.header().has_error()) << one.DebugString();
}

TEST_F(SplitCallsTest, ScatterLeavesNoRunningOperator) {
  pdpb::SplitAndScatterRegionsRequest split;
  split.add_split_keys("m");
  const auto split_response =
      Call<pdpb::SplitAndScatterRegionsResponse>("SplitAndScatterRegions", split);
  EXPECT_EQ(split_response.split_finished_percentage(), 100u);
  EXPECT_EQ(split_response.scatter_finished_percentage(), 100u);
  ASSERT_THAT(split_response.regions_id(), SizeIs(1));
  pdpb::ScatterRegionRequest scatter;
  scatter.add_regions_id(split_response.regions_id(0));
  scatter.add_regions_id(4711);
  const auto response = Call<pdpb::ScatterRegionResponse>("ScatterRegion", scatter);
  EXPECT_EQ(response.finished_percentage(), 50u);
  EXPECT_THAT(response.failed_regions_id(), Contains(4711));
  pdpb::GetOperatorRequest query;
  query.set_region_id(split_response.regions_id(0));
  const auto after = Call<pdpb::GetOperatorResponse>("GetOperator", query);
  EXPECT_NE(after.status(), pdpb::RUNNING);
  EXPECT_FALSE(after.header().has_error());
  query.set_region_id(4711);
  const auto unknown = Call<pdpb::GetOperatorResponse>("GetOperator", query);
  EXPECT_EQ(unknown.header().error().type(), pdpb::REGION_NOT_FOUND);
}

TEST_F(SplitCallsTest, AMoveInProgressIsARunningOperator) {
  const RegionId region = node_.placement().regions().FindRoute("")->region.id;
  // Moves need a higher cluster version, which the unresponsive store below would hold back.
  const placement::RaiseClusterVersion raise{placement::cluster_version::kMoves};
  ASSERT_TRUE(AwaitCommand(node_.placement(), raise).ok());
  // The balancer ends a move once it has seen that the region no longer needs it. This one stays,
  // because the store that is to get the replica is a member but never answers.
  const placement::StoreInfo other{.id = StoreId(2), .name = "n2", .address = "127.0.0.1:20161"};
  ASSERT_TRUE(AwaitCommand(node_.placement(), placement::PutStore{other}).ok());
  const placement::Move move{.from = StoreId(1), .to = other.id};
  ASSERT_TRUE(AwaitCommand(node_.placement(), placement::BeginMove{region, move}).ok());
  pdpb::GetOperatorRequest query;
  query.set_region_id(region.value());
  const auto response = Call<pdpb::GetOperatorResponse>("GetOperator", query);
  EXPECT_EQ(response.status(), pdpb::RUNNING);
  EXPECT_EQ(response.desc(), "move-peer");
}

}  // namespace
}  // namespace rutile::rpc
