#include "rpc/server/server_connection.h"

#include <fmt/core.h>
#include <google/protobuf/arena.h>
#include <google/protobuf/message_lite.h>

#include <string_view>
#include <utility>
#include <variant>

#include "base/exceptions.h"
#include "base/mutex.h"
#include "base/printable.h"
#include "env/posix/posix_clock.h"
#include "rpc/http/server.h"
#include "rpc/server/element_count.h"
#include "rpc/server/guard.h"
#include "rpc/server/h2_http_exchange.h"
#include "rpc/services/slow_requests.h"
#include "rpc/services/unsupported_calls.h"
#include "transport/h2/grpc_framing.h"
#include "transport/h2/h2_sender.h"

namespace rutile::rpc {

namespace {

// Who connects where only nodes are served and asks for nothing is soon sent away.
constexpr Duration kSilenceOfNodes = Seconds(5);
// What nodes and their operators ask.
constexpr std::string_view kNodeCalls = "/rutile.";
constexpr std::string_view kStoreCalls = "/tikvpb.Tikv/";
constexpr std::string_view kPeerStream = "/rutile.Node/Peer";
// A response up to this size is never dropped under overload.
constexpr std::size_t kSmallResponseBytes = std::size_t{4} << 10;

Status TooManyRequestBytes() {
  return Status(Code::kUnavailable, "the node holds too many large requests; send fewer at once");
}

// gRPC defines this code as the one after which a write may have taken effect.
Status ResponseDropped() {
  return Status(Code::kDeadlineExceeded,
                "the call was carried out, but its response was dropped: too many responses wait "
                "for their clients to read them");
}

// With gRPC's UNAUTHENTICATED or PERMISSION_DENIED.
void Deny(transport::H2Stream& stream, const transport::Caller::Denial& denial) {
  stream.EndWithCode(denial.is_unknown ? "16" : "7", transport::PercentEncode(denial.why));
}

Status Decode(std::string_view bytes, std::size_t max_elements, transport::Message* message) {
  RUTILE_RETURN_IF_ERROR(CheckElementCount(*message, bytes, max_elements));
  if (message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return Status();
  return Status(Code::kInternal,
                fmt::format("{} bytes that are not a {}", bytes.size(), message->GetTypeName()));
}

// One unary call between its request and its answer. The stream and the duty to answer share it.
class UnaryCall final : public Done::Call, public std::enable_shared_from_this<UnaryCall> {
 public:
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init): block_ is the arena's to fill.
  UnaryCall(transport::H2Stream& stream, ServerConnection& connection,
            std::shared_ptr<const transport::Caller> caller)
      : stream_(&stream),
        connection_(connection),
        loop_(connection.loop()),
        open_(&connection.shared().calls),
        slow_(connection.shared().options.slow),
        caller_(std::move(caller)),
        unsent_(connection.shared().unsent),
        max_unsent_bytes_(2 * connection.shared().options.drop_unsent_bytes),
        request_charge_(connection.request_memory()) {}

  // Owner. `bytes` is the request; the client waits for so long, or, when that is 0, for ever.
  void Run(const std::string& path, const Methods::Unary& method, std::string_view bytes,
           Duration timeout) {
    transport::Message* request = method.request->New(&arena_);
    const std::size_t max_elements = connection_.shared().options.max_request_elements;
    if (Status status = Decode(bytes, max_elements, request); !status.ok()) {
      return stream_->EndWithStatus(status);
    }
    // The bytes of long strings are outside of the arena.
    if (!request_charge_.Resize(bytes.size() + arena_.SpaceAllocated())) {
      return stream_->EndWithStatus(TooManyRequestBytes());
    }
    if (const auto denial = caller_ ? caller_->Admit(path, request) : std::nullopt) {
      return Deny(*stream_, *denial);
    }
    if (timeout > Duration() && method.limit_time != nullptr) method.limit_time(request, timeout);
    response_ = method.response->New(&arena_);
    if (slow_ != nullptr && path.starts_with(kStoreCalls)) {
      trace_ = slow_->Begin();
      name_ = path.substr(kStoreCalls.size());
    }
    open_->Add();
    has_begun_ = true;
    self_ = shared_from_this();
    const RequestTrace::Scope scope(trace_);
    method.handle(*request, response_, Done(this));
  }

  std::shared_ptr<const transport::Caller> caller() const override { return caller_; }

  void Complete(Status status) override {
    const std::shared_ptr<UnaryCall> stay = std::move(self_);
    if (trace_) slow_->End(*trace_, name_);
    if (status.ok()) {
      const Status caught = CatchExceptions("encoding the response of a call that was carried out",
                                            [&] { status = Encode(); });
      if (!caught.ok()) status = caught;
    }
    status_ = std::move(status);
    {
      // Under the lock, so that the loop is there: the stream ends before it goes.
      MutexLock lock(mutex_);
      if (closed_) return;
      if (!loop_.IsOwner()) {
        loop_.Post([stay] { stay->Answer(); });
        return;
      }
    }
    Answer();
  }

  // Owner. The stream is over, or given up: whatever the handler says comes too late.
  void Close() {
    {
      MutexLock lock(mutex_);
      if (closed_) return;
      closed_ = true;
    }
    stream_ = nullptr;
    if (has_begun_) open_->Remove();
  }

 private:
  // Small requests and their answers are decoded and built without a further allocation.
  static constexpr std::size_t kArenaBytes = 1024;
  static constexpr std::size_t kLargeAnswer = std::size_t{64} << 10;

  // A large response counts as unsent from here on, because the loop may be slow to take it.
  Status Encode() {
    RUTILE_RETURN_IF_ERROR(transport::AppendFramed(*response_, &answer_));
    if (answer_.size() <= kSmallResponseBytes) return {};
    // Not twice until the client has it.
    if (answer_.size() > kLargeAnswer) {
      arena_.Reset();
      request_charge_.Resize(0);
    }
    answer_charge_ = QuotaCharge::Try(*unsent_, answer_.size(), max_unsent_bytes_);
    if (answer_charge_) return {};
    std::string().swap(answer_);
    return ResponseDropped();
  }

  void Answer() {
    transport::H2Stream* stream = stream_;
    if (stream == nullptr) return;
    Close();
    answer_charge_.reset();
    if (status_.ok() && !connection_.MayQueue(answer_.size())) {
      std::string().swap(answer_);
      status_ = ResponseDropped();
    }
    if (status_.ok()) {
      stream->StartResponse();
      stream->Write(std::move(answer_));
    }
    stream->EndWithStatus(status_);
  }

  transport::H2Stream* stream_;   // Owner. Null once closed.
  ServerConnection& connection_;  // Valid while stream_ is.
  posix::EventLoop& loop_;
  OpenCalls* const open_;
  SlowRequests* const slow_;
  const std::shared_ptr<const transport::Caller> caller_;
  const std::shared_ptr<MemoryQuota> unsent_;
  const std::size_t max_unsent_bytes_;
  RequestMemory::Charge request_charge_;
  std::optional<QuotaCharge> answer_charge_;
  std::shared_ptr<RequestTrace> trace_;
  std::string name_;                 // Of the call, if it is timed.
  std::shared_ptr<UnaryCall> self_;  // Of the duty to answer.
  Mutex mutex_;
  bool closed_ GUARDED_BY(mutex_) = false;
  Status status_;  // Written by who completes, read by the owner afterwards; as is answer_.
  std::string answer_;
  transport::Message* response_ = nullptr;  // In arena_.
  bool has_begun_ = false;                  // Owner.
  alignas(std::max_align_t) char block_[kArenaBytes];
  google::protobuf::Arena arena_{block_, kArenaBytes};
};

// Of a handler that takes parts: messages up to this size come whole all the same.
constexpr std::size_t kWholeBytes = std::size_t{1} << 20;

// A stream of messages that is open.
struct OpenStream {
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init): block is the arena's to fill.
  OpenStream(const Methods::Stream& method_in, posix::EventLoop& loop, std::size_t limit,
             const std::shared_ptr<const transport::Caller>& caller_in)
      : method(method_in),
        caller(caller_in),
        sender(std::make_shared<transport::H2Sender>(loop, limit, caller)) {}

