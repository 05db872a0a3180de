#include "api/pd_http/pd_routes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "api/pd_http/pd_api.h"
#include "api/pd_http/store_progress.h"
#include "api/testing/node_testing.h"
#include "schedule/plan/affinity_groups.h"
#include "schedule/plan/scheduling_rules.h"
#include "status_port/http_status.h"
#include "transport/http/testing.h"

namespace rutile::rpc {
namespace {

using Json = nlohmann::json;
using ::testing::EndsWith;
using ::testing::HasSubstr;

// Runs a single node and sends HTTP requests to its status port.
class PdRoutesTest : public ::testing::Test {
 protected:
  explicit PdRoutesTest(bool is_encrypted = false) {
    node_.AwaitLeaders();
    server_ = HttpStatusServer::Start("127.0.0.1:0", node_.node(), [] { return true; }, nullptr,
                                      {.pd = {.is_encrypted = is_encrypted}})
                  .value();
  }
  TestHttpReply Send(const std::string& method, const std::string& path,
                     const std::string& body = "", const std::string& headers = "") {
    return TestHttpClient::Connect(server_->port())
        .Exchange(TestHttpClient::Request(method, "/pd/" + path, body, headers));
  }
  Json Get(const std::string& path, const std::string& body = "") {
    const TestHttpReply reply = Send("GET", path, body);
    EXPECT_EQ(reply.status, 200) << reply.body;
    return Json::parse(reply.body, nullptr, false);
  }

