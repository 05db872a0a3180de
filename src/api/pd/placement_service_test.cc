#include "api/pd/placement_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "api/testing/placement_testing.h"
#include "client/routing/members_request.h"
#include "proto/etcd.pb.h"
#include "proto/meta_storagepb.pb.h"
#include "proto/pdpb.pb.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::SizeIs;

class PlacementServiceTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { rig_ = new OneNode(); }
  static void TearDownTestSuite() {
    delete rig_;
    rig_ = nullptr;
  }

  template <class Response, class Request>
  static Response Call(const std::string& method, Request request = {}) {
    return rig_->server.Call<Response>("/pdpb.PD/" + method, std::move(request));
  }
  template <class Response, class Request>
  static Status Refusal(const std::string& method, Request request = {}) {
    return rig_->server.Refusal<Response>("/pdpb.PD/" + method, std::move(request));
  }

  static OneNode* rig_;
};
OneNode* PlacementServiceTest::rig_ = nullptr;

TEST_F(PlacementServiceTest, TheLeaderEqualsAMemberInEveryField) {
  const auto response = Call<pdpb::GetMembersResponse, pdpb::GetMembersRequest>("GetMembers");
  ASSERT_THAT(response.members(), SizeIs(1));
  const pdpb::Member& member = response.members(0);
  EXPECT_EQ(member.name(), "n1");
  EXPECT_NE(member.member_id(), 0u);
  EXPECT_EQ(member.binary_version(), std::string("v").append(node::kReportedVersion));
  EXPECT_THAT(member.client_urls(), ElementsAre("http://127.0.0.1:20160"));
  EXPECT_EQ(response.leader().SerializeAsString(), member.SerializeAsString());
  EXPECT_EQ(response.etcd_leader().SerializeAsString(), member.SerializeAsString());
}

TEST_F(PlacementServiceTest, TheClusterIsAlreadyBootstrapped) {
  EXPECT_THAT((Call<pdpb::GetClusterInfoResponse, pdpb::GetClusterInfoRequest>("GetClusterInfo"))
                  .servicemodes(),
              ElementsAre(pdpb::PD_SVC_MODE));
  EXPECT_TRUE((Call<pdpb::IsBootstrappedResponse, pdpb::IsBootstrappedRequest>("IsBootstrapped"))
                  .bootstrapped());
  EXPECT_EQ(
      (Call<pdpb::BootstrapResponse, pdpb::BootstrapRequest>("Bootstrap")).header().error().type(),
      pdpb::ALREADY_BOOTSTRAPPED);
  const auto config =
      Call<pdpb::GetClusterConfigResponse, pdpb::GetClusterConfigRequest>("GetClusterConfig");
  EXPECT_EQ(config.cluster().id(), rig_->node.placement().cluster().value());
  EXPECT_EQ(config.cluster().max_peer_count(), 3u);  // The target, even with one node.
}

TEST_F(PlacementServiceTest, ARequestForAnotherClusterIsRejected) {
  const std::uint64_t ours = rig_->node.placement().cluster().value();
  pdpb::GetRegionRequest request;
  request.mutable_header()->set_cluster_id(ours);
  EXPECT_TRUE((Call<pdpb::GetRegionResponse>("GetRegion", request)).has_region());
  request.mutable_header()->set_cluster_id(ours + 1);
  const Status rejection = Refusal<pdpb::GetRegionResponse>("GetRegion", request);
  EXPECT_EQ(rejection.code(), Code::kFailedPrecondition);
  EXPECT_THAT(std::string(rejection.message()),
              HasSubstr("mismatch cluster id, need " + std::to_string(ours) + " but got " +
                        std::to_string(ours + 1)));
}

void ExpectTheRegion(const metapb::Region& region, const metapb::Peer& leader) {
  EXPECT_GE(region.id(), 2u);
  EXPECT_EQ(region.start_key(), "");
  EXPECT_EQ(region.end_key(), "");
  EXPECT_NE(region.region_epoch().conf_ver(), 0u);
  EXPECT_NE(region.region_epoch().version(), 0u);
  ASSERT_THAT(region.peers(), SizeIs(1));
  EXPECT_EQ(region.peers(0).SerializeAsString(), leader.SerializeAsString());
}

