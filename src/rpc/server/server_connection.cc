#include "rpc/server/server_connection.h"

#include <fmt/core.h>
#include <google/protobuf/arena.h>
#include <google/protobuf/message_lite.h>

#include <string_view>
#include <utility>
#include <variant>

#include "base/exceptions.h"
#include "base/printable.h"
#include "env/posix/posix_clock.h"
#include "rpc/dispatch/call_metrics.h"
#include "rpc/dispatch/unsupported_calls.h"
#include "rpc/server/guard.h"
#include "rpc/server/h2_http_exchange.h"
#include "rpc/server/unary_call.h"
#include "transport/h2/grpc_framing.h"
#include "transport/h2/h2_sender.h"
#include "transport/http/server.h"

namespace rutile::rpc {

namespace {

// A connection in a reserved slot is closed if it has no open call after this long.
constexpr Duration kReservedSlotIdleTimeout = Seconds(5);
// The path prefix of the calls that nodes and operators' tools make.
constexpr std::string_view kNodeCallPrefix = "/rutile.";
constexpr std::string_view kPeerStream = "/rutile.Node/Peer";
// Marks a forwarded call, whose other headers are the node's and say nothing about its client.
constexpr std::string_view kForwardedHeader = "rutile-forwarded";
// This bounds the replication time that is reported for a request, because the node's transfers may
// have nothing to do with it.
constexpr Duration kMaxReplicationTimePerByte = Microseconds(250);
constexpr Duration kReplicationReportInterval = Milliseconds(200);
// A loop answers no pings while a handler reads or copies a large row.
constexpr Duration kLargeRowPingGrace = Seconds(8);

// What the headers of a request say about its sender.
struct SenderTraits {
  bool is_grpc = false;
  bool names_cluster = false;  // Only Rutile's clients and nodes send the cluster's id.
  bool was_forwarded = false;  // Another node has sent the call for its client.
};

transport::H2Connection::Options ConnectionOptionsOf(const ServerShared& shared,
                                                     bool carries_heartbeats) {
  const ServerOptions& options = shared.options;
  const bool has_large_rows = !carries_heartbeats && options.has_large_rows();
  return {.max_receive_bytes = has_large_rows ? kMessageCeilingBytes : options.max_receive_bytes,
          .unsent = shared.unsent,
          .tls = options.tls,
          .accepts_http1 = !carries_heartbeats && options.http != nullptr,
          .carries_heartbeats = carries_heartbeats,
          .moves_heartbeats = shared.move_heartbeats != nullptr,
          .ping_grace = has_large_rows ? kLargeRowPingGrace : Duration()};
}

// A handler that receives messages incrementally still gets those up to this size in one piece.
constexpr std::size_t kMaxUnsplitMessageBytes = std::size_t{1} << 20;
// Decoding a unary request of this size would hold its loop for about a millisecond.
constexpr std::size_t kMinPooledRequestBytes = std::size_t{2} << 20;

// The state of a streaming call.
struct OpenStream {
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init): the arena initializes block.
  OpenStream(const Methods::Stream& method_in, posix::EventLoop& loop, std::size_t limit,
             const std::shared_ptr<const transport::Caller>& caller_in, std::string features)
      : method(method_in),
        caller(caller_in),
        sender(std::make_shared<transport::H2Sender>(loop, limit, caller, std::move(features))) {}

  static constexpr std::size_t kArenaBytes = 4096;

  const Methods::Stream& method;
  const Instant opened = posix::PosixClock().Now();
  const std::shared_ptr<const transport::Caller> caller;  // Null if access is not checked.
  const std::shared_ptr<transport::H2Sender> sender;
  std::unique_ptr<transport::StreamHandler> handler = {};
  // Set if the handler receives messages incrementally.
  transport::PartialMessageHandler* parts = nullptr;
  Status closed = {};  // The status for the handler's OnClosed().
  alignas(std::max_align_t) char block[kArenaBytes];
  google::protobuf::Arena arena{block, kArenaBytes};  // Holds the message being handled.
};

}  // namespace

// The server's side of one incoming HTTP/2 stream. The request headers decide whether it becomes a
// unary call, a streaming call, a forwarded call or a plain HTTP request.
//
// Not thread-safe: used only on the connection's loop.
class ServerStream final : public transport::H2Stream {
 public:
  explicit ServerStream(ServerConnection& connection)
      : connection_(connection),
        shared_(connection.shared()),
        receive_charge_(connection.request_memory()) {}

