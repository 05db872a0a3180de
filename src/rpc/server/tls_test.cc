#include "transport/h2/tls.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "env/testing/temporary_directory.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/testing/certificates.h"
#include "rpc/testing/server_testing.h"

namespace rutile::rpc {
namespace {

using kvrpcpb::RawGetRequest;
using kvrpcpb::RawGetResponse;
using ::testing::HasSubstr;
using Side = transport::TlsContext::Side;

class TlsTest : public ::testing::Test {
 protected:
  // Starts a server whose RawGet returns the key as the value.
  void Serve(const transport::TlsFiles& files) {
    Methods methods;
    methods.Handle<RawGetRequest, RawGetResponse>(
        kRawGet, [](const RawGetRequest& request, RawGetResponse* response, Done done) {
          response->set_value(request.key());
          done();
        });
    ServerOptions options;
    if (!files.empty()) options.tls = transport::TlsContext::Load(files, Side::kServer).value();
    server_ = StartLocal(std::move(methods), options);
  }
  std::unique_ptr<transport::Channel> Connect(const transport::TlsFiles& files,
                                              const std::string& host = "127.0.0.1") {
    transport::ChannelOptions options;
    if (!files.empty()) options.tls = transport::TlsContext::Load(files, Side::kClient).value();
    return NewChannel(host + ":" + std::to_string(server_->port()), options);
  }
  // Calls RawGet, and checks that a successful call echoes `key`.
  static Status Get(transport::Channel& channel, const std::string& key = "k") {
    RawGetRequest request;
    request.set_key(key);
    RawGetResponse response;
    Status status = CallAndWait(channel, kRawGet, request, &response);
    EXPECT_EQ(response.value(), status.ok() ? key : "");
    return status;
  }
  // Returns the error that a client with these files gets.
  std::string ConnectError(const transport::TlsFiles& files,
                           const std::string& host = "127.0.0.1") {
    const Status status = Get(*Connect(files, host));
    // A server's rejection may arrive after the client has begun to send its request.
    EXPECT_TRUE(status.code() == Code::kIoError || status.code() == Code::kUnavailable);
    return status.ToString();
  }
  static std::string LoadError(const transport::TlsFiles& files, Side side) {
    const auto loaded = transport::TlsContext::Load(files, side);
    EXPECT_EQ(loaded.status().code(), Code::kInvalidArgument);
    return loaded.status().ToString();
  }
  std::string File(const std::string& name, const std::string& text) {
    const std::string path = directory_.path() + "/" + name;
    std::ofstream(path) << text;
    return path;
  }

  rutile::testing::TemporaryDirectory directory_;
  TestAuthority ours_{directory_.path(), "ours"};
  TestAuthority others_{directory_.path(), "others"};
  const transport::TlsFiles node_ = ours_.Issue("IP:127.0.0.1");
  const transport::TlsFiles user_ = ours_.Issue("DNS:user");
  std::unique_ptr<Server> server_;
};

TEST_F(TlsTest, MessagesOfAnySizeAreDelivered) {
  Serve(node_);
  const auto channel = Connect(user_);
  for (const std::size_t size : {0u, 1u, 16'384u, 100'000u, 5'000'000u}) {
    const Status status = Get(*channel, std::string(size, 'k'));
    EXPECT_TRUE(status.ok()) << size << ": " << status.ToString();
  }
}

TEST_F(TlsTest, ManyConcurrentCallsSucceed) {
  Serve(node_);
  const auto channel = Connect(user_);
  constexpr int kCalls = 200;
  RawGetRequest request;
  request.set_key(std::string(20'000, 'k'));
  std::vector<RawGetResponse> responses(kCalls);
  Inbox<Status> done;
  for (RawGetResponse& response : responses) {
    channel->CallMessage(kRawGet, request, &response, Seconds(60),
                         [&done](Status status) { done.Put(std::move(status)); });
  }
  for (int i = 0; i < kCalls; ++i) EXPECT_TRUE(done.Take().ok());
  for (const RawGetResponse& response : responses) EXPECT_EQ(response.value(), request.key());
}

TEST_F(TlsTest, AnUntrustedServerIsRejected) {
  Serve(node_);
  EXPECT_THAT(ConnectError({.ca = others_.ca(), .cert = user_.cert, .key = user_.key}),
              HasSubstr("unable to get local issuer certificate"));
  // Without a CA file the client uses the system's CAs, none of which signed the certificate.
  EXPECT_THAT(ConnectError({.cert = user_.cert, .key = user_.key}),
              HasSubstr("unable to get local issuer certificate"));
}

TEST_F(TlsTest, AServerWithTheWrongNameIsRejected) {
  Serve(ours_.Issue("DNS:elsewhere"));
  EXPECT_THAT(ConnectError(user_), HasSubstr("IP address mismatch"));
  EXPECT_THAT(ConnectError(user_, "localhost"), HasSubstr("hostname mismatch"));
  Serve(ours_.Issue("DNS:localhost"));
  EXPECT_TRUE(Get(*Connect(user_, "localhost")).ok());
}

TEST_F(TlsTest, AServerWithACaRequiresAClientCertificate) {
  Serve(node_);
  EXPECT_THAT(ConnectError({.ca = ours_.ca()}), HasSubstr("certificate required"));
  transport::TlsFiles stranger = others_.Issue("DNS:user");
  stranger.ca = ours_.ca();
  EXPECT_THAT(ConnectError(stranger), HasSubstr("unknown ca"));
  EXPECT_TRUE(Get(*Connect(user_)).ok());

  Serve({.cert = node_.cert, .key = node_.key});
  EXPECT_TRUE(Get(*Connect({.ca = ours_.ca()})).ok());
}

TEST_F(TlsTest, APeerWithoutTlsIsRejected) {
  Serve(node_);
  EXPECT_THAT(ConnectError({}), HasSubstr("closed the connection"));
  Serve({});
  EXPECT_THAT(ConnectError(user_), HasSubstr("does not seem to use TLS"));
  EXPECT_TRUE(Get(*Connect({})).ok());
}

TEST_F(TlsTest, ErrorsNameTheUnusableFileAndTheFix) {
  const std::string absent = directory_.path() + "/absent";
  const std::string nonsense = File("nonsense", "nonsense\n");
  const auto expect = [](const std::string& error, const std::vector<std::string>& parts) {
    for (const std::string& part : parts) EXPECT_THAT(error, HasSubstr(part));
  };
  expect(LoadError({.ca = absent}, Side::kClient),
         {absent, "No such file or directory", "name a file in PEM"});
  expect(LoadError({.ca = directory_.path()}, Side::kClient),
         {directory_.path(), "Is a directory"});
  expect(LoadError({.ca = nonsense}, Side::kClient), {nonsense, "must hold certificates in PEM"});
  expect(LoadError({.cert = nonsense, .key = node_.key}, Side::kServer),
         {nonsense, "must be in PEM"});
  expect(LoadError({.cert = node_.cert, .key = user_.key}, Side::kServer),
         {user_.key, "name the key for which", "does not match the certificate " + node_.cert});
  expect(LoadError({.cert = File("empty", ""), .key = node_.key}, Side::kServer),
         {"the file is empty"});
  expect(LoadError({.cert = node_.cert}, Side::kClient), {node_.cert, "has no key"});
  expect(LoadError({.key = node_.key}, Side::kServer), {node_.key, "has no certificate"});
  expect(LoadError({.ca = ours_.ca()}, Side::kServer), {"needs a certificate"});
}

}  // namespace
}  // namespace rutile::rpc
