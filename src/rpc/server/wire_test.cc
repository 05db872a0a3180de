// Tests connections under network faults: fragmentation, dropped traffic, invalid bytes and
// disconnects.

#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <nghttp2/nghttp2.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <string>
#include <thread>
#include <vector>

#include "base/check.h"
#include "base/percent_decode.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/tikvpb.pb.h"
#include "rpc/testing/server_testing.h"
#include "transport/h2/grpc_framing.h"

namespace rutile::rpc {
namespace {

using kvrpcpb::RawGetRequest;
using kvrpcpb::RawGetResponse;
using ::testing::HasSubstr;

Methods Echo() {
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [](const RawGetRequest& request, RawGetResponse* response, Done done) {
        response->set_value(request.key());
        done();
      });
  return methods;
}

sockaddr_in LocalPort(std::uint16_t port) {
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

int ConnectTo(std::uint16_t port) {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const sockaddr_in address = LocalPort(port);
  RUTILE_CHECK(::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0,
               "connect");
  return fd;
}

// A TCP proxy that accepts one connection and relays its bytes in small chunks of varying size.
class Relay {
 public:
  explicit Relay(std::uint16_t to) : listening_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address = LocalPort(0);
    socklen_t size = sizeof address;
    RUTILE_CHECK(::bind(listening_, reinterpret_cast<sockaddr*>(&address), size) == 0, "bind");
    RUTILE_CHECK(::listen(listening_, 1) == 0, "listen");
    ::getsockname(listening_, reinterpret_cast<sockaddr*>(&address), &size);
    port_ = ntohs(address.sin_port);
    thread_ = std::thread([this, to] {
      const int client = ::accept(listening_, nullptr, nullptr);
      if (client < 0) return;
      const int server = ConnectTo(to);
      client_ = client;
      std::thread back([this, server, client] { CopyBytes(server, client); });
      CopyBytes(client, server);
      back.join();
      ::close(server);
      ::close(client);
    });
  }
  ~Relay() {
    Disconnect();
    ::shutdown(listening_, SHUT_RDWR);
    thread_.join();
    ::close(listening_);
  }
  std::string address() const { return "127.0.0.1:" + std::to_string(port_); }
  // Closes the connection, so that both ends see it end.
  void Disconnect() {
    if (const int client = client_.exchange(-1); client >= 0) ::shutdown(client, SHUT_RDWR);
  }
  // Drops all further traffic without closing the connection.
  void DropTraffic() { is_dropping_ = true; }
  // Limits each direction to less than 512 KB/s.
  void Throttle() { is_throttled_ = true; }

 private:
  void CopyBytes(int from, int to) {
    std::array<char, 1021> buffer = {};
    for (std::size_t chunk_bytes = 1;; chunk_bytes = chunk_bytes % buffer.size() + 1) {
      const ssize_t size = ::recv(from, buffer.data(), chunk_bytes, 0);
      if (size <= 0) break;
      if (is_dropping_) continue;
      if (is_throttled_) std::this_thread::sleep_for(Milliseconds(1));
      if (::send(to, buffer.data(), static_cast<std::size_t>(size), MSG_NOSIGNAL) != size) break;
    }
    ::shutdown(to, SHUT_RDWR);
  }

  const int listening_;
  std::uint16_t port_ = 0;
  std::atomic<int> client_{-1};
  std::atomic<bool> is_dropping_{false};
  std::atomic<bool> is_throttled_{false};
  std::thread thread_;
};

Status Get(transport::Channel& channel, const std::string& key, RawGetResponse* response) {
  RawGetRequest request;
  request.set_key(key);
  return CallAndWait(channel, kRawGet, request, response);
}

TEST(Wire, MessagesSurviveArbitraryFragmentation) {
  const auto server = StartLocal(Echo());
  const Relay relay(server->port());
  const auto channel = NewChannel(relay.address());
  for (const std::size_t size : {0u, 1u, 5u, 1000u, 70'000u, 300'000u}) {
    RawGetResponse response;
    const std::string key(size, static_cast<char>('a' + size % 26));
    ASSERT_TRUE(Get(*channel, key, &response).ok()) << size;
    EXPECT_EQ(response.value(), key);
  }
}

TEST(Wire, AReasonTravelsWhateverTheMessageSays) {
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [](const RawGetRequest& request, RawGetResponse*, Done done) {
        done(Status(Code::kFailedPrecondition, ParseReason(request.key()), "mismatch cluster id"));
      });
  const auto server = StartLocal(std::move(methods));
  const auto channel = NewChannel(LocalAddress(*server));
  RawGetResponse response;
  EXPECT_EQ(Get(*channel, "disk_full", &response).reason(), Reason::kDiskFull);
  // PD and earlier releases send only the words.
  EXPECT_EQ(Get(*channel, "", &response).reason(), Reason::kOtherCluster);
  EXPECT_EQ(Get(*NewChannel("127.0.0.1:1"), "", &response).reason(), Reason::kUnreachable);
}