  void OnSlowReplication() {
    if (unary_ != nullptr) unary_->OnSlowReplication();
  }

  // Ends the call because the server is stopping: a streaming call always, and any other only if
  // `abandon` is set.
  void Stop(bool abandon) {
    if (stream_ != nullptr) return stream_->sender->Finish(ServerIsStopping());
    if (!abandon) return;
    if (unary_ != nullptr) unary_->Close();
    Reject(ServerIsStopping());
  }
  // Runs a deferred unary call, unless it has been closed or rejected in the meantime.
  void RunDeferred() {
    std::string request;
    request.swap(deferred_request_);
    deferred_charge_.Reset();
    if (is_open() && !is_rejected_) Guarded([&] { Run(request); });
  }

 private:
  void OnHeader(std::string_view name, std::string_view value) override {
    if (name == ":path") {
      path_ = value;
    } else if (name == ":method") {
      is_post_ = value == "POST";
      if (!is_post_) other_method_ = value;
    } else if (name == "content-type") {
      traits_.is_grpc = transport::IsGrpc(value);
    } else if (name == "grpc-timeout") {
      timeout_ = transport::DecodeTimeout(value);
    } else if (name == "grpc-encoding") {
      if (transport::IsSupportedEncoding(value)) return;
      header_error_ =
          Status(Code::kUnimplemented, "unsupported grpc-encoding; use identity, gzip or deflate");
    } else if (name == "tikv-forwarded-host" || name == "pd-forwarded-host") {
      forwarded_host_ = value;
    } else if (name == transport::kAuthorization) {
      credentials_.token = transport::BearerToken(value);
    } else if (name == transport::kOnBehalfOf) {
      credentials_.on_behalf_of = value;
    } else if (name == kForwardedHeader) {
      traits_.was_forwarded = true;
    } else if (name == transport::kClusterId) {
      traits_.names_cluster = true;
      const std::string& own = shared_.options.cluster_id;
      if (own.empty() || own == value) return;
      header_error_ = Status(Code::kFailedPrecondition, Reason::kOtherCluster,
                             "mismatch cluster id, need " + own);
    } else if (name == "features") {
      features_ = value;
    } else {
      H2HttpExchange::KeepHeader(name, value, &http_headers_);
    }
  }

  Credentials TakeCredentials() {
    credentials_.peer = connection_.peer();
    credentials_.certificate = connection_.peer_common_name();
    return std::move(credentials_);
  }

  void OnHeaders() override {
    if (has_headers_) return;  // Trailers are ignored.
    has_headers_ = true;
    // Over TLS, most plain HTTP clients use HTTP/2.
    if (!traits_.is_grpc && shared_.options.http != nullptr && !connection_.is_nodes_only()) {
      return BeginHttp();
    }
    if (!is_post_ || !traits_.is_grpc) {
      is_rejected_ = true;
      return RejectWithHttpStatus(is_post_ ? 415 : 405);
    }
    const auto& why = shared_.options.why_unavailable;
    if (shared_.stopping.load(std::memory_order_relaxed)) {
      return Reject(why ? Status(Code::kUnavailable, Reason::kNotLeader, why())
                        : ServerIsStopping());
    }
    if (connection_.options().carries_heartbeats && path_ != kPeerStream) {
      return Reject(Status(Code::kFailedPrecondition, "this connection is only for heartbeats"));
    }
    if (connection_.is_nodes_only() && !path_.starts_with(kNodeCallPrefix)) {
      const Instant now = posix::PosixClock().Now();
      Reject(shared_.connections.Refuse(connection_.peer(), now));
      return connection_.Close(Status());
    }
    if (!header_error_.ok()) return Reject(header_error_);
    if (Guard* const guard = shared_.options.guard;
        guard != nullptr && !guard->has_cluster_state()) {
      credentials_.certificate = connection_.peer_common_name();
      const Status checked = guard->CheckWithoutClusterState(path_, credentials_);
      if (!checked.ok()) return Reject(checked);
    }
    if (!forwarded_host_.empty()) {
      const auto node = FindForwardTarget(shared_.options.forward, forwarded_host_);
      if (!node.ok()) return Reject(node.status());
      if (node.value()) return ForwardTo(*node.value());
    }
    if (traits_.names_cluster && !traits_.was_forwarded) {
      SetConnectionFlag(connection_.flags().get(), kIsOwnClient);
    }
    method_ = shared_.methods.Find(path_);
    if (method_ == nullptr) {
      if (why) return Reject(Status(Code::kUnavailable, Reason::kNotLeader, why()));
      if (UnsupportedCalls* const unsupported = shared_.options.unsupported) {
        unsupported->Record(UnsupportedCalls::Protocol::kGrpc, path_);
      }
      return Reject(
          Status(Code::kUnimplemented, "the call " + Printable(path_) + " is not served"));
    }
    if (const auto* method = std::get_if<Methods::Stream>(method_)) OpenMessageStream(*method);
  }

