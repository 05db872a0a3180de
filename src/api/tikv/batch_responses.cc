#include "api/tikv/batch_responses.h"

#include <fmt/core.h>
#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <utility>

#include "api/tikv/field_encoder.h"
#include "base/exceptions.h"

namespace rutile::rpc {

namespace {

// With each response, the recent response size decays by one part in this many.
constexpr std::size_t kSizeDecayDivisor = 16;
// A response up to this size is never dropped under overload.
constexpr std::size_t kSmallResponseBytes = std::size_t{4} << 10;

using BatchMessage = tikvpb::BatchCommandsResponse;
using AnyMessage = google::protobuf::Message*;
using AnyField = const google::protobuf::FieldDescriptor*;

template <class Command>
int NumberOfCommandField(const Command& command) {
  if (const int known = static_cast<int>(command.cmd_case()); known != 0) return known;
  const google::protobuf::UnknownFieldSet& unknown =
      command.GetReflection()->GetUnknownFields(command);
  return unknown.empty() ? 0 : unknown.field(0).number();
}

// Returns the field of `response` for this command, or null if no field has that number.
AnyMessage MutablePayload(int command, BatchResponses::Response* response) {
  const AnyField field = response->GetDescriptor()->FindFieldByNumber(command);
  return field == nullptr ? nullptr : response->GetReflection()->MutableMessage(response, field);
}

// Clients retry a command whose response is empty. In TiKV's protocol, a response has the field
// number of its request and carries the region error in its own field 1. So a command can be
// rejected without knowing its type, with the one region error that clients do not retry.
std::unique_ptr<BatchResponses::Response> UndeclaredCommandResponse(int command) {
  auto response = std::make_unique<BatchResponses::Response>();
  if (command == 0) return response;
  kvrpcpb::GCResponse payload;  // Any response with the region error in field 1 would do.
  errorpb::Error& error = *payload.mutable_region_error();
  error.set_message(fmt::format("command {} of BatchCommands is not supported", command));
  error.mutable_raft_entry_too_large();
  response->GetReflection()
      ->MutableUnknownFields(response.get())
      ->AddLengthDelimited(command, payload.SerializeAsString());
  return response;
}

// Every command with a large response can be retried: it is a read, or it takes pessimistic locks,
// or it reports conflicts and has written nothing.
std::unique_ptr<BatchResponses::Response> BusyResponse(int command) {
  errorpb::Error error;
  error.set_message("too many responses wait for their clients to read them");
  error.mutable_server_is_busy()->set_reason(error.message());
  return RegionErrorResponse(command, error);
}

}  // namespace

ResponseEncoder::ResponseEncoder(const BatchMessage::Response& response)
    : command_(CommandNumber(response)),
      message_(response),
      message_bytes_(response.ByteSizeLong()),
      response_bytes_(message_bytes_) {}

ResponseEncoder::ResponseEncoder(int command, transport::ByteChain* leading,
                                 const transport::Message& rest)
    : command_(command),
      leading_(leading),
      message_(rest),
      message_bytes_(rest.ByteSizeLong()),
      response_bytes_(FieldEncoder::DelimitedBytes(command, leading->size() + message_bytes_)) {}

std::size_t ResponseEncoder::bytes() const {
  return FieldEncoder::DelimitedBytes(BatchMessage::kResponsesFieldNumber, response_bytes_);
}

void ResponseEncoder::MoveTo(transport::ByteChain* out) const {
  FieldEncoder headers;
  headers.Header(BatchMessage::kResponsesFieldNumber, response_bytes_);
  if (leading_ != nullptr) headers.Header(command_, leading_->size() + message_bytes_);
  out->Append(headers.bytes());
  if (leading_ != nullptr && !leading_->empty()) leading_->MoveTo(out);
  if (message_bytes_ == 0) return;
  std::string& tail = *out->Tail(message_bytes_);
  const std::size_t offset = tail.size();
  tail.resize(offset + message_bytes_);
  message_.SerializeWithCachedSizesToArray(reinterpret_cast<std::uint8_t*>(tail.data() + offset));
}

template <class Method, class... Args>
void BatchResponses::EncodeOrFail(Method encode, Args&... args) {
  const Status caught =
      CatchExceptions("encoding responses of BatchCommands", [&] { (this->*encode)(args...); });
  if (caught.ok()) return;
  CloseLocked();
  sender_->Finish(caught);
}

BatchResponses::~BatchResponses() {
  Close();
  // Release the charges of commands that an executor dropped when it shut down.
  MutexLock lock(mutex_);
  quotas_->commands.Release(command_bytes_);
  quotas_->responses.Release(response_bytes_);
}

void BatchResponses::Expect() {
  MutexLock lock(mutex_);
  ++pending_commands_;
}

void BatchResponses::Forget() {
  MutexLock lock(mutex_);
  --pending_commands_;
}

BatchResponses::Charge BatchResponses::Reserve(std::size_t command_bytes,
                                               std::size_t min_response_bytes) {
  MutexLock lock(mutex_);
  return ReserveLocked(command_bytes, min_response_bytes);
}

std::optional<BatchResponses::Charge> BatchResponses::TryReserve(std::size_t command_bytes,
                                                                 std::size_t min_response_bytes) {
  MutexLock lock(mutex_);
  if (min_response_bytes > 0) {
    reads_blocked_ = !ResponsesFit();
    if (reads_blocked_) return std::nullopt;
  }
  return ReserveLocked(command_bytes, min_response_bytes);
}

BatchResponses::Charge BatchResponses::ReserveLocked(std::size_t command_bytes,
                                                     std::size_t min_response_bytes) {
  Charge charge{.command = command_bytes, .response = 0};
  if (min_response_bytes > 0)
    charge.response = std::max(min_response_bytes, recent_response_bytes_);
  command_bytes_ += charge.command;
  quotas_->commands.Acquire(charge.command);
  ChargeResponses(charge.response);
  return charge;
}

void BatchResponses::Release(const Charge& charge) {
  MutexLock lock(mutex_);
  ReleaseLocked(charge);
  if (!closed_) ResumeIfUnblocked();
}

void BatchResponses::ReleaseLocked(const Charge& charge) {
  command_bytes_ -= charge.command;
  quotas_->commands.Release(charge.command);
  ReleaseResponses(charge.response);
}

void BatchResponses::Add(const Destination& destination, const ResponseEncoder& response,
                         const Charge& charge) {
  MutexLock lock(mutex_);
  ReleaseLocked(charge);
  --pending_commands_;
  if (closed_) return;
  EncodeOrFail(&BatchResponses::QueueLocked, destination, response);
  if (CanSend() && !HandoffBatch::Postpone(*this)) SendLocked();
  FinishIfDone();
  ResumeIfUnblocked();
}

void BatchResponses::Notify() noexcept {
  const Status caught = CatchExceptions("sending responses of BatchCommands", [this] {
    MutexLock lock(mutex_);
    SendIfIdle();
    FinishIfDone();
  });
  if (!caught.ok()) sender_->Finish(caught);
}

void BatchResponses::AddIds(PartialMessage& message, const std::vector<std::uint64_t>& ids) {
  MutexLock lock(mutex_);
  if (closed_) return;
  message.ids.insert(message.ids.end(), ids.begin(), ids.end());
  EncodeOrFail(&BatchResponses::QueueWaiting, message);
  SendIfIdle();
}

void BatchResponses::QueueWaiting(PartialMessage& message) {
  while (!message.responses.empty() && message.responses.begin()->first < message.ids.size()) {
    auto first = message.responses.extract(message.responses.begin());
    auto& [command, encoded] = first.mapped();
    PushLocked({.id = message.ids[first.key()], .bytes = encoded.size(), .command = command});
    encoded.MoveTo(&encoded_);
  }
}

void BatchResponses::Cork(int commands) {
  MutexLock lock(mutex_);
  pending_commands_ += commands;
  ++cork_depth_;
}

void BatchResponses::Uncork() {
  MutexLock lock(mutex_);
  --cork_depth_;
  SendIfIdle();
}

void BatchResponses::OnDrained() {
  MutexLock lock(mutex_);
  sending_ = false;
  ReleaseResponses(std::exchange(sending_bytes_, 0));
  SendIfIdle();
  FinishIfDone();
}

void BatchResponses::OnHalfClosed() {
  MutexLock lock(mutex_);
  half_closed_ = true;
  FinishIfDone();
}

void BatchResponses::Close() {
  MutexLock lock(mutex_);
  CloseLocked();
}

void BatchResponses::CloseLocked() {
  closed_ = true;
  std::size_t waiting = std::exchange(sending_bytes_, 0);
  for (const Ready& entry : ready_) waiting += entry.bytes;
  ReleaseResponses(waiting);
  ready_.clear();
  encoded_.Clear();
  message_.Clear();
}

bool BatchResponses::CanAcceptCommands() {
  MutexLock lock(mutex_);
  commands_blocked_ = !CommandsFit();
  return !commands_blocked_;
}

bool BatchResponses::CanStartReads() {
  MutexLock lock(mutex_);
  reads_blocked_ = !ResponsesFit();
  return !reads_blocked_;
}

std::unique_ptr<BatchResponses::Response> BatchResponses::ReplacementFor(
    const ResponseEncoder& response) const {
  const std::size_t bytes = response.bytes();
  if (bytes > limits_.response) {
    return NonRetryableResponse(response.command(),
                                fmt::format("the response has {} bytes, larger than the limit "
                                            "of {} bytes; request fewer keys at once",
                                            bytes, limits_.response));
  }
  return bytes > kSmallResponseBytes && IsOverloaded() ? BusyResponse(response.command()) : nullptr;
}

void BatchResponses::QueueLocked(const Destination& destination, const ResponseEncoder& original) {
  const std::unique_ptr<Response> error = ReplacementFor(original);
  const ResponseEncoder response = error == nullptr ? original : ResponseEncoder(*error);
  const std::size_t bytes = response.bytes();
  ChargeResponses(bytes);
  PartialMessage* const partial = destination.message.get();
  if (partial != nullptr && destination.id >= partial->ids.size()) {
    PartialMessage::Waiting& waiting = partial->responses[destination.id];
    waiting.command = response.command();
    return response.MoveTo(&waiting.encoded);
  }
  PushLocked({.id = partial == nullptr ? destination.id : partial->ids[destination.id],
              .bytes = bytes,
              .command = response.command()});
  response.MoveTo(&encoded_);
}

void BatchResponses::PushLocked(const Ready& response) {
  recent_response_bytes_ =
      std::max(response.bytes, recent_response_bytes_ - recent_response_bytes_ / kSizeDecayDivisor);
  ready_.push_back(response);
}

bool BatchResponses::IsOverloaded() const {
  const bool is_over_own_limit = response_bytes_ >= limits_.stream_responses;
  return quotas_->responses.used_bytes() >=
         limits_.node_responses_hard * (is_over_own_limit ? 1 : 2);
}

bool BatchResponses::CanSend() const { return !sending_ && cork_depth_ == 0 && !ready_.empty(); }

void BatchResponses::SendIfIdle() {
  if (CanSend()) SendLocked();
}

void BatchResponses::SendLocked() {
  EncodeOrFail(&BatchResponses::BuildMessage);
  if (closed_) return;
  sending_ = true;
  sender_->SendEncoded(BatchMessage::default_instance(), &message_);
}

void BatchResponses::BuildMessage() {
  // client-go reads the slow score only from the enclosing message, even after GetHealthFeedback.
  bool reports_health = false;
  while (!ready_.empty() &&
         (sending_bytes_ == 0 || sending_bytes_ + ready_.front().bytes <= limits_.message)) {
    const Ready& next = ready_.front();
    ids_.Append(FieldEncoder().Varint(next.id).bytes());
    sending_bytes_ += next.bytes;
    reports_health = reports_health || next.command == Response::kGetHealthFeedback;
    ready_.pop_front();
  }
  encoded_.MoveTo(&message_, sending_bytes_);
  message_.Append(FieldEncoder().Header(BatchMessage::kRequestIdsFieldNumber, ids_.size()).bytes());
  ids_.MoveTo(&message_);
  if (const std::uint64_t load = store_.transport_load(); load > 0) {
    message_.Append(
        FieldEncoder().Integer(BatchMessage::kTransportLayerLoadFieldNumber, load).bytes());
  }
  const std::int32_t score = store_.SlowScore();
  if (score != std::exchange(reported_score_, score) || reports_health) {
    BatchMessage health;
    store_.FillHealth(health.mutable_health_feedback());
    message_.Append(health.SerializeAsString());
  }
}

void BatchResponses::FinishIfDone() {
  if (half_closed_ && pending_commands_ == 0 && ready_.empty()) sender_->Finish(Status());
}

void BatchResponses::ResumeIfUnblocked() {
  const bool commands = commands_blocked_ && CommandsFit();
  const bool responses = reads_blocked_ && ResponsesFit();
  if (!commands && !responses) return;
  commands_blocked_ = commands_blocked_ && !commands;
  reads_blocked_ = reads_blocked_ && !responses;
  sender_->RequestResume();
}

bool BatchResponses::CommandsFit() const {
  if (command_bytes_ == 0) return true;
  return command_bytes_ < limits_.stream_commands &&
         quotas_->commands.used_bytes() < quotas_->commands.limit_bytes();
}

bool BatchResponses::ResponsesFit() const {
  if (response_bytes_ == 0) return true;
  return response_bytes_ < limits_.stream_responses &&
         quotas_->responses.used_bytes() < quotas_->responses.limit_bytes();
}

void BatchResponses::ChargeResponses(std::size_t bytes) {
  if (bytes == 0) return;
  response_bytes_ += bytes;
  quotas_->responses.Acquire(bytes);
}

void BatchResponses::ReleaseResponses(std::size_t bytes) {
  if (bytes == 0) return;
  response_bytes_ -= bytes;
  quotas_->responses.Release(bytes);
}

int CommandNumber(const tikvpb::BatchCommandsRequest::Request& request) {
  return NumberOfCommandField(request);
}

int CommandNumber(const BatchResponses::Response& response) {
  return NumberOfCommandField(response);
}

std::unique_ptr<BatchResponses::Response> RegionErrorResponse(int command,
                                                              const errorpb::Error& error) {
  auto response = std::make_unique<BatchResponses::Response>();
  AnyMessage payload = MutablePayload(command, response.get());
  if (payload == nullptr) return response;
  const AnyField field = payload->GetDescriptor()->FindFieldByName("region_error");
  if (field == nullptr) return response;
  payload->GetReflection()->MutableMessage(payload, field)->CopyFrom(error);
  return response;
}

std::unique_ptr<BatchResponses::Response> NonRetryableResponse(int command,
                                                               const std::string& why) {
  // Clients do not retry this error, because the next attempt would be just as large.
  errorpb::Error error;
  error.set_message(why);
  error.mutable_raft_entry_too_large();
  return RegionErrorResponse(command, error);
}

std::unique_ptr<BatchResponses::Response> UndeterminedResponse(int command,
                                                               const std::string& why) {
  errorpb::Error error;
  error.set_message(why);
  error.mutable_undetermined_result()->set_message(why);
  return RegionErrorResponse(command, error);
}

std::unique_ptr<BatchResponses::Response> UnsupportedResponse(int command) {
  BatchResponses::Response response;
  AnyMessage payload = MutablePayload(command, &response);
  if (payload == nullptr) return UndeclaredCommandResponse(command);
  return ErrorTextResponse(command, std::string(payload->GetDescriptor()->full_name()) +
                                        ": this command is not supported");
}

std::unique_ptr<BatchResponses::Response> ErrorTextResponse(int command, const std::string& why) {
  auto response = std::make_unique<BatchResponses::Response>();
  AnyMessage payload = MutablePayload(command, response.get());
  if (payload == nullptr) return response;
  const google::protobuf::Descriptor* type = payload->GetDescriptor();
  // Clients treat an error string in the response as final.
  for (const char* name : {"other_error", "error"}) {
    const AnyField field = type->FindFieldByName(name);
    if (field == nullptr) continue;
    if (field->type() == google::protobuf::FieldDescriptor::TYPE_STRING) {
      payload->GetReflection()->SetString(payload, field, why);
      return response;
    }
  }
  return NonRetryableResponse(command, why);
}

}  // namespace rutile::rpc
