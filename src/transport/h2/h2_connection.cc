#include "transport/h2/h2_connection.h"

#include <endian.h>
#include <nghttp2/nghttp2.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "env/posix/posix_clock.h"
#include "transport/h2/grpc_framing.h"
#include "transport/h2/h2_output.h"

namespace rutile::transport {

namespace {

// The flow control windows are large so that a sender rarely stalls. Input is normally consumed
// immediately, so little of them is used. A paused stream buffers at most one stream window.
constexpr std::int32_t kStreamWindow = 4 << 20;
constexpr std::int32_t kConnectionWindow = 64 << 20;
constexpr std::size_t kReadBytes = 64u << 10;
// Limits the reads per event, so that a busy socket does not starve the others.
constexpr int kReadsPerEvent = 4;
constexpr std::size_t kWriteBytesPerRound = 64u << 10;
// After decoding each kDecodeBytes, a server checks whether responses have waited for
// kMaxResponseDelay; see Decode().
constexpr std::size_t kDecodeBytes = 512;
constexpr Duration kMaxResponseDelay = Microseconds(150);
constexpr Duration kMinKeepAliveCheckDelay = Milliseconds(100);
// The keepalive limits while a client waits for a Rutile node. Other gRPC servers treat such
// frequent pings as an attack.
constexpr Duration kNodePingInterval = Milliseconds(500);
constexpr Duration kNodePingTimeout = Milliseconds(1500);
constexpr Duration kLongHandshakeTimeout = Seconds(20);
// A ping gets this many round trips on top of its timeout, for retransmissions on a congested link.
constexpr int kPingRoundTrips = 8;
// Rutile identifies itself with this setting, which other implementations ignore.
constexpr std::int32_t kRutileSetting = 0xf072;
// The setting's value is 1, or this for a connection that carries heartbeats.
constexpr std::uint32_t kHeartbeatConnection = 2;
constexpr std::int32_t kPingGraceSetting = 0xf073;  // Options::ping_grace, in milliseconds.
constexpr std::uint32_t kMaxPingGraceMillis = 60'000;
constexpr std::uint64_t kMaxReportedMicros = 60'000'000;
// The burst and the rate per second of stream resets that a client may send. Both are far above
// what a busy client needs.
constexpr std::uint64_t kResetBurst = 100'000;
constexpr std::uint64_t kResetRate = 20'000;
// A client queues calls beyond this limit until one ends.
constexpr std::uint32_t kMaxConcurrentStreams = 20'000;

std::string_view View(const std::uint8_t* bytes, std::size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}

// Returns whether the first setting after a client's preface marks a heartbeat connection. The
// client sends both in one write.
bool OpensHeartbeatConnection(std::string_view received) {
  constexpr std::size_t kOffset = NGHTTP2_CLIENT_MAGIC_LEN + 9;  // A frame header precedes it.
  constexpr std::string_view kSetting("\xf0\x72\0\0\0\2", 6);
  return received.size() > kOffset && received.substr(kOffset).starts_with(kSetting);
}

Status Unavailable(const std::string& why) { return Status(Code::kUnavailable, why); }

}  // namespace

// The callbacks of nghttp2. `user_data` is the H2Connection, and a stream's user data is its
// H2Stream.
struct H2Callbacks {
  static H2Stream* StreamOf(nghttp2_session* session, std::int32_t id) {
    return static_cast<H2Stream*>(nghttp2_session_get_stream_user_data(session, id));
  }
  static H2Connection& Connection(void* user_data) {
    return *static_cast<H2Connection*>(user_data);
  }