  void ForwardTo(const std::string& node) {
    forwarded_ = std::make_shared<ForwardedCall>(weak_from_this());
    Guard* const guard = shared_.options.guard;
    transport::Metadata metadata;
    if (guard != nullptr) metadata = guard->ForwardingMetadata(TakeCredentials());
    // A node of another cluster may have taken over the address.
    const std::string& cluster = shared_.options.cluster_id;
    if (!cluster.empty()) metadata.emplace_back(transport::kClusterId, cluster);
    metadata.emplace_back(kForwardedHeader, "1");
    connection_.forwarder().Forward(node, path_, timeout_, metadata, forwarded_);
  }
  bool ConsumeRaw(std::string_view bytes) override {
    if (http_ != nullptr) {
      http_->AppendBody(bytes);
      return true;
    }
    if (forwarded_ == nullptr) return false;
    forwarded_->ForwardRequest(bytes);
    return true;
  }

  void BeginHttp() {
    HttpRequest request{.method = is_post_ ? "POST" : other_method_,
                        .target = path_,
                        .headers = std::move(http_headers_),
                        .peer = connection_.peer(),
                        .certificate = connection_.peer_common_name(),
                        .is_tls = shared_.options.tls != nullptr};
    request.headers.emplace(transport::kAuthorization,
                            std::string(transport::kBearer) + credentials_.token);
    http_ = std::make_unique<H2HttpExchange>(connection_, *this, std::move(request));
  }

  void OpenMessageStream(const Methods::Stream& method) {
    // Identify the caller even while access control is off, because it may be turned on while the
    // stream is open.
    Guard* const guard = shared_.options.guard;
    const auto caller = guard == nullptr ? nullptr : guard->CallerOf(TakeCredentials());
    if (const auto denial = caller ? caller->Admit(path_, nullptr) : std::nullopt) {
      is_rejected_ = true;
      return DenyCall(*this, *denial, method.recorder);
    }
    StartResponse();
    stream_ =
        std::make_unique<OpenStream>(method, connection_.loop(), shared_.options.stream_limit_bytes,
                                     caller, std::move(features_));
    stream_->sender->Open(weak_from_this(), [this](const Status& status) {
      stream_->closed = status;
      EndWithStatus(status);
    });
    const ConnectionScope connection_scope(connection_.flags());
    stream_->handler = method.open(connection_.peer(), stream_->sender);
    stream_->parts = stream_->handler->partial_handler();
    if (stream_->parts != nullptr) EnablePartialDelivery(kMaxUnsplitMessageBytes);
  }

  void CountRequest() const {
    ServerMetrics* metrics = shared_.options.metrics;
    if (metrics != nullptr && !path_.starts_with(kNodeCallPrefix)) metrics->OnRequest();
  }

  bool TakeMessage(std::string* framed) override {
    TaskPool* const pool = shared_.options.decoders;
    if (framed->size() < kMinPooledRequestBytes || pool == nullptr) return false;
    if (stream_ != nullptr || has_request_ || is_rejected_ || !connection_.CanRunCall())
      return false;
    CountRequest();
    has_request_ = true;
    receive_charge_.Resize(0);
    NewUnaryCall().DecodeIn(*pool, std::move(*framed), [weak = weak_from_this()] {
      const auto self = std::static_pointer_cast<ServerStream>(weak.lock());
      if (self == nullptr || !self->is_open() || self->is_rejected_) return;
      self->Guarded([&] { self->unary_->Start(self->path_, self->timeout_); });
    });
    return true;
  }