TEST_F(PlacementServiceTest, RoutesByKeyAndById) {
  pdpb::GetRegionRequest by_key;
  for (const char* key : {"", "k", "\xff\xff"}) {
    by_key.set_region_key(key);
    const auto found = Call<pdpb::GetRegionResponse>("GetRegion", by_key);
    ExpectTheRegion(found.region(), found.leader());
    EXPECT_THAT(found.down_peers(), SizeIs(0));
    pdpb::GetRegionByIDRequest by_id;
    by_id.set_region_id(found.region().id());
    const auto again = Call<pdpb::GetRegionResponse>("GetRegionByID", by_id);
    EXPECT_EQ(again.SerializeAsString(), found.SerializeAsString());
  }
}

TEST_F(PlacementServiceTest, AnUnknownRegionGivesAnEmptyResponse) {
  pdpb::GetRegionByIDRequest by_id;
  by_id.set_region_id(999);
  const auto unknown = Call<pdpb::GetRegionResponse>("GetRegionByID", by_id);
  EXPECT_FALSE(unknown.has_region());
  EXPECT_FALSE(unknown.has_leader());
  // The first region has no previous region.
  pdpb::GetRegionRequest by_key;
  by_key.set_region_key("k");
  EXPECT_FALSE((Call<pdpb::GetRegionResponse>("GetPrevRegion", by_key)).has_region());
  // Placement's own Raft group is not a data region.
  by_id.set_region_id(store::kPlacementRegion.value());
  EXPECT_FALSE((Call<pdpb::GetRegionResponse>("GetRegionByID", by_id)).has_region());
}

// Clients built since 2026 find regions only through QueryRegion.
TEST_F(PlacementServiceTest, ManyRoutesAreFoundInOneMessage) {
  const auto one = Call<pdpb::GetRegionResponse, pdpb::GetRegionRequest>("GetRegion");
  const std::uint64_t id = one.region().id();
  StreamClient<pdpb::QueryRegionResponse> stream(*rig_->server.channel, "/pdpb.PD/QueryRegion");
  pdpb::QueryRegionRequest request;
  request.mutable_header()->set_cluster_id(rig_->node.placement().cluster().value());
  request.set_need_buckets(true);
  for (const char* key : {"", "k", "\xff"}) request.add_keys(key);
  request.add_prev_keys("k");  // The first region has no previous region.
  request.add_ids(id);
  request.add_ids(999);
  stream.Send(request);
  const pdpb::QueryRegionResponse all = stream.Take();
  EXPECT_EQ(all.header().cluster_id(), rig_->node.placement().cluster().value());
  EXPECT_THAT(all.key_id_map(), ElementsAre(id, id, id));
  EXPECT_THAT(all.prev_key_id_map(), ElementsAre(0));
  ASSERT_THAT(all.regions_by_id(), SizeIs(1));
  ExpectTheRegion(all.regions_by_id().at(id).region(), all.regions_by_id().at(id).leader());

  // Each request gets its own response, and the last one is sent before the stream ends.
  pdpb::QueryRegionRequest by_id;
  by_id.add_ids(id);
  stream.Send(by_id);
  stream.Send(pdpb::QueryRegionRequest());
  stream.HalfClose();
  EXPECT_THAT(stream.Take().regions_by_id(), SizeIs(1));
  EXPECT_THAT(stream.Take().regions_by_id(), SizeIs(0));
  EXPECT_TRUE(stream.TakeEnd().ok());
}

TEST_F(PlacementServiceTest, AQueryRegionStreamForAnotherClusterEnds) {
  StreamClient<pdpb::QueryRegionResponse> stream(*rig_->server.channel, "/pdpb.PD/QueryRegion");
  pdpb::QueryRegionRequest request;
  request.mutable_header()->set_cluster_id(rig_->node.placement().cluster().value() + 1);
  stream.Send(request);
  EXPECT_THAT(std::string(stream.TakeEnd().message()), HasSubstr("mismatch cluster id"));
}

// At every start, client-go requests the resource control settings and waits for the response.
TEST_F(PlacementServiceTest, EtcdKeysAreReadableThroughMetaStorage) {
  for (const char* key : {"meta/a", "meta/b", "meta/c"}) {
    etcdserverpb::PutRequest put;
    put.set_key(key);
    put.set_value(std::string("value of ") + key);
    etcdserverpb::PutResponse response;
    ASSERT_TRUE(CallAndWait(*rig_->server.channel, "/etcdserverpb.KV/Put", put, &response).ok());
  }
  const auto get = [](const char* key, const char* end, std::int64_t limit) {
    meta_storagepb::GetRequest request;
    request.set_key(key);
    request.set_range_end(end);
    request.set_limit(limit);
    return rig_->server.Call<meta_storagepb::GetResponse>("/meta_storagepb.MetaStorage/Get",
                                                          request);
  };
  const auto one = get("meta/b", "", 0);
  ASSERT_THAT(one.kvs(), SizeIs(1));
  EXPECT_EQ(one.kvs(0).value(), "value of meta/b");
  EXPECT_EQ(one.count(), 1);
  EXPECT_THAT(get("resource_group/controller", "", 0).kvs(), SizeIs(0));
  const auto some = get("meta/", "meta0", 2);
  EXPECT_THAT(some.kvs(), SizeIs(2));
  EXPECT_EQ(some.count(), 3);
  EXPECT_TRUE(some.more());
}