  static constexpr std::size_t kArenaBytes = 4096;

  const Methods::Stream& method;
  const std::shared_ptr<const transport::Caller> caller;  // Null: nobody is asked for rights.
  const std::shared_ptr<transport::H2Sender> sender;
  std::unique_ptr<transport::StreamHandler> handler = {};
  transport::PartTaker* parts = nullptr;  // The handler's, if it has one.
  Status closed = {};                     // What the handler hears in the end.
  alignas(std::max_align_t) char block[kArenaBytes];
  google::protobuf::Arena arena{block, kArenaBytes};  // Of the message being handled.
};

}  // namespace

// A call as it comes in: first its headers, which say what it is.
class ServerStream final : public transport::H2Stream {
 public:
  explicit ServerStream(ServerConnection& connection)
      : connection_(connection),
        shared_(connection.shared()),
        receive_charge_(connection.request_memory()) {}

  // Ends it because the server stops: streams at once, unary calls when `abandon`.
  void Stop(bool abandon) {
    if (stream_ != nullptr) return stream_->sender->Finish(ServerIsStopping());
    if (!abandon) return;
    if (unary_ != nullptr) unary_->Close();
    Refuse(ServerIsStopping());
  }
  // Of a unary call that was put off. Not once its client was told that it will not be.
  void CarryOut() {
    std::string request;
    request.swap(put_off_);
    put_off_charge_.Reset();
    if (is_open() && !refused_) Guarded([&] { Run(request); });
  }