  static int OnBeginHeaders(nghttp2_session*, const nghttp2_frame* frame, void* user_data) {
    H2Connection& connection = Connection(user_data);
    if (!connection.is_server_ || frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
    connection.Adopt(frame->hd.stream_id, connection.OnStream());
    return 0;
  }

  static int OnHeader(nghttp2_session* session, const nghttp2_frame* frame,
                      const std::uint8_t* name, std::size_t name_size, const std::uint8_t* value,
                      std::size_t value_size, std::uint8_t, void*) {
    H2Stream* stream = StreamOf(session, frame->hd.stream_id);
    if (stream != nullptr) stream->OnHeader(View(name, name_size), View(value, value_size));
    return 0;
  }

  static int OnData(nghttp2_session* session, std::uint8_t, std::int32_t id,
                    const std::uint8_t* data, std::size_t length, void* user_data) {
    H2Stream* stream = StreamOf(session, id);
    if (stream == nullptr) return nghttp2_session_consume(session, id, length);
    nghttp2_session_consume_connection(session, length);
    if (stream->paused_) {
      stream->unconsumed_ += length;
    } else {
      nghttp2_session_consume_stream(session, id, length);
    }
    if (!stream->discard_input_) stream->Receive(View(data, length));
    H2Connection& connection = Connection(user_data);
    const bool is_incomplete = stream->reader_.is_within_message() && !stream->paused_;
    if (is_incomplete || connection.input_meter_.is_active()) connection.MeterInput(is_incomplete);
    return 0;
  }

  static void OnControlFrame(H2Connection& connection, const nghttp2_frame& frame) {
    using PeerKind = H2Connection::PeerKind;
    if (frame.hd.type == NGHTTP2_GOAWAY) return connection.OnGoAway();
    if ((frame.hd.flags & NGHTTP2_FLAG_ACK) != 0) return;
    if (frame.hd.type == NGHTTP2_SETTINGS && connection.peer_kind_ == PeerKind::kUnknown) {
      connection.peer_kind_ = PeerKind::kOther;
      for (const auto& [id, value] : std::span(frame.settings.iv, frame.settings.niv)) {
        if (id == kRutileSetting) connection.peer_kind_ = PeerKind::kRutile;
        if (id != kPingGraceSetting || connection.is_server_) continue;
        connection.keepalive_.SetGrace(Milliseconds(std::min(value, kMaxPingGraceMillis)));
      }
      if (!connection.is_server_) connection.OnConnected();
    } else if (frame.hd.type == NGHTTP2_PING && connection.peer_kind_ == PeerKind::kRutile) {
      std::uint64_t payload = 0;
      std::memcpy(&payload, frame.ping.opaque_data, sizeof payload);
      const std::uint64_t micros = std::min<std::uint64_t>(be64toh(payload), kMaxReportedMicros);
      if (micros > 0) connection.OnTransfer(Microseconds(static_cast<std::int64_t>(micros)));
    }
  }

  static int OnFrame(nghttp2_session* session, const nghttp2_frame* frame, void* user_data) {
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
      OnControlFrame(Connection(user_data), *frame);
      return 0;
    }
    H2Stream* stream = StreamOf(session, frame->hd.stream_id);
    if (stream == nullptr) return 0;
    if (frame->hd.type == NGHTTP2_HEADERS) stream->Guarded([stream] { stream->OnHeaders(); });
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
      stream->end_received_ = true;
      stream->EndIfComplete();
    }
    return 0;
  }

  // Once a server has sent its status, it resets the stream so that the client stops sending.
  static int OnFrameSent(nghttp2_session* session, const nghttp2_frame* frame, void* user_data) {
    if (!Connection(user_data).is_server_ || frame->hd.type != NGHTTP2_HEADERS ||
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) {
      return 0;
    }
    const H2Stream* stream = StreamOf(session, frame->hd.stream_id);
    if (stream != nullptr && !stream->end_received_) {
      nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
    }
    return 0;
  }

  static int OnStreamClose(nghttp2_session* session, std::int32_t id, std::uint32_t error,
                           void* user_data) {
    H2Stream* stream = StreamOf(session, id);
    if (stream == nullptr) return 0;
    nghttp2_session_set_stream_user_data(session, id, nullptr);
    if (error != NGHTTP2_NO_ERROR) {
      Connection(user_data).input_meter_.Interrupt();
      Connection(user_data).output_meter_.Interrupt();
    }
    Connection(user_data).RemoveStream(stream, StreamCloseStatus(error));
    return 0;
  }

  static Status StreamCloseStatus(std::uint32_t error) {
    if (error == NGHTTP2_NO_ERROR) return {};
    std::string text = std::string("the stream was reset: ") + nghttp2_http2_strerror(error);
    // nghttp2 also reports REFUSED_STREAM for streams that the peer had not processed when it sent
    // GOAWAY. Such a call was not executed.
    return Status(error == NGHTTP2_REFUSED_STREAM ? Code::kIoError : Code::kUnavailable, text);
  }