TEST(Wire, ABrokenConnectionFailsItsCallsAndANewOneWorks) {
  Inbox<Done> held;
  Methods methods = Echo();
  methods.Handle<RawGetRequest, RawGetResponse>(
      "/test.Holder/Hold",
      [&held](const RawGetRequest&, RawGetResponse*, Done done) { held.Put(std::move(done)); });
  const auto server = StartLocal(std::move(methods));
  Relay relay(server->port());
  const auto channel = NewChannel(relay.address());
  Inbox<Status> ended;
  RawGetResponse response;
  channel->CallMessage("/test.Holder/Hold", RawGetRequest(), &response, Seconds(60),
                       [&ended](Status status) { ended.Put(std::move(status)); });
  Done late = held.Take();
  relay.Disconnect();
  const Status status = ended.Take();
  EXPECT_EQ(status.code(), Code::kUnavailable);
  EXPECT_THAT(status.ToString(), HasSubstr("/test.Holder/Hold at 127.0.0.1:"));
  late();  // The response has no receiver anymore.
  // The relay accepts only one connection, so connect to the server directly.
  const auto direct = NewChannel(LocalAddress(*server));
  EXPECT_TRUE(Get(*direct, "k", &response).ok());
}

// A server that accepts one connection, reads until a request is complete, and sends a fixed reply.
class ScriptedServer {
 public:
  explicit ScriptedServer(std::string reply)
      : listening_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)), reply_(std::move(reply)) {
    sockaddr_in address = LocalPort(0);
    socklen_t size = sizeof address;
    RUTILE_CHECK(::bind(listening_, reinterpret_cast<sockaddr*>(&address), size) == 0, "bind");
    RUTILE_CHECK(::listen(listening_, 1) == 0, "listen");
    ::getsockname(listening_, reinterpret_cast<sockaddr*>(&address), &size);
    address_ = "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
    thread_ = std::thread([this] { Serve(::accept(listening_, nullptr, nullptr)); });
  }
  ~ScriptedServer() {
    ::shutdown(listening_, SHUT_RDWR);
    thread_.join();
    ::close(listening_);
  }
  const std::string& address() const { return address_; }

 private:
  static constexpr std::size_t kFrameHeaderBytes = 9;

  void Serve(int client) const {
    if (client < 0) return;
    ::send(client, "\0\0\0\4\0\0\0\0\0", kFrameHeaderBytes, MSG_NOSIGNAL);  // Empty settings.
    Read(client, std::string(NGHTTP2_CLIENT_MAGIC).size());
    while (true) {
      const std::string head = Read(client, kFrameHeaderBytes);
      if (head.size() < kFrameHeaderBytes) break;
      const auto byte = [&head](std::size_t i) { return static_cast<unsigned char>(head[i]); };
      Read(client, std::size_t{byte(0)} << 16 | std::size_t{byte(1)} << 8 | byte(2));
      if (byte(3) == NGHTTP2_DATA && (byte(4) & NGHTTP2_FLAG_END_STREAM) != 0) {
        ::send(client, reply_.data(), reply_.size(), MSG_NOSIGNAL);
      }
    }
    ::close(client);
  }
  // Returns fewer than `size` bytes at the end of the stream.
  static std::string Read(int client, std::size_t size) {
    std::string bytes(size, '\0');
    const ssize_t got = size == 0 ? 0 : ::recv(client, bytes.data(), size, MSG_WAITALL);
    bytes.resize(got < 0 ? 0 : static_cast<std::size_t>(got));
    return bytes;
  }

  const int listening_;
  const std::string reply_;
  std::string address_;
  std::thread thread_;
};

