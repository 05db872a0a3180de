#include "status_port/http_status.h"

#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <string>
#include <thread>
#include <vector>

#include "api/admin/services.h"
#include "api/testing/node_testing.h"
#include "console/assets.h"
#include "proto/rutile/node.pb.h"
#include "status_port/node_metrics.h"
#include "transport/http/testing.h"

namespace rutile::rpc {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

class HttpStatusTest : public ::testing::Test {
 protected:
  HttpStatusTest() { node_.AwaitLeaders(); }

  std::unique_ptr<HttpStatusServer> Start() {
    return HttpStatusServer::Start(
               "127.0.0.1:0", node_.node(), [this] { return serving_.load(); },
               [this] { return log_metrics_.registry().Render(); },
               {.mount_console = [](HttpService& service) { AddConsolePages(service.router); }})
        .value();
  }
  struct Response {
    int status = 0;
    std::string body = {};
    std::string type = {};
  };
  static Response Get(const HttpStatusServer& server, const std::string& path) {
    const TestHttpReply reply =
        TestHttpClient::Connect(server.port()).Exchange(TestHttpClient::Request("GET", path));
    constexpr std::string_view kType = "Content-Type: ";
    const std::string type = reply.head.substr(reply.head.find(kType) + kType.size());
    return {reply.status, reply.body, type.substr(0, type.find('\r'))};
  }

  LocalNet net_;
  TestNode node_{node::ClusterSpec::Single("n1", "127.0.0.1:20160", "t"), "n1", net_};
  LogMetrics log_metrics_;
  std::atomic<bool> serving_ = true;
};

TEST_F(HttpStatusTest, StatusIsTheNodesJson) {
  const auto server = Start();
  const Response response = Get(*server, "/status");
  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.type, "application/json");
  EXPECT_THAT(response.body,
              AllOf(HasSubstr(R"("name":"n1")"), HasSubstr(R"("placement_leader":"n1")"),
                    HasSubstr(R"("kind":"placement")"), HasSubstr(R"("kind":"keys")"),
                    HasSubstr(R"("role":"leader")"), HasSubstr(R"("durable":)"),
                    HasSubstr(R"("terms":[{"from":2,"term":2}])")));
}

TEST_F(HttpStatusTest, ServesTheFilesOfTheConsole) {
  const auto server = Start();
  for (const char* path : {"/", "/node", "/console", "/console/"}) {
    const Response response = Get(*server, path);
    EXPECT_EQ(response.status, 200);
    EXPECT_THAT(response.type, HasSubstr("text/html"));
    EXPECT_THAT(response.body, AllOf(HasSubstr("/console/app.js"), Not(HasSubstr("//"))));
  }
  EXPECT_THAT(Get(*server, "/console/dygraph.min.js").type, HasSubstr("text/javascript"));
  EXPECT_EQ(Get(*server, "/console/absent.js").status, 404);
}

TEST_F(HttpStatusTest, TheClusterIsServedAsJson) {
  const auto server = Start();
  EXPECT_THAT(Get(*server, "/cluster").body,
              AllOf(HasSubstr(R"("placement_leader":"n1")"), HasSubstr(R"("health":"up")"),
                    HasSubstr(R"("problems":[)"), HasSubstr(R"("history":)")));
}

// client-go's own tests use this route to choose their client.
TEST_F(HttpStatusTest, ConfigReportsTheApiVersion) {
  const auto server = Start();
  const Response response = Get(*server, "/config");
  EXPECT_EQ(response.type, "application/json");
  EXPECT_THAT(response.body, HasSubstr(R"("storage":{"api-version":1,"enable-ttl":true)"));
}

TEST_F(HttpStatusTest, ConfigShowsSettingsOnlyWithoutAccessControl) {
  std::atomic<bool> has_access_control = false;
  const PdApiOptions pd{
      .has_access_control = [&] { return has_access_control.load(); },
      .settings =
          [] {
            return SettingValues{{"region-bytes", "1048576"}, {"data", "/d"}, {"zone", "west"}};
          }};
  const auto server =
      HttpStatusServer::Start("127.0.0.1:0", node_.node(), [] { return true; }, nullptr, {.pd = pd})
          .value();
  const auto split_size = HasSubstr(
      R"("region-max-size":"1536KiB","region-split-keys":10000,"region-split-size":"1MiB")");
  const auto own_settings = AllOf(HasSubstr(R"("data-dir":"/d")"), HasSubstr(R"("zone":"west")"));
  EXPECT_THAT(Get(*server, "/config").body, AllOf(split_size, own_settings));
  has_access_control = true;
  EXPECT_THAT(Get(*server, "/config").body,
              AllOf(split_size, Not(HasSubstr("/d")), Not(HasSubstr("west"))));
}

