#include <algorithm>
#include <array>
#include <utility>

#include "base/entry_limits.h"
#include "env/posix/posix_clock.h"
#include "transport/h2/grpc_framing.h"
#include "transport/h2/h2_connection.h"
#include "transport/h2/h2_output.h"
#include "transport/received_error.h"

namespace rutile::transport {
namespace {

// Output of up to kSmallMessageBytes overtakes that of other streams if there is a backlog.
constexpr std::size_t kBacklogBytes = 64u << 10;
constexpr std::string_view kUnimplemented = "12";  // A gRPC status code.
// A status may quote a request. Clients reset a stream whose trailers are larger than 8 KiB, and
// percent-encoding can triple the size.
constexpr std::size_t kMaxStatusMessageBytes = 2048;

}  // namespace

ssize_t H2Body::Read(nghttp2_session* session, std::int32_t id, std::uint8_t* /*buffer*/,
                     std::size_t length, std::uint32_t* flags, nghttp2_data_source* source,
                     void* user_data) {
  auto* stream = static_cast<H2Stream*>(source->ptr);
  H2Connection& connection = *static_cast<H2Connection*>(user_data);
  if (connection.yielding_ && stream->unsent() > kSmallMessageBytes) {
    connection.yielding_->push_back(id);
    return NGHTTP2_ERR_DEFERRED;
  }
  const std::size_t size = std::min(length, stream->unsent());
  if (size > 0) {
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    connection.DropUnsent(size);
  }
  if (stream->unsent() > size) {
    connection.MeterOutput(/*is_incomplete=*/true);
    return static_cast<ssize_t>(size);
  }
  if (connection.output_meter_.is_active()) connection.MeterOutput(connection.unsent_ > 0);
  if (stream->finishing_) {
    stream->has_sent_all_ = true;
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (stream->has_trailers_) {
      *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
      SubmitTrailers(session, id, *stream);
    }
    return static_cast<ssize_t>(size);
  }
  if (!stream->drain_queued_) {
    stream->drain_queued_ = true;
    connection.drained_.push_back(stream->shared_from_this());
  }
  if (size > 0) return static_cast<ssize_t>(size);
  stream->deferred_ = true;
  return NGHTTP2_ERR_DEFERRED;
}

int H2Body::Send(nghttp2_session* /*session*/, nghttp2_frame* /*frame*/, const std::uint8_t* header,
                 std::size_t length, nghttp2_data_source* source, void* user_data) {
  constexpr std::size_t kFrameHeaderBytes = 9;
  H2Connection& connection = *static_cast<H2Connection*>(user_data);
  auto* stream = static_cast<H2Stream*>(source->ptr);
  const std::size_t charged = stream->unsent() - length;  // Read() has released the frame's bytes.
  const Status moved = CatchExceptions("queuing a frame", [&] {
    connection.frames()->Append({reinterpret_cast<const char*>(header), kFrameHeaderBytes});
    stream->out_.MoveTo(connection.frames(), length);
  });
  if (!moved.ok()) {
    // Whatever the stream still holds is released when it closes.
    connection.AddUnsent(stream->unsent() - charged);
    return NGHTTP2_ERR_CALLBACK_FAILURE;
  }
  return connection.HasRoomForFrames() ? 0 : NGHTTP2_ERR_PAUSE;
}

void H2Body::SubmitTrailers(nghttp2_session* session, std::int32_t id, const H2Stream& stream) {
  const std::array<nghttp2_nv, 3> trailers = {
      Header("grpc-status", stream.trailer_code_),
      Header("grpc-message", stream.trailer_message_, NGHTTP2_NV_FLAG_NO_INDEX),
      Header(kReasonTrailer, ToString(stream.trailer_reason_))};
  std::size_t count = stream.trailer_message_.empty() ? 1 : 2;
  if (stream.trailer_reason_ != Reason::kNone) count = 3;
  nghttp2_submit_trailer(session, id, trailers.data(), count);
}

void H2Stream::Receive(std::string_view data) {
  Guarded([&] {
    if (!ConsumeRaw(data)) reader_.Receive(data, *this);
  });
  if (Status status = OnReceiveBuffer(reader_.memory_bytes()); !status.ok()) {
    Fail(std::move(status));
  }
  if (!discard_input_) return;
  // Assigning an empty reader could keep the buffers.
  static_cast<void>(std::exchange(reader_, MessageReader()));
  static_cast<void>(OnReceiveBuffer(0));
}

void H2Stream::Fail(Status why) {
  discard_input_ = true;
  end_notified_ = true;  // The input is incomplete, so its end must not be reported.
  OnBadMessage(std::move(why));
}

void H2Stream::Resume() {
  if (deferred_) {
    deferred_ = false;
    nghttp2_session_resume_data(connection_->session_, id_);
  }
  connection_->MarkDirty();
}

void H2Stream::Write(std::string framed) {
  ByteChain chain(std::move(framed));
  Write(&chain);
}

void H2Stream::Write(ByteChain* framed) {
  if (!is_open() || finishing_) return;
  const std::size_t bytes = framed->size();
  if (bytes > kLargeEntryBytes && !is_server_) {
    connection_->keepalive_.OnLargeRequest(posix::PosixClock().Now());
  }
  const std::size_t before = unsent();
  const Status moved = CatchExceptions("queuing a message", [&] { framed->MoveTo(&out_); });
  connection_->AddUnsent(unsent() - before);
  if (!moved.ok()) return Reset();  // The output may end within a message.
  if (connection_->unsent_ > kBacklogBytes && unsent() <= kSmallMessageBytes &&
      !connection_->yielding_) {
    connection_->yielding_.emplace();
  }
  drain_queued_ = false;
  Resume();
}

void H2Stream::HalfClose() {
  if (!is_open() || finishing_) return;
  finishing_ = true;
  Resume();
}

void H2Stream::StartResponse() {
  if (!is_open() || responded_) return;
  responded_ = true;
  const std::array<nghttp2_nv, 2> headers = {Header(":status", "200"),
                                             Header("content-type", "application/grpc")};
  const nghttp2_data_provider body{{.ptr = this}, H2Body::Read};
  nghttp2_submit_response(connection_->session_, id_, headers.data(), headers.size(), &body);
  connection_->MarkDirty();
}

void H2Stream::EndWithStatus(const Status& status) {
  EndWithCode(std::to_string(ToGrpcCode(status.code())),
              PercentEncode(status.message().substr(0, kMaxStatusMessageBytes)), status.reason());
}

void H2Stream::EndWithCode(std::string code, std::string encoded_message, Reason reason) {
  if (!is_open() || finishing_) return;
  finishing_ = true;
  trailer_code_ = std::move(code);
  trailer_message_ = std::move(encoded_message);
  trailer_reason_ = reason;
  if (responded_) {
    has_trailers_ = true;
    return Resume();
  }
  responded_ = true;
  std::array<nghttp2_nv, 6> headers = {Header(":status", "200"),
                                       Header("content-type", "application/grpc"),
                                       Header("grpc-status", trailer_code_)};
  std::size_t count = 3;
  if (!trailer_message_.empty()) {
    headers[count++] = Header("grpc-message", trailer_message_, NGHTTP2_NV_FLAG_NO_INDEX);
  }
  if (reason != Reason::kNone) headers[count++] = Header(kReasonTrailer, ToString(reason));
  // This tells a client that used an unsupported compression which ones are accepted.
  if (trailer_code_ == kUnimplemented) {
    headers[count++] = Header("grpc-accept-encoding", kAcceptedEncodings);
  }
  nghttp2_submit_response(connection_->session_, id_, headers.data(), count, nullptr);
  connection_->MarkDirty();
}

void H2Stream::RejectWithHttpStatus(int status) {
  if (!is_open() || finishing_ || responded_) return;
  finishing_ = true;
  responded_ = true;
  const std::string code = std::to_string(status);
  const std::array<nghttp2_nv, 1> headers = {Header(":status", code)};
  nghttp2_submit_response(connection_->session_, id_, headers.data(), headers.size(), nullptr);
  connection_->MarkDirty();
}

void H2Stream::SendHttpResponse(int status, const Metadata& metadata, std::string body) {
  if (!is_open() || finishing_ || responded_) return;
  const std::string code = std::to_string(status);
  std::vector<nghttp2_nv> headers = {Header(":status", code)};
  // nghttp2 converts the names to lower case when it copies them.
  for (const auto& [name, value] : metadata) headers.push_back(Header(name, value));
  Write(std::move(body));
  finishing_ = true;
  responded_ = true;
  const nghttp2_data_provider provider{{.ptr = this}, H2Body::Read};
  nghttp2_submit_response(connection_->session_, id_, headers.data(), headers.size(), &provider);
}

void H2Stream::ReportProgress(Duration time) {
  if (is_open()) connection_->ReportProgress(time);
}

void H2Stream::Reset() {
  if (!is_open()) return;
  finishing_ = true;
  discard_input_ = true;
  connection_->DropUnsent(unsent());
  out_.Clear();
  nghttp2_submit_rst_stream(connection_->session_, NGHTTP2_FLAG_NONE, id_, NGHTTP2_CANCEL);
  connection_->MarkDirty();
}

void H2Stream::ResumeReading() {
  if (!paused_) return;
  paused_ = false;
  if (!is_open()) return;
  const std::shared_ptr<H2Stream> self = shared_from_this();
  Guarded([this] { reader_.Continue(*this); });
  if (Status status = OnReceiveBuffer(reader_.memory_bytes()); !status.ok()) {
    Fail(std::move(status));
  }
  if (!is_open()) return;
  // The stream may have paused again after the first message. Bytes that are still buffered must
  // not open the window, or each resume would admit another full window.
  const std::size_t kept = paused_ ? std::min(unconsumed_, reader_.buffered_bytes()) : 0;
  nghttp2_session_consume_stream(connection_->session_, id_, unconsumed_ - kept);
  unconsumed_ = kept;
  connection_->MarkDirty();  // Sends the WINDOW_UPDATE.
  EndIfComplete();
}

void H2Stream::EndIfComplete() {
  if (!end_received_ || end_notified_ || paused_ || !is_open()) return;
  end_notified_ = true;
  Guarded([this] { OnEnd(); });
}

}  // namespace rutile::transport
