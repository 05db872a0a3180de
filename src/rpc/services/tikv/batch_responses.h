#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "base/mutex.h"
#include "base/quota.h"
#include "proto/tikvpb.pb.h"
#include "rpc/services/tikv/batch_limits.h"
#include "rpc/services/tikv/store_service.h"
#include "transport/stream.h"

namespace rutile::rpc {

// The answers of one stream of BatchCommands, from the moment when their commands come in. One
// message is on its way at a time and the next gathers meanwhile, so that the busier a stream is
// the fuller its messages are. Shared with the commands under way, which may outlive the stream.
//
// Safe from any thread.
class BatchAnswers {
 public:
  using Answer = tikvpb::BatchCommandsResponse::Response;

  // The commands of a message that comes in parts: their ids are in the last one.
  struct Unnamed {
    std::vector<std::uint64_t> ids = {};
    std::map<std::size_t, std::unique_ptr<Answer>> answers = {};  // Without an id so far.
  };
  // Whom an answer is for.
  struct Place {
    std::uint64_t id = 0;                        // Or, in `message`,
    std::shared_ptr<Unnamed> message = nullptr;  // its index.
  };
  // What a command holds until it is answered.
  struct Charge {
    std::size_t command = 0;
    std::size_t answer = 0;  // As large as it may become.
  };

  // `store` says how it is: beside the answers, whenever that has changed. It outlives the sender.
  BatchAnswers(std::shared_ptr<transport::StreamSender> sender, const StoreService& store,
               std::shared_ptr<BatchQuotas> quotas, const BatchLimits& limits)
      : sender_(std::move(sender)), store_(store), quotas_(std::move(quotas)), limits_(limits) {}
  ~BatchAnswers();
  BatchAnswers(const BatchAnswers&) = delete;
  BatchAnswers& operator=(const BatchAnswers&) = delete;

  // A command has come in: there will be one answer to it.
  void Expect();
  // It is started. `least_answer`: how large its answer may well be; larger if others have been.
  Charge Begin(std::size_t command_bytes, std::size_t least_answer);
  void Add(const Place& place, std::unique_ptr<Answer> answer, const Charge& charge);
  // The next ids of the message have come.
  void Name(Unnamed& message, const std::vector<std::uint64_t>& ids);

  // While a message is taken apart, its answers wait for each other.
  void Hold();
  void Release();
  void OnDrained();
  // The client has no more commands: the stream ends when the last answer is on its way.
  void OnHalfClosed();
  // The stream has ended. Nobody waits for answers any more.
  void Close();

  // Whether more can be taken. If not, the sender is asked to read on as soon as that has changed.
  bool HasRoomForCommands();
  bool HasRoomForAnswers();

 private:
  struct Ready {
    std::uint64_t id;
    std::size_t bytes;
    std::unique_ptr<Answer> answer;
  };

  void PushLocked(std::uint64_t id, std::unique_ptr<Answer> answer, std::size_t bytes)
      REQUIRES(mutex_);
  bool IsOverloaded() const REQUIRES(mutex_);
  void SendLocked() REQUIRES(mutex_);
  void SendIfIdle() REQUIRES(mutex_);
  void FinishIfDone() REQUIRES(mutex_);
  void ReadOnIfRoom() REQUIRES(mutex_);
  bool CommandsFit() const REQUIRES(mutex_);
  bool AnswersFit() const REQUIRES(mutex_);
  void HoldAnswers(std::size_t bytes) REQUIRES(mutex_);
  void DropAnswers(std::size_t bytes) REQUIRES(mutex_);

  const std::shared_ptr<transport::StreamSender> sender_;
  const StoreService& store_;
  const std::shared_ptr<BatchQuotas> quotas_;
  const BatchLimits limits_;
  Mutex mutex_;
  std::deque<Ready> ready_ GUARDED_BY(mutex_);
  tikvpb::BatchCommandsResponse message_ GUARDED_BY(mutex_);  // Empty but while it is sent.
  std::size_t commands_ GUARDED_BY(mutex_) = 0;               // Bytes under way.
  std::size_t answers_ GUARDED_BY(mutex_) = 0;  // Bytes that wait, are sent, or are to come.
  std::size_t sent_ GUARDED_BY(mutex_) = 0;     // Those on their way to the client.
  std::size_t usual_ GUARDED_BY(mutex_) = 0;    // The size of answers lately.
  std::int32_t told_score_ GUARDED_BY(mutex_) = StoreService::kPromptScore;
  int held_ GUARDED_BY(mutex_) = 0;
  int expected_ GUARDED_BY(mutex_) = 0;
  bool sending_ GUARDED_BY(mutex_) = false;
  bool half_closed_ GUARDED_BY(mutex_) = false;
  bool closed_ GUARDED_BY(mutex_) = false;
  bool wants_commands_ GUARDED_BY(mutex_) = false;  // Somebody waits for room.
  bool wants_answers_ GUARDED_BY(mutex_) = false;
};

// Answers to the command with this number in BatchCommandsRequest.Request that end it: clients ask
// again when an answer has nothing set, and after most errors. If nobody knows the command, nothing
// is set.

// Not now and not later: it is too large.
std::unique_ptr<BatchAnswers::Answer> RefuseForGood(int command, const std::string& why);
// For any other reason.
std::unique_ptr<BatchAnswers::Answer> RefuseInWords(int command, const std::string& why);
// The command was interrupted, and a write may have taken effect.
std::unique_ptr<BatchAnswers::Answer> UndeterminedAnswer(int command, const std::string& why);
// Refuses an unsupported command, even one that proto/tikvpb.proto does not declare.
std::unique_ptr<BatchAnswers::Answer> NotServedHere(int command);

}  // namespace rutile::rpc