  LocalNet net_;
  TestNode node_{node::ClusterSpec::Single("n1", "127.0.0.1:20160", "t"), "n1", net_};
  std::unique_ptr<HttpStatusServer> server_;
};

TEST_F(PdRoutesTest, MembersAndTheirHealth) {
  EXPECT_EQ(Get("health")[0]["name"], "n1");
  const Json members = Get("api/v1/members");
  EXPECT_EQ(members["leader"]["client_urls"][0], "http://127.0.0.1:20160");
  EXPECT_EQ(members["members"].size(), 1u);
  EXPECT_EQ(Get("api/v1/leader")["name"], "n1");
}

TEST_F(PdRoutesTest, StoresAreListedWithTheirCounts) {
  const Json stores = Get("api/v1/stores");
  EXPECT_EQ(stores["count"], 1);
  const Json& store = stores["stores"][0];
  EXPECT_EQ(store["store"]["state_name"], "Up");
  EXPECT_EQ(store["store"]["address"], "127.0.0.1:20160");
  EXPECT_EQ(store["status"]["region_count"], 1);
  EXPECT_EQ(store["status"]["leader_count"], 1);
  EXPECT_EQ(Get("api/v1/stores?state=2")["count"], 0);
  EXPECT_EQ(Get("api/v1/store/1")["store"]["id"], 1);
  EXPECT_EQ(Send("GET", "api/v1/store/7").status, 404);
}

TEST_F(PdRoutesTest, RegionsByIdAndByKeysOfAnyBytes) {
  EXPECT_EQ(Get("api/v1/region/id/2")["id"], 2);
  EXPECT_EQ(Get("api/v1/region/key/a%00%0A%2Fb+c")["id"], 2);
  EXPECT_EQ(Get("api/v1/region/key/")["id"], 2);
  EXPECT_EQ(Send("GET", "api/v1/region/id/77").status, 404);
  EXPECT_EQ(Get("api/v1/regions/store/1?type=leader")["count"], 1);
  EXPECT_EQ(Get("api/v1/regions/store/1?type=follower")["count"], 0);
  EXPECT_EQ(Get("api/v1/regions")["count"], 1);
  EXPECT_EQ(Get("api/v1/regions/store/1")["regions"][0]["peers"][0]["role_name"], "Voter");
  EXPECT_EQ(Get("api/v1/regions/key?key=a&end_key=b&limit=1")["count"], 1);
  EXPECT_EQ(Get("api/v1/stats/region?start_key=&end_key=")["store_leader_count"]["1"], 1);
}

TEST_F(PdRoutesTest, ARangeWithAllItsVotersIsReplicated) {
  EXPECT_EQ(Get("api/v1/regions/replicated?startKey=61&endKey=62"), "REPLICATED");
  EXPECT_EQ(Send("GET", "api/v1/regions/replicated?startKey=zz").status, 400);
}

TEST_F(PdRoutesTest, StoresAndMembersDescribeTheirProcess) {
  EXPECT_FALSE(Get("api/v1/store/1")["status"].contains("start_ts"));
  node_.placement().heartbeats().SetProcessInfo(
      {.started_ms = 86'400'500, .commit = "1a2b", .config_address = "a:1", .disk_mib = 700});
  Json store;
  do {
    store = Get("api/v1/store/1");
  } while (store["store"]["git_hash"] != "1a2b");
  EXPECT_EQ(store["store"]["start_timestamp"], 86'400);
  EXPECT_EQ(store["store"]["status_address"], "a:1");
  EXPECT_EQ(store["status"]["start_ts"], "1970-01-02T00:00:00Z");
  EXPECT_EQ(store["status"]["capacity"], "700MiB");
  EXPECT_EQ(Get("api/v1/status")["start_timestamp"], 86'400);
  EXPECT_EQ(Get("api/v1/members")["members"][0]["git_hash"], "1a2b");
}

TEST_F(PdRoutesTest, TheHistoryOfHotRegionsChecksItsFilter) {
  const std::string route = "api/v1/hotspot/regions/history";
  const std::string filter = R"({"start_time":-5,"end_time":9,"region_ids":[2],)"
                             R"("is_leaders":[true,false],"hot_region_type":["read"]})";
  EXPECT_EQ(Get(route, filter)["history_hot_region"], Json::array());
  for (const char* body : {"[", "[]", R"({"end_time":"now"})", R"({"region_ids":[-1]})",
                           R"({"is_leaders":[1]})", R"({"hot_region_type":"read"})"}) {
    EXPECT_EQ(Send("GET", route, body).status, 400) << body;
  }
}

TEST_F(PdRoutesTest, UnsafeChangesAreRejectedWithAReason) {
  const auto removed = Send("DELETE", "api/v1/store/1");
  EXPECT_EQ(removed.status, 400);
  EXPECT_THAT(removed.body, HasSubstr("replicas"));
  const auto evicted =
      Send("POST", "api/v1/schedulers", R"({"name": "evict-leader-scheduler", "store_id": 1})");
  EXPECT_EQ(evicted.status, 400);
  EXPECT_EQ(Send("DELETE", "api/v1/schedulers/evict-leader-scheduler-1").status, 404);
  EXPECT_EQ(Send("DELETE", "api/v1/store/9").status, 404);
}

TEST_F(PdRoutesTest, ChangesFromBrowsersAreRejected) {
  const auto response =
      Send("POST", "api/v1/leader/transfer/n1", "", "Origin: http://example.org\r\n");
  EXPECT_EQ(response.status, 403);
}

TEST_F(PdRoutesTest, MalformedParametersAreRejected) {
  for (const std::string route : {"regions/key?limit=x",
                                  "regions/key?limit=1.5",
                                  "regions/key?key=6&format=hex",
                                  "regions/key?format=base64",
                                  "regions/key?key=%zz",
                                  "region/key/zz?format=hex",
                                  "region/id/0",
                                  "region/id/x",
                                  "region/id/99999999999999999999",
                                  "regions/store/-1",
                                  "regions/store/1?type=x",
                                  "store/x",
                                  "stores?state=3",
                                  "min-resolved-ts?scope=1,",
                                  "stores/check?state=x",
                                  "labels/stores?name=z.*",
                                  "regions/check/hist-size?bound=0",
                                  "regions/size?limit=x",
                                  "operators/x",
                                  "operators?kind=x",
                                  "schedulers?status=x",
                                  "hotspot/regions/read?store_id=x"}) {
    EXPECT_EQ(Send("GET", "api/v1/" + route).status, 400) << route;
  }
}

// TiDB treats a 404 as success.
TEST_F(PdRoutesTest, UnsupportedChangesFailWith400) {
  for (const std::string route : {"v1/config", "v1/config/rule", "v1/config/rule_group",
                                  "v1/config/schedule", "v1/schedulers", "v1/store/1/weight"}) {
    EXPECT_EQ(Send("POST", "api/" + route, "{}").status, 400) << route;
  }
  EXPECT_EQ(Send("DELETE", "api/v1/members/name/n1").status, 400);
  EXPECT_EQ(Send("DELETE", "api/v1/schedulers/balance-leader-scheduler").status, 400);
  EXPECT_EQ(Send("DELETE", "api/v1/config/rule/pd/default").status, 400);
  EXPECT_EQ(Send("GET", "api/v1/nothing").status, 404);
}

std::string PauseRule(const std::string& id, const std::string& end_key = "62") {
  return R"({"id":")" + id + R"(","labels":[{"key":"schedule","value":"deny","ttl":"1h"}],)" +
         R"("rule_type":"key-range","data":[{"start_key":"61","end_key":")" + end_key + R"("}]})";
}

TEST_F(PdRoutesTest, PausesAreKeptUntilTheyAreDeleted) {
  const std::string labels = "api/v1/config/region-label/";
  ASSERT_EQ(Send("POST", labels + "rule", PauseRule("a/b")).status, 200);
  ASSERT_EQ(Send("POST", labels + "rule", PauseRule("c")).status, 200);
  const Json found = Get(labels + "rules/ids", R"(["c", "unknown"])");
  ASSERT_EQ(found.size(), 1U);
  EXPECT_EQ(found[0]["data"][0]["end_key"], "62");
  const std::string patch = R"({"deletes":["c","unknown"],"sets":[)" + PauseRule("d") + "]}";
  ASSERT_EQ(Send("PATCH", labels + "rules", patch).status, 200);
  ASSERT_EQ(Send("DELETE", labels + "rule/a%2Fb").status, 200);
  const std::string long_key(2 * schedule::SchedulingRules::kMaxEncodedBytes, '7');
  EXPECT_EQ(Send("POST", labels + "rule", PauseRule("large", long_key)).status, 400);
  const Json left = Get(labels + "rules");
  ASSERT_EQ(left.size(), 1U);
  EXPECT_EQ(left[0]["id"], "d");
}

TEST_F(PdRoutesTest, ConcurrentPausesAreAllKept) {
  std::vector<TestHttpClient> clients;
  for (int i = 0; i < 8; ++i) {
    clients.push_back(TestHttpClient::Connect(server_->port()));
    clients.back().Send(TestHttpClient::Request("POST", "/pd/api/v1/config/region-label/rule",
                                                PauseRule(std::to_string(i))));
  }
  for (const TestHttpClient& client : clients) EXPECT_EQ(client.ReadReply().status, 200);
  EXPECT_EQ(Get("api/v1/config/region-label/rules").size(), clients.size());
}

TEST_F(PdRoutesTest, RuleGroupsAndTheMergeLimitAreKept) {
  ASSERT_EQ(Send("POST", "api/v1/config/rule_group", R"({"id":"tiflash","index":120})").status,
            200);
  EXPECT_EQ(Get("api/v1/config/rule_group/tiflash")["index"], 120);
  ASSERT_EQ(Send("DELETE", "api/v1/config/rule_group/tiflash").status, 200);
  EXPECT_EQ(Send("GET", "api/v1/config/rule_group/tiflash").status, 404);

  EXPECT_EQ(Get("api/v1/config/schedule")["merge-schedule-limit"], 256);
  ASSERT_EQ(Send("POST", "api/v1/config/schedule", R"({"merge-schedule-limit":0})").status, 200);
  EXPECT_EQ(Get("api/v1/config")["schedule"]["merge-schedule-limit"], 0);
}

// The keys are in base64: "YQ==" is "a", "YWI=" is "ab" and "YWJj" is "abc".
std::string AffinityGroupBody(const std::string& id, const std::string& start,
                              const std::string& end) {
  return R"({"affinity_groups":{")" + id + R"(":{"ranges":[{"start_key":")" + start +
         R"(","end_key":")" + end + R"("}]}}})";
}

