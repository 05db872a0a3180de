#include "rpc/server/forwarder.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>

#include "proto/tikvpb.pb.h"
#include "rpc/dispatch/connection_flags.h"
#include "rpc/testing/raw_client.h"
#include "rpc/testing/server_testing.h"

namespace rutile::rpc {
namespace {

using kvrpcpb::RawGetRequest;
using kvrpcpb::RawGetResponse;
using ::testing::HasSubstr;

constexpr char kBatchCommands[] = "/tikvpb.Tikv/BatchCommands";

// Responds to each message of a stream with its request IDs.
class EchoIds final : public transport::TypedStreamHandler<tikvpb::BatchCommandsRequest> {
 public:
  explicit EchoIds(std::shared_ptr<transport::StreamSender> sender) : sender_(std::move(sender)) {}
  void OnTyped(const tikvpb::BatchCommandsRequest& request) override {
    tikvpb::BatchCommandsResponse response;
    *response.mutable_request_ids() = request.request_ids();
    sender_->Send(response);
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }
  void OnClosed(const Status&) override {}

 private:
  const std::shared_ptr<transport::StreamSender> sender_;
};

// Returns the methods of a node that responds with its name.
Methods MethodsOf(const std::string& name) {
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [name](const RawGetRequest& request, RawGetResponse* response, Done done) {
        if (request.key() == "error")
          return done(Status(Code::kFailedPrecondition, Reason::kDiskFull, name + " 50%"));
        response->set_value(name + std::string(request.key().size(), '.'));
        if (request.key() == "kind" && (*ConnectionScope::Flags() & kIsOwnClient) != 0) {
          response->set_value("own client");
        }
        done();
      });
  methods.HandleStream<tikvpb::BatchCommandsRequest>(
      kBatchCommands, [](const std::string&, std::shared_ptr<transport::StreamSender> sender) {
        return std::make_unique<EchoIds>(std::move(sender));
      });
  return methods;
}

class ForwarderTest : public ::testing::Test {
 protected:
  ForwarderTest() : other_(StartLocal(MethodsOf("other"))) {
    ServerOptions options;
    const std::vector<std::string> nodes = {"here:1", LocalAddress(*other_), "127.0.0.1:1"};
    options.forward = {.nodes = [nodes] { return std::vector(nodes); }, .self = "here:1"};
    here_ = StartLocal(MethodsOf("here"), options);
  }
  std::map<std::string, std::string> Get(const std::string& header, const std::string& host,
                                         const std::string& key = "key") {
    return RawClient(*here_).Get({kGrpc, {header, host}}, RequestOf(key));
  }

