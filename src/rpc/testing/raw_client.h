#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <nghttp2/nghttp2.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/server/server.h"
#include "rpc/testing/server_testing.h"
#include "transport/h2/grpc_framing.h"

namespace rutile::rpc {

using Headers = std::vector<std::pair<std::string, std::string>>;

// A connection to a server that says what it is told, frame by frame.
class RawClient {
 public:
  explicit RawClient(const Server& server) : fd_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_port = htons(server.port());
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    RUTILE_CHECK(::connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0,
                 "connect");
    // Streams may have 16 MiB under way, the connection has its first 64 KiB.
    Send(NGHTTP2_CLIENT_MAGIC + Frame(NGHTTP2_SETTINGS, 0, 0, std::string("\0\x04\x01\0\0\0", 6)));
    nghttp2_hd_inflate_new(&inflater_);
  }
  ~RawClient() {
    nghttp2_hd_inflate_del(inflater_);
    ::close(fd_);
  }

  // Of a call: its headers, trailers among them, or "reset" with the error of HTTP/2, or "closed".
  std::map<std::string, std::string> Ask(const Headers& headers, const std::string& body) {
    const std::uint32_t id = Begin(headers, body);
    std::map<std::string, std::string> answer;
    while (Receive(id, &answer)) {
    }
    return answer;
  }
  // Without waiting for the answer. `is_all`: nothing follows the body.
  std::uint32_t Begin(const Headers& headers, const std::string& body, bool is_all = true) {
    std::string block;
    for (const auto& [name, value] : headers) {
      block += '\0';
      block += static_cast<char>(name.size());
      block += name;
      block += static_cast<char>(value.size());
      block += value;
    }
    const std::uint32_t id = std::exchange(next_id_, next_id_ + 2);
    Send(Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, id, block));
    constexpr std::size_t kFrameBytes = std::size_t{16} << 10;
    std::size_t sent = 0;
    for (; body.size() - sent > kFrameBytes; sent += kFrameBytes) {
      Send(Frame(NGHTTP2_DATA, 0, id, body.substr(sent, kFrameBytes)));
    }
    Send(Frame(NGHTTP2_DATA, is_all ? NGHTTP2_FLAG_END_STREAM : 0, id, body.substr(sent)));
    return id;
  }
  // Returns when the server has seen all that was sent.
  void Ping() {
    Send(Frame(NGHTTP2_PING, 0, 0, "12345678"));
    last_type_ = -1;
    while (last_type_ != NGHTTP2_PING) {
      std::map<std::string, std::string> ignored;
      ASSERT_TRUE(Receive(0, &ignored));
    }
  }
  // Lets the server send so much more, and takes as much of the one answer that it is sending.
  void Take(std::uint32_t id, std::uint32_t bytes) {
    Allow(bytes);
    std::map<std::string, std::string> answer;
    while (answer["body"].size() < bytes) ASSERT_TRUE(Receive(id, &answer));
  }
  // Takes as much as the server likes to send. Returns how many calls have ended with their status.
  int TakeAll(int calls) {
    Allow(0x7f00'0000);
    int ended = 0;
    std::map<std::string, std::string> answer;
    while (ended < calls && Receive(0, &answer))
      ended += static_cast<int>(answer.erase("grpc-status"));
    return ended;
  }
  // Returns the gRPC status of the next call that ends, without letting the server send more.
  std::string NextStatus() {
    std::map<std::string, std::string> answer;
    while (!answer.contains("grpc-status") && Receive(0, &answer)) {
    }
    return answer["grpc-status"];
  }
  // How much more the server has let in since the beginning, of all calls.
  std::size_t let_in() const { return let_in_; }
  std::map<std::string, std::string> Get(const Headers& headers, const std::string& body) {
    Headers all = {{":method", "POST"}, {":scheme", "http"}, {":path", kRawGet}};
    all.insert(all.end(), headers.begin(), headers.end());
    return Ask(all, body);
  }

 private:
  static std::string Frame(int type, int flags, std::uint32_t id, const std::string& payload) {
    std::string frame;
    for (const int shift : {16, 8, 0}) frame += static_cast<char>(payload.size() >> shift);
    frame += static_cast<char>(type);
    frame += static_cast<char>(flags);
    for (const int shift : {24, 16, 8, 0}) frame += static_cast<char>(id >> shift);
    return frame + payload;
  }
  void Allow(std::uint32_t bytes) const {
    std::string number;
    for (const int shift : {24, 16, 8, 0}) number += static_cast<char>(bytes >> shift);
    Send(Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, number));
  }
  void Send(const std::string& bytes) const {
    ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  }
  std::string Read(std::size_t size) const {
    std::string bytes(size, '\0');
    const ssize_t got = ::recv(fd_, bytes.data(), size, MSG_WAITALL);
    return got == static_cast<ssize_t>(size) ? bytes : "";
  }

  // One frame. False when the stream has ended.
  bool Receive(std::uint32_t id, std::map<std::string, std::string>* answer) {
    const std::string head = Read(9);
    if (head.empty()) {
      (*answer)["closed"] = "";
      return false;
    }
    const auto byte = [&head](std::size_t i) { return static_cast<unsigned char>(head[i]); };
    const std::size_t size = std::size_t{byte(0)} << 16 | std::size_t{byte(1)} << 8 | byte(2);
    const std::string payload = size == 0 ? "" : Read(size);
    if (byte(3) == NGHTTP2_HEADERS) Inflate(payload, answer);
    last_type_ = byte(3);
    if (byte(3) == NGHTTP2_DATA && id != 0) (*answer)["body"] += payload;
    const std::uint32_t of = std::uint32_t{byte(7)} << 8 | byte(8);
    if (byte(3) == NGHTTP2_WINDOW_UPDATE && of != 0) {
      std::size_t more = 0;
      for (const char c : payload) more = more << 8 | static_cast<unsigned char>(c);
      let_in_ += more;
    }
    // What the server has said of itself counts from then on.
    if (byte(3) == NGHTTP2_SETTINGS && (byte(4) & NGHTTP2_FLAG_ACK) == 0) {
      Send(Frame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, ""));
    }
    if (of != id || id == 0) return true;
    if (byte(3) == NGHTTP2_RST_STREAM) (*answer)["reset"] = std::to_string(payload[3]);
    return byte(3) != NGHTTP2_RST_STREAM && (byte(4) & NGHTTP2_FLAG_END_STREAM) == 0;
  }
  void Inflate(const std::string& block, std::map<std::string, std::string>* headers) {
    const auto* in = reinterpret_cast<const std::uint8_t*>(block.data());
    std::size_t left = block.size();
    while (true) {
      nghttp2_nv header = {};
      int flags = 0;
      const ssize_t used = nghttp2_hd_inflate_hd2(inflater_, &header, &flags, in, left, 1);
      ASSERT_GE(used, 0);
      in += used;
      left -= static_cast<std::size_t>(used);
      if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
        (*headers)[std::string(reinterpret_cast<char*>(header.name), header.namelen)] =
            std::string(reinterpret_cast<char*>(header.value), header.valuelen);
      }
      if ((flags & NGHTTP2_HD_INFLATE_FINAL) != 0) break;
    }
    nghttp2_hd_inflate_end_headers(inflater_);
  }

  const int fd_;
  std::uint32_t next_id_ = 1;
  int last_type_ = -1;
  std::size_t let_in_ = 0;
  nghttp2_hd_inflater* inflater_ = nullptr;
};

inline const std::pair<std::string, std::string> kGrpc = {"content-type", "application/grpc"};

inline std::string RequestOf(const std::string& key) {
  kvrpcpb::RawGetRequest request;
  request.set_key(key);
  std::string framed;
  EXPECT_TRUE(transport::AppendFramed(request, &framed).ok());
  return framed;
}

}  // namespace rutile::rpc