 private:
  void OnHeader(std::string_view name, std::string_view value) override {
    if (name == ":path") {
      path_ = value;
    } else if (name == ":method") {
      is_post_ = value == "POST";
      if (!is_post_) other_method_ = value;
    } else if (name == "content-type") {
      is_grpc_ = transport::IsGrpc(value);
    } else if (name == "grpc-timeout") {
      timeout_ = transport::DecodeTimeout(value);
    } else if (name == "grpc-encoding") {
      is_readable_ = transport::CanUnfold(value);
    } else if (name == "tikv-forwarded-host" || name == "pd-forwarded-host") {
      meant_for_ = value;
    } else if (name == transport::kAuthorization) {
      credentials_.token = transport::BearerToken(value);
    } else if (name == transport::kOnBehalfOf) {
      credentials_.on_behalf_of = value;
    } else if (H2HttpExchange::NeedsHeader(name)) {
      http_headers_[std::string(name)] = value;
    }
  }

  Credentials TakeCredentials() {
    credentials_.peer = connection_.peer();
    credentials_.certificate = connection_.certified_name();
    return std::move(credentials_);
  }

  void OnHeaders() override {
    if (known_) return;  // Trailers, which say nothing to us.
    known_ = true;
    // Over TLS most clients of plain HTTP speak version 2.
    if (!is_grpc_ && shared_.options.http != nullptr && !connection_.is_for_nodes()) {
      return BeginHttp();
    }
    if (!is_post_ || !is_grpc_) {
      refused_ = true;
      return RefuseAsHttp(is_post_ ? 415 : 405);
    }
    const auto& why = shared_.options.why_unavailable;
    if (shared_.stopping.load(std::memory_order_relaxed)) {
      return Refuse(why ? Status(Code::kUnavailable, why()) : ServerIsStopping());
    }
    if (connection_.is_for_nodes() && !path_.starts_with(kNodeCalls)) {
      const Instant now = posix::PosixClock().Now();
      Refuse(shared_.connections.Refuse(connection_.peer(), now));
      return connection_.Close(Status());
    }
    if (!is_readable_) {
      return Refuse(Status(Code::kUnimplemented,
                           "messages are taken as they are, or compressed with gzip or deflate"));
    }
    if (!meant_for_.empty()) {
      const auto node = FindForwarded(shared_.options.forward, meant_for_);
      if (!node.ok()) return Refuse(node.status());
      if (node.value()) return PassOn(*node.value());
    }
    method_ = shared_.methods.Find(path_);
    if (method_ == nullptr) {
      if (why) return Refuse(Status(Code::kUnavailable, why()));
      if (UnsupportedCalls* const unsupported = shared_.options.unsupported) {
        unsupported->Record(UnsupportedCalls::Protocol::kGrpc, path_);
      }
      return Refuse(
          Status(Code::kUnimplemented, "the call " + Printable(path_) + " is not served"));
    }
    if (const auto* method = std::get_if<Methods::Stream>(method_)) OpenStreamOf(*method);
  }

  void PassOn(const std::string& node) {
    forwarded_ = std::make_shared<ForwardedCall>(weak_from_this());
    Guard* const guard = shared_.options.guard;
    connection_.forwarder().Pass(
        node, path_, timeout_,
        guard == nullptr ? transport::Metadata() : guard->PassedOn(TakeCredentials()), forwarded_);
  }
  bool TakeRaw(std::string_view bytes) override {
    if (http_ != nullptr) {
      http_->AppendBody(bytes);
      return true;
    }
    if (forwarded_ == nullptr) return false;
    forwarded_->Say(bytes);
    return true;
  }

  void BeginHttp() {
    HttpRequest request{.method = is_post_ ? "POST" : other_method_,
                        .target = path_,
                        .headers = std::move(http_headers_),
                        .peer = connection_.peer(),
                        .certificate = connection_.certified_name()};
    request.headers.emplace(transport::kAuthorization,
                            std::string(transport::kBearer) + credentials_.token);
    http_ = std::make_unique<H2HttpExchange>(connection_, *this, std::move(request));
  }