  static const nghttp2_session_callbacks* Table() {
    // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): filled once.
    static nghttp2_session_callbacks* const table = [] {
      nghttp2_session_callbacks* callbacks = nullptr;
      RUTILE_CHECK(nghttp2_session_callbacks_new(&callbacks) == 0, "nghttp2: no memory");
      nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, OnBeginHeaders);
      nghttp2_session_callbacks_set_on_header_callback(callbacks, OnHeader);
      nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, OnData);
      nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, OnFrame);
      nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, OnFrameSent);
      nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, OnStreamClose);
      nghttp2_session_callbacks_set_send_data_callback(callbacks, H2Body::Send);
      return callbacks;
    }();
    return table;
  }

  static nghttp2_option* NewOptions() {
    nghttp2_option* options = nullptr;
    RUTILE_CHECK(nghttp2_option_new(&options) == 0, "nghttp2: no memory");
    nghttp2_option_set_no_auto_window_update(options, 1);
    nghttp2_option_set_no_closed_streams(options, 1);
    nghttp2_option_set_peer_max_concurrent_streams(options, 1u << 20);
    nghttp2_option_set_stream_reset_rate_limit(options, kResetBurst, kResetRate);
    return options;
  }

  static const nghttp2_option* ClientOptions() {
    // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): filled once.
    static nghttp2_option* const table = NewOptions();
    return table;
  }

  // Turns off HTTP header validation, because gRPC has its own rules: the authority may be missing
  // or not be a host name, and values may end with spaces. The code that reads headers accepts any
  // string.
  static const nghttp2_option* ServerOptions() {
    // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): filled once.
    static nghttp2_option* const table = [] {
      nghttp2_option* options = NewOptions();
      nghttp2_option_set_no_http_messaging(options, 1);
      return options;
    }();
    return table;
  }
};

H2Connection::H2Connection(posix::EventLoop& loop, const Options& options, bool is_server)
    : loop_(loop),
      options_(options),
      is_server_(is_server),
      detector_(options.accepts_http1),
      keepalive_(options.keepalive_interval, options.keepalive_timeout) {}

H2Connection::~H2Connection() { nghttp2_session_del(session_); }

void H2Connection::Start(int fd, std::string peer) {
  socket_.Open(fd, /*is_connected=*/is_server_);
  peer_ = std::move(peer);
  self_ = shared_from_this();
  if (options_.tls != nullptr) tls_ = std::make_unique<TlsSession>(options_.tls, options_.host);
  const int error = is_server_ ? nghttp2_session_server_new2(&session_, H2Callbacks::Table(), this,
                                                             H2Callbacks::ServerOptions())
                               : nghttp2_session_client_new2(&session_, H2Callbacks::Table(), this,
                                                             H2Callbacks::ClientOptions());
  RUTILE_CHECK(error == 0, "nghttp2: no memory");
  std::vector<nghttp2_settings_entry> settings = {
      nghttp2_settings_entry{kRutileSetting,
                             options_.carries_heartbeats ? kHeartbeatConnection : 1},
      nghttp2_settings_entry{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindow},
      nghttp2_settings_entry{NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
      is_server_
          ? nghttp2_settings_entry{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, kMaxConcurrentStreams}
          : nghttp2_settings_entry{NGHTTP2_SETTINGS_ENABLE_PUSH, 0}};
  if (const auto millis = static_cast<std::uint32_t>(ToMilliseconds(options_.ping_grace))) {
    settings.push_back({kPingGraceSetting, millis});
  }
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings.data(), settings.size());
  nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kConnectionWindow);
  watch_ = loop_.Watch(fd, this);
  keepalive_.Start(posix::PosixClock().Now());
  ScheduleKeepAliveCheck(is_server_ ? options_.keepalive_interval : kNodePingInterval);
  MarkDirty();
}