TEST_F(PdRoutesTest, AffinityGroupsAreKeptUntilTheyAreDeleted) {
  const std::string groups = "api/v2/affinity-groups";
  EXPECT_EQ(Get(groups)["affinity_groups"], Json::object());
  ASSERT_EQ(Send("POST", groups, AffinityGroupBody("a", "YQ==", "YWI=")).status, 200);
  const std::string again = AffinityGroupBody("a", "YWI=", "YWJj");
  EXPECT_EQ(Send("POST", groups, again).status, 409);
  EXPECT_THAT(Send("POST", groups + "?skip_exist_check=true", again).body, HasSubstr("stable"));
  // The range is still free, because the existing group has not changed.
  ASSERT_EQ(Send("POST", groups, AffinityGroupBody("b", "YWI=", "YWJj")).status, 200);
  EXPECT_THAT(Send("POST", groups, AffinityGroupBody("c", "YWI=", "")).body, HasSubstr("overlap"));

  Json group = Get(groups + "/b");
  EXPECT_EQ(Get(groups + "?ids=b&ids=unknown")["affinity_groups"], (Json{{"b", group}}));
  EXPECT_EQ(group.erase("create_timestamp"), 1U);
  EXPECT_EQ(group, Json::parse(R"({"id":"b","phase":"stable","leader_store_id":1,
      "voter_store_ids":[1],"range_count":1,"region_count":1,"affinity_region_count":1})"));

  EXPECT_EQ(Send("DELETE", groups + "/a").status, 400);
  EXPECT_EQ(Send("DELETE", groups + "/unknown").status, 404);
  EXPECT_EQ(Get(groups)["affinity_groups"].size(), 2U);
  EXPECT_EQ(Send("DELETE", groups + "/a?force=true").status, 200);
  EXPECT_EQ(Send("GET", groups + "/a").status, 404);
  EXPECT_EQ(Send("POST", groups + "?delete", R"({"ids":["a","b"],"force":true})").status, 200);
  EXPECT_EQ(Get(groups)["affinity_groups"], Json::object());
}

