// Fuzzes a server's port with untrusted bytes: HTTP/2 frames, the gRPC message prefixes in them,
// and the messages themselves. The server must respond or close the connection, and then serve the
// next one.
//
// If the first byte is even, the rest is sent unchanged. If it is odd, the connection preface and
// an empty SETTINGS frame are sent first, so that the fuzzer does not have to discover them.

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "env/posix/event_loop.h"
#include "fuzz/input.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/tikvpb.pb.h"
#include "rpc/server/h2_server.h"

namespace rutile::fuzz {
namespace {

class Echo final : public transport::TypedStreamHandler<tikvpb::BatchCommandsRequest> {
 public:
  explicit Echo(std::shared_ptr<transport::StreamSender> sender) : sender_(std::move(sender)) {}
  void OnTyped(const tikvpb::BatchCommandsRequest& request) override {
    tikvpb::BatchCommandsResponse response;
    *response.mutable_request_ids() = request.request_ids();
    sender_->Send(response);
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }
  void OnClosed(const Status&) override {}

 private:
  std::shared_ptr<transport::StreamSender> sender_;
};

rpc::Methods MakeMethods() {
  rpc::Methods methods;
  methods.Handle<kvrpcpb::RawPutRequest, kvrpcpb::RawPutResponse>(
      "/tikvpb.Tikv/RawPut",
      [](const kvrpcpb::RawPutRequest& request, kvrpcpb::RawPutResponse* response, rpc::Done done) {
        response->set_error(std::string(request.value().size(), 'e'));
        done();
      });
  methods.HandleStream<tikvpb::BatchCommandsRequest>(
      "/tikvpb.Tikv/BatchCommands",
      [](const std::string&, std::shared_ptr<transport::StreamSender> sender) {
        return std::make_unique<Echo>(std::move(sender));
      });
  return methods;
}

// Returns the port of the server. All inputs share one server, as clients do in production.
std::uint16_t ServerPort() {
  static auto* const loop = new posix::EventLoop("fuzz");
  static auto* const server = [] {
    auto started = rpc::StartH2Server({.listen = "127.0.0.1:0",
                                       .max_receive_bytes = 4096,
                                       .stream_pause_bytes = 1024,
                                       .stream_limit_bytes = 8192},
                                      MakeMethods(), {loop});
    RUTILE_CHECK(started.ok(), std::string(started.status().message()));
    return std::move(started).value().release();
  }();
  return server->port();
}

int ConnectTo(std::uint16_t port) {
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(port);
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  RUTILE_CHECK(fd >= 0, std::strerror(errno));
  if (::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    // libFuzzer's timer signal can interrupt connect(). The connection is still established.
    RUTILE_CHECK(errno == EINTR, std::strerror(errno));
    pollfd connected = {.fd = fd, .events = POLLOUT, .revents = 0};
    while (::poll(&connected, 1, -1) < 0) RUTILE_CHECK(errno == EINTR, std::strerror(errno));
  }
  // Avoid TIME_WAIT, because thousands of connections per second would exhaust the ports.
  const linger reset_on_close{.l_onoff = 1, .l_linger = 0};
  ::setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset_on_close, sizeof reset_on_close);
  const timeval receive_timeout{.tv_sec = 5, .tv_usec = 0};
  ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &receive_timeout, sizeof receive_timeout);
  return fd;
}

void Send(std::string_view bytes) {
  const int fd = ConnectTo(ServerPort());
  while (!bytes.empty()) {
    const ssize_t sent = ::send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno == EINTR) continue;
    if (sent <= 0) break;  // The server has closed the connection.
    bytes.remove_prefix(static_cast<std::size_t>(sent));
  }
  ::shutdown(fd, SHUT_WR);
  char buffer[4096];
  ssize_t received = 0;
  do {
    received = ::recv(fd, buffer, sizeof buffer, 0);
  } while (received > 0 || (received < 0 && errno == EINTR));
  // The server must close or reset the connection before the receive timeout.
  RUTILE_CHECK(received == 0 || errno != EAGAIN, "the server did not close the connection");
  ::close(fd);
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  std::string bytes;
  if (data[0] % 2 == 1) {
    bytes = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    bytes.append("\0\0\0\4\0\0\0\0\0", 9);  // SETTINGS
  }
  bytes += rutile::fuzz::AsStringView(data + 1, size - 1);
  rutile::fuzz::Send(bytes);
  return 0;
}
