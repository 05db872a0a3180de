#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/exceptions.h"
#include "base/quota.h"
#include "base/status.h"
#include "base/time.h"
#include "env/posix/event_loop.h"
#include "transport/byte_chain.h"
#include "transport/h2/accepted_socket.h"
#include "transport/h2/buffered_socket.h"
#include "transport/h2/keepalive_monitor.h"
#include "transport/h2/message_reader.h"
#include "transport/h2/metadata.h"
#include "transport/h2/protocol_detector.h"
#include "transport/h2/tls.h"
#include "transport/h2/transfer_meter.h"

struct nghttp2_session;

namespace rutile::transport {

class H2Connection;

// A message of up to this size is quick to transfer on any link.
inline constexpr std::size_t kSmallMessageBytes = std::size_t{4} << 10;

// One HTTP/2 stream that carries a gRPC call: messages with a five-byte prefix, and a status in the
// trailers (doc/PROTOCOL-HTTP2.md in github.com/grpc/grpc). Client and server calls derive from it.
//
// Not thread-safe: used only by the owner of its event loop.
class H2Stream : public MessageReader::Sink, public std::enable_shared_from_this<H2Stream> {
 public:
  // Returns false once the stream has ended. The methods below then do nothing.
  bool is_open() const { return connection_ != nullptr; }
  // Queues framed messages. They are sent with the other output of this round of the loop.
  void Write(std::string framed);
  void Write(ByteChain* framed);
  // Returns the number of bytes that are waiting to be sent.
  std::size_t unsent() const { return out_.size(); }
  // On a client, returns whether the whole request has been passed to nghttp2 for sending. Before
  // that, no server can have executed a unary call.
  bool has_sent_all() const { return has_sent_all_; }
  // On a client, ends the sending side of the stream.
  void HalfClose();
  // On a server, sends the status after all queued output and ends the stream. If StartResponse()
  // has not been called, this sends a trailers-only response.
  void EndWithStatus(const Status& status);
  // Like EndWithStatus(), with the raw values of grpc-status and grpc-message, such as those that
  // another server has returned.
  void EndWithCode(std::string code, std::string encoded_message, Reason reason);
  // On a server, responds with only an HTTP status. It is for requests that are not gRPC calls.
  void RejectWithHttpStatus(int status);
  // On a server, sends a plain HTTP response. Header names may be in any case.
  void SendHttpResponse(int status, const Metadata& metadata, std::string body);
  // On a server, sends the response headers unless they were sent. Call it before Write().
  void StartResponse();
  // See H2Connection::ReportProgress().
  void ReportProgress(Duration time);
  // Discards queued data in both directions and sends RST_STREAM.
  void Reset();
  // While reading is paused, no message is delivered, and flow control slows the peer down.
  void PauseReading() { paused_ = true; }
  void ResumeReading();
  bool is_paused() const { return paused_; }

 protected:
  // Receives one header or trailer.
  virtual void OnHeader(std::string_view name, std::string_view value) = 0;
  // Reports that a block of headers or trailers is complete.
  virtual void OnHeaders() = 0;
  // From now on, delivers messages that are larger than `bytes` in parts; see MessageReader.
  void EnablePartialDelivery(std::size_t bytes) { reader_.EnablePartialDelivery(bytes); }
  // Lets a subclass consume received bytes without parsing them as messages. Returns whether it
  // did.
  virtual bool ConsumeRaw(std::string_view /*bytes*/) { return false; }
  // Reports that the stream's incomplete messages now occupy `bytes` of memory. An error fails the
  // call.
  virtual Status OnReceiveBuffer(std::size_t /*bytes*/) { return {}; }
  // Called before `bytes` of messages are queued for sending. An error fails the call.
  virtual Status AdmitUnsent(std::size_t /*bytes*/) { return {}; }
  // Runs `work` for this call. On a server, an exception fails only this call.
  template <class Work>
  void Guarded(const Work& work) {
    if (!is_server_) return work();
    if (Status status = CatchExceptions("handling a call", work); !status.ok()) {
      Fail(std::move(status));
    }
  }
  // Reports that the peer has finished sending (END_STREAM).
  virtual void OnEnd() = 0;
  // Reports that all queued output has been sent.
  virtual void OnDrained() {}
  // Called on the loop after any thread has called StreamSender::RequestResume().
  virtual void OnResumeRequested() {}
  // Reports that the stream has ended. `lost` is OK unless the stream was reset or the connection
  // was lost.
  virtual void OnClosed(const Status& lost) = 0;