TEST_F(PdRoutesTest, MalformedAffinityGroupsAreRejected) {
  const std::string groups = "api/v2/affinity-groups";
  for (const std::string& body :
       {std::string("{}"), std::string(R"({"affinity_groups":{"a":7}})"),
        std::string(R"({"affinity_groups":{"a":{"ranges":[{},{}]}}})"),
        AffinityGroupBody("a/b", "YQ==", "YWI="), AffinityGroupBody("a", "YWI=", "YQ=="),
        AffinityGroupBody("a", "YQ", ""), AffinityGroupBody("a", "Y===", ""),
        AffinityGroupBody("a", "YQ==YQ==", ""),
        AffinityGroupBody("a", std::string(2 * schedule::kMaxAffinityGroupsBytes, 'Y'), "")}) {
    EXPECT_EQ(Send("POST", groups, body).status, 400) << body.substr(0, 100);
  }
  EXPECT_EQ(Send("POST", groups + "?delete", "{}").status, 400);
  EXPECT_EQ(Send("PUT", groups + "/a", "{}").status, 400);
  EXPECT_EQ(Get(groups)["affinity_groups"], Json::object());
}

TEST_F(PdRoutesTest, AKeyspaceIsCreatedOnce) {
  const std::string body = R"({"name":"shop","config":{"owner":"sales"}})";
  const TestHttpReply created = Send("POST", "api/v2/keyspaces", body);
  ASSERT_EQ(created.status, 200) << created.body;
  const Json keyspace = Get("api/v2/keyspaces/shop");
  EXPECT_EQ(keyspace, Json::parse(created.body));
  EXPECT_EQ(keyspace["state"], "ENABLED");
  EXPECT_EQ(keyspace["config"]["owner"], "sales");
  EXPECT_THAT(Send("POST", "api/v2/keyspaces", body).body, HasSubstr("already exists"));
  EXPECT_EQ(Send("GET", "api/v2/keyspaces/other").status, 404);
}