  void OnMessage(std::string_view bytes) override {
    CountRequest();
    if (stream_ != nullptr) {
      if (CallRecorder* recorder = stream_->method.recorder) recorder->RecordMessage();
      if (stream_->parts != nullptr && stream_->parts->WantsToKeep(bytes.size())) {
        return DeliverToKeep(bytes);
      }
      return DecodeAndDeliver(bytes, [this](const transport::Message& message) {
        stream_->handler->OnMessage(message);
      });
    }
    if (has_request_ || is_rejected_) return;
    has_request_ = true;
    receive_charge_.Resize(0);  // The call is charged for the request from here on.
    if (connection_.CanRunCall()) return Run(bytes);
    auto charge = QuotaCharge::Try(shared_.deferred_requests, bytes.size());
    if (!charge) {
      if (CallRecorder* recorder = std::get<Methods::Unary>(*method_).recorder) {
        recorder->RecordRejection(transport::ToGrpcCode(Code::kUnavailable));
      }
      return Reject(
          Status(Code::kUnavailable,
                 "too many calls are deferred until their clients read earlier responses"));
    }
    deferred_request_ = bytes;
    deferred_charge_ = *std::move(charge);
    connection_.Defer(std::static_pointer_cast<ServerStream>(shared_from_this()));
  }

  void Run(std::string_view request) {
    NewUnaryCall().Decode(request);
    unary_->Start(path_, timeout_);
  }
  UnaryCall& NewUnaryCall() {
    Guard* const guard = shared_.options.guard;
    const bool is_guarded =
        guard != nullptr && (guard->mode() != AccessControl::kOff || !credentials_.token.empty());
    const auto& method = std::get<Methods::Unary>(*method_);
    unary_ = std::make_shared<UnaryCall>(*this, connection_, method,
                                         is_guarded ? guard->CallerOf(TakeCredentials()) : nullptr);
    return *unary_;
  }

  void OnPart(std::string_view fields) override {
    DecodeAndDeliver(fields,
                     [this](const transport::Message& part) { stream_->parts->OnPart(part); });
  }
  void OnLargeField(std::string_view head, std::size_t bytes) override {
    stream_->parts->OnLargeField(head, bytes);
    ApplyBackpressure();
  }
  void OnPartsEnd() override {
    if (CallRecorder* recorder = stream_->method.recorder) recorder->RecordMessage();
    stream_->parts->OnPartsEnd();
    ApplyBackpressure();
  }
  template <class Deliver>
  void DecodeAndDeliver(std::string_view bytes, const Deliver& deliver) {
    if (is_rejected_) return;
    // Access is checked again for each message, because rights can change. A handler that receives
    // messages incrementally checks each part itself.
    const bool checks_access = stream_->caller != nullptr && stream_->parts == nullptr;
    if (const auto denial = checks_access ? stream_->caller->Admit(path_, nullptr) : std::nullopt) {
      return OnBadMessage(Status(Code::kFailedPrecondition, denial->why));
    }
    transport::Message* message = stream_->method.received->New(&stream_->arena);
    if (Status decoded = DecodeRequest(bytes, shared_.options.max_request_elements, message);
        !decoded.ok()) {
      return OnBadMessage(decoded);
    }
    deliver(*message);
    stream_->arena.Reset();
    ApplyBackpressure();
  }
  void DeliverToKeep(std::string_view bytes) {
    if (is_rejected_) return;
    google::protobuf::ArenaOptions sizes;
    sizes.start_block_size = sizes.max_block_size = std::size_t{16} << 10;
    const auto arena = std::make_shared<google::protobuf::Arena>(sizes);
    transport::Message* message = stream_->method.received->New(arena.get());
    const Status decoded = DecodeRequest(bytes, shared_.options.max_request_elements, message);
    if (!decoded.ok()) return OnBadMessage(decoded);
    stream_->parts->OnKeptMessage({arena, message});
    ApplyBackpressure();
  }
  // Pauses or resumes reading, depending on whether the handler can accept more.
  void ApplyBackpressure() {
    const bool can_read = stream_->parts != nullptr
                              ? stream_->parts->ProcessPending()
                              : stream_->sender->waiting() <= shared_.options.stream_pause_bytes;
    if (!can_read) return PauseReading();
    ResumeReading();
  }