void H2Connection::TakeOver(AcceptedSocket socket) {
  Start(socket.fd, std::move(socket.peer));
  tls_ = std::move(socket.tls);
  socket_.output()->Append(socket.unsent);
  Decode(socket.received);
}

void H2Connection::AddUnsent(std::size_t bytes) {
  unsent_ += bytes;
  if (options_.unsent != nullptr) options_.unsent->Acquire(bytes);
}

void H2Connection::DropUnsent(std::size_t bytes) {
  unsent_ -= bytes;
  if (options_.unsent != nullptr) options_.unsent->Release(bytes);
}

void H2Connection::Adopt(std::int32_t id, std::shared_ptr<H2Stream> stream) {
  stream->connection_ = this;
  stream->id_ = id;
  stream->is_server_ = is_server_;
  stream->reader_ = MessageReader(options_.max_receive_bytes);
  if (is_server_) nghttp2_session_set_stream_user_data(session_, id, stream.get());
  streams_.emplace(id, std::move(stream));
}

void H2Connection::Request(const std::string& authority, const std::string& path, Duration timeout,
                           const Metadata& metadata, std::shared_ptr<H2Stream> stream) {
  const std::string timeout_text = EncodeTimeout(timeout);
  std::vector<nghttp2_nv> headers = {Header(":method", "POST"),
                                     Header(":scheme", tls_ == nullptr ? "http" : "https"),
                                     Header(":path", path),
                                     Header(":authority", authority),
                                     Header("te", "trailers"),
                                     Header("content-type", "application/grpc"),
                                     Header("grpc-timeout", timeout_text)};
  if (timeout == Duration::zero()) headers.pop_back();
  for (const auto& [name, value] : metadata) headers.push_back(Header(name, value));
  const nghttp2_data_provider body{{.ptr = stream.get()}, H2Body::Read};
  const std::int32_t id = nghttp2_submit_request(session_, nullptr, headers.data(), headers.size(),
                                                 &body, stream.get());
  if (id < 0) {
    // Stream IDs run out after 2^30 calls. A new connection starts with fresh ones.
    Break(Unavailable(nghttp2_strerror(id)));
    return stream->OnClosed(Unavailable(nghttp2_strerror(id)));
  }
  Adopt(id, std::move(stream));
  MarkDirty();
}

void H2Connection::RemoveStream(H2Stream* stream, const Status& lost) {
  const auto found = streams_.find(stream->id_);
  if (found == streams_.end()) return;
  const std::shared_ptr<H2Stream> removed = std::move(found->second);
  streams_.erase(found);
  DropUnsent(removed->unsent());
  removed->connection_ = nullptr;
  removed->OnClosed(lost);
}

void H2Connection::GoAway() {
  if (!is_open()) return;
  nghttp2_submit_goaway(session_, NGHTTP2_FLAG_NONE,
                        nghttp2_session_get_last_proc_stream_id(session_), NGHTTP2_NO_ERROR,
                        nullptr, 0);
  MarkDirty();
}

void H2Connection::Close(const Status& why) {
  if (!is_open()) return;
  if (!broken_.ok()) return;  // After Break(), the output may end within a frame.
  closing_ = true;
  broken_ = why.ok() ? Unavailable("the connection is closed") : why;
  MarkDirty();
}

void H2Connection::Break(Status why) {
  closing_ = false;
  if (broken_.ok()) broken_ = std::move(why).WithContext(peer_);
  MarkDirty();
}

void H2Connection::MarkDirty() {
  if (scheduled_.flush) return;
  scheduled_.flush = true;
  loop_.FlushLater(shared_from_this());
}

void H2Connection::OnShutdown() {
  watch_ = 0;
  broken_ = Unavailable("the process is stopping");
  TearDown();
}

void H2Connection::OnEvents(std::uint32_t events) {
  if (!is_open()) return;
  if (!socket_.is_connected()) {
    if (Status status = socket_.CheckConnect(events); !status.ok()) return Break(std::move(status));
    if (!socket_.is_connected()) return;
    keepalive_.Start(posix::PosixClock().Now());
  }
  const bool must_read = socket_.OnEvents(events);
  if ((events & EPOLLOUT) != 0) MarkDirty();
  if (must_read && !scheduled_.read) ReadSocket();
}

