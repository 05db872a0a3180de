#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/time.h"
#include "bench/load/h2_client.h"
#include "transport/h2/tls.h"

struct nghttp2_session;

namespace rutile::bench {

// The state of one unary call or stream on a connection.
struct H2Call {
  std::list<H2Call>::iterator self = {};  // Its position in the list that owns it.
  std::int32_t stream_id = 0;
  std::string outgoing = {};  // Length-prefixed messages to send.
  std::size_t sent = 0;       // Bytes of `outgoing` that nghttp2 has consumed.
  bool paused = false;        // True while a stream has nothing to send.
  std::string incoming = {};  // Length-prefixed messages received so far.
  int http_status = 0;
  int grpc_status = -1;  // -1 until the status has arrived.
  std::string grpc_message = {};
  Instant deadline = {};
  H2Done done = {};                  // Set for a unary call.
  H2StreamEvents* events = nullptr;  // Set for a stream.
};

// One TCP connection of the load generator. It speaks HTTP/2, with or without TLS.
//
// It deliberately uses only the TLS of src/transport, for two reasons:
//
// * The generator shares its cores with the server under test, so its cost lowers the result. This
//   class reuses calls and their buffers and does not copy headers. `rutile bench --workload get`
//   takes 2.4 us of CPU per request with it, 3.6 us on a bare transport::H2Connection and 4.6 us
//   on a transport::Channel (medians of 25 runs on two shared cores).
// * With --rate, latency counts from the time at which a request was due. The transport's event
//   loop rounds timers up to whole milliseconds, which would be reported as the server's latency.
//
// Not thread-safe: used on the thread that calls H2Client::Poll.
class H2Connection {
 public:
  H2Connection(const std::string& address, H2Client& client);
  ~H2Connection();
  H2Connection(const H2Connection&) = delete;
  H2Connection& operator=(const H2Connection&) = delete;

  void StartUnary(std::string_view path, std::string_view request, H2Done done);
  H2Call* StartStream(std::string_view path, H2StreamEvents* events);
  void Send(H2Call* call, std::string_view message);

  // Handles epoll events of the socket. H2Client calls this and the next two methods.
  void OnEvents(std::uint32_t events);
  // Sends queued data. If the connection is broken, fails all its calls.
  void Flush();
  // Cancels unary calls that are past their deadline.
  void Expire(Instant now);

 private:
  friend struct H2Callbacks;
  H2Call* NewCall();
  void Connect();
  void MarkDirty();
  void Submit(H2Call* call, std::string_view path);
  void Read();
  // Passes bytes from the socket to nghttp2.
  void Receive(std::string_view bytes);
  // Appends nghttp2's pending frames to `out_`, and returns false if the connection has failed.
  bool Serialize();
  void Write();
  // Records that the connection has failed. The next Flush() fails its calls.
  void MarkBroken(std::string_view why);
  void FailAll();
  void Finish(H2Call* call, const Status& status);
  void DeliverMessages(H2Call* call);

  const std::string address_;
  H2Client& client_;
  const std::string authorization_;  // The header's value, or empty.
  std::unique_ptr<transport::TlsSession> tls_ = {};
  nghttp2_session* session_ = nullptr;
  int fd_ = -1;
  bool connected_ = false;
  bool writable_ = false;
  bool dirty_ = false;        // True while the client has a Flush() scheduled.
  std::string broken_ = {};   // The reason for the failure; empty while healthy.
  std::string out_ = {};      // Serialized frames for the socket.
  std::size_t out_sent_ = 0;  // Bytes of `out_` that have been written.
  std::list<H2Call> calls_;   // Calls in progress, oldest first.
  std::list<H2Call> free_;    // Finished calls, kept for reuse.
};

}  // namespace rutile::bench
