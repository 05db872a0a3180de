// Tests what protects a server from a single call: the exception boundary and the memory limits.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>

#include "base/exceptions.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/tikvpb.pb.h"
#include "rpc/dispatch/fill_response.h"
#include "rpc/server/element_count.h"
#include "rpc/server/request_memory.h"
#include "rpc/testing/raw_client.h"
#include "rpc/testing/server_testing.h"

namespace rutile::rpc {
namespace {

using kvrpcpb::RawGetRequest;
using kvrpcpb::RawGetResponse;
using ::testing::HasSubstr;

Headers HeadersOf(const std::string& path) {
  return {{":method", "POST"}, {":scheme", "http"}, {":path", path}, kGrpc};
}

class ThrowingStream final : public transport::TypedStreamHandler<RawGetRequest> {
 public:
  void OnTyped(const RawGetRequest& request) override {
    if (request.key() == "throw") throw std::out_of_range("in a message");
  }
  void OnHalfClosed() override { throw std::out_of_range("at the end"); }
  void OnClosed(const Status& /*status*/) override {}
};

Methods ThrowingMethods() {
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [](const RawGetRequest& request, RawGetResponse* /*response*/, Done done) {
        if (request.key() == "throw") throw std::bad_alloc();
        if (request.key().starts_with("quote")) return done(Status(Code::kNotFound, request.key()));
        done();
      });
  methods.HandleStream<RawGetRequest>("/test.Throws/Later", [](const auto&, const auto&) {
    return std::make_unique<ThrowingStream>();
  });
  methods.HandleStream<RawGetRequest>(
      "/test.Throws/AtOnce",
      [](const auto&, const auto&) -> std::unique_ptr<transport::StreamHandler> {
        throw std::length_error("at the start");
      });
  return methods;
}

TEST(ExceptionBoundary, AnExceptionFailsItsCallButNotTheConnection) {
  const auto server = StartLocal(ThrowingMethods());
  RawClient client(*server);
  const std::uint64_t before = CaughtExceptionCount();
  const auto expect_failure = [&](const char* path, const char* key, const char* message) {
    auto reply = client.Ask(HeadersOf(path), rpc::RequestOf(key));
    EXPECT_EQ(reply["grpc-status"], "13") << path;
    EXPECT_THAT(reply["grpc-message"], HasSubstr(message));
    EXPECT_EQ(client.Get({kGrpc}, rpc::RequestOf("key"))["grpc-status"], "0");
  };
  expect_failure(kRawGet, "throw", "a write may have taken effect");
  expect_failure("/test.Throws/Later", "throw", "in a message");
  expect_failure("/test.Throws/Later", "key", "at the end");
  expect_failure("/test.Throws/AtOnce", "key", "at the start");
  EXPECT_EQ(CaughtExceptionCount(), before + 4);
}

TEST(ExceptionBoundary, AResponseThatCannotBeBuiltIsUndetermined) {
  kvrpcpb::RawCASResponse response;
  FillResponse(&response, [&] {
    response.set_succeed(true);
    throw std::bad_alloc();
  });
  EXPECT_FALSE(response.succeed());
  EXPECT_TRUE(response.region_error().has_undetermined_result());
}

TEST(RequestLimits, AStatusThatQuotesALargeRequestStillArrives) {
  const auto server = StartLocal(ThrowingMethods());
  RawClient client(*server);
  client.Ping();  // The server's larger window counts once its settings are acknowledged.
  auto reply = client.Get({kGrpc}, rpc::RequestOf("quote" + std::string(1u << 20, '\1')));
  EXPECT_EQ(reply["grpc-status"], "5");
  EXPECT_LT(reply["grpc-message"].size(), 8000u);
}

TEST(RequestLimits, NestedRepeatedPackedAndUnknownElementsCount) {
  const auto fits = [](const std::string& encoded, std::size_t limit) {
    return CheckElementCount(tikvpb::BatchCommandsRequest::default_instance(), encoded, limit).ok();
  };
  tikvpb::BatchCommandsRequest batch;
  kvrpcpb::RawBatchPutRequest* put = batch.add_requests()->mutable_rawbatchput();
  for (int i = 0; i < 10; ++i) put->add_pairs()->set_value(std::string(100, 'v'));
  EXPECT_TRUE(fits(batch.SerializeAsString(), 12));
  EXPECT_FALSE(fits(batch.SerializeAsString(), 11));
  for (int i = 0; i < 10; ++i) put->add_ttls(1000);
  const std::string encoded = batch.SerializeAsString();
  EXPECT_TRUE(fits(encoded, 23));
  EXPECT_FALSE(fits(encoded, 22));
  EXPECT_FALSE(fits(encoded + "\x78\x01", 23));        // An unknown field.
  EXPECT_FALSE(fits("\x7b" + encoded + "\x7c", 100));  // An unknown group.
}

TEST(RequestLimits, AFloodingConnectionIsRejectedBeforeTheOthers) {
  constexpr std::size_t kMiB = std::size_t{1} << 20;
  const auto node = std::make_shared<MemoryQuota>(4 * kMiB);
  const auto connect = [&] { return std::make_shared<RequestMemory>(node, 2 * kMiB); };
  RequestMemory::Charge flood(connect()), second(connect()), third(connect()), fourth(connect());
  EXPECT_TRUE(flood.Resize(4 * kMiB));
  EXPECT_FALSE(flood.Resize(5 * kMiB));
  EXPECT_TRUE(second.Resize(2 * kMiB));
  EXPECT_TRUE(third.Resize(2 * kMiB));
  EXPECT_FALSE(fourth.Resize(kMiB));
  EXPECT_TRUE(fourth.Resize(RequestMemory::kFreeBytes));
  EXPECT_TRUE(fourth.Resize(kMiB, /*essential=*/true));
  EXPECT_TRUE(flood.Resize(0));
  EXPECT_EQ(node->used_bytes(), 5 * kMiB);
}

TEST(RequestLimits, RequestsThatNeverEndDoNotPileUp) {
  ServerOptions options;
  options.request_bytes = 3u << 20;
  options.connection_request_bytes = 2u << 20;
  const auto server = StartLocal(ThrowingMethods(), options);
  const std::string request = rpc::RequestOf(std::string(900'000, 'k'));
  RawClient flood(*server), other(*server);
  flood.Ping();
  other.Ping();
  for (int i = 0; i < 3; ++i) flood.Begin(HeadersOf(kRawGet), request.substr(0, 100), false);
  EXPECT_EQ(flood.Get({kGrpc}, request)["grpc-status"], "14");
  EXPECT_EQ(other.Get({kGrpc}, request)["grpc-status"], "0");
}

TEST(RequestLimits, ResponsesOfCallsInProgressAreDroppedUnderOverload) {
  ServerOptions options;
  options.connection_unsent_bytes = 2u << 20;
  options.drop_unsent_bytes = 2u << 20;
  Inbox<Done> calls;
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [&calls](const RawGetRequest&, RawGetResponse* response, Done done) {
        response->set_value(std::string(1'500'000, 'v'));
        calls.Put(std::move(done));
      });
  const auto server = StartLocal(std::move(methods), options);
  RawClient slow(*server);
  for (int i = 0; i < 3; ++i) slow.Begin(HeadersOf(kRawGet), rpc::RequestOf("key"));
  slow.Ping();
  for (int i = 0; i < 3; ++i) calls.Take()();
  // The first two responses wait for the client, which has not opened its window.
  EXPECT_EQ(slow.NextStatus(), "4");
}

}  // namespace
}  // namespace rutile::rpc