TEST_F(PdRoutesTest, KeyspacesAreListedInPages) {
  ASSERT_EQ(Send("POST", "api/v2/keyspaces", R"({"name":"shop"})").status, 200);
  const Json shop = Get("api/v2/keyspaces/shop");
  EXPECT_EQ(Get("api/v2/keyspaces")["keyspaces"].size(), 2U);
  const Json first = Get("api/v2/keyspaces?limit=1");
  EXPECT_EQ(first["keyspaces"].size(), 1U);
  EXPECT_EQ(first["next_page_token"], shop["id"].dump());
  EXPECT_EQ(Get("api/v2/keyspaces?limit=1&page_token=" + shop["id"].dump()),
            (Json{{"keyspaces", Json::array({shop})}, {"next_page_token", ""}}));
  EXPECT_TRUE(Get("api/v2/keyspaces?page_token=999999")["keyspaces"].is_null());
  EXPECT_EQ(Send("GET", "api/v2/keyspaces?limit=x").status, 400);
  EXPECT_EQ(Send("GET", "api/v2/keyspaces?page_token=4294967296").status, 400);

  EXPECT_EQ(Get("api/v1/regions/keyspace/id/" + shop["id"].dump())["count"], 1);
  EXPECT_EQ(Send("GET", "api/v1/regions/keyspace/id/999999").status, 400);
  EXPECT_EQ(Send("GET", "api/v1/regions/keyspace/id/4294967296").status, 400);
}

TEST_F(PdRoutesTest, TheResourceControllerIsConfiguredWhereTidbReadsIt) {
  const auto send = [this](const std::string& method, const std::string& body) {
    return TestHttpClient::Connect(server_->port())
        .Exchange(TestHttpClient::Request(method, "/resource-manager/api/v1/config/controller",
                                          body, ""));
  };
  Json expected = Json::parse(send("GET", "").body);
  EXPECT_EQ(expected["ltb-max-wait-duration"], "30s");
  EXPECT_EQ(send("POST", R"({"ltb-max-wait-duration":"30m","read-base-cost":2})").body, "Success!");
  EXPECT_EQ(send("POST", R"({"ltb-token-rpc-max-delay":"1500ms"})").status, 200);
  for (const char* invalid :
       {R"({"ltb-max-wait-duration":30})", R"({"write-base-cost":-1})", R"({"read-base-cost":"1"})",
        R"({"enable-controller-trace-log":1})", R"({"request-unit":1})", "[]",
        R"({"read-base-cost":3,"unknown":1})"}) {
    EXPECT_EQ(send("POST", invalid).status, 400) << invalid;
  }
  expected["ltb-max-wait-duration"] = "30m0s";
  expected["ltb-token-rpc-max-delay"] = "1.5s";
  expected["request-unit"]["read-base-cost"] = 2;
  EXPECT_EQ(send("POST", expected.dump()).status, 200);
  EXPECT_EQ(Json::parse(send("GET", "").body), expected);
  EXPECT_EQ(Json::parse(node_.placement().View()->etcd.Get("resource_group/controller").value()),
            expected);
}

TEST_F(PdRoutesTest, AMalformedScatterOrProgressRequestIsRefused) {
  for (const char* body : {"{}", R"({"regions_id":["2"]})", R"({"start_key":"x","end_key":""})",
                           R"({"start_key":"62","end_key":"61"})"}) {
    EXPECT_EQ(Send("POST", "api/v1/regions/scatter", body).status, 400) << body;
  }
  EXPECT_EQ(Send("GET", "api/v1/stores/progress").status, 400);
  EXPECT_EQ(Send("GET", "api/v1/stores/progress?id=x").status, 400);
  EXPECT_EQ(Send("GET", "api/v1/stores/progress?action=removing").status, 404);
  EXPECT_THAT(Send("GET", "api/v1/unknown").body, HasSubstr("lists the supported routes"));
}

