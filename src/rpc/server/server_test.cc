// Tests how a server handles unusual or excessive requests. They are written by hand, because
// Rutile's own client does not send them.

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <zlib.h>

#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "proto/kvrpcpb.pb.h"
#include "proto/tikvpb.pb.h"
#include "rpc/server/connection_limit.h"
#include "rpc/testing/raw_client.h"
#include "rpc/testing/server_testing.h"
#include "transport/h2/grpc_framing.h"

namespace rutile::rpc {
namespace {

using kvrpcpb::RawGetRequest;
using kvrpcpb::RawGetResponse;
using ::testing::HasSubstr;

Methods EchoKeys() {
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [](const RawGetRequest& request, RawGetResponse* response, Done done) {
        response->set_value(request.key());
        done();
      });
  return methods;
}

TEST(Server, AcceptsHeadersThatGrpcAllows) {
  const auto server = StartLocal(EchoKeys());
  RawClient client(*server);
  for (const Headers& headers :
       {Headers{kGrpc}, Headers{{":authority", "#initially=[127.0.0.1:2379]"}, kGrpc},
        Headers{{"content-type", "application/grpc+proto"}, {"user-agent", "ends with a space "}},
        Headers{{"content-type", "application/grpc; charset=utf-8"}}}) {
    auto reply = client.Get(headers, RequestOf("key"));
    EXPECT_EQ(reply["grpc-status"], "0") << ::testing::PrintToString(reply);
    EXPECT_THAT(reply["body"], HasSubstr("key"));
  }
}

TEST(Server, RejectsNonGrpcRequestsWithAnHttpStatus) {
  const auto server = StartLocal(EchoKeys());
  RawClient client(*server);
  for (const char* type :
       {"application/json", "application/grpc-web", "application/grpc-web+proto"}) {
    auto reply = client.Get({{"content-type", type}}, RequestOf("key"));
    EXPECT_EQ(reply[":status"], "415") << type;
  }
  auto got = client.Ask({{":method", "GET"}, {":scheme", "http"}, {":path", "/"}, kGrpc}, "");
  EXPECT_EQ(got[":status"], "405");
}

TEST(Server, AcceptsDeflateAndListsTheSupportedEncodings) {
  const auto server = StartLocal(EchoKeys());
  RawClient client(*server);
  // gRPC's "deflate" is the zlib format.
  RawGetRequest request;
  request.set_key(std::string(1000, 'k'));
  const std::string plain = request.SerializeAsString();
  std::string packed(compressBound(plain.size()), '\0');
  uLongf size = packed.size();
  ASSERT_EQ(compress(reinterpret_cast<Bytef*>(packed.data()), &size,
                     reinterpret_cast<const Bytef*>(plain.data()), plain.size()),
            Z_OK);
  std::string framed;
  transport::AppendFramed(packed.substr(0, size), &framed);
  framed[0] = 1;
  auto reply = client.Get({kGrpc, {"grpc-encoding", "deflate"}}, framed);
  EXPECT_EQ(reply["grpc-status"], "0") << ::testing::PrintToString(reply);
  EXPECT_THAT(reply["body"], HasSubstr(request.key()));

  reply = client.Get({kGrpc, {"grpc-encoding", "snappy"}}, framed);
  EXPECT_EQ(reply["grpc-status"], "12");
  EXPECT_EQ(reply["grpc-accept-encoding"], "identity,deflate,gzip");
}

TEST(Server, PassesTheClientTimeoutToTheHandler) {
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [](const RawGetRequest& request, RawGetResponse* response, Done done) {
        response->set_error(std::to_string(request.context().max_execution_duration_ms()) + " ms");
        done();
      });
  const auto server = StartLocal(std::move(methods));
  RawClient client(*server);
  const auto limit = [&client](const std::string& timeout) {
    return client.Get({kGrpc, {"grpc-timeout", timeout}}, RequestOf("key"))["body"].substr(7);
  };
  EXPECT_EQ(limit("100m"), "100 ms");
  EXPECT_EQ(limit("1S"), "1000 ms");
  EXPECT_EQ(limit("10M"), "600000 ms");
  EXPECT_EQ(limit("11M"), "0 ms");  // Timeouts above ten minutes count as none.
  EXPECT_EQ(limit("99999999H"), "0 ms");
  EXPECT_EQ(limit("nonsense"), "0 ms");
}