TEST_F(PlacementServiceTest, ScansAnswerForOldAndNewClients) {
  pdpb::ScanRegionsRequest request;
  request.set_start_key("a");
  request.set_end_key("b");
  request.set_limit(10);
  const auto response = Call<pdpb::ScanRegionsResponse>("ScanRegions", request);
  ASSERT_THAT(response.regions(), SizeIs(1));
  ExpectTheRegion(response.regions(0).region(), response.regions(0).leader());
  ASSERT_THAT(response.region_metas(), SizeIs(1));
  ASSERT_THAT(response.leaders(), SizeIs(1));
  ExpectTheRegion(response.region_metas(0), response.leaders(0));

  request.set_start_key("c");
  EXPECT_EQ(Refusal<pdpb::ScanRegionsResponse>("ScanRegions", request).code(),
            Code::kInvalidArgument);
}

TEST_F(PlacementServiceTest, ARegionThatOverlapsTwoRangesIsReturnedOnce) {
  pdpb::BatchScanRegionsRequest request;
  for (const auto& [start, end] :
       std::vector<std::pair<std::string, std::string>>{{"a", "b"}, {"c", "d"}, {"e", ""}}) {
    pdpb::KeyRange* range = request.add_ranges();
    range->set_start_key(start);
    range->set_end_key(end);
  }
  request.set_contain_all_key_range(true);
  for (const int limit : {0, 1, 2, 10}) {
    request.set_limit(limit);
    const auto response = Call<pdpb::BatchScanRegionsResponse>("BatchScanRegions", request);
    ASSERT_THAT(response.regions(), SizeIs(1)) << limit;
    EXPECT_FALSE(response.header().has_error()) << response.header().error().message();
  }
  request.mutable_ranges(0)->set_end_key("A");
  EXPECT_EQ(Refusal<pdpb::BatchScanRegionsResponse>("BatchScanRegions", request).code(),
            Code::kInvalidArgument);
}

TEST_F(PlacementServiceTest, StoresReportTheirAddressAndState) {
  const auto all = Call<pdpb::GetAllStoresResponse, pdpb::GetAllStoresRequest>("GetAllStores");
  ASSERT_THAT(all.stores(), SizeIs(1));
  pdpb::GetStoreRequest request;
  request.set_store_id(all.stores(0).id());
  const metapb::Store store = Call<pdpb::GetStoreResponse>("GetStore", request).store();
  EXPECT_EQ(store.id(), all.stores(0).id());
  EXPECT_EQ(store.address(), "127.0.0.1:20160");
  EXPECT_EQ(store.state(), metapb::Up);
  EXPECT_EQ(store.node_state(), metapb::Serving);
  EXPECT_EQ(store.version(), node::kReportedVersion);
  // The last heartbeat is recent and is given in nanoseconds.
  const auto now_ns = static_cast<std::int64_t>(rig_->node.clock().WallMillis()) * 1'000'000;
  EXPECT_NEAR(static_cast<double>(store.last_heartbeat()), static_cast<double>(now_ns), 600e9);
}

TEST_F(PlacementServiceTest, AStoreComesWithItsStatistics) {
  pdpb::GetStoreRequest request;
  request.set_store_id(rig_->node.placement().self().value());
  EXPECT_EQ(Call<pdpb::GetStoreResponse>("GetStore", request).stats().store_id(),
            request.store_id());
}

TEST_F(PlacementServiceTest, AllocIdReturnsTheLastOfUniqueIds) {
  pdpb::AllocIDRequest request;
  const std::uint64_t first = Call<pdpb::AllocIDResponse>("AllocID", request).id();
  request.set_count(10);
  const auto ten = Call<pdpb::AllocIDResponse>("AllocID", request);
  EXPECT_EQ(ten.id(), first + 10);
  EXPECT_EQ(ten.count(), 10u);
  request.set_count(0);
  EXPECT_EQ(Call<pdpb::AllocIDResponse>("AllocID", request).id(), first + 11);
}