// kIoError means that the server did not process the call, so any call can be retried safely.
// kUnavailable means that it may have.
TEST(Wire, UnprocessedCallsAreDistinguishedFromPossiblyProcessedOnes) {
  const std::string refused("\0\0\4\3\0\0\0\0\1\0\0\0\7", 13);  // RST_STREAM with REFUSED_STREAM.
  const std::string cancelled("\0\0\4\3\0\0\0\0\1\0\0\0\10", 13);  // RST_STREAM with CANCEL.
  // GOAWAY, last stream 0.
  const std::string goaway_before("\0\0\10\7\0\0\0\0\0\0\0\0\0\0\0\0\0", 17);
  // GOAWAY, last stream 1.
  const std::string goaway_after("\0\0\10\7\0\0\0\0\0\0\0\0\1\0\0\0\0", 17);
  RawGetResponse response;
  for (const std::string& reply : {refused, goaway_before}) {
    const ScriptedServer server(reply);
    const Status status = Get(*NewChannel(server.address()), "k", &response);
    EXPECT_EQ(status.code(), Code::kIoError) << status.ToString();
  }
  for (const std::string& reply : {cancelled, goaway_after + cancelled}) {
    const ScriptedServer server(reply);
    const Status status = Get(*NewChannel(server.address()), "k", &response);
    EXPECT_EQ(status.code(), Code::kUnavailable) << status.ToString();
  }
  std::string closed_address;
  {
    const ScriptedServer gone("");
    closed_address = gone.address();
  }
  EXPECT_EQ(Get(*NewChannel(closed_address), "k", &response).code(), Code::kIoError);
}

TEST(Wire, KeepAliveDetectsAnUnresponsivePeer) {
  const auto server = StartLocal(Echo());
  Relay relay(server->port());
  const auto channel = NewChannel(relay.address());
  RawGetResponse response;
  ASSERT_TRUE(Get(*channel, "k", &response).ok());
  relay.DropTraffic();
  const Status status = Get(*channel, "k", &response);
  EXPECT_EQ(status.code(), Code::kUnavailable);
  EXPECT_THAT(status.ToString(), HasSubstr("keepalive timed out"));
  // The relay's kernel accepts the next connection, but the call neither waits for it nor is sent.
  const Status next = Get(*channel, "k", &response);
  EXPECT_EQ(next.code(), Code::kIoError);
  EXPECT_THAT(next.ToString(), HasSubstr("keepalive timed out"));
}

TEST(Wire, ASlowHandlerGetsTheWholeTimeout) {
  Inbox<Done> held;
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet,
      [&held](const RawGetRequest&, RawGetResponse*, Done done) { held.Put(std::move(done)); });
  const auto server = StartLocal(std::move(methods));
  RawGetResponse response;
  const Status status = CallAndWait(*NewChannel(LocalAddress(*server)), kRawGet, RawGetRequest(),
                                    &response, Seconds(3));
  EXPECT_EQ(status.code(), Code::kDeadlineExceeded) << status.ToString();
  held.Take()();
}

TEST(Wire, ATransferThatMakesProgressOutlastsItsTimeout) {
  const auto server = StartLocal(Echo());
  Relay relay(server->port());
  relay.Throttle();
  RawGetRequest request;
  request.set_key(std::string(1'200'000, 'k'));
  RawGetResponse response;
  const Status status =
      CallAndWait(*NewChannel(relay.address()), kRawGet, request, &response, Seconds(2));
  ASSERT_TRUE(status.ok()) << status.ToString();
  EXPECT_EQ(response.value().size(), request.key().size());
}

TEST(Wire, ASmallCallOvertakesALargeOne) {
  Inbox<std::size_t> arrived;
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [&arrived](const RawGetRequest& request, RawGetResponse*, Done done) {
        arrived.Put(request.key().size());
        done();
      });
  const auto server = StartLocal(std::move(methods));
  const auto channel = NewChannel(LocalAddress(*server));
  transport::SharedClientLoop().Post([&channel] {
    for (const std::size_t size : {1'000'000u, 1u}) {
      RawGetRequest request;
      request.set_key(std::string(size, 'k'));
      channel->Call(kRawGet, request.SerializeAsString(), Seconds(60),
                    [](const Status&, const std::string&) {});
    }
  });
  EXPECT_EQ(arrived.Take(), 1u);
  EXPECT_EQ(arrived.Take(), 1'000'000u);
}