Status H2Connection::DisconnectError(const Status& why) const {
  if (is_server_) return why;
  if (tls_ == nullptr && peer_kind_ == PeerKind::kUnknown && why.reason() == Reason::kHungUp) {
    return why.WithMessage(std::string(why.message()) +
                           " without a response: it may require TLS, or has stopped");
  }
  // A server without TLS closes the connection before it sends anything that TLS could report as
  // invalid.
  if (tls_ == nullptr || tls_->is_ready()) return why;
  return why.WithMessage(std::string(why.message()) +
                         " during the TLS handshake: it does not seem to use TLS, or has stopped");
}

void H2Connection::ReadSocket() {
  static thread_local std::array<char, kReadBytes> buffer;
  const std::shared_ptr<H2Connection> self = shared_from_this();
  for (int reads = 0; is_open() && (broken_.ok() || closing_); ++reads) {
    // Continue in the next round, so that this one can flush and other sockets are served.
    if (reads == kReadsPerEvent) {
      if (std::exchange(scheduled_.read, true)) return;
      return loop_.PostAfter(Duration(), [self] {
        self->scheduled_.read = false;
        self->ReadSocket();
      });
    }
    const Result<BufferedSocket::Received> received = socket_.Read(buffer);
    if (!received.ok()) return Break(DisconnectError(received.status()));
    if (std::string_view bytes = received.value().bytes; !bytes.empty()) {
      keepalive_.OnReceived(posix::PosixClock().Now());
      std::string decrypted;
      if (tls_ != nullptr) bytes = decrypted = Decrypt(bytes);
      if (!ProcessPlaintext(bytes)) return;
      MarkDirty();  // Sends window updates and acknowledgments.
    }
    if (!received.value().has_more) return;
  }
}

bool H2Connection::ProcessPlaintext(std::string_view plaintext) {
  using Protocol = ProtocolDetector::Protocol;
  if (detector_.is_http2()) return Decode(plaintext);
  const Protocol protocol = detector_.Feed(plaintext);
  if (protocol == Protocol::kUnknown) return true;
  std::string received = detector_.TakeBuffered();
  if (protocol == Protocol::kHttp1) {
    Release(&H2Connection::OnHttp1, std::move(received));
    return false;
  }
  if (options_.moves_heartbeats && OpensHeartbeatConnection(received)) {
    Release(&H2Connection::OnHeartbeatConnection, std::move(received));
    return false;
  }
  // The SETTINGS frame was held back until now. It goes out before decoding can fail, so that a
  // client of some other protocol learns what this port speaks.
  WriteSocket();
  return Decode(received);
}

void H2Connection::Release(void (H2Connection::*take)(AcceptedSocket), std::string received) {
  loop_.Unwatch(socket_.fd(), std::exchange(watch_, 0));
  (this->*take)({.fd = socket_.Release(),
                 .peer = peer_,
                 .tls = std::move(tls_),
                 .received = std::move(received),
                 .unsent = std::string(socket_.output()->Flatten())});
  broken_ = Unavailable("the socket has a new owner");
  TearDown();
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): overrides move it.
void H2Connection::OnHttp1(AcceptedSocket socket) { ::close(socket.fd); }

// If a server responded only at the end of the round, it would alternate with its client, each idle
// while the other works through all calls. So it writes the first responses while it is still
// decoding.
bool H2Connection::Decode(std::string_view plaintext) {
  std::size_t step = is_server_ ? kDecodeBytes : plaintext.size();
  Instant last_write = keepalive_.last_received();
  while (!plaintext.empty()) {
    const std::string_view part = plaintext.substr(0, step);
    plaintext.remove_prefix(part.size());
    const ssize_t consumed = nghttp2_session_mem_recv(
        session_, reinterpret_cast<const std::uint8_t*>(part.data()), part.size());
    if (consumed < 0) {
      Break(Unavailable(nghttp2_strerror(static_cast<int>(consumed))));
      return false;
    }
    // With a single stream, no other call is waiting, so check less and less often.
    if (streams_.size() <= 1) step *= 2;
    if (unsent_ == 0 || plaintext.size() < step || !broken_.ok()) continue;
    if (posix::PosixClock().Now() - last_write < kMaxResponseDelay) continue;
    WriteSocket();
    if (!broken_.ok() && !closing_) return false;
    last_write = posix::PosixClock().Now();
  }
  return true;
}

