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
#include "transport/h2/accepted_socket.h"
#include "transport/h2/buffered_socket.h"
#include "transport/h2/keepalive_monitor.h"
#include "transport/h2/message_reader.h"
#include "transport/h2/metadata.h"
#include "transport/h2/protocol_detector.h"
#include "transport/h2/tls.h"

struct nghttp2_session;

namespace rutile::transport {

class H2Connection;

// One stream of HTTP/2 that carries a call of gRPC: messages with a prefix of five bytes, and a
// status in the trailers (github.com/grpc/grpc, doc/PROTOCOL-HTTP2.md). Everything happens on the
// loop's owner.
class H2Stream : public MessageReader::Taker, public std::enable_shared_from_this<H2Stream> {
 public:
  // False once it has ended; then all of the following do nothing.
  bool is_open() const { return connection_ != nullptr; }
  // Sends framed messages, together with what else is sent in this round.
  void Write(std::string framed);
  // What waits to be sent.
  std::size_t unsent() const { return out_.size() - out_sent_; }
  // Of a client: all that it had to say has left, as far as can be told. Before that no server acts
  // on a unary call.
  bool has_said_all() const { return has_said_all_; }
  // Of a client: has no more to send.
  void HalfClose();
  // Of a server: sends the status after what was written before, and ends the stream. Without
  // HasResponse() before, it goes out alone.
  void EndWithStatus(const Status& status);
  // The same, in the words of gRPC, as another server has said them.
  void EndWithCode(std::string code, std::string encoded_message);
  // Of a server: answers with a status of HTTP and nothing else, as it was no call of gRPC.
  void RefuseAsHttp(int status);
  // Answers with a status, headers and a body. Header names may be in any case.
  void AnswerAsHttp(int status, const Metadata& metadata, std::string body);
  // Of a server: sends the headers of the response. Once, before Write.
  void StartResponse();
  // Drops what waits, in both directions, and tells the other side.
  void Reset();
  // While reading is paused, no message is handed out and the other side is slowed down.
  void PauseReading() { paused_ = true; }
  void ResumeReading();
  bool is_paused() const { return paused_; }

 protected:
  // One header or trailer.
  virtual void OnHeader(std::string_view name, std::string_view value) = 0;
  // A block of headers or trailers is complete.
  virtual void OnHeaders() = 0;
  // From now on large messages come in parts.
  void TakeInParts(std::size_t bytes) { reader_.TakeInParts(bytes); }
  // Takes what comes as it is, in place of messages. False: it does not.
  virtual bool TakeRaw(std::string_view /*bytes*/) { return false; }
  // The incomplete messages of the stream now take `bytes`. An error fails the call.
  virtual Status OnReceiveBuffer(std::size_t /*bytes*/) { return {}; }
  // Asked before `bytes` of a stream's messages are queued. An error fails the call.
  virtual Status AdmitUnsent(std::size_t /*bytes*/) { return {}; }
  // Runs work for this call. On a server, an exception fails the call and nothing else.
  template <class Work>
  void Guarded(const Work& work) {
    if (!is_server_) return work();
    if (Status status = CatchExceptions("handling a call", work); !status.ok()) {
      Fail(std::move(status));
    }
  }
  // The other side has no more to say.
  virtual void OnEnd() = 0;
  // All that was written has been sent.
  virtual void OnDrained() {}
  // Somebody has asked for it, from any thread: see StreamSender::ReadOn.
  virtual void OnReadOn() {}
  // The stream has ended. `lost` is OK unless it was reset, or the connection was lost.
  virtual void OnClosed(const Status& lost) = 0;

 private:
  friend class H2Connection;
  friend class H2Sender;
  friend struct H2Callbacks;

  bool TakesMore() const final { return !deaf_ && !paused_ && is_open(); }
  void Receive(std::string_view data);
  // Ends the call with an error and ignores what else arrives.
  void Fail(Status why);
  void EndIfComplete();
  // There is something to send.
  void Resume();

