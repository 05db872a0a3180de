#include "transport/h2/h2_channel.h"

#include <google/protobuf/arena.h>
#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <atomic>
#include <charconv>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "base/percent_decode.h"
#include "env/posix/posix_clock.h"
#include "transport/h2/connector.h"
#include "transport/h2/grpc_framing.h"
#include "transport/h2/h2_connection.h"
#include "transport/h2/h2_sender.h"
#include "transport/h2/listen_address.h"
#include "transport/received_error.h"

namespace rutile::transport {

namespace {

// A channel keeps connecting to an unresponsive server for this long after its last call.
constexpr Duration kProbeTime = Seconds(60);
// A small request and the headers of its response overtake other transfers, which therefore delay
// them only by what is already buffered.
constexpr Duration kMaxBufferDelay = Seconds(5);
// The bounds of the backoff after a failed connection attempt.
constexpr Duration kBackoffMin = Milliseconds(100);
constexpr Duration kBackoffMax = Seconds(1);

// Returns the host of `address`, without IPv6 brackets.
std::string HostOf(const std::string& address) {
  const Result<HostAndPort> parts = SplitAddress(address);
  return parts.ok() ? parts.value().host : address;
}

Instant Now() { return posix::PosixClock().Now(); }

Status ParseResponse(std::string_view bytes, Message* message) {
  if (message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return {};
  return Status(Code::kInvalidArgument, std::to_string(bytes.size()) + " bytes that are not a " +
                                            std::string(message->GetTypeName()));
}

class Core;

// The base of unary and streaming client calls. It collects the response's status. Used only by the
// loop's owner.
class ClientCall : public H2Stream {
 public:
  ClientCall(std::string path, std::string what, Duration timeout)
      : path_(std::move(path)), what_(std::move(what)), timeout_(timeout) {}

  const std::string& path() const { return path_; }
  Duration timeout() const { return timeout_; }
  void SetCore(std::shared_ptr<Core> core) { core_ = std::move(core); }
  // Called when the request has been submitted on a connection.
  virtual void OnOpened() = 0;
  // Fails a call that was never submitted.
  void Fail(const Status& why) { OnClosed(why); }
  // Returns whether the caller still waits for the result.
  virtual bool is_pending() const { return true; }
  virtual void OnTransfer(Duration /*time*/) {}

 protected:
  bool has_headers() const { return http_status_ != 0; }
  bool has_status() const { return grpc_status_.has_value(); }
  // Returns the server's status, or the reason why there is none.
  Status FinalStatus(const Status& lost) const {
    if (grpc_status_) return FromGrpcCode(*grpc_status_, grpc_message_, what_, reason_);
    if (!lost.ok()) return Status(lost).WithContext(what_);
    return Status(Code::kUnavailable,
                  "the response has no gRPC status; HTTP status " + std::to_string(http_status_))
        .WithContext(what_);
  }
  const std::string& what() const { return what_; }
  // Tells the channel that the call has ended. Subclasses call it at the end of OnClosed().
  void Detach();

 private:
  void OnHeader(std::string_view name, std::string_view value) override {
    const auto number = [value] {
      int parsed = -1;
      std::from_chars(value.data(), value.data() + value.size(), parsed);
      return parsed;
    };
    if (name == ":status") {
      http_status_ = number();
    } else if (name == "grpc-status") {
      grpc_status_ = number();
    } else if (name == "grpc-message") {
      grpc_message_ = PercentDecode(value);
    } else if (name == kReasonTrailer) {
      reason_ = value;
    }
  }
  void OnHeaders() override {}
  void OnEnd() override {
    if (unsent() > 0 || !is_open()) Reset();  // The server no longer wants our remaining output.
    HalfClose();
  }

  const std::string path_;
  const std::string what_;  // Describes the call in error messages.
  const Duration timeout_;
  std::shared_ptr<Core> core_;
  int http_status_ = 0;
  std::optional<int> grpc_status_;
  std::string grpc_message_;
  std::string reason_;
};

// A unary call in progress.
class ClientUnary final : public ClientCall {
 public:
  using Completion = std::function<void(Status, std::string_view response)>;

  ClientUnary(std::string path, std::string what, Duration timeout, std::string framed,
              Completion completion)
      : ClientCall(std::move(path), std::move(what), timeout),
        began_(Now()),
        is_large_(framed.size() > kSmallMessageBytes),
        request_(std::move(framed)),
        completion_(std::move(completion)) {}
  // The call is still incomplete here only if the loop has discarded it.
  ~ClientUnary() override { Complete(Status(Code::kUnavailable, "the process is stopping"), {}); }

  Instant deadline() const { return began_ + timeout() + transfer_time_; }
  void OnTransfer(Duration time) override {
    const bool is_involved = is_large_ || !has_sent_all() || has_headers();
    if (!is_involved && transfer_time_ >= kMaxBufferDelay) return;
    // Concurrent transfers can report more time than has passed.
    transfer_time_ = std::min(transfer_time_ + time, Now() - began_);
  }
  void Expire() {
    if (completion_ == nullptr) return;
    Complete(Status(has_sent_all() ? Code::kDeadlineExceeded : Code::kIoError,
                    "no response within " + std::to_string(ToMilliseconds(timeout())) + " ms")
                 .WithContext(what()),
             {});
    Reset();
  }
  bool is_pending() const override { return completion_ != nullptr; }

 private:
  void OnOpened() override {
    Write(std::move(request_));
    HalfClose();
  }
  void OnMessage(std::string_view message) override { response_ = message; }
  void OnBadMessage(Status why) override {
    Complete(std::move(why).WithContext(what()), {});
    Reset();
  }
  void OnClosed(const Status& lost) override {
    Status status = FinalStatus(lost);
    if (status.ok() && !response_) {
      status = Status(Code::kCorruption, "the server returned OK without a response")
                   .WithContext(what());
    }
    // The request was never sent completely, so the server cannot have executed it.
    if (!has_status() && !has_sent_all())
      status = Status(Code::kIoError, status.reason(), status.message());
    Complete(std::move(status), response_ ? *response_ : std::string_view());
    Detach();
  }
  void Complete(Status status, std::string_view response) {
    if (completion_ == nullptr) return;
    const Completion completion = std::exchange(completion_, nullptr);
    completion(std::move(status), response);
  }

  const Instant began_;
  const bool is_large_;
  Duration transfer_time_ = {};  // It does not count toward the timeout.
  std::string request_;
  Completion completion_;  // Null once it has been called.
  std::optional<std::string> response_;
};

// A streaming call in progress.
class ClientStream final : public ClientCall {
 public:
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init): block_ is the arena's to fill.
  ClientStream(std::string path, std::string what, const Message& received,
               std::unique_ptr<StreamHandler> handler, std::shared_ptr<H2Sender> sender)
      : ClientCall(std::move(path), std::move(what), Duration::zero()),
        prototype_(received),
        handler_(std::move(handler)),
        sender_(std::move(sender)) {}
  // The stream is still open here only if the loop has discarded it.
  ~ClientStream() override { Close(Status(Code::kUnavailable, "the process is stopping")); }

 private:
  static constexpr std::size_t kArenaBytes = 4096;

  void OnOpened() override {
    sender_->Open(weak_from_this(), [this](const Status& status) {
      if (status.ok()) return HalfClose();
      Cancel(status);
    });
  }
  void OnMessage(std::string_view bytes) override {
    Message* message = prototype_.New(&arena_);
    if (Status parsed = ParseResponse(bytes, message); !parsed.ok()) return OnBadMessage(parsed);
    if (failure_.ok()) handler_->OnMessage(*message);
    arena_.Reset();
    if (handler_ != nullptr && !handler_->wants_input()) PauseReading();
  }
  void OnTransfer(Duration time) override {
    if (handler_ != nullptr) handler_->OnTransfer(time);
  }
  void OnResumeRequested() override { ResumeReading(); }
  void OnBadMessage(Status why) override { Cancel(std::move(why).WithContext(what())); }
  void OnDrained() override {
    sender_->OnDrained();
    handler_->OnDrained();
  }
  void OnClosed(const Status& lost) override {
    Close(failure_.ok() ? FinalStatus(lost) : failure_);
    Detach();
  }
  void Cancel(Status why) {
    if (failure_.ok()) failure_ = std::move(why);
    Reset();
  }
  void Close(const Status& status) {
    sender_->Close();
    const std::unique_ptr<StreamHandler> handler = std::move(handler_);
    if (handler != nullptr) handler->OnClosed(status);
  }

  const Message& prototype_;
  std::unique_ptr<StreamHandler> handler_;  // Null once the stream is closed.
  const std::shared_ptr<H2Sender> sender_;
  Status failure_;  // A local error, which takes precedence over the server's status.
  alignas(std::max_align_t) char block_[kArenaBytes];
  google::protobuf::Arena arena_{block_, kArenaBytes};  // Holds the message that is being handled.
};

// The state that a channel shares with its calls: the connection, reconnection with backoff, and
// the deadlines of unary calls. Calls are queued while it connects. Used only by the loop's owner.
class Core final : public std::enable_shared_from_this<Core> {
 public:
  Core(std::string address, posix::EventLoop& loop, const ChannelOptions& options,
       HandshakeWait wait)
      : address_(std::move(address)),
        loop_(loop),
        options_(options),
        handshake_wait_(wait),
        metadata_(MakeAuthMetadata(options.token)) {}