std::string H2Connection::Decrypt(std::string_view received) {
  std::string plaintext;
  if (tls_->has_failed()) return plaintext;
  Status status = tls_->Receive(received, &plaintext);
  if (!status.ok()) {
    // Close() first writes the pending TLS alert, so the peer learns the reason.
    Close(std::move(status).WithContext(peer_));
    plaintext.clear();
  }
  // The rest of a record is on its way, and its messages appear only when it is complete.
  if (plaintext.empty() && !streams_.empty()) MeterInput(/*is_incomplete=*/true);
  return plaintext;
}

bool H2Connection::Encode() {
  if (tls_ != nullptr) return EncodeEncrypted();
  return EncodeFrames();
}

bool H2Connection::EncodeEncrypted() {
  if (tls_->is_ready() && !tls_->has_failed() && socket_.output()->size() < socket_.write_bytes()) {
    const bool is_encoded = EncodeFrames();
    Status status = is_encoded ? tls_->Encrypt(plaintext_.Flatten()) : Status();
    plaintext_.Clear();
    if (!is_encoded) return false;
    if (!status.ok()) {
      Break(std::move(status));
      return false;
    }
  }
  tls_->TakeOutput(socket_.output()->Tail());
  return true;
}

bool H2Connection::EncodeFrames() {
  if (!detector_.is_http2()) return true;
  while (HasRoomForFrames()) {
    const std::uint8_t* frame = nullptr;
    // DATA frames are not returned here. H2Body::Send() appends them.
    const ssize_t size = nghttp2_session_mem_send(session_, &frame);
    if (size < 0) {
      Break(Unavailable(nghttp2_strerror(static_cast<int>(size))));
      return false;
    }
    if (size == 0) {
      if (yielding_ && HasRoomForFrames() && EndYielding()) continue;
      break;
    }
    frames()->Append(View(frame, static_cast<std::size_t>(size)));
  }
  return true;
}

bool H2Connection::EndYielding() {
  const std::vector<std::int32_t> ids = *std::exchange(yielding_, std::nullopt);
  for (const std::int32_t id : ids) nghttp2_session_resume_data(session_, id);
  return !ids.empty();
}

void H2Connection::MeterInput(bool is_incomplete) {
  const Duration time = input_meter_.OnBytes(keepalive_.last_received(), is_incomplete);
  if (time == Duration()) return;
  ReportProgress(time);
  OnTransfer(time);
}

// Without progress reports, the only evidence is that full buffers accept more output.
void H2Connection::MeterOutput(bool is_incomplete) {
  if (peer_kind_ != PeerKind::kOther) return;
  const Instant now = posix::PosixClock().Now();
  const Duration time = output_meter_.OnBytes(now, is_incomplete);
  if (time == Duration()) return;
  keepalive_.OnReceived(now);
  OnTransfer(time);
}

void H2Connection::ReportProgress(Duration time) {
  // Reports must not accumulate for a peer that does not read.
  constexpr std::size_t kMaxQueuedFrames = 500;
  if (!is_open() || peer_kind_ != PeerKind::kRutile ||
      nghttp2_session_get_outbound_queue_size(session_) >= kMaxQueuedFrames) {
    return;
  }
  const std::uint64_t payload = htobe64(static_cast<std::uint64_t>(time / Microseconds(1)));
  nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, reinterpret_cast<const std::uint8_t*>(&payload));
  MarkDirty();
}

void H2Connection::WriteSocket() {
  for (std::size_t bytes = 0; socket_.is_writable();) {
    // Continue in the next round, so that the requests of other sockets are served.
    if (bytes >= kWriteBytesPerRound && socket_.output()->empty() && broken_.ok()) {
      return loop_.PostAfter(Duration(), [self = shared_from_this()] { self->MarkDirty(); });
    }
    if (!Encode() || socket_.output()->empty()) return;
    bytes += socket_.output()->size();
    if (Status status = socket_.Write(); !status.ok()) return Break(std::move(status));
  }
  // A frame that waits for the socket must not keep a large block that no quota counts any more.
  const Status copied =
      CatchExceptions("buffering output", [this] { socket_.output()->Flatten(); });
  if (!copied.ok()) Break(Unavailable(std::string(copied.message())));
}

