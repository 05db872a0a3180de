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

// A blocking HTTP/2 client that writes frames by hand, so that tests control every header and the
// flow-control window. Not thread-safe.
class RawClient {
 public:
  explicit RawClient(const Server& server) : fd_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_port = htons(server.port());
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    RUTILE_CHECK(::connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0,
                 "connect");
    // Set the window of each stream to 16 MiB. The connection's window stays at the initial 64 KiB.
    Send(NGHTTP2_CLIENT_MAGIC + Frame(NGHTTP2_SETTINGS, 0, 0, std::string("\0\x04\x01\0\0\0", 6)));
    nghttp2_hd_inflate_new(&inflater_);
  }
  ~RawClient() {
    nghttp2_hd_inflate_del(inflater_);
    ::close(fd_);
  }

  // Makes a call and waits for its end. Returns the response's headers and trailers, and its
  // "body". The key "reset" holds the HTTP/2 error of a reset stream, and "closed" is set if the
  // connection ended.
  std::map<std::string, std::string> Ask(const Headers& headers, const std::string& body) {
    const std::uint32_t id = Begin(headers, body);
    std::map<std::string, std::string> response;
    while (Receive(id, &response)) {
    }
    return response;
  }
  // Sends a request without waiting for the response, and returns its stream ID. If `ends_stream`
  // is false, the stream stays open after the body.
  std::uint32_t Begin(const Headers& headers, const std::string& body, bool ends_stream = true) {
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
    Send(Frame(NGHTTP2_DATA, ends_stream ? NGHTTP2_FLAG_END_STREAM : 0, id, body.substr(sent)));
    return id;
  }
  // Returns when the server has processed everything that was sent before.
  void Ping() {
    Send(Frame(NGHTTP2_PING, 0, 0, "12345678"));
    last_type_ = -1;
    while (last_type_ != NGHTTP2_PING) {
      std::map<std::string, std::string> ignored;
      ASSERT_TRUE(Receive(0, &ignored));
    }
  }
  // Grows the connection's window by `bytes`, and reads that much of the response on stream `id`,
  // which must be the only one that is being sent.
  void Take(std::uint32_t id, std::uint32_t bytes) {
    SendWindowUpdate(bytes);
    std::map<std::string, std::string> response;
    while (response["body"].size() < bytes) ASSERT_TRUE(Receive(id, &response));
  }
  // Opens the window fully, and reads until `calls` calls have ended or the connection closes.
  // Returns how many have ended with a status.
  int TakeAll(int calls) {
    SendWindowUpdate(0x7f00'0000);
    int ended = 0;
    std::map<std::string, std::string> response;
    while (ended < calls && Receive(0, &response))
      ended += static_cast<int>(response.erase("grpc-status"));
    return ended;
  }
  // Returns the gRPC status of the next call that ends, without letting the server send more.
  std::string NextStatus() {
    std::map<std::string, std::string> response;
    while (!response.contains("grpc-status") && Receive(0, &response)) {
    }
    return response["grpc-status"];
  }
  // Returns the sum of all stream window updates that the server has sent.
  std::size_t granted_bytes() const { return granted_bytes_; }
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
  void SendWindowUpdate(std::uint32_t bytes) const {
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

  // Reads one frame into `response`. Returns false when stream `id` or the connection has ended.
  bool Receive(std::uint32_t id, std::map<std::string, std::string>* response) {
    const std::string head = Read(9);
    if (head.empty()) {
      (*response)["closed"] = "";
      return false;
    }
    const auto byte = [&head](std::size_t i) { return static_cast<unsigned char>(head[i]); };
    const std::size_t size = std::size_t{byte(0)} << 16 | std::size_t{byte(1)} << 8 | byte(2);
    const std::string payload = size == 0 ? "" : Read(size);
    if (byte(3) == NGHTTP2_HEADERS) Inflate(payload, response);
    last_type_ = byte(3);
    if (byte(3) == NGHTTP2_DATA && id != 0) (*response)["body"] += payload;
    const std::uint32_t stream_id = std::uint32_t{byte(7)} << 8 | byte(8);
    if (byte(3) == NGHTTP2_WINDOW_UPDATE && stream_id != 0) {
      std::size_t increment = 0;
      for (const char c : payload) increment = increment << 8 | static_cast<unsigned char>(c);
      granted_bytes_ += increment;
    }
    // The server's settings take effect once they are acknowledged.
    if (byte(3) == NGHTTP2_SETTINGS && (byte(4) & NGHTTP2_FLAG_ACK) == 0) {
      Send(Frame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, ""));
    }
    if (stream_id != id || id == 0) return true;
    if (byte(3) == NGHTTP2_RST_STREAM) (*response)["reset"] = std::to_string(payload[3]);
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
  std::size_t granted_bytes_ = 0;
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