  const std::string& address() const { return address_; }
  posix::EventLoop& loop() { return loop_; }
  const ChannelOptions& options() const { return options_; }
  Duration transfer_time() const { return transfer_time_; }  // Any thread may call it.

  void Start(std::shared_ptr<ClientCall> call);
  // Makes `call` expire if it has not completed by its deadline.
  void WatchDeadline(const std::shared_ptr<ClientUnary>& call);
  // Records that the channel is destroyed. The connection closes when its last call ends.
  void Abandon() {
    abandoned_ = true;
    OnCallEnded();
  }
  void OnCallEnded();

 private:
  class Connection;

  void Connect();
  void TryNextAddress();
  // Connects again in the background if the last connection or attempt has ended in silence.
  void Probe();
  void OnConnected();
  void OnLost(const Connection* connection, const Status& why);
  void ScheduleDeadlineCheck();

  const std::string address_;
  posix::EventLoop& loop_;
  const ChannelOptions options_;
  const HandshakeWait handshake_wait_;
  const Metadata metadata_;
  std::shared_ptr<Connection> connection_;  // It is connecting, or open for new calls.
  bool connecting_ = false;                 // Set from name resolution until the attempt ends.
  std::vector<SocketAddress> addresses_;    // The addresses not tried yet, in reverse order.
  std::vector<std::shared_ptr<ClientCall>> waiting_;  // The calls that wait for the connection.
  Backoff backoff_{kBackoffMin, kBackoffMax};
  Instant retry_at_ = {};  // Until this time, calls fail immediately with last_failure_.
  Status last_failure_;
  bool met_silence_ = false;  // A connection has timed out since the last Connect().
  // While this is set, the server counts as unresponsive. Calls then fail with last_failure_, so
  // that not each of them waits for a timeout of its own.
  std::optional<Instant> probe_until_;
  std::atomic<Duration> transfer_time_ = Duration();
  std::multimap<Instant, std::weak_ptr<ClientUnary>> deadlines_;
  Instant next_check_ = Instant::max();  // When deadlines_ is checked next.
  bool abandoned_ = false;
};

// Forwards the events of a client connection to its Core.
class Core::Connection final : public H2Connection {
 public:
  Connection(std::shared_ptr<Core> core, const Options& options)
      : H2Connection(core->loop(), options, false), core_(std::move(core)) {}
  bool was_connected() const { return was_connected_; }