TEST_F(HttpStatusTest, ReadinessFollowsTheNode) {
  const auto server = Start();
  const auto await_status = [&](int status) {
    while (Get(*server, "/readyz").status != status) std::this_thread::yield();
  };
  await_status(200);
  node_.node().problems().Set(
      "key", {.kind = "test", .severity = Problem::Severity::kNotReady, .what = "it is broken"});
  await_status(503);
  EXPECT_EQ(Get(*server, "/readyz").body, "not ready: it is broken\n");
  EXPECT_THAT(Get(*server, "/metrics").body,
              AllOf(HasSubstr("\nrutile_healthy 0\n"), HasSubstr("\nrutile_ready 0\n"),
                    HasSubstr("rutile_health_problems{kind=\"test\"} 1\n")));
  node_.node().problems().Clear("key");
  await_status(200);
  serving_ = false;
  EXPECT_EQ(Get(*server, "/readyz").status, 503);
  EXPECT_EQ(Get(*server, "/livez").status, 200);
  EXPECT_EQ(Get(*server, "/nothing").status, 404);
}

TEST_F(HttpStatusTest, MetricsAreInPrometheusFormat) {
  log_metrics_.OnBatch({.bytes = 100, .writes = 3, .regions = 2, .sync_time = Milliseconds(2)});
  log_metrics_.OnBatch({.bytes = 11, .writes = 1, .sync_time = Milliseconds(2)});
  const auto server = Start();
  const Response response = Get(*server, "/metrics");
  EXPECT_THAT(response.type, HasSubstr("version=0.0.4"));
  EXPECT_THAT(response.body, AllOf(HasSubstr("# TYPE process_cpu_seconds_total counter\n"),
                                   HasSubstr("\nprocess_resident_memory_bytes "),
                                   Not(HasSubstr("\nprocess_resident_memory_bytes 0\n")),
                                   HasSubstr("tikv_raftstore_region_count{type=\"leader\"} 1\n"),
                                   HasSubstr("tikv_raftstore_region_count{type=\"region\"} 1\n"),
                                   HasSubstr("\nrutile_log_pending_bytes "),
                                   HasSubstr("rutile_engine{name=\"written_sequence\"} "),
                                   HasSubstr("\nrutile_log_batches_total 2\n"),
                                   HasSubstr("\nrutile_log_writes_total 4\n"),
                                   HasSubstr("\nrutile_log_bytes_total 111\n"),
                                   HasSubstr("\nrutile_log_sync_seconds_count 2\n")));
  EXPECT_THAT(
      response.body,
      AllOf(HasSubstr("\nrutile_log_batch_regions_sum 2\n"),
            HasSubstr("\nrutile_log_batch_bytes_sum 111\n"),
            HasSubstr("\nrutile_log_memory_limit_bytes 268435456\n"),
            HasSubstr("\ntikv_raft_entries_caches "), HasSubstr("\nrutile_poisoned_replicas 0\n"),
            HasSubstr("\ntikv_gcworker_autogc_safe_point 0\n"),
            HasSubstr("tikv_raftstore_entry_fetches{type=\"hit\"} 0\n"),
            HasSubstr("\ntikv_raftstore_apply_log_duration_seconds_count ")));
}

TEST_F(HttpStatusTest, APortInUseIsReported) {
  const auto server = Start();
  const std::string address = "127.0.0.1:" + std::to_string(server->port());
  const auto second = HttpStatusServer::Start(address, node_.node(), [] { return true; });
  ASSERT_FALSE(second.ok());
  EXPECT_EQ(second.status().code(), Code::kAlreadyExists);
  EXPECT_THAT(std::string(second.status().message()), HasSubstr(address));
}

TEST_F(HttpStatusTest, ThePortIsReleasedOnDestruction) {
  auto server = Start();
  Get(*server, "/livez");
  const std::string address = "127.0.0.1:" + std::to_string(server->port());
  server.reset();
  server = HttpStatusServer::Start(address, node_.node(), [] { return true; }).value();
  EXPECT_EQ(Get(*server, "/livez").status, 200);
}

TEST_F(HttpStatusTest, IdleConnectionsDoNotBlockOtherRequests) {
  const auto server = Start();
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(server->port());
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  std::vector<int> idle;
  for (int i = 0; i < 10; ++i) {
    idle.push_back(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    ASSERT_EQ(::connect(idle.back(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  }
  EXPECT_EQ(Get(*server, "/livez").status, 200);
  // The first idle connection is still open, so the response did not wait for its timeout.
  char byte = 0;
  EXPECT_EQ(::recv(idle.front(), &byte, 1, MSG_DONTWAIT), -1);
  for (const int socket : idle) ::close(socket);
}

TEST_F(HttpStatusTest, AnInvalidAddressIsReported) {
  for (const char* address : {"", "127.0.0.1", "127.0.0.1:99999", "no.such.host.invalid:0"}) {
    const auto server = HttpStatusServer::Start(address, node_.node(), [] { return true; });
    ASSERT_FALSE(server.ok()) << address;
    EXPECT_EQ(server.status().code(), Code::kInvalidArgument) << server.status().ToString();
  }
}

TEST_F(HttpStatusTest, StatusIsAlsoServedOverGrpc) {
  Methods methods;
  RegisterNodeCalls(node_.node(), &methods);
  const auto server = StartLocal(std::move(methods));
  const auto channel = NewChannel(LocalAddress(*server));
  StatusResponse response;
  const Status status = CallAndWait(*channel, "/rutile.Node/Status", StatusRequest(), &response);
  ASSERT_TRUE(status.ok()) << status.ToString();
  EXPECT_THAT(response.json(), HasSubstr(R"("name":"n1")"));
}

}  // namespace
}  // namespace rutile::rpc
