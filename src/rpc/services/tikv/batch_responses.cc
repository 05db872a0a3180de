#include "rpc/services/tikv/batch_responses.h"

#include <fmt/core.h>
#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <utility>

namespace rutile::rpc {

namespace {

// Each answer makes the memory of larger ones before it fade by this part.
constexpr std::size_t kFading = 16;
// A message that was larger is not kept for the next one.
constexpr std::size_t kKeptBytes = std::size_t{16} << 10;
// An answer up to this size is never dropped under overload.
constexpr std::size_t kSmallAnswerBytes = std::size_t{4} << 10;

using AnyResponse = google::protobuf::Message*;
using AnyField = const google::protobuf::FieldDescriptor*;

// What `answer` has for the command; null if there is none of that number.
AnyResponse ResponseOf(int command, BatchAnswers::Answer* answer) {
  const AnyField field = answer->GetDescriptor()->FindFieldByNumber(command);
  return field == nullptr ? nullptr : answer->GetReflection()->MutableMessage(answer, field);
}

// Clients retry a command whose answer is empty. In TiKV's protocol, a response has the field
// number of its request and carries the region error in its own field 1. So a command can be
// refused without knowing its type, with the one region error that clients do not retry.
std::unique_ptr<BatchAnswers::Answer> RefuseUndeclaredCommand(int command) {
  auto answer = std::make_unique<BatchAnswers::Answer>();
  if (command == 0) return answer;
  kvrpcpb::GCResponse response;  // Any response with the region error in field 1 would do.
  errorpb::Error& error = *response.mutable_region_error();
  error.set_message(fmt::format("command {} of BatchCommands is not served", command));
  error.mutable_raft_entry_too_large();
  answer->GetReflection()
      ->MutableUnknownFields(answer.get())
      ->AddLengthDelimited(command, response.SerializeAsString());
  return answer;
}

std::unique_ptr<BatchAnswers::Answer> RegionErrorAnswer(int command, const errorpb::Error& error) {
  auto answer = std::make_unique<BatchAnswers::Answer>();
  AnyResponse response = ResponseOf(command, answer.get());
  if (response == nullptr) return answer;
  const AnyField place = response->GetDescriptor()->FindFieldByName("region_error");
  if (place == nullptr) return answer;
  response->GetReflection()->MutableMessage(response, place)->CopyFrom(error);
  return answer;
}

// Every command with a large answer can be repeated: it is a read, or it takes pessimistic locks,
// or it reports conflicts and has written nothing.
std::unique_ptr<BatchAnswers::Answer> BusyAnswer(int command) {
  errorpb::Error error;
  error.set_message("too many responses wait for their clients to read them");
  error.mutable_server_is_busy()->set_reason(error.message());
  return RegionErrorAnswer(command, error);
}

}  // namespace

BatchAnswers::~BatchAnswers() {
  Close();
  // Of commands that an executor has thrown away when it was shut down.
  MutexLock lock(mutex_);
  quotas_->commands.Release(commands_);
  quotas_->answers.Release(answers_);
}

void BatchAnswers::Expect() {
  MutexLock lock(mutex_);
  ++expected_;
}

BatchAnswers::Charge BatchAnswers::Begin(std::size_t command_bytes, std::size_t least_answer) {
  MutexLock lock(mutex_);
  Charge charge{.command = command_bytes, .answer = 0};
  if (least_answer > 0) charge.answer = std::max(least_answer, usual_);
  commands_ += charge.command;
  quotas_->commands.Acquire(charge.command);
  HoldAnswers(charge.answer);
  return charge;
}

void BatchAnswers::Add(const Place& place, std::unique_ptr<Answer> answer, const Charge& charge) {
  std::size_t bytes = answer->ByteSizeLong();
  if (bytes > limits_.answer) {
    answer = RefuseForGood(
        static_cast<int>(answer->cmd_case()),
        fmt::format(
            "an answer of {} bytes is larger than the {} that are sent; ask for fewer keys at once",
            bytes, limits_.answer));
    bytes = answer->ByteSizeLong();
  }
  MutexLock lock(mutex_);
  commands_ -= charge.command;
  quotas_->commands.Release(charge.command);
  DropAnswers(charge.answer);
  --expected_;
  if (closed_) return;
  if (bytes > kSmallAnswerBytes && IsOverloaded()) {
    answer = BusyAnswer(static_cast<int>(answer->cmd_case()));
    bytes = answer->ByteSizeLong();
  }
  if (place.message == nullptr) {
    PushLocked(place.id, std::move(answer), bytes);
  } else if (place.id < place.message->ids.size()) {
    PushLocked(place.message->ids[place.id], std::move(answer), bytes);
  } else {
    HoldAnswers(bytes);
    place.message->answers.emplace(place.id, std::move(answer));
  }
  SendIfIdle();
  FinishIfDone();
  ReadOnIfRoom();
}

void BatchAnswers::Name(Unnamed& message, const std::vector<std::uint64_t>& ids) {
  MutexLock lock(mutex_);
  if (closed_) return;
  message.ids.insert(message.ids.end(), ids.begin(), ids.end());
  while (!message.answers.empty() && message.answers.begin()->first < message.ids.size()) {
    auto first = message.answers.extract(message.answers.begin());
    const std::size_t bytes = first.mapped()->ByteSizeLong();
    DropAnswers(bytes);
    PushLocked(message.ids[first.key()], std::move(first.mapped()), bytes);
  }
  SendIfIdle();
}

void BatchAnswers::Hold() {
  MutexLock lock(mutex_);
  ++held_;
}

void BatchAnswers::Release() {
  MutexLock lock(mutex_);
  --held_;
  SendIfIdle();
}

void BatchAnswers::OnDrained() {
  MutexLock lock(mutex_);
  sending_ = false;
  DropAnswers(std::exchange(sent_, 0));
  SendIfIdle();
  FinishIfDone();
}

void BatchAnswers::OnHalfClosed() {
  MutexLock lock(mutex_);
  half_closed_ = true;
  FinishIfDone();
}

void BatchAnswers::Close() {
  std::deque<Ready> ready;
  MutexLock lock(mutex_);
  closed_ = true;
  std::size_t waiting = std::exchange(sent_, 0);
  for (const Ready& one : ready_) waiting += one.bytes;
  DropAnswers(waiting);
  ready.swap(ready_);
}

bool BatchAnswers::HasRoomForCommands() {
  MutexLock lock(mutex_);
  wants_commands_ = !CommandsFit();
  return !wants_commands_;
}

bool BatchAnswers::HasRoomForAnswers() {
  MutexLock lock(mutex_);
  wants_answers_ = !AnswersFit();
  return !wants_answers_;
}

void BatchAnswers::PushLocked(std::uint64_t id, std::unique_ptr<Answer> answer, std::size_t bytes) {
  usual_ = std::max(bytes, usual_ - usual_ / kFading);
  HoldAnswers(bytes);
  ready_.push_back({.id = id, .bytes = bytes, .answer = std::move(answer)});
}

bool BatchAnswers::IsOverloaded() const {
  return answers_ >= limits_.stream_answers &&
         quotas_->answers.used_bytes() >= limits_.node_answers_hard;
}

void BatchAnswers::SendIfIdle() {
  if (!sending_ && held_ == 0 && !ready_.empty()) SendLocked();
}

void BatchAnswers::SendLocked() {
  // client-go takes the score only from the message itself, even when it has asked for it.
  bool reports_health = false;
  while (!ready_.empty() && (sent_ == 0 || sent_ + ready_.front().bytes <= limits_.message)) {
    Ready& next = ready_.front();
    sent_ += next.bytes;
    reports_health = reports_health || next.answer->has_gethealthfeedback();
    message_.mutable_responses()->AddAllocated(next.answer.release());
    message_.add_request_ids(next.id);
    ready_.pop_front();
  }
  const std::int32_t score = store_.SlowScore();
  if (score != std::exchange(told_score_, score) || reports_health) {
    store_.FillHealth(message_.mutable_health_feedback());
  }
  sending_ = true;
  sender_->Send(message_);
  if (sent_ > kKeptBytes) {
    tikvpb::BatchCommandsResponse().Swap(&message_);
  } else {
    message_.Clear();
  }
}

void BatchAnswers::FinishIfDone() {
  if (half_closed_ && expected_ == 0 && ready_.empty()) sender_->Finish(Status());
}

void BatchAnswers::ReadOnIfRoom() {
  const bool commands = wants_commands_ && CommandsFit();
  const bool answers = wants_answers_ && AnswersFit();
  if (!commands && !answers) return;
  wants_commands_ = wants_commands_ && !commands;
  wants_answers_ = wants_answers_ && !answers;
  sender_->ReadOn();
}

bool BatchAnswers::CommandsFit() const {
  if (commands_ == 0) return true;
  return commands_ < limits_.stream_commands &&
         quotas_->commands.used_bytes() < quotas_->commands.limit_bytes();
}

bool BatchAnswers::AnswersFit() const {
  if (answers_ == 0) return true;
  return answers_ < limits_.stream_answers &&
         quotas_->answers.used_bytes() < quotas_->answers.limit_bytes();
}

void BatchAnswers::HoldAnswers(std::size_t bytes) {
  answers_ += bytes;
  quotas_->answers.Acquire(bytes);
}

void BatchAnswers::DropAnswers(std::size_t bytes) {
  answers_ -= bytes;
  quotas_->answers.Release(bytes);
}

std::unique_ptr<BatchAnswers::Answer> RefuseForGood(int command, const std::string& why) {
  // Of the errors that clients know, the one that ends a request: the next try would be as large.
  errorpb::Error error;
  error.set_message(why);
  error.mutable_raft_entry_too_large();
  return RegionErrorAnswer(command, error);
}

std::unique_ptr<BatchAnswers::Answer> UndeterminedAnswer(int command, const std::string& why) {
  errorpb::Error error;
  error.set_message(why);
  error.mutable_undetermined_result()->set_message(why);
  return RegionErrorAnswer(command, error);
}

std::unique_ptr<BatchAnswers::Answer> NotServedHere(int command) {
  BatchAnswers::Answer answer;
  AnyResponse response = ResponseOf(command, &answer);
  if (response == nullptr) return RefuseUndeclaredCommand(command);
  return RefuseInWords(command,
                       response->GetDescriptor()->full_name() + ": this command is not served");
}

std::unique_ptr<BatchAnswers::Answer> RefuseInWords(int command, const std::string& why) {
  auto answer = std::make_unique<BatchAnswers::Answer>();
  AnyResponse response = ResponseOf(command, answer.get());
  if (response == nullptr) return answer;
  const google::protobuf::Descriptor* type = response->GetDescriptor();
  // What has a text for errors of its own is taken for answered by it.
  for (const char* name : {"other_error", "error"}) {
    const AnyField place = type->FindFieldByName(name);
    if (place == nullptr) continue;
    if (place->type() == google::protobuf::FieldDescriptor::TYPE_STRING) {
      response->GetReflection()->SetString(response, place, why);
      return answer;
    }
  }
  return RefuseForGood(command, why);
}

}  // namespace rutile::rpc