TEST(Wire, InvalidInputClosesOnlyItsConnection) {
  const auto server = StartLocal(Echo());
  const auto channel = NewChannel(LocalAddress(*server));
  RawGetResponse response;
  ASSERT_TRUE(Get(*channel, "before", &response).ok());
  for (const std::string& garbage :
       {std::string("GET / HTTP/1.1\r\nHost: x\r\n\r\n"), std::string(1000, '\0'),
        std::string(NGHTTP2_CLIENT_MAGIC) + std::string(100, '\xff')}) {
    const int fd = ConnectTo(server->port());
    ASSERT_GT(::send(fd, garbage.data(), garbage.size(), MSG_NOSIGNAL), 0);
    std::array<char, 4096> buffer = {};
    while (::recv(fd, buffer.data(), buffer.size(), 0) > 0) {
    }
    ::close(fd);  // The loop above ended, so the server has closed its end.
  }
  ASSERT_TRUE(Get(*channel, "after", &response).ok());
  EXPECT_EQ(response.value(), "after");
}

TEST(Wire, ManyConcurrentConnectionsAndCalls) {
  const auto server = StartLocal(Echo());
  constexpr std::size_t kChannels = 50, kCalls = 40;
  std::vector<std::unique_ptr<transport::Channel>> channels;
  std::vector<RawGetResponse> responses(kChannels * kCalls);
  Inbox<Status> ended;
  for (std::size_t c = 0; c < kChannels; ++c) {
    channels.push_back(NewChannel(LocalAddress(*server)));
    for (std::size_t i = 0; i < kCalls; ++i) {
      RawGetRequest request;
      request.set_key(std::to_string(c * kCalls + i));
      channels[c]->CallMessage(kRawGet, request, &responses[c * kCalls + i], Seconds(60),
                               [&ended](Status status) { ended.Put(std::move(status)); });
    }
  }
  for (std::size_t i = 0; i < responses.size(); ++i) ASSERT_TRUE(ended.Take().ok());
  for (std::size_t i = 0; i < responses.size(); ++i) {
    EXPECT_EQ(responses[i].value(), std::to_string(i));
  }
}

// A call in progress is completed over its connection, although the server is stopping.
TEST(Wire, StopLetsCallsInProgressFinish) {
  Inbox<Done> held;
  Methods methods;
  methods.Handle<RawGetRequest, RawGetResponse>(
      kRawGet, [&held](const RawGetRequest& request, RawGetResponse* response, Done done) {
        response->set_value(request.key());
        held.Put(std::move(done));
      });
  const auto server = StartLocal(std::move(methods));
  const auto channel = NewChannel(LocalAddress(*server));
  Inbox<Status> ended;
  RawGetRequest request;
  request.set_key("k");
  RawGetResponse response;
  channel->CallMessage(kRawGet, request, &response, Seconds(60),
                       [&ended](Status status) { ended.Put(std::move(status)); });
  Done done = held.Take();
  std::thread stopper([&server] { server->Stop(Seconds(60)); });
  done();
  EXPECT_TRUE(ended.Take().ok());
  stopper.join();
  EXPECT_EQ(response.value(), "k");
}

TEST(Framing, StatusMessagesSurvivePercentEncoding) {
  for (const std::string text :
       {"", "plain", "50% of it", "two\nlines", "\xc3\xa4\xff\x01", "%zz%"}) {
    const std::string encoded = transport::PercentEncode(text);
    for (const char c : encoded) EXPECT_TRUE(c >= ' ' && c <= '~');
    EXPECT_EQ(PercentDecode(encoded), text);
  }
  EXPECT_EQ(PercentDecode("%zz%"), "%zz%");  // Invalid escapes are kept as they are.
}

TEST(Framing, StatusCodesRoundTrip) {
  for (const Code code :
       {Code::kInvalidArgument, Code::kNotFound, Code::kUnavailable, Code::kCorruption,
        Code::kAlreadyExists, Code::kFailedPrecondition, Code::kResourceExhausted,
        Code::kUnimplemented, Code::kDeadlineExceeded, Code::kOutOfRange, Code::kInternal}) {
    EXPECT_EQ(transport::FromGrpcCode(transport::ToGrpcCode(code), "text", "call").code(), code);
  }
  EXPECT_TRUE(transport::FromGrpcCode(transport::ToGrpcCode(Code::kOk), "", "call").ok());
  EXPECT_EQ(transport::FromGrpcCode(77, "text", "call").code(), Code::kInternal);
}

TEST(Framing, TimeoutsHaveAtMostEightDigits) {
  EXPECT_EQ(transport::EncodeTimeout(Milliseconds(1)), "1m");
  EXPECT_EQ(transport::EncodeTimeout(Duration(1)), "1m");
  EXPECT_EQ(transport::EncodeTimeout(Milliseconds(99'999'999)), "99999999m");
  EXPECT_EQ(transport::EncodeTimeout(Milliseconds(100'000'000)), "100000S");
}

}  // namespace
}  // namespace rutile::rpc