 private:
  friend class H2Connection;
  friend class H2Sender;
  friend struct H2Body;
  friend struct H2Callbacks;

  bool CanReceive() const final { return !discard_input_ && !paused_ && is_open(); }
  void Receive(std::string_view data);
  // Ends the call with an error and ignores further input.
  void Fail(Status why);
  // Calls OnEnd() once, when the peer has finished sending and reading is not paused.
  void EndIfComplete();
  // Tells nghttp2 and the connection that there is output to send.
  void Resume();

  H2Connection* connection_ = nullptr;  // Null unless the stream is open.
  std::int32_t id_ = 0;
  bool is_server_ = false;
  ByteChain out_;
  bool responded_ = false;  // The response headers have been submitted.
  bool finishing_ = false;  // No data will follow what is in out_.
  bool has_sent_all_ = false;
  bool has_trailers_ = false;  // The two values below are sent as trailers after out_.
  std::string trailer_code_;
  std::string trailer_message_;
  Reason trailer_reason_ = Reason::kNone;
  bool deferred_ = false;      // nghttp2 does not request data until it is resumed.
  bool drain_queued_ = false;  // The stream was added to drained_ since the last Write().
  MessageReader reader_;
  // The bytes that arrived while reading was paused and have not been delivered since. They still
  // count against the stream's flow control window.
  std::size_t unconsumed_ = 0;
  bool paused_ = false;
  bool discard_input_ = false;  // Received data is dropped.
  bool end_received_ = false;   // The peer has sent END_STREAM.
  bool end_notified_ = false;   // OnEnd() has been called, or must not be.
};

// One HTTP/2 connection, of a server or a client, and its streams.
//
// Received bytes pass from the socket through TLS and the protocol detector to an nghttp2 session,
// whose callbacks drive the streams. Sending is deferred: work marks the connection dirty, and the
// event loop flushes it once at the end of the round, so that many calls share one system call.
// An error is likewise only recorded, and the flush tears the connection down.
//
// Rutile's clients and nodes recognize each other by a setting. A client then pings a silent node
// often, and each side sends progress reports while it receives a large message; see
// docs/internals/timeouts.md.
//
// The connection keeps itself alive until it is lost or closed. The loop must outlive it.
//
// Not thread-safe: used only by the owner of its event loop.
class H2Connection : public posix::EventLoop::Watcher,
                     public posix::EventLoop::Flusher,
                     public std::enable_shared_from_this<H2Connection> {
 public:
  struct Options {
    // The largest message that is accepted.
    std::size_t max_receive_bytes = 0;
    // A connection that receives nothing for the interval is pinged, and is closed if nothing
    // arrives within the timeout. A server uses a longer interval for a connection without streams.
    Duration keepalive_interval = Seconds(10);
    Duration keepalive_timeout = Seconds(5);
    // Tracks the unsent bytes of all connections that share it. It may be null.
    std::shared_ptr<MemoryQuota> unsent = {};
    // If `tls` is null, the connection is not encrypted. On a client, `host` is the name that the
    // server's certificate must match.
    std::shared_ptr<const TlsContext> tls = {};
    std::string host = {};
    // On a client, gives the handshake more time than a ping. An overloaded server would otherwise
    // spend all its time on handshakes that its clients have abandoned.
    bool has_long_handshake = false;
    // On a server, allows clients to speak HTTP/1 instead; see OnHttp1().
    bool accepts_http1 = false;
    // See ChannelOptions::carries_heartbeats. On a server, the connection has already been moved.
    bool carries_heartbeats = false;
    // On a server that accepts HTTP/1, enables OnHeartbeatConnection().
    bool moves_heartbeats = false;
    // On a server, asks Rutile's clients to wait this much longer for the reply to a ping.
    Duration ping_grace = {};
  };

  H2Connection(posix::EventLoop& loop, const Options& options, bool is_server);
  ~H2Connection() override;
  H2Connection(const H2Connection&) = delete;
  H2Connection& operator=(const H2Connection&) = delete;

  posix::EventLoop& loop() { return loop_; }
  const Options& options() const { return options_; }
  bool is_open() const { return session_ != nullptr; }
  std::size_t stream_count() const { return streams_.size(); }
  // Returns the number of bytes that are waiting to be sent, over all streams.
  std::size_t unsent() const { return unsent_; }
  // Returns whether the connection was closed because the peer was silent.
  bool has_timed_out() const { return keepalive_.has_timed_out(); }
  bool is_peer_rutile() const { return peer_kind_ == PeerKind::kRutile; }
  // Returns the remote address.
  const std::string& peer() const { return peer_; }
  // See TlsSession::peer_common_name().
  std::string peer_common_name() const { return tls_ == nullptr ? "" : tls_->peer_common_name(); }

  // Takes ownership of `fd` and starts the session. On a client, the socket may still be
  // connecting.
  void Start(int fd, std::string peer);
  // Like Start(), for a socket from OnHeartbeatConnection().
  void TakeOver(AcceptedSocket socket);
  // Sends GOAWAY, which tells the peer to open no more streams.
  void GoAway();
  // Closes the connection at the end of this round, after writing pending output. Its streams
  // receive `why`.
  void Close(const Status& why);
  // Tells a Rutile peer that a transfer on its behalf has made progress for `time`.
  void ReportProgress(Duration time);
  // Calls `visit` for each open stream.
  template <class Visit>
  void ForEachStream(const Visit& visit) {
    std::vector<std::shared_ptr<H2Stream>> streams;
    streams.reserve(streams_.size());
    for (const auto& [id, stream] : streams_) streams.push_back(stream);
    for (const auto& stream : streams) visit(*stream);
  }

  // On a client, opens a stream. If `timeout` is zero, no grpc-timeout header is sent.
  void Request(const std::string& authority, const std::string& path, Duration timeout,
               const Metadata& metadata, std::shared_ptr<H2Stream> stream);

 protected:
  // On a server, creates the object for a stream that the client has opened.
  virtual std::shared_ptr<H2Stream> OnStream() { return nullptr; }
  // The client speaks HTTP/1. The override takes over the socket, and OnLost follows.
  virtual void OnHttp1(AcceptedSocket socket);
  // The client has set `carries_heartbeats`. The override takes over the socket, and OnLost
  // follows.
  virtual void OnHeartbeatConnection(AcceptedSocket socket) {
    H2Connection::OnHttp1(std::move(socket));
  }
  // On a client, reports that the server has sent its settings. A connected socket proves less,
  // because the kernel also accepts connections for a frozen process.
  virtual void OnConnected() {}
  // Reports that a transfer in either direction has made progress for `time`.
  virtual void OnTransfer(Duration /*time*/) {}
  // Reports that the peer has sent GOAWAY.
  virtual void OnGoAway() {}
  // Called at the end of a round in which data was sent or received. It may queue more output.
  virtual void OnFlushed() {}
  // Reports that the connection has ended. It is called once, after all its streams are closed.
  virtual void OnLost(const Status& why) = 0;

 private:
  friend class H2Stream;
  friend struct H2Body;
  friend struct H2Callbacks;

  enum class PeerKind : std::uint8_t { kUnknown, kRutile, kOther };

  void OnEvents(std::uint32_t events) final;
  void OnShutdown() final;
  void Flush() final;

  void MarkDirty();
  void ReadSocket();
  // Passes received plaintext to the protocol detector or to nghttp2. Returns false if reading must
  // stop.
  bool ProcessPlaintext(std::string_view plaintext);
  // Feeds plaintext to nghttp2. Returns false if that breaks the connection.
  bool Decode(std::string_view plaintext);
  // Passes the socket to `take`, and ends this connection.
  void Release(void (H2Connection::*take)(AcceptedSocket), std::string received);
  // Returns the error for a peer that has disconnected, with a hint if that happened during the TLS
  // handshake.
  Status DisconnectError(const Status& why) const;
  // Returns the plaintext of `received`. It is empty if no TLS record is complete yet or if TLS
  // fails.
  std::string Decrypt(std::string_view received);
  void WriteSocket();
  // Makes nghttp2 encode pending frames into the write buffer, up to a limit. Returns false on
  // failure.
  bool Encode();
  bool EncodeEncrypted();
  // Appends frames to frames() until it is full.
  bool EncodeFrames();
  ByteChain* frames() { return tls_ == nullptr ? socket_.output() : &plaintext_; }
  bool HasRoomForFrames() { return frames()->size() < socket_.write_bytes(); }
  // Resumes the streams that have let small messages pass. Returns whether there were any.
  bool EndYielding();
  // These record that message bytes have passed, and whether more of the message must follow.
  void MeterInput(bool is_incomplete);
  void MeterOutput(bool is_incomplete);
  void NotifyDrained();
  // Records an error. The next flush tears the connection down without writing.
  void Break(Status why);
  void TearDown();
  void ScheduleKeepAliveCheck(Duration delay);
  // Pings or breaks the connection if that is due. Returns the delay until the next check.
  Duration CheckKeepAlive();
  void AddUnsent(std::size_t bytes);
  void DropUnsent(std::size_t bytes);
  void Adopt(std::int32_t id, std::shared_ptr<H2Stream> stream);
  // Removes a stream that has ended, and calls its OnClosed().
  void RemoveStream(H2Stream* stream, const Status& lost);

  posix::EventLoop& loop_;
  const Options options_;
  const bool is_server_;
  std::string peer_;
  BufferedSocket socket_;
  posix::EventLoop::WatchId watch_ = 0;  // 0 while the loop does not watch the socket.
  std::unique_ptr<TlsSession> tls_;      // Null if the connection is not encrypted.
  ByteChain plaintext_;  // Frames to encrypt. It is empty outside of EncodeEncrypted().
  ProtocolDetector detector_;
  KeepAliveMonitor keepalive_;
  PeerKind peer_kind_ = PeerKind::kUnknown;  // It is known once the peer's settings have arrived.
  TransferMeter input_meter_;
  TransferMeter output_meter_;  // It is used only if the peer sends no progress reports.
  // While this is set, a small message is waiting, and these streams hold back their large ones.
  std::optional<std::vector<std::int32_t>> yielding_;

  // Both are set from Start until the connection is lost.
  nghttp2_session* session_ = nullptr;
  std::shared_ptr<H2Connection> self_;

  std::map<std::int32_t, std::shared_ptr<H2Stream>> streams_;
  // The streams whose output has been encoded completely since the last flush.
  std::vector<std::shared_ptr<H2Stream>> drained_;
  // The sum of unsent() over streams_. The same amount is charged to options_.unsent.
  std::size_t unsent_ = 0;

  // The work that the loop has been asked to do.
  struct {
    bool flush = false;
    bool read = false;
  } scheduled_;
  // If this is an error, the next flush tears the connection down and reports it to the streams.
  Status broken_;
  bool closing_ = false;  // The teardown writes the pending output first.
};

}  // namespace rutile::transport