TEST(StoreProgress, FollowsTheSizesOfStores) {
  using placement::StoreState;
  StoreProgress progress;
  const auto update = [&progress](StoreState state, std::uint64_t mib, int second) {
    const schedule::ClusterInfo cluster{
        .stores = {{.info = {.id = StoreId(1)}, .state = state}, {.info = {.id = StoreId(2)}}},
        .totals = {{.mib = mib}, {.mib = 2000 - mib}},
        .has_all_keys = true};
    return progress.Update(cluster, Instant() + Seconds(second));
  };
  EXPECT_EQ(update(StoreState::kPreparing, 0, 0).at(0).seconds_left,
            std::numeric_limits<double>::max());
  const StoreProgress::Entry filling = update(StoreState::kPreparing, 250, 50).at(0);
  EXPECT_EQ(filling.fraction, 0.25);
  EXPECT_EQ(filling.mib_per_second, 5);
  EXPECT_EQ(filling.seconds_left, 150);

  EXPECT_EQ(update(StoreState::kDecommissioning, 800, 100).at(0).fraction, 0);
  const StoreProgress::Entry emptying = update(StoreState::kDecommissioning, 200, 160).at(0);
  EXPECT_EQ(emptying.fraction, 0.75);
  EXPECT_EQ(emptying.seconds_left, 20);

  // A decommission that is canceled and repeated starts over.
  EXPECT_TRUE(update(StoreState::kServing, 200, 170).empty());
  EXPECT_EQ(update(StoreState::kDecommissioning, 200, 180).at(0).fraction, 0);
}

TEST_F(PdRoutesTest, TheMinResolvedTsIsThatOfTheStores) {
  Json response;
  do {
    response = Get("api/v1/min-resolved-ts?scope=1,9");
  } while (response["min_resolved_ts"] == 0);
  EXPECT_LE(response["min_resolved_ts"].get<std::uint64_t>(),
            node_.node().txn().MinResolvedTs("", "").value());
  EXPECT_EQ(response["stores_min_resolved_ts"]["1"], response["min_resolved_ts"]);
  EXPECT_EQ(response["stores_min_resolved_ts"]["9"].get<std::uint64_t>(), UINT64_MAX);
  EXPECT_GE(Get("api/v1/min-resolved-ts/1")["min_resolved_ts"], response["min_resolved_ts"]);
  EXPECT_TRUE(Get("api/v1/min-resolved-ts")["stores_min_resolved_ts"].is_null());
}

// Nodes of earlier versions accept any bytes as their zone, and report them to the others.
TEST_F(PdRoutesTest, AZoneThatIsNotUtf8CanBeShown) {
  const placement::StoreInfo other{.id = StoreId(2), .name = "n2", .address = "127.0.0.1:20161"};
  ASSERT_TRUE(AwaitCommand(node_.placement(), placement::PutStore{other}).ok());
  node_.placement().heartbeats().OnReport(
      Encode(placement::StoreHeartbeat{.store = other.id, .labels = {{"zone", "z\xFCrich"}}}));
  const Json store = Get("api/v1/store/2");
  EXPECT_THAT(store["store"]["labels"][0]["value"].get<std::string>(), EndsWith("rich"));
  EXPECT_THAT(node_.node().DescribeCluster(), HasSubstr("rich"));
}

class EncryptedPdRoutesTest : public PdRoutesTest {
 protected:
  EncryptedPdRoutesTest() : PdRoutesTest(/*is_encrypted=*/true) {}
};

TEST_F(EncryptedPdRoutesTest, ChangesOverHttpAreRejected) {
  EXPECT_EQ(Send("DELETE", "api/v1/store/1").status, 403);
  EXPECT_EQ(Send("POST", "api/v1/config/region-label/rule", PauseRule("a")).status, 403);
  EXPECT_EQ(Get("api/v1/leader")["client_urls"][0], "https://127.0.0.1:20160");
}

}  // namespace
}  // namespace rutile::rpc