 private:
  void OnConnected() override {
    was_connected_ = true;
    core_->OnConnected();
  }
  void OnTransfer(Duration time) override {
    core_->transfer_time_ = core_->transfer_time() + time;
    ForEachStream([time](H2Stream& stream) { static_cast<ClientCall&>(stream).OnTransfer(time); });
  }
  // Calls in progress continue on this connection. New calls open another one.
  void OnGoAway() override {
    if (core_->connection_.get() == this) core_->connection_ = nullptr;
  }
  void OnLost(const Status& why) override { core_->OnLost(this, why); }

  const std::shared_ptr<Core> core_;
  bool was_connected_ = false;
};

void Core::OnCallEnded() {
  if (abandoned_ && waiting_.empty() && connection_ != nullptr &&
      connection_->stream_count() == 0) {
    connection_->Close(Status(Code::kUnavailable, "the channel is closed"));
  }
}

void ClientCall::Detach() {
  if (core_ != nullptr) core_->OnCallEnded();
  core_ = nullptr;
}

void Core::Start(std::shared_ptr<ClientCall> call) {
  if (!call->is_pending()) return;
  call->SetCore(shared_from_this());
  if (!connecting_ && connection_ != nullptr && connection_->is_open()) {
    // Other servers would enforce the timeout during a transfer. An expired call is reset anyway.
    const Duration timeout = connection_->is_peer_rutile() ? call->timeout() : Duration();
    connection_->Request(address_, call->path(), timeout,
                         options_.metadata ? options_.metadata() : metadata_, call);
    if (call->is_open()) call->OnOpened();
    return;
  }
  if (probe_until_) probe_until_ = Now() + kProbeTime;
  if (probe_until_ || (!connecting_ && Now() < retry_at_)) return call->Fail(last_failure_);
  waiting_.push_back(std::move(call));
  if (!connecting_) Connect();
}

void Core::Connect() {
  connecting_ = true;
  met_silence_ = false;
  Resolve(address_, loop_, [core = shared_from_this()](Result<std::vector<SocketAddress>> found) {
    if (!found.ok()) {
      core->last_failure_ = found.status();
    } else {
      core->addresses_ = std::move(found).value();
      std::reverse(core->addresses_.begin(), core->addresses_.end());
      if (core->addresses_.empty()) {
        core->last_failure_ = Status(Code::kUnavailable, core->address_ + ": no address");
      }
    }
    core->TryNextAddress();
  });
}

void Core::TryNextAddress() {
  while (!addresses_.empty()) {
    const SocketAddress address = std::move(addresses_.back());
    addresses_.pop_back();
    const Result<int> socket = BeginConnect(address);
    if (!socket.ok()) {
      last_failure_ = socket.status().WithContext(address_);
      continue;
    }
    const bool waits_long =
        options_.tls && (probe_until_ || handshake_wait_ == HandshakeWait::kLong);
    connection_ = std::make_shared<Connection>(
        shared_from_this(),
        H2Connection::Options{.max_receive_bytes = options_.max_receive_bytes,
                              .keepalive_interval = options_.keepalive_interval,
                              .keepalive_timeout = options_.keepalive_timeout,
                              .tls = options_.tls,
                              .host = HostOf(address_),
                              .has_long_handshake = waits_long,
                              .carries_heartbeats = options_.carries_heartbeats});
    connection_->Start(socket.value(), address_);
    return;
  }
  connecting_ = false;
  retry_at_ = Now() + backoff_.Next();
  for (const auto& call : std::exchange(waiting_, {})) call->Fail(last_failure_);
  Probe();
}

void Core::Probe() {
  if (!probe_until_) probe_until_ = Now() + kProbeTime;
  if (met_silence_ && !abandoned_ && !loop_.IsShutDown() && Now() < *probe_until_) return Connect();
  probe_until_.reset();
}

void Core::OnConnected() {
  probe_until_.reset();
  met_silence_ = false;
  connecting_ = false;
  backoff_.Reset();
  addresses_.clear();
  for (auto& call : std::exchange(waiting_, {})) Start(std::move(call));
  OnCallEnded();
}

void Core::OnLost(const Connection* connection, const Status& why) {
  if (connection_.get() != connection) return;
  const std::shared_ptr<Connection> dropped = std::move(connection_);
  last_failure_ = why;
  met_silence_ |= dropped->has_timed_out();
  if (dropped->was_connected()) return Probe();
  if (loop_.IsShutDown()) addresses_.clear();
  TryNextAddress();
}

void Core::WatchDeadline(const std::shared_ptr<ClientUnary>& call) {
  deadlines_.emplace(call->deadline(), call);
  if (call->deadline() < next_check_) ScheduleDeadlineCheck();
}

void Core::ScheduleDeadlineCheck() {
  while (!deadlines_.empty() && deadlines_.begin()->second.expired()) {
    deadlines_.erase(deadlines_.begin());
  }
  next_check_ = deadlines_.empty() ? Instant::max() : deadlines_.begin()->first;
  if (deadlines_.empty()) return;
  loop_.PostAfter(next_check_ - Now(), [core = shared_from_this(), due = next_check_] {
    if (core->next_check_ != due) return;  // A newer timer has replaced this one.
    while (!core->deadlines_.empty() && core->deadlines_.begin()->first <= due) {
      const std::shared_ptr<ClientUnary> call = core->deadlines_.begin()->second.lock();
      core->deadlines_.erase(core->deadlines_.begin());
      if (call == nullptr) continue;
      if (call->deadline() > due) {
        core->deadlines_.emplace(call->deadline(), call);
      } else {
        call->Expire();
      }
    }
    core->ScheduleDeadlineCheck();
  });
}

// Implements Channel by posting each call to the event loop that runs its Core. Thread-safe.
class H2Channel final : public Channel {
 public:
  H2Channel(const std::string& address, posix::EventLoop& loop, const ChannelOptions& options,
            HandshakeWait wait)
      : core_(std::make_shared<Core>(address, loop, options, wait)) {}
  ~H2Channel() override {
    Run([core = core_] { core->Abandon(); });
  }

  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    std::string framed;
    AppendFramed(request, &framed);
    Start(std::move(method), std::move(framed), timeout,
          [done = std::move(done)](Status status, std::string_view response) {
            done(std::move(status), std::string(response));
          });
  }

