#include "rpc/server/unary_call.h"

#include <fmt/core.h>
#include <google/protobuf/message_lite.h>

#include <utility>

#include "base/exceptions.h"
#include "env/posix/posix_clock.h"
#include "rpc/server/element_count.h"
#include "transport/h2/grpc_framing.h"

namespace rutile::rpc {
namespace {

constexpr std::string_view kStoreCallPrefix = "/tikvpb.Tikv/";
constexpr std::size_t kLargeResponseBytes = std::size_t{64} << 10;

// gRPC defines this code as the one after which a write may have taken effect.
Status ResponseDropped() {
  return Status(Code::kDeadlineExceeded,
                "the call was executed, but its response was dropped: too many responses wait for "
                "their clients to read them");
}

}  // namespace

Status TooManyRequestBytes() {
  return Status(Code::kUnavailable,
                "the node holds too many large requests; send fewer concurrently");
}

void DenyCall(transport::H2Stream& stream, const transport::Caller::Denial& denial,
              CallRecorder* recorder) {
  const int code =
      denial.is_unauthenticated ? grpc_code::kUnauthenticated : grpc_code::kPermissionDenied;
  if (recorder != nullptr) recorder->RecordRejection(code);
  stream.EndWithCode(std::to_string(code), transport::PercentEncode(denial.why),
                     Reason::kAccessDenied);
}

Status DecodeRequest(std::string_view bytes, std::size_t max_elements,
                     transport::Message* message) {
  RUTILE_RETURN_IF_ERROR(CheckElementCount(*message, bytes, max_elements));
  if (message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return Status();
  return Status(Code::kInternal,
                fmt::format("cannot parse {} bytes as a {}", bytes.size(), message->GetTypeName()));
}

void CallObserver::Begin(const std::string& path) {
  if (slow_ != nullptr && path.starts_with(kStoreCallPrefix)) {
    trace_ = slow_->Begin();
    name_ = path.substr(kStoreCallPrefix.size());
  } else {
    began_ = posix::PosixClock().Now();
  }
}

void CallObserver::End(const Status& status, const transport::Message& response) {
  const Duration time = trace_ ? slow_->End(*trace_, name_) : posix::PosixClock().Now() - began_;
  if (recorder_ == nullptr) return;
  recorder_->Record(transport::ToGrpcCode(status.code()), time,
                    status.ok() ? errors_of_(response) : ResponseErrors());
}

void CallObserver::Reject(const Status& status) {
  if (recorder_ != nullptr) recorder_->RecordRejection(transport::ToGrpcCode(status.code()));
}

// NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init): the arena initializes block_.
UnaryCall::UnaryCall(transport::H2Stream& stream, ServerConnection& connection,
                     const Methods::Unary& method, std::shared_ptr<const transport::Caller> caller)
    : stream_(&stream),
      connection_(connection),
      loop_(connection.loop()),
      method_(method),
      open_calls_(&connection.shared().calls),
      observer_(method, connection.shared().options.slow),
      caller_(std::move(caller)),
      unsent_(connection.shared().unsent),
      max_unsent_bytes_(2 * connection.shared().options.drop_unsent_bytes),
      request_{.message = method.request->New(&arena_),
               .max_elements = connection.shared().options.max_request_elements,
               .charge = RequestMemory::Charge(connection.request_memory())} {}

void UnaryCall::Decode(std::string_view bytes) {
  request_.bytes = bytes.size();
  status_ = DecodeRequest(bytes, request_.max_elements, request_.message);
}

void UnaryCall::DecodeIn(TaskPool& pool, std::string framed, Task then) {
  if (!request_.charge.Resize(framed.size())) return Reject(TooManyRequestBytes());
  pool.Post([self = shared_from_this(), framed = std::move(framed), post = loop_.Poster(),
             then = std::move(then)]() mutable {
    const Status caught = CatchExceptions("decoding a request", [&] {
      self->Decode(std::string_view(framed).substr(transport::kPrefixBytes));
    });
    if (!caught.ok()) self->status_ = caught;
    std::string().swap(framed);
    post([self, then = std::move(then)]() mutable {
      then();
      self->request_.is_freed_early = true;
    });
  });
}

void UnaryCall::Start(const std::string& path, Duration timeout) {
  if (!status_.ok()) return Reject(status_);
  // The bytes of long strings are outside of the arena.
  if (!request_.charge.Resize(request_.bytes + arena_.SpaceAllocated())) {
    return Reject(TooManyRequestBytes());
  }
  if (const auto denial =
          caller_ ? caller_->AdmitUnary(path, request_.message, &request_.audit) : std::nullopt) {
    return DenyCall(*stream_, *denial, method_.recorder);
  }
  if (timeout > Duration() && method_.apply_timeout != nullptr)
    method_.apply_timeout(request_.message, timeout);
  // A small request may have to wait in its region's log behind a large one of any client.
  may_wait_behind_others_ = connection_.is_peer_rutile() &&
                            connection_.shared().requests->used_bytes() > 0 &&
                            path.starts_with(kStoreCallPrefix);
  if (request_.bytes > transport::kSmallMessageBytes || may_wait_behind_others_)
    replication_reports_ = connection_.ReportReplication(request_.bytes);
  response_ = method_.response->New(&arena_);
  observer_.Begin(path);
  open_calls_->Add();
  has_started_ = true;
  self_ = shared_from_this();
  const ConnectionScope connection_scope(connection_.flags());
  method_.handle(*request_.message, response_, Done(this));
}

void UnaryCall::Interrupt(const Status& status) {
  MutexLock lock(mutex_);  // See Complete().
  if (closed_) return;
  loop_.Post([self = shared_from_this(), status] {
    transport::H2Stream* const stream = self->stream_;
    self->Close();
    if (stream != nullptr) stream->EndWithStatus(status);
  });
}

void UnaryCall::OnSlowReplication() {
  if (may_wait_behind_others_ && stream_ != nullptr) stream_->StartResponse();
}

void UnaryCall::Complete(Status status) {
  const std::shared_ptr<UnaryCall> keep_alive = std::move(self_);
  observer_.End(status, *response_);
  if (request_.audit) request_.audit(status, *response_);
  if (status.ok()) {
    const Status caught = CatchExceptions("encoding the response of a call that was executed",
                                          [&] { status = Encode(); });
    if (!caught.ok()) status = caught;
  }
  status_ = std::move(status);
  {
    // Post while holding the lock: the stream is closed before the loop is destroyed, so the loop
    // exists as long as closed_ is false.
    MutexLock lock(mutex_);
    if (closed_) return;
    if (!loop_.IsOwner()) {
      loop_.Post([keep_alive] { keep_alive->SendResponse(); });
      return;
    }
  }
  SendResponse();
}

void UnaryCall::Close() {
  {
    MutexLock lock(mutex_);
    if (closed_) return;
    closed_ = true;
  }
  stream_ = nullptr;
  replication_reports_ = nullptr;
  if (has_started_) open_calls_->Remove();
}

void UnaryCall::Reject(const Status& status) {
  observer_.Reject(status);
  stream_->EndWithStatus(status);
}

Status UnaryCall::Encode() {
  RUTILE_RETURN_IF_ERROR(transport::AppendFramed(*response_, &encoded_response_));
  // Free the messages, so that the response is not held twice until the client has read it, and the
  // loop need not return the pages of a large request.
  if (encoded_response_.size() > kLargeResponseBytes || request_.is_freed_early) {
    arena_.Reset();
    request_.charge.Resize(0);
  }
  if (encoded_response_.size() <= kSmallResponseBytes) return {};
  response_charge_ = QuotaCharge::Try(*unsent_, encoded_response_.size(), max_unsent_bytes_);
  if (response_charge_) return {};
  std::string().swap(encoded_response_);
  return ResponseDropped();
}

void UnaryCall::SendResponse() {
  transport::H2Stream* stream = stream_;
  if (stream == nullptr) return;
  Close();
  response_charge_.reset();
  if (status_.ok() && !connection_.MayQueue(encoded_response_.size())) {
    std::string().swap(encoded_response_);
    status_ = ResponseDropped();
  }
  if (status_.ok()) {
    stream->StartResponse();
    stream->Write(std::move(encoded_response_));
  }
  stream->EndWithStatus(status_);
}

}  // namespace rutile::rpc