  Status OnReceiveBuffer(std::size_t bytes) override {
    if (receive_charge_.Resize(bytes, /*essential=*/path_ == kPeerStream)) return {};
    return TooManyRequestBytes();
  }
  Status AdmitUnsent(std::size_t bytes) override {
    if (connection_.MayQueue(bytes)) return {};
    return Status(Code::kUnavailable,
                  "the stream was ended: too many responses wait for their clients to read them");
  }

  void OnBadMessage(Status why) override {
    is_rejected_ = true;
    if (stream_ != nullptr) {
      stream_->sender->Abort(why);
    } else {
      EndWithStatus(why);
    }
  }

  void OnEnd() override {
    if (http_ != nullptr) return http_->Finish();
    if (forwarded_ != nullptr) return forwarded_->FinishRequest();
    if (stream_ != nullptr) return stream_->handler->OnHalfClosed();
    if (!has_request_ && !is_rejected_) {
      Reject(Status(Code::kInvalidArgument, "the call has no request message"));
    }
  }

  void OnDrained() override {
    if (forwarded_ != nullptr) return forwarded_->ResumeReading();
    // Sending the response headers also causes this event, but the handler has not sent them.
    if (stream_ == nullptr || stream_->handler == nullptr || !stream_->sender->OnDrained()) return;
    // Messages that were queued in the meantime have not been written yet.
    if (stream_->sender->waiting() > 0) return;
    stream_->handler->OnDrained();
    ApplyBackpressure();
  }
  void OnResumeRequested() override {
    if (stream_ != nullptr && stream_->handler != nullptr) ApplyBackpressure();
  }

  void OnClosed(const Status& lost) override {
    if (forwarded_ != nullptr) forwarded_->Reset();
    if (unary_ != nullptr) unary_->Close();
    if (stream_ != nullptr) CloseStream(lost);
    http_.reset();
    deferred_charge_.Reset();
  }

  void CloseStream(const Status& lost) {
    stream_->sender->Close();
    const bool has_disconnected = !lost.ok() && stream_->closed.ok();
    if (CallRecorder* recorder = stream_->method.recorder) {
      recorder->Record(
          has_disconnected ? grpc_code::kCanceled : transport::ToGrpcCode(stream_->closed.code()),
          posix::PosixClock().Now() - stream_->opened);
    }
    if (has_disconnected) {
      stream_->closed = Status(Code::kUnavailable, "the client has disconnected");
    }
    const std::unique_ptr<transport::StreamHandler> handler = std::move(stream_->handler);
    if (handler != nullptr) handler->OnClosed(stream_->closed);
  }

  void Reject(const Status& status) {
    is_rejected_ = true;
    EndWithStatus(status);
  }

  ServerConnection& connection_;  // It outlives its streams.
  ServerShared& shared_;
  RequestMemory::Charge receive_charge_;
  std::string path_;
  Duration timeout_ = {};  // Zero if the client set none.
  bool is_post_ = false;
  std::string other_method_;  // The HTTP method, unless it is POST.
  decltype(HttpRequest::headers) http_headers_;
  SenderTraits traits_;
  Status header_error_;           // Why a header makes the call unacceptable.
  bool has_headers_ = false;      // The request headers have been processed.
  bool is_rejected_ = false;      // Further input is ignored.
  bool has_request_ = false;      // A unary call's request has arrived.
  std::string deferred_request_;  // The encoded request, while the call is deferred.
  QuotaCharge deferred_charge_;
  const Methods::Method* method_ = nullptr;
  std::string forwarded_host_;  // The node to forward to, or empty.
  std::string features_;
  Credentials credentials_;
  // At most one of these is set, depending on the kind of call.
  std::shared_ptr<UnaryCall> unary_;
  std::unique_ptr<OpenStream> stream_;
  std::shared_ptr<ForwardedCall> forwarded_;
  std::unique_ptr<H2HttpExchange> http_;
};

ServerConnection::ServerConnection(ServerShared& shared, Forwarder& forwarder,
                                   posix::EventLoop& loop, ConnectionLimit::Admission admission,
                                   LostCallback lost, bool carries_heartbeats)
    : transport::H2Connection(loop, ConnectionOptionsOf(shared, carries_heartbeats), true),
      shared_(shared),
      forwarder_(forwarder),
      admission_(admission),
      on_lost_(std::move(lost)),
      request_memory_(std::make_shared<RequestMemory>(shared.requests,
                                                      shared.options.connection_request_bytes)) {}

void ServerConnection::Begin(int fd, std::string peer) {
  Start(fd, std::move(peer));
  if (is_nodes_only()) CloseIfUnused();
}