  Duration transfer_time() const override { return core_->transfer_time(); }

  void CallMessage(const std::string& method, const Message& request, Message* response,
                   Duration timeout, std::function<void(Status)> done) override {
    std::string framed;
    if (Status status = AppendFramed(request, &framed); !status.ok()) return done(status);
    Start(method, std::move(framed), timeout,
          [response, done = std::move(done)](Status status, std::string_view bytes) {
            done(status.ok() ? ParseResponse(bytes, response) : std::move(status));
          });
  }

  std::shared_ptr<StreamSender> OpenStream(const std::string& method, const Message& received,
                                           std::unique_ptr<StreamHandler> handler) override {
    auto sender = std::make_shared<H2Sender>(core_->loop(), core_->options().stream_limit_bytes);
    auto stream = std::make_shared<ClientStream>(method, DescribeCall(method), received,
                                                 std::move(handler), sender);
    Run([core = core_, stream = std::move(stream)]() mutable { core->Start(std::move(stream)); });
    return sender;
  }

 private:
  std::string DescribeCall(const std::string& method) const {
    return method + " at " + core_->address();
  }

  // Runs `task` on the loop's owner. Posting preserves the order of calls and avoids reentrancy.
  void Run(Task task) { core_->loop().Post(std::move(task)); }

  void Start(std::string method, std::string framed, Duration timeout,
             ClientUnary::Completion completion) {
    std::string what = DescribeCall(method);
    auto call = std::make_shared<ClientUnary>(std::move(method), std::move(what), timeout,
                                              std::move(framed), std::move(completion));
    Run([core = core_, call = std::move(call)]() mutable {
      core->WatchDeadline(call);
      core->Start(std::move(call));
    });
  }

  const std::shared_ptr<Core> core_;
};

}  // namespace

std::unique_ptr<Channel> NewH2Channel(const std::string& address, posix::EventLoop& loop,
                                      const ChannelOptions& options, HandshakeWait wait) {
  return std::make_unique<H2Channel>(address, loop, options, wait);
}

posix::EventLoop& SharedClientLoop() {
  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for the process.
  static auto* const loop = new posix::EventLoop("client");
  return *loop;
}

}  // namespace rutile::transport