const Headers kLargeGet = {
    {":method", "POST"}, {":scheme", "http"}, {":path", "/test.Large/Get"}, kGrpc};

// Returns the echo methods plus one whose responses have `bytes` bytes. `executed` counts its
// calls.
Methods LargeResponses(std::size_t bytes, std::atomic<int>* executed) {
  Methods methods = EchoKeys();
  methods.Handle<RawGetRequest, RawGetResponse>(
      "/test.Large/Get",
      [bytes, executed](const RawGetRequest&, RawGetResponse* response, Done done) {
        ++*executed;
        response->set_value(std::string(bytes, 'v'));
        done();
      });
  return methods;
}

TEST(Server, DefersTheCallsOfAClientThatDoesNotRead) {
  std::atomic<int> executed{0};
  ServerOptions options;
  options.connection_unsent_bytes = 3u << 20;
  const auto server = StartLocal(LargeResponses(1u << 20, &executed), options);
  constexpr int kCalls = 50;
  RawClient slow(*server);
  for (int i = 0; i < kCalls; ++i) slow.Begin(kLargeGet, RequestOf("key"));
  slow.Ping();
  EXPECT_GE(executed, 3);
  EXPECT_LE(executed, 4);
  EXPECT_EQ(RawClient(*server).Get({kGrpc}, RequestOf("key"))["grpc-status"], "0");
  EXPECT_EQ(slow.TakeAll(kCalls), kCalls);
  EXPECT_EQ(executed, kCalls);
}

TEST(Server, RejectsCallsWhenTooManyAreDeferred) {
  std::atomic<int> executed{0};
  ServerOptions options;
  options.connection_unsent_bytes = 1u << 20;
  options.deferred_request_bytes = 100;
  const auto server = StartLocal(LargeResponses(2u << 20, &executed), options);
  RawClient client(*server);
  constexpr int kCalls = 10;
  for (int i = 0; i < kCalls; ++i) client.Begin(kLargeGet, RequestOf(std::string(60, 'k')));
  client.Ping();
  EXPECT_EQ(executed, 1);
  client.TakeAll(1);
  while (executed < 2) client.Ping();  // Only one call fit the deferral quota.
  client.Ping();
  EXPECT_EQ(executed, 2);
}

TEST(Server, RunsADeferredCallAsSoonAsThereIsCapacity) {
  std::atomic<int> executed{0};
  ServerOptions options;
  options.connection_unsent_bytes = 1u << 20;
  const auto server = StartLocal(LargeResponses(2u << 20, &executed), options);
  RawClient client(*server);
  const std::uint32_t first = client.Begin(kLargeGet, RequestOf("key"));
  for (int i = 0; i < 3; ++i) client.Begin(kLargeGet, RequestOf("key"));
  client.Ping();
  EXPECT_EQ(executed, 1);
  // The first response is still being sent, and the next one exceeds the limit again.
  client.Take(first, 3u << 19);
  client.Ping();
  EXPECT_EQ(executed, 2);
  server->Stop(Duration::zero());
  EXPECT_EQ(executed, 2);
}

// The state that a GatedHandler shares with its test.
struct Gate {
  Inbox<std::shared_ptr<transport::StreamSender>> opened = {};
  std::atomic<int> credits{1};  // How many more messages the handler accepts.
  Inbox<std::uint64_t> received = {};
  std::atomic<int> drained{0};
};

// A handler that accepts one message for each credit.
class GatedHandler final : public transport::TypedStreamHandler<tikvpb::BatchCommandsRequest>,
                           public transport::PartialMessageHandler {
 public:
  explicit GatedHandler(Gate* gate) : gate_(gate) {}
  void OnTyped(const tikvpb::BatchCommandsRequest& request) override {
    --gate_->credits;
    gate_->received.Put(request.request_ids(0));
  }
  void OnDrained() override { ++gate_->drained; }
  void OnClosed(const Status&) override {}

  transport::PartialMessageHandler* partial_handler() override { return this; }
  void OnPart(const transport::Message&) override {}
  void OnLargeField(std::string_view, std::size_t) override {}
  void OnPartsEnd() override {}
  bool ProcessPending() override { return gate_->credits > 0; }

 private:
  Gate* const gate_;
};