TEST_F(PlacementServiceTest, TimestampsIncreaseAcrossStreams) {
  std::uint64_t last = 0;
  for (int stream = 0; stream < 2; ++stream) {
    TsoClient client(*rig_->server.channel);
    const std::vector<std::uint32_t> counts = {1, 1, 10, 1000, 1};
    for (const std::uint32_t count : counts) client.Ask(count);
    for (const std::uint32_t count : counts) {
      const pdpb::TsoResponse response = client.Take();
      EXPECT_EQ(response.header().cluster_id(), rig_->node.placement().cluster().value());
      EXPECT_EQ(response.count(), count);
      const std::uint64_t end =
          (static_cast<std::uint64_t>(response.timestamp().physical()) << 18) +
          static_cast<std::uint64_t>(response.timestamp().logical());
      EXPECT_GT(end - count + 1, last);
      last = end;
    }
    client.HalfClose();
    EXPECT_TRUE(client.TakeEnd().ok());
  }
  const auto min = Call<pdpb::GetMinTSResponse, pdpb::GetMinTSRequest>("GetMinTS").timestamp();
  EXPECT_GT((static_cast<std::uint64_t>(min.physical()) << 18) +
                static_cast<std::uint64_t>(min.logical()),
            last);
}

TEST_F(PlacementServiceTest, ARequestForNoTimestampEndsTheStream) {
  TsoClient client(*rig_->server.channel);
  client.Ask(0);
  EXPECT_EQ(client.TakeEnd().code(), Code::kInvalidArgument);
}

// Only one of three members runs, so there is no leader.
TEST(PlacementWithoutLeader, AnswersWhatItKnowsAndNamesNoLeader) {
  const auto spec = node::ClusterSpec::Parse("n1=a:1,n2=b:1,n3=c:1", "t").value();
  LocalNet net;
  TestNode node(spec, "n2", net);
  PlacementServer server(node);

  const auto members =
      server.Call<pdpb::GetMembersResponse>("/pdpb.PD/GetMembers", client::OwnMembersRequest());
  EXPECT_THAT(members.members(), SizeIs(3));
  EXPECT_TRUE(members.header().has_error());
  EXPECT_FALSE(members.has_leader());
  EXPECT_FALSE(members.has_etcd_leader());

  const auto region =
      server.Call<pdpb::GetRegionResponse>("/pdpb.PD/GetRegion", pdpb::GetRegionRequest());
  EXPECT_THAT(region.region().peers(), SizeIs(3));
  EXPECT_FALSE(region.has_leader());
  EXPECT_THAT((server.Call<pdpb::GetAllStoresResponse>("/pdpb.PD/GetAllStores",
                                                       pdpb::GetAllStoresRequest()))
                  .stores(),
              SizeIs(3));

  const auto expect_not_leader = [](const Status& status) {
    EXPECT_EQ(status.code(), Code::kUnavailable);
    EXPECT_THAT(std::string(status.message()), HasSubstr("not leader"));
  };
  TsoClient tso(*server.channel);
  tso.Ask(1);
  expect_not_leader(tso.TakeEnd());
  // The Python client would panic at a response without a leader.
  expect_not_leader(
      server.Refusal<pdpb::GetMembersResponse>("/pdpb.PD/GetMembers", pdpb::GetMembersRequest()));
  expect_not_leader(
      server.Refusal<pdpb::AllocIDResponse>("/pdpb.PD/AllocID", pdpb::AllocIDRequest()));
  expect_not_leader(server.Refusal<pdpb::GetGCSafePointResponse>("/pdpb.PD/GetGCSafePoint",
                                                                 pdpb::GetGCSafePointRequest()));
}