void ServerConnection::CloseIfUnused() {
  loop().PostAfter(kReservedSlotIdleTimeout, [weak = weak_from_this()] {
    const auto connection = std::static_pointer_cast<ServerConnection>(weak.lock());
    if (connection == nullptr || !connection->is_open() || connection->stream_count() > 0) return;
    if (connection->options().carries_heartbeats) return connection->Close(Status());
    const Instant now = posix::PosixClock().Now();
    connection->Close(connection->shared_.connections.Refuse(connection->peer(), now));
  });
}

void ServerConnection::OnHttp1(transport::AcceptedSocket socket) {
  if (is_nodes_only()) return transport::H2Connection::OnHttp1(std::move(socket));
  is_released_ = true;
  std::shared_ptr<ConnectionLimit> reservation(&shared_.connections,
                                               [](ConnectionLimit* limit) { limit->Leave(); });
  shared_.options.http->Adopt(std::move(socket), std::move(reservation));
}

void ServerConnection::OnHeartbeatConnection(transport::AcceptedSocket socket) {
  is_released_ = true;
  shared_.move_heartbeats(std::move(socket));
}

void ServerConnection::StopCalls(bool abandon) {
  ForEachStream(
      [abandon](transport::H2Stream& stream) { static_cast<ServerStream&>(stream).Stop(abandon); });
}

std::shared_ptr<void> ServerConnection::ReportReplication(std::size_t request_bytes) {
  if (reported_replication_ == nullptr) {
    reported_replication_ = std::make_shared<Duration>(shared_.options.replication_time());
    replication_budget_ = {};
    ScheduleReplicationReport();
  }
  const Duration more = kMaxReplicationTimePerByte * static_cast<Duration::rep>(request_bytes);
  const Duration all =
      kMaxReplicationTimePerByte * static_cast<Duration::rep>(shared_.requests->used_bytes());
  replication_budget_ =
      std::min<Duration>(std::max(replication_budget_ + more, all), Seconds(3600));
  return reported_replication_;
}

void ServerConnection::ScheduleReplicationReport() {
  loop().PostAfter(kReplicationReportInterval, [weak = weak_from_this()] {
    const auto self = std::static_pointer_cast<ServerConnection>(weak.lock());
    if (self == nullptr || !self->is_open()) return;
    if (self->reported_replication_.use_count() == 1) return self->reported_replication_.reset();
    const Duration total = self->shared_.options.replication_time();
    const Duration time = std::min(total - std::exchange(*self->reported_replication_, total),
                                   self->replication_budget_);
    self->replication_budget_ -= time;
    if (time > Duration()) {
      self->ForEachStream([](transport::H2Stream& stream) {
        static_cast<ServerStream&>(stream).OnSlowReplication();
      });
      self->ReportProgress(time);
    }
    self->ScheduleReplicationReport();
  });
}

bool ServerConnection::CanRunCall() const {
  if (unsent() == 0) return true;
  return unsent() < shared_.options.connection_unsent_bytes &&
         shared_.unsent->used_bytes() < shared_.unsent->limit_bytes();
}

bool ServerConnection::MayQueue(std::size_t bytes) const {
  if (bytes <= kSmallResponseBytes) return true;
  const bool is_over_own_limit = unsent() >= shared_.options.connection_unsent_bytes;
  return shared_.unsent->used_bytes() <
         shared_.options.drop_unsent_bytes * (is_over_own_limit ? 1 : 2);
}

// Runs deferred calls. Everything that frees capacity ends in a flush: both a response that was
// sent and a call that was closed.
void ServerConnection::OnFlushed() {
  // A closed stream is removed even if there is no capacity.
  while (!deferred_.empty() && (deferred_.front().expired() || CanRunCall())) {
    const std::shared_ptr<ServerStream> stream = deferred_.front().lock();
    deferred_.pop_front();
    if (stream != nullptr) stream->RunDeferred();
  }
}

std::shared_ptr<transport::H2Stream> ServerConnection::OnStream() {
  return std::make_shared<ServerStream>(*this);
}

void ServerConnection::OnLost(const Status& /*why*/) {
  if (!is_released_) shared_.connections.Leave();
  on_lost_(std::static_pointer_cast<ServerConnection>(shared_from_this()));
}

}  // namespace rutile::rpc