  std::unique_ptr<Server> other_;
  std::unique_ptr<Server> here_;
};

TEST_F(ForwarderTest, CallsAreForwardedToTheRequestedNode) {
  const std::string address = LocalAddress(*other_);
  EXPECT_THAT(Get("tikv-forwarded-host", address)["body"], HasSubstr("other"));
  EXPECT_THAT(Get("pd-forwarded-host", "http://" + address)["body"], HasSubstr("other"));
  EXPECT_THAT(Get("tikv-forwarded-host", "here:1")["body"], HasSubstr("here"));
  EXPECT_THAT(Get("pd-forwarded-host", "")["body"], HasSubstr("here"));
  // Both the request and the response span several frames.
  const auto large = Get("tikv-forwarded-host", address, std::string(60'000, 'k'));
  EXPECT_EQ(large.at("grpc-status"), "0");
  EXPECT_GT(large.at("body").size(), 60'000u);
}

TEST_F(ForwarderTest, TheClusterIdOfAForwardingNodeDoesNotMakeTheClientRutilesOwn) {
  EXPECT_THAT(Get("rutile-cluster-id", "7", "kind")["body"], HasSubstr("own client"));
  ServerOptions options;
  options.cluster_id = "7";
  options.forward = {.nodes = [this] { return std::vector{LocalAddress(*other_)}; },
                     .self = "here:1"};
  const auto here = StartLocal(MethodsOf("here"), options);
  auto reply = RawClient(*here).Get({kGrpc, {"pd-forwarded-host", LocalAddress(*other_)}},
                                    RequestOf("kind"));
  EXPECT_THAT(reply["body"], HasSubstr("other"));
}

TEST_F(ForwarderTest, ErrorsAreRelayedUnchanged) {
  auto reply = Get("tikv-forwarded-host", LocalAddress(*other_), "error");
  EXPECT_EQ(reply["grpc-status"], "9");
  EXPECT_EQ(reply["grpc-message"], "other 50%25");
  EXPECT_EQ(reply["rutile-reason"], "disk_full");
}

TEST_F(ForwarderTest, StreamsAreForwardedToo) {
  std::string messages;
  for (int i = 0; i < 100; ++i) {
    tikvpb::BatchCommandsRequest request;
    request.add_request_ids(1);
    ASSERT_TRUE(transport::AppendFramed(request, &messages).ok());
  }
  auto reply = RawClient(*here_).Ask({{":method", "POST"},
                                      {":scheme", "http"},
                                      {":path", kBatchCommands},
                                      kGrpc,
                                      {"tikv-forwarded-host", LocalAddress(*other_)}},
                                     messages);
  EXPECT_EQ(reply["grpc-status"], "0");
  EXPECT_EQ(reply["body"], messages);  // IDs are encoded alike in both directions.
}

TEST_F(ForwarderTest, DeferredCallsRunOnceAForwardedResponseIsRead) {
  ServerOptions options;
  const std::vector<std::string> nodes = {"here:1", LocalAddress(*other_)};
  options.forward = {.nodes = [nodes] { return std::vector(nodes); }, .self = "here:1"};
  options.unsent_bytes = 1;  // Any unsent byte defers the connection's further calls.
  const auto here = StartLocal(MethodsOf("here"), options);
  RawClient client(*here);
  client.Ping();
  tikvpb::BatchCommandsRequest request;
  for (int i = 0; i < 200'000; ++i) request.add_request_ids(1);
  std::string message;
  ASSERT_TRUE(transport::AppendFramed(request, &message).ok());
  // The stream stays open, and its response is as large as this request.
  const std::uint32_t stream = client.Begin({{":method", "POST"},
                                             {":scheme", "http"},
                                             {":path", kBatchCommands},
                                             kGrpc,
                                             {"tikv-forwarded-host", LocalAddress(*other_)}},
                                            message, /*ends_stream=*/false);
  client.Take(stream, 50'000);
  client.Begin({{":method", "POST"}, {":scheme", "http"}, {":path", kRawGet}, kGrpc},
               RequestOf("key"));
  EXPECT_EQ(client.TakeAll(1), 1);
}

TEST_F(ForwarderTest, HostsOutsideTheClusterAreRejected) {
  for (const char* host : {"127.0.0.1:22", "example.org:80", "http://other/path", "nonsense"}) {
    auto reply = Get("tikv-forwarded-host", host);
    EXPECT_EQ(reply["grpc-status"], "3") << host;
    EXPECT_THAT(reply["grpc-message"], HasSubstr("nodes of this cluster only"));
    EXPECT_THAT(reply["grpc-message"], HasSubstr(host));
  }
}

TEST_F(ForwarderTest, ANodeThatCannotBeReachedIsUnavailable) {
  EXPECT_EQ(Get("tikv-forwarded-host", "127.0.0.1:1")["grpc-status"], "14");
  const std::string address = LocalAddress(*other_);
  EXPECT_EQ(Get("tikv-forwarded-host", address)["grpc-status"], "0");
  other_->Stop(Duration::zero());
  EXPECT_EQ(Get("tikv-forwarded-host", address)["grpc-status"], "14");
}

}  // namespace
}  // namespace rutile::rpc