TEST(PlacementWithoutLeader, FailsEveryFourthLookupSoThatClientsTryOtherMembers) {
  const auto spec = node::ClusterSpec::Parse("n1=a:1,n2=b:1,n3=c:1", "t").value();
  LocalNet net;
  TestNode node(spec, "n2", net);
  PlacementServer server(node);
  // All requests and responses have their header in the same field.
  using Response = pdpb::SetExternalTimestampResponse;
  const pdpb::GetMembersRequest foreign;
  for (const std::string name :
       {"GetRegion", "GetPrevRegion", "GetRegionByID", "ScanRegions", "BatchScanRegions"}) {
    SCOPED_TRACE(name);
    const std::string method = "/pdpb.PD/" + name;
    for (int i = 0; i < 3; ++i) server.Call<Response>(method, foreign);
    for (int i = 0; i < 4; ++i) server.Call<Response>(method, client::OwnMembersRequest());
    const Status status = server.Refusal<Response>(method, foreign);
    EXPECT_EQ(status.code(), Code::kUnavailable);
    EXPECT_THAT(std::string(status.message()), HasSubstr("not leader"));
  }
  StreamClient<pdpb::QueryRegionResponse> stream(*server.channel, "/pdpb.PD/QueryRegion");
  for (int i = 0; i < 4; ++i) stream.Send(pdpb::QueryRegionRequest());
  for (int i = 0; i < 3; ++i) stream.Take();
  EXPECT_EQ(stream.TakeEnd().code(), Code::kUnavailable);
}

TEST(PlacementWithoutLeader, AnswersEveryLookupOfARegionThatItHearsFrom) {
  const auto spec = node::ClusterSpec::Parse("n1=a:1,n2=b:1,n3=c:1", "t", /*replicas=*/1).value();
  LocalNet net;
  TestNode node(spec, "n1", net);
  PlacementServer server(node);
  node.AwaitFirstRoute();
  ASSERT_FALSE(node.placement().Leader());
  for (int i = 0; i < 8; ++i) {
    EXPECT_TRUE(server.Call<pdpb::GetRegionResponse>("/pdpb.PD/GetRegion", pdpb::GetRegionRequest())
                    .has_leader());
  }
}

TEST(PlacementFollower, ServesLinearizableReadsAndRedirectsTsoRequests) {
  const auto spec = node::ClusterSpec::Parse("n1=a:1,n2=b:1", "t").value();
  LocalNet net;
  TestNode one(spec, "n1", net);
  TestNode two(spec, "n2", net);
  one.AwaitLeaders();
  two.AwaitLeaders();
  TestNode& leader = one.placement().IsLeader() ? one : two;
  TestNode& follower = &leader == &one ? two : one;
  PlacementServer leader_server(leader);
  PlacementServer server(follower);

  const auto members =
      server.Call<pdpb::GetMembersResponse>("/pdpb.PD/GetMembers", pdpb::GetMembersRequest());
  EXPECT_EQ(members.leader().member_id(), leader.placement().self().value());
  TsoClient tso(*server.channel);
  tso.Ask(1);
  EXPECT_THAT(tso.TakeEnd().ToString(),
              AllOf(HasSubstr("not leader"), HasSubstr(members.leader().name())));

  for (std::uint64_t point = 1; point <= 20; ++point) {
    pdpb::UpdateGCSafePointRequest raise;
    raise.set_safe_point(point);
    leader_server.Call<pdpb::UpdateGCSafePointResponse>("/pdpb.PD/UpdateGCSafePoint", raise);
    EXPECT_EQ(server
                  .Call<pdpb::GetGCSafePointResponse>("/pdpb.PD/GetGCSafePoint",
                                                      pdpb::GetGCSafePointRequest())
                  .safe_point(),
              point);
  }
}

// Each new leader allocates timestamps above its predecessor's bound, which is ahead of the wall
// clock.
TEST(PlacementTime, DoesNotJumpAheadAfterRapidLeaderChanges) {
  const auto spec = node::ClusterSpec::Parse("n1=a:1,n2=b:1", "t").value();
  LocalNet net;
  TestNode one(spec, "n1", net);
  TestNode two(spec, "n2", net);
  one.AwaitLeaders();
  two.AwaitLeaders();
  const auto lead = [](TestNode& next, TestNode& last) {
    const PeerId peer = next.node().store().GetLeaseState(store::kPlacementRegion)->self;
    Inbox<bool> granted;
    do {
      last.node().store().TransferLeadership(store::kPlacementRegion, peer);
      next.AwaitLeaders();
      next.placement().tso().GetTimestamps(
          1, [&](const Result<placement::Timestamp>& result) { granted.Put(result.ok()); });
    } while (!granted.Take());
  };
  for (int i = 0; i < 3; ++i) {
    lead(one, two);
    lead(two, one);
  }
  for (const TestNode* node : {&one, &two}) {
    EXPECT_LT(node->cluster_clock().WallMillis(), node->clock().WallMillis() + 1000);
  }
}

}  // namespace
}  // namespace rutile::rpc
