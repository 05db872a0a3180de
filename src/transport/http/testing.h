#pragma once

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"

namespace rutile::rpc {

// A response as a test sees it. The status is 0 if the server closed the connection without one.
struct TestHttpReply {
  int status = 0;
  std::string head = {};
  std::string body = {};
};

// A blocking client that sends whatever bytes a test gives it.
class TestHttpClient {
 public:
  explicit TestHttpClient(int fd) : fd_(fd) {}
  TestHttpClient(TestHttpClient&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  ~TestHttpClient() {
    if (fd_ >= 0) ::close(fd_);
  }

  static TestHttpClient Connect(std::uint16_t port) {
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    RUTILE_CHECK(::connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0,
                 "cannot connect to the test's server");
    return TestHttpClient(fd);
  }

  // Returns a request. Each line of `headers` ends with CRLF.
  static std::string Request(const std::string& method, const std::string& target,
                             const std::string& body = "", const std::string& headers = "") {
    return method + " " + target + " HTTP/1.1\r\n" + headers +
           "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
  }

  void Send(std::string_view bytes) const {
    while (!bytes.empty()) {
      const ssize_t sent = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent <= 0) return;
      bytes.remove_prefix(static_cast<std::size_t>(sent));
    }
  }
  void CloseSending() const { ::shutdown(fd_, SHUT_WR); }

  // Returns the next bytes, or nothing at the end of the stream.
  std::string ReadSome() const {
    std::array<char, 4096> buffer = {};
    const ssize_t size = ::recv(fd_, buffer.data(), buffer.size(), 0);
    return size <= 0 ? std::string() : std::string(buffer.data(), static_cast<std::size_t>(size));
  }

  // Reads until the server closes the connection.
  TestHttpReply ReadReply() const {
    std::string all;
    for (std::string some = ReadSome(); !some.empty(); some = ReadSome()) all += some;
    const std::size_t end = all.find("\r\n\r\n");
    if (end == std::string::npos) return {};
    return {.status = std::stoi(all.substr(all.find(' '), 4)),
            .head = all.substr(0, end + 2),
            .body = all.substr(end + 4)};
  }

  TestHttpReply Exchange(std::string_view request) const {
    Send(request);
    return ReadReply();
  }

 private:
  int fd_;
};

}  // namespace rutile::rpc