TEST(Server, GrantsNoMoreWindowThanTheHandlerConsumes) {
  constexpr char kGated[] = "/tikvpb.Tikv/BatchCommands";
  Gate gate;
  Methods methods;
  methods.HandleStream<tikvpb::BatchCommandsRequest>(
      kGated, [&gate](const std::string&, std::shared_ptr<transport::StreamSender> sender) {
        gate.opened.Put(std::move(sender));
        return std::make_unique<GatedHandler>(&gate);
      });
  const auto server = StartLocal(std::move(methods));
  constexpr std::uint64_t kMessages = 4000;
  std::string messages;
  for (std::uint64_t id = 0; id < kMessages; ++id) {
    tikvpb::BatchCommandsRequest request;
    request.add_request_ids(id);
    request.add_requests()->mutable_rawput()->set_value(std::string(1000, 'v'));
    ASSERT_TRUE(transport::AppendFramed(request, &messages).ok());
  }
  ASSERT_LT(messages.size(), 4u << 20);  // The initial window of a stream.
  RawClient client(*server);
  client.Ping();  // Waits for the server's settings.
  client.Begin({{":method", "POST"}, {":scheme", "http"}, {":path", kGated}, kGrpc}, messages,
               /*ends_stream=*/false);
  client.Ping();
  const std::shared_ptr<transport::StreamSender> sender = gate.opened.Take();
  EXPECT_EQ(gate.received.Take(), 0u);
  for (std::uint64_t id = 1; id <= 10; ++id) {
    gate.credits = 1;
    sender->RequestResume();
    EXPECT_EQ(gate.received.Take(), id);
  }
  client.Ping();
  EXPECT_EQ(client.granted_bytes(), 0u);
  gate.credits = 1 << 20;
  sender->RequestResume();
  for (std::uint64_t id = 11; id < kMessages; ++id) ASSERT_EQ(gate.received.Take(), id);
  client.Ping();
  EXPECT_GE(client.granted_bytes(), 2u << 20);
  EXPECT_EQ(gate.drained, 0);  // Nothing was sent.
}

TEST(Server, LogsRefusedConnectionsAndReservesSlotsForNodes) {
  Methods methods = EchoKeys();
  methods.Handle<RawGetRequest, RawGetResponse>(
      "/rutile.Node/Status", [](const RawGetRequest&, RawGetResponse*, Done done) { done(); });
  ServerMetrics metrics;
  Inbox<std::string> log;
  ServerOptions options;
  options.max_connections = 8;
  options.metrics = &metrics;
  options.log = [&log](std::string_view line) { log.Put(std::string(line)); };
  const auto server = StartLocal(std::move(methods), options);
  std::vector<std::unique_ptr<RawClient>> clients;
  for (int i = 0; i < 7; ++i) {
    clients.push_back(std::make_unique<RawClient>(*server));
    EXPECT_EQ(clients.back()->Get({kGrpc}, RequestOf("key"))["grpc-status"], "0");
  }
  {
    RawClient late(*server);
    auto reply = late.Get({kGrpc}, RequestOf("key"));
    EXPECT_EQ(reply["grpc-status"], "14") << ::testing::PrintToString(reply);
    EXPECT_THAT(reply["grpc-message"], HasSubstr("ulimit -n"));
    EXPECT_THAT(log.Take(), HasSubstr("connections are refused"));
  }
  const Headers node = {
      {":method", "POST"}, {":scheme", "http"}, {":path", "/rutile.Node/Status"}, kGrpc};
  // The previous connection may not have released its slot yet.
  auto reply = std::map<std::string, std::string>();
  std::unique_ptr<RawClient> other;
  while (reply["grpc-status"] != "0") {
    other = std::make_unique<RawClient>(*server);
    reply = other->Ask(node, RequestOf(""));
  }
  EXPECT_EQ(RawClient(*server).Ask(node, RequestOf("")).count("closed"), 1u);
  EXPECT_THAT(metrics.registry().Render(), HasSubstr("rutile_server_connections 8"));
  // Closed connections free their slots.
  clients.clear();
  reply.clear();
  while (reply["grpc-status"] != "0") reply = RawClient(*server).Get({kGrpc}, RequestOf("key"));
}

}  // namespace
}  // namespace rutile::rpc