  void OpenStreamOf(const Methods::Stream& method) {
    // Also while access control is off: a stream may live to see it on.
    Guard* const guard = shared_.options.guard;
    const auto caller = guard == nullptr ? nullptr : guard->CallerOf(TakeCredentials());
    if (const auto denial = caller ? caller->Admit(path_, nullptr) : std::nullopt) {
      refused_ = true;
      return Deny(*this, *denial);
    }
    StartResponse();
    stream_ = std::make_unique<OpenStream>(method, connection_.loop(),
                                           shared_.options.stream_limit_bytes, caller);
    stream_->sender->Open(weak_from_this(), [this](const Status& status) {
      stream_->closed = status;
      EndWithStatus(status);
    });
    stream_->handler = method.open(connection_.peer(), stream_->sender);
    stream_->parts = stream_->handler->part_taker();
    if (stream_->parts != nullptr) TakeInParts(kWholeBytes);
  }

  void OnMessage(std::string_view bytes) override {
    ServerMetrics* metrics = shared_.options.metrics;
    if (metrics != nullptr && !path_.starts_with(kNodeCalls)) metrics->OnRequest();
    if (stream_ != nullptr) {
      return TakeFields(bytes, [this](const transport::Message& message) {
        stream_->handler->OnMessage(message);
      });
    }
    if (has_request_ || refused_) return;
    has_request_ = true;
    receive_charge_.Resize(0);  // The call is charged for the request from here on.
    if (connection_.HasRoom()) return Run(bytes);
    auto charge = QuotaCharge::Try(shared_.put_off, bytes.size());
    if (!charge) {
      return Refuse(Status(Code::kUnavailable,
                           "too many calls wait until their clients take the answers to others"));
    }
    put_off_ = bytes;
    put_off_charge_ = *std::move(charge);
    connection_.PutOff(std::static_pointer_cast<ServerStream>(shared_from_this()));
  }

  void Run(std::string_view request) {
    Guard* const guard = shared_.options.guard;
    const bool is_guarded =
        guard != nullptr && (guard->mode() != AccessControl::kOff || !credentials_.token.empty());
    unary_ = std::make_shared<UnaryCall>(*this, connection_,
                                         is_guarded ? guard->CallerOf(TakeCredentials()) : nullptr);
    unary_->Run(path_, std::get<Methods::Unary>(*method_), request, timeout_);
  }

  void OnPart(std::string_view fields) override {
    TakeFields(fields, [this](const transport::Message& part) { stream_->parts->OnPart(part); });
  }
  void OnLargeField(std::string_view head, std::size_t bytes) override {
    stream_->parts->OnLargeField(head, bytes);
    Pace();
  }
  void OnPartsEnd() override {
    stream_->parts->OnPartsEnd();
    Pace();
  }
  template <class Take>
  void TakeFields(std::string_view bytes, const Take& take) {
    if (refused_) return;
    // Who takes parts asks for each of them.
    const bool asks = stream_->caller != nullptr && stream_->parts == nullptr;
    if (const auto denial = asks ? stream_->caller->Admit(path_, nullptr) : std::nullopt) {
      return OnBadMessage(Status(Code::kFailedPrecondition, denial->why));
    }
    transport::Message* message = stream_->method.received->New(&stream_->arena);
    if (Status decoded = Decode(bytes, shared_.options.max_request_elements, message);
        !decoded.ok()) {
      return OnBadMessage(decoded);
    }
    take(*message);
    stream_->arena.Reset();
    Pace();
  }
  // Reads on, or does not.
  void Pace() {
    const bool takes_more = stream_->parts != nullptr
                                ? stream_->parts->Proceed()
                                : stream_->sender->waiting() <= shared_.options.stream_pause_bytes;
    if (!takes_more) return PauseReading();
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
    refused_ = true;
    if (stream_ != nullptr) {
      stream_->sender->Abort(why);
    } else {
      EndWithStatus(why);
    }
  }

  void OnEnd() override {
    if (http_ != nullptr) return http_->Finish();
    if (forwarded_ != nullptr) return forwarded_->End();
    if (stream_ != nullptr) return stream_->handler->OnHalfClosed();
    if (!has_request_ && !refused_) {
      Refuse(Status(Code::kInvalidArgument, "a call without a message"));
    }
  }

  void OnDrained() override {
    if (forwarded_ != nullptr) return forwarded_->ResumeReading();
    // The headers of an answer are nothing that its handler has sent.
    if (stream_ == nullptr || stream_->handler == nullptr || !stream_->sender->OnDrained()) return;
    // What came meanwhile has not been written.
    if (stream_->sender->waiting() > 0) return;
    stream_->handler->OnDrained();
    Pace();
  }
  void OnReadOn() override {
    if (stream_ != nullptr && stream_->handler != nullptr) Pace();
  }