  H2Connection* connection_ = nullptr;
  std::int32_t id_ = 0;
  bool is_server_ = false;
  std::string out_;
  std::size_t out_sent_ = 0;
  bool responded_ = false;  // The headers of the response are sent.
  bool finishing_ = false;  // Nothing follows what is in out_,
  bool has_said_all_ = false;
  bool has_trailers_ = false;
  std::string trailer_code_;  // but these.
  std::string trailer_message_;
  bool deferred_ = false;  // nghttp2 asks for nothing until resumed.
  bool drain_noted_ = false;
  MessageReader reader_;
  // Received while paused and not handed out since; the other side may not send as much more.
  std::size_t unconsumed_ = 0;
  bool paused_ = false;
  bool deaf_ = false;  // What comes is thrown away.
  bool end_received_ = false;
  bool end_told_ = false;
};

// One HTTP/2 connection, of a server or a client, and its streams.
//
// Received bytes pass from the socket through TLS and the protocol detector to an nghttp2 session,
// whose callbacks drive the streams. Sending is deferred: work marks the connection dirty, and the
// event loop flushes it once at the end of the round, so that many calls share one system call.
// An error is likewise only recorded, and the flush tears the connection down.
//
// The connection keeps itself alive until it is lost or closed. The loop must outlive it.
//
// Not thread-safe: used only by the owner of its event loop.
class H2Connection : public posix::EventLoop::Watcher,
                     public posix::EventLoop::Flusher,
                     public std::enable_shared_from_this<H2Connection> {
 public:
  struct Options {
    // The largest message that is taken.
    std::size_t max_receive_bytes = 0;
    // A silent connection is probed after this time and given up when no sign of life comes back
    // within the other. A server gives one without streams more time before the first.
    Duration keepalive_interval = Seconds(10);
    Duration keepalive_timeout = Seconds(5);
    // Counts what waits to be sent, of all connections that share it; may be null.
    std::shared_ptr<MemoryQuota> unsent = {};
    // Null: what is sent and received is not encrypted. Of a client, `host` is whom it dials.
    std::shared_ptr<const TlsContext> tls = {};
    std::string host = {};
    // Of a server: a client may speak HTTP/1 instead; see OnHttp1.
    bool takes_http1 = false;
  };

  H2Connection(posix::EventLoop& loop, const Options& options, bool is_server);
  ~H2Connection() override;
  H2Connection(const H2Connection&) = delete;
  H2Connection& operator=(const H2Connection&) = delete;

  posix::EventLoop& loop() { return loop_; }
  const Options& options() const { return options_; }
  bool is_open() const { return session_ != nullptr; }
  std::size_t stream_count() const { return streams_.size(); }
  // What waits to be sent, of all streams.
  std::size_t unsent() const { return unsent_; }
  // The address of the other end as text.
  const std::string& peer() const { return peer_; }
  // See TlsSession::certified_name().
  std::string certified_name() const { return tls_ == nullptr ? "" : tls_->certified_name(); }

  // Begins to serve `fd`, a connected socket, or one that is being connected.
  void Start(int fd, std::string peer);
  // Tells the other side to open no further streams.
  void GoAway();
  // Ends the connection at the end of this round, after what was written; its streams hear `why`.
  void Close(const Status& why);
  // Calls `visit` with all streams that are open.
  template <class Visit>
  void ForEachStream(const Visit& visit) {
    std::vector<std::shared_ptr<H2Stream>> streams;
    streams.reserve(streams_.size());
    for (const auto& [id, stream] : streams_) streams.push_back(stream);
    for (const auto& stream : streams) visit(*stream);
  }

  // Of a client: opens a stream. `timeout` zero: none is told to the server.
  void Request(const std::string& authority, const std::string& path, Duration timeout,
               const Metadata& metadata, std::shared_ptr<H2Stream> stream);

 protected:
  // Of a server: somebody opens a stream.
  virtual std::shared_ptr<H2Stream> OnStream() { return nullptr; }
  // The client speaks HTTP/1. The override takes over the socket, and OnLost follows.
  virtual void OnHttp1(AcceptedSocket socket);
  // The socket is connected, and what goes over it is encrypted if it is to be. Of a client.
  virtual void OnConnected() {}
  // The other side wants no further streams.
  virtual void OnGoAway() {}
  // At the end of a round in which something was sent or received. May begin to send more.
  virtual void OnFlushed() {}
  // Once, when all its streams have been told.
  virtual void OnLost(const Status& why) = 0;

 private:
  friend class H2Stream;
  friend struct H2Callbacks;

  void OnEvents(std::uint32_t events) final;
  void OnShutdown() final;
  void Flush() final;

  void MarkDirty();
  void ReadSocket();
  // Hands on what has come, decrypted. False when the connection breaks.
  bool Hear(std::string_view said);
  // Likewise, to nghttp2.
  bool Decode(std::string_view said);
  // Passes the socket to OnHttp1, and ends this connection.
  void ReleaseToHttp1(std::string received);
  // Why the other side is gone, for people.
  Status Ended(std::string how) const;
  // What has come, decrypted; empty if there is nothing yet, or the connection breaks.
  std::string Decrypt(std::string_view received);
  void WriteSocket();
  // Lets nghttp2 encode what waits, up to a bound. False when it failed.
  bool Encode();
  bool EncodeEncrypted();
  // Appends frames to `out`, which already holds `queued` unsent bytes.
  bool EncodeTo(std::string* out, std::size_t queued);
  void TellDrained();
  void Break(Status why);
  void Lose();
  void ScheduleKeepAliveCheck(Duration delay);
  // Pings or breaks the connection if that is due. Returns the delay until the next check.
  Duration CheckKeepAlive();
  void AddUnsent(std::size_t bytes);
  void DropUnsent(std::size_t bytes);
  void Adopt(std::int32_t id, std::shared_ptr<H2Stream> stream);
  // The stream has ended; forgets it.
  void Forget(H2Stream* stream, const Status& lost);

  posix::EventLoop& loop_;
  const Options options_;
  const bool is_server_;
  std::string peer_;
  BufferedSocket socket_;
  posix::EventLoop::WatchId watch_ = 0;  // 0 while the loop does not watch the socket.
  std::unique_ptr<TlsSession> tls_;      // Null if the connection is not encrypted.
  ProtocolDetector detector_;
  KeepAliveMonitor keepalive_;

  // Both are set from Start until the connection is lost.
  nghttp2_session* session_ = nullptr;
  std::shared_ptr<H2Connection> self_;

  std::map<std::int32_t, std::shared_ptr<H2Stream>> streams_;
  // The streams whose output has been encoded completely since the last flush.
  std::vector<std::shared_ptr<H2Stream>> drained_;
  // The sum of unsent() over streams_. The same amount is charged to options_.unsent.
  std::size_t unsent_ = 0;

  bool dirty_ = false;  // A flush is scheduled.
  // If this is an error, the next flush tears the connection down and reports it to the streams.
  Status broken_;
  bool closing_ = false;  // That flush writes the pending output first.
};

}  // namespace rutile::transport
