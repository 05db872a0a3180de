#include "transport/http/http1_connection.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <utility>

#include "transport/h2/protocol_detector.h"

namespace rutile::rpc {
namespace {

// After this many reads, the connection yields to the others.
constexpr int kMaxReadsPerEvent = 4;
// How long a client may keep its end open after the response.
constexpr Duration kDrainTimeout = Seconds(2);

}  // namespace

Http1Connection::Http1Connection(posix::EventLoop& loop, const HttpLimits& limits,
                                 transport::AcceptedSocket socket,
                                 std::shared_ptr<void> reservation)
    : loop_(loop),
      limits_(limits),
      socket_(std::move(socket)),
      reservation_(std::move(reservation)),
      parser_(limits) {}

Http1Connection::~Http1Connection() {
  if (socket_.fd >= 0) ::close(socket_.fd);
}

void Http1Connection::Start(Callbacks callbacks) {
  callbacks_ = std::move(callbacks);
  parser_.AllowLargeBody([this](HttpRequest* request, std::uint64_t bytes) {
    DescribeClient(request);
    return callbacks_.admit_large_body(request, bytes);
  });
  watch_ = loop_.Watch(socket_.fd, this);
  EnterStateWithTimeout(State::kReading, limits_.request_timeout);
  Parse(std::exchange(socket_.received, {}));
  // Usually the request is already there. Reading it now protects the connection from eviction.
  Read();
}

void Http1Connection::Respond(const HttpResponse& response, QuotaCharge charge) {
  if (state_ > State::kHandling) return;
  if (state_ == State::kReading) parser_.TakeRequest();  // This frees a rejected body.
  charge_ = std::move(charge);
  state_ = State::kWriting;
  Queue(EncodeHttp1Head(response));
  if (!is_head_) Queue(response.body);
  Write();
  if (state_ == State::kWriting) EnterStateWithTimeout(State::kWriting, limits_.response_timeout);
}

void Http1Connection::Close() {
  if (std::exchange(state_, State::kClosed) == State::kClosed) return;
  const std::shared_ptr<Http1Connection> self = shared_from_this();
  if (watch_ != 0) loop_.Unwatch(socket_.fd, watch_);
  ::close(std::exchange(socket_.fd, -1));
  charge_.Reset();
  callbacks_.on_closed();
}

void Http1Connection::OnEvents(std::uint32_t /*events*/) {
  const std::shared_ptr<Http1Connection> self = shared_from_this();
  Write();
  Read();
}

void Http1Connection::OnShutdown() {
  watch_ = 0;
  Close();
}

void Http1Connection::Read() {
  std::array<char, std::size_t{16} << 10> buffer = {};
  for (int reads = 0; state_ != State::kClosed && !input_ended_; ++reads) {
    if (reads == kMaxReadsPerEvent) {
      return loop_.PostAfter(Duration(), [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->Read();
      });
    }
    const ssize_t size = ::recv(socket_.fd, buffer.data(), buffer.size(), 0);
    if (size < 0) {
      if (errno == EINTR) continue;
      if (errno != EAGAIN) Close();
      return;
    }
    if (size == 0) {
      // A client may close its sending side and still wait for the response.
      input_ended_ = true;
      if (state_ == State::kReading || state_ == State::kDraining) Close();
      return;
    }
    if (state_ == State::kReading) Receive({buffer.data(), static_cast<std::size_t>(size)});
  }
}

void Http1Connection::Receive(std::string_view bytes) {
  progress_bytes_ += bytes.size();
  auto context = std::exchange(socket_.optional_tls, nullptr);
  if (context != nullptr && transport::StartsTlsHandshake(bytes)) {
    socket_.tls = transport::TlsSession::AcceptBrowser(std::move(context));
  }
  if (socket_.tls == nullptr) return Parse(bytes);
  std::string plaintext;
  const Status status = socket_.tls->Receive(bytes, &plaintext);
  // This sends the server's part of the handshake, or the alert that says why it failed.
  socket_.tls->TakeOutput(&socket_.unsent);
  Write();
  if (!status.ok()) return Close();
  if (state_ == State::kReading) Parse(plaintext);
}

void Http1Connection::Parse(std::string_view bytes) {
  const Http1Parser::Progress progress = parser_.Feed(bytes);
  if (progress == Http1Parser::Progress::kFailed) return Respond(parser_.rejection());
  if (progress == Http1Parser::Progress::kNeedMore) {
    if (!parser_.TakeExpectation()) return;
    Queue("HTTP/1.1 100 Continue\r\n\r\n");
    return Write();
  }
  HttpRequest request = parser_.TakeRequest();
  DescribeClient(&request);
  is_head_ = request.method == "HEAD";
  state_ = State::kHandling;
  callbacks_.on_request(std::move(request));
}

void Http1Connection::DescribeClient(HttpRequest* request) const {
  request->peer = socket_.peer;
  if (socket_.tls != nullptr) {
    request->certificate = socket_.tls->peer_common_name();
    request->is_tls = true;
    request->lacks_required_certificate = socket_.tls->lacks_required_certificate();
  }
}

void Http1Connection::Queue(std::string_view bytes) {
  if (state_ == State::kClosed) return;
  if (socket_.tls == nullptr) {
    socket_.unsent.append(bytes);
    return;
  }
  if (!socket_.tls->is_ready()) return Close();  // The handshake has timed out.
  // The session keeps a buffer as large as the largest piece that it has encrypted.
  constexpr std::size_t kPieceBytes = std::size_t{64} << 10;
  for (std::size_t at = 0; at < bytes.size(); at += kPieceBytes) {
    if (!socket_.tls->Encrypt(bytes.substr(at, kPieceBytes)).ok()) return Close();
    socket_.tls->TakeOutput(&socket_.unsent);
  }
}

void Http1Connection::Write() {
  std::string& unsent = socket_.unsent;
  while (state_ != State::kClosed && written_ < unsent.size()) {
    const ssize_t size =
        ::send(socket_.fd, unsent.data() + written_, unsent.size() - written_, MSG_NOSIGNAL);
    if (size < 0) {
      if (errno == EINTR) continue;
      if (errno != EAGAIN) Close();
      return;
    }
    written_ += static_cast<std::size_t>(size);
    progress_bytes_ += static_cast<std::size_t>(size);
  }
  if (state_ != State::kWriting) return;
  if (input_ended_) return Close();
  std::string().swap(unsent);
  written_ = 0;
  charge_.Reset();
  ::shutdown(socket_.fd, SHUT_WR);
  EnterStateWithTimeout(State::kDraining, kDrainTimeout);
}

void Http1Connection::EnterStateWithTimeout(State state, Duration timeout) {
  state_ = state;
  progress_bytes_ = 0;
  loop_.PostAfter(timeout, [weak = weak_from_this(), state, timeout] {
    const auto self = weak.lock();
    if (self == nullptr || self->state_ != state) return;
    if (self->progress_bytes_ >= self->limits_.min_progress_bytes) {
      return self->EnterStateWithTimeout(state, timeout);
    }
    if (state != State::kReading) return self->Close();
    self->Respond(HttpMessage(408, "the request did not arrive in time"));
  });
}

}  // namespace rutile::rpc