  void OnClosed(const Status& lost) override {
    if (forwarded_ != nullptr) forwarded_->Reset();
    if (unary_ != nullptr) unary_->Close();
    if (stream_ != nullptr) CloseStream(lost);
    http_.reset();
    put_off_charge_.Reset();
  }

  void CloseStream(const Status& lost) {
    stream_->sender->Close();
    if (!lost.ok() && stream_->closed.ok()) {
      stream_->closed = Status(Code::kUnavailable, "the client is gone");
    }
    const std::unique_ptr<transport::StreamHandler> handler = std::move(stream_->handler);
    if (handler != nullptr) handler->OnClosed(stream_->closed);
  }

  void Refuse(const Status& status) {
    refused_ = true;
    EndWithStatus(status);
  }

  ServerConnection& connection_;  // Outlives its streams.
  ServerShared& shared_;
  RequestMemory::Charge receive_charge_;
  std::string path_;
  Duration timeout_ = {};  // 0: none was given.
  bool is_post_ = false;
  std::string other_method_;
  decltype(HttpRequest::headers) http_headers_;
  bool is_grpc_ = false;
  bool is_readable_ = true;   // Not compressed, or in a way that we know.
  bool known_ = false;        // The headers have been dealt with.
  bool refused_ = false;      // What else comes is not looked at.
  bool has_request_ = false;  // Of a unary call.
  std::string put_off_;       // That request, while there is no room for an answer.
  QuotaCharge put_off_charge_;
  const Methods::Method* method_ = nullptr;
  std::string meant_for_;  // The address of a node, as the client knows it; empty: this one.
  Credentials credentials_;
  // What it is, one of these.
  std::shared_ptr<UnaryCall> unary_;
  std::unique_ptr<OpenStream> stream_;
  std::shared_ptr<ForwardedCall> forwarded_;
  std::unique_ptr<H2HttpExchange> http_;
};

ServerConnection::ServerConnection(ServerShared& shared, Forwarder& forwarder,
                                   posix::EventLoop& loop, ConnectionLimit::Room room, Lost lost)
    : transport::H2Connection(loop,
                              {.max_receive_bytes = shared.options.max_receive_bytes,
                               .unsent = shared.unsent,
                               .tls = shared.options.tls,
                               .takes_http1 = shared.options.http != nullptr},
                              true),
      shared_(shared),
      forwarder_(forwarder),
      room_(room),
      lost_(std::move(lost)),
      request_memory_(std::make_shared<RequestMemory>(shared.requests,
                                                      shared.options.connection_request_bytes)) {}

void ServerConnection::Begin(int fd, std::string peer) {
  Start(fd, std::move(peer));
  if (!is_for_nodes()) return;
  loop().PostAfter(kSilenceOfNodes, [weak = weak_from_this()] {
    const auto connection = std::static_pointer_cast<ServerConnection>(weak.lock());
    if (connection == nullptr || !connection->is_open() || connection->stream_count() > 0) return;
    const Instant now = posix::PosixClock().Now();
    connection->Close(connection->shared_.connections.Refuse(connection->peer(), now));
  });
}

void ServerConnection::OnHttp1(transport::AcceptedSocket socket) {
  if (is_for_nodes()) return transport::H2Connection::OnHttp1(std::move(socket));
  is_released_ = true;
  std::shared_ptr<ConnectionLimit> reservation(&shared_.connections,
                                               [](ConnectionLimit* limit) { limit->Leave(); });
  shared_.options.http->Adopt(std::move(socket), std::move(reservation));
}

void ServerConnection::StopCalls(bool abandon) {
  ForEachStream(
      [abandon](transport::H2Stream& stream) { static_cast<ServerStream&>(stream).Stop(abandon); });
}

bool ServerConnection::HasRoom() const {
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

// Whatever makes room ends so: answers that have left, and calls that are over.
void ServerConnection::OnFlushed() {
  // Who is gone needs none.
  while (!put_off_.empty() && (put_off_.front().expired() || HasRoom())) {
    const std::shared_ptr<ServerStream> stream = put_off_.front().lock();
    put_off_.pop_front();
    if (stream != nullptr) stream->CarryOut();
  }
}

std::shared_ptr<transport::H2Stream> ServerConnection::OnStream() {
  return std::make_shared<ServerStream>(*this);
}

void ServerConnection::OnLost(const Status& /*why*/) {
  if (!is_released_) shared_.connections.Leave();
  lost_(std::static_pointer_cast<ServerConnection>(shared_from_this()));
}

}  // namespace rutile::rpc