void H2Connection::NotifyDrained() {
  std::vector<std::shared_ptr<H2Stream>> drained;
  drained.swap(drained_);
  for (const std::shared_ptr<H2Stream>& stream : drained) {
    if (stream->is_open() && stream->unsent() == 0) stream->Guarded([&] { stream->OnDrained(); });
  }
  drained.clear();
  if (drained_.empty()) drained_.swap(drained);  // The next flush reuses its memory.
}

void H2Connection::Flush() {
  const std::shared_ptr<H2Connection> self = shared_from_this();
  scheduled_.flush = false;
  if (!is_open()) return;
  if (socket_.is_connected() && (broken_.ok() || closing_)) WriteSocket();
  if (!broken_.ok()) return TearDown();
  NotifyDrained();
  OnFlushed();
  // nghttp2 wants neither once either side has sent GOAWAY and all streams have ended.
  const bool is_over =
      nghttp2_session_want_read(session_) == 0 && nghttp2_session_want_write(session_) == 0;
  if (is_over) {
    broken_ = Unavailable("the connection is closed");
    TearDown();
  }
}

void H2Connection::TearDown() {
  if (!is_open()) return;
  const std::shared_ptr<H2Connection> self = std::exchange(self_, nullptr);
  nghttp2_session_del(std::exchange(session_, nullptr));
  if (watch_ != 0) loop_.Unwatch(socket_.fd(), watch_);
  socket_.Close();
  const Status why = broken_;
  std::map<std::int32_t, std::shared_ptr<H2Stream>> streams;
  streams.swap(streams_);
  drained_.clear();
  DropUnsent(unsent_);
  for (const auto& [id, stream] : streams) stream->connection_ = nullptr;
  for (const auto& [id, stream] : streams) stream->OnClosed(why);
  OnLost(why);
}

void H2Connection::ScheduleKeepAliveCheck(Duration delay) {
  loop_.PostAfter(std::max(delay, kMinKeepAliveCheckDelay), [weak = weak_from_this()] {
    const std::shared_ptr<H2Connection> connection = weak.lock();
    if (connection == nullptr || !connection->is_open()) return;
    connection->ScheduleKeepAliveCheck(connection->CheckKeepAlive());
  });
}

Duration H2Connection::CheckKeepAlive() {
  const Instant now = posix::PosixClock().Now();
  // This timer also returns the memory that a past burst of writes has left behind.
  if (!keepalive_.is_ping_outstanding()) socket_.ShrinkOutput();
  const bool may_call_node = !is_server_ && peer_kind_ != PeerKind::kOther;
  const bool is_connecting = peer_kind_ == PeerKind::kUnknown;
  const bool awaits_node = may_call_node && (is_connecting || !streams_.empty());
  Duration timeout = awaits_node ? kNodePingTimeout : options_.keepalive_timeout;
  if (keepalive_.is_ping_outstanding() && socket_.is_connected()) {
    if (is_connecting && options_.has_long_handshake) timeout = kLongHandshakeTimeout;
    timeout += kPingRoundTrips * socket_.RoundTripTime();
    ReadSocket();  // If this process was paused, the reply may be waiting.
    if (!is_open()) return {};
  }
  keepalive_.SetLimits(awaits_node ? kNodePingInterval : options_.keepalive_interval, timeout);
  const auto [action, next_check] = keepalive_.Check(now, is_server_ && streams_.empty());
  if (action == KeepAliveMonitor::Action::kSendPing) {
    nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, nullptr);
    MarkDirty();
  } else if (action == KeepAliveMonitor::Action::kClose) {
    Break(Unavailable(
        (is_connecting ? "no connection within " : "keepalive timed out: nothing received for ") +
        std::to_string(ToMilliseconds(now - keepalive_.last_received())) + " ms"));
  }
  return may_call_node ? std::min(next_check, kNodePingInterval) : next_check;
}

}  // namespace rutile::transport
