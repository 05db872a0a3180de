#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/tikv/batch_limits.h"
#include "api/tikv/store_service.h"
#include "base/mutex.h"
#include "base/quota.h"
#include "env/handoff_batch.h"
#include "proto/tikvpb.pb.h"
#include "transport/byte_chain.h"
#include "transport/stream.h"

namespace rutile::rpc {

// Measures and serializes the response of one command, as a field of BatchCommandsResponse. It
// refers to its arguments, which must not change while it is in use. Not thread-safe.
class ResponseEncoder {
 public:
  explicit ResponseEncoder(const tikvpb::BatchCommandsResponse::Response& response);
  // The response of `command`, such as a GetResponse, consists of the serialized fields in
  // `leading` and those of `rest`.
  ResponseEncoder(int command, transport::ByteChain* leading, const transport::Message& rest);

  int command() const { return command_; }
  // Returns how many bytes MoveTo() appends.
  std::size_t bytes() const;
  // It consumes `leading`, so it may be called only once.
  void MoveTo(transport::ByteChain* out) const;

 private:
  const int command_;
  transport::ByteChain* const leading_ = nullptr;  // It is null if message_ is the whole Response.
  const transport::Message& message_;
  const std::size_t message_bytes_;
  const std::size_t response_bytes_;  // The size of the whole Response.
};

// Collects and sends the responses of one BatchCommands stream, and accounts for the memory of its
// commands and responses. One message is in flight at a time while the next one accumulates, so a
// busier stream sends fuller messages. Responses that a thread adds during one HandoffBatch share a
// message too. Commands in progress share ownership of it, because they may outlive the stream.
//
// Thread-safe.
class BatchResponses final : public HandoffBatch::Consumer,
                             public std::enable_shared_from_this<BatchResponses> {
 public:
  using Response = tikvpb::BatchCommandsResponse::Response;

  // A request message that arrives in parts. Its request ids come after all its commands.
  struct PartialMessage {
    struct Waiting {
      int command = 0;
      transport::ByteChain encoded = {};
    };

    std::vector<std::uint64_t> ids = {};  // The ids received so far.
    // The responses that still lack an id, by the index of their command.
    std::map<std::size_t, Waiting> responses = {};
  };
  // Identifies the command that a response belongs to.
  struct Destination {
    // The request id, or the command's index in `message` if that is set.
    std::uint64_t id = 0;
    std::shared_ptr<PartialMessage> message = nullptr;
  };
  // The bytes that are reserved for a command until it is answered.
  struct Charge {
    std::size_t command = 0;
    std::size_t response = 0;  // An estimate of the response's size.
  };

  // `store` supplies the health feedback, which is attached to a message whenever the slow score
  // has changed. It outlives the sender.
  BatchResponses(std::shared_ptr<transport::StreamSender> sender, const StoreService& store,
                 std::shared_ptr<BatchQuotas> quotas, const BatchLimits& limits)
      : sender_(std::move(sender)), store_(store), quotas_(std::move(quotas)), limits_(limits) {}
  ~BatchResponses() override;
  BatchResponses(const BatchResponses&) = delete;
  BatchResponses& operator=(const BatchResponses&) = delete;

  // Records that a command has arrived. Exactly one Add() must follow.
  void Expect();
  // Stops expecting a command that is dropped because the stream has ended.
  void Forget();
  // Reserves memory for a command that is starting. `min_response_bytes` estimates its response,
  // and is raised to the size of recent responses. Zero reserves nothing for the response.
  Charge Reserve(std::size_t command_bytes, std::size_t min_response_bytes);
  // Combines CanStartReads() and Reserve(). It always succeeds if `min_response_bytes` is zero.
  std::optional<Charge> TryReserve(std::size_t command_bytes, std::size_t min_response_bytes);
  // Releases the charge of a command that does not start yet.
  void Release(const Charge& charge);
  // Queues the response of a command and releases its charge.
  void Add(const Destination& destination, const ResponseEncoder& response, const Charge& charge);
  void Add(const Destination& destination, const std::unique_ptr<Response>& response,
           const Charge& charge) {
    Add(destination, ResponseEncoder(*response), charge);
  }
  // Appends the next request ids of `message`, and queues the responses that were waiting for them.
  void AddIds(PartialMessage& message, const std::vector<std::uint64_t>& ids);

  // Nothing is sent between Cork() and Uncork(), so that the responses to one request message are
  // batched. Cork() includes the Expect() for each of its `commands`.
  void Cork(int commands);
  void Uncork();
  void OnDrained();
  // Records that the client will send no more commands. The stream ends once the last response has
  // been sent.
  void OnHalfClosed();
  // Records that the stream has ended. Queued and later responses are dropped.
  void Close();

  // These return whether memory is available for more commands, or for the responses of more reads.
  // After they return false, the sender is asked to resume reading as soon as that changes.
  bool CanAcceptCommands();
  bool CanStartReads();

 private:
  struct Ready {
    std::uint64_t id;
    std::size_t bytes;
    int command;
  };

  // Sends the responses that were added during a HandoffBatch.
  void Notify() noexcept override;

  Charge ReserveLocked(std::size_t command_bytes, std::size_t min_response_bytes) REQUIRES(mutex_);
  void ReleaseLocked(const Charge& charge) REQUIRES(mutex_);
  // Calls a method. An exception may leave half a response behind, so it ends the stream.
  template <class Method, class... Args>
  void EncodeOrFail(Method encode, Args&... args) REQUIRES(mutex_);
  // Returns the error that must be sent in place of `response`, or null.
  std::unique_ptr<Response> ReplacementFor(const ResponseEncoder& response) const REQUIRES(mutex_);
  void QueueLocked(const Destination& destination, const ResponseEncoder& original)
      REQUIRES(mutex_);
  // Queues the responses of `message` whose ids have arrived.
  void QueueWaiting(PartialMessage& message) REQUIRES(mutex_);
  // Records a response that the caller appends to encoded_.
  void PushLocked(const Ready& response) REQUIRES(mutex_);
  // Moves the next responses into message_, and completes it.
  void BuildMessage() REQUIRES(mutex_);
  void CloseLocked() REQUIRES(mutex_);
  bool IsOverloaded() const REQUIRES(mutex_);
  void SendLocked() REQUIRES(mutex_);
  bool CanSend() const REQUIRES(mutex_);
  void SendIfIdle() REQUIRES(mutex_);
  void FinishIfDone() REQUIRES(mutex_);
  void ResumeIfUnblocked() REQUIRES(mutex_);
  bool CommandsFit() const REQUIRES(mutex_);
  bool ResponsesFit() const REQUIRES(mutex_);
  void ChargeResponses(std::size_t bytes) REQUIRES(mutex_);
  void ReleaseResponses(std::size_t bytes) REQUIRES(mutex_);

  const std::shared_ptr<transport::StreamSender> sender_;
  const StoreService& store_;
  const std::shared_ptr<BatchQuotas> quotas_;
  const BatchLimits limits_;
  Mutex mutex_;
  std::deque<Ready> ready_ GUARDED_BY(mutex_);
  transport::ByteChain encoded_ GUARDED_BY(mutex_);  // The responses of ready_, in order.
  // The outgoing message and its packed request ids. They are kept only to reuse their memory.
  transport::ByteChain message_ GUARDED_BY(mutex_);
  transport::ByteChain ids_ GUARDED_BY(mutex_);
  // The size of the commands in progress.
  std::size_t command_bytes_ GUARDED_BY(mutex_) = 0;
  // The size of the responses that are reserved, queued or in flight.
  std::size_t response_bytes_ GUARDED_BY(mutex_) = 0;
  // The size of the responses in flight.
  std::size_t sending_bytes_ GUARDED_BY(mutex_) = 0;
  // A decaying maximum of recent response sizes.
  std::size_t recent_response_bytes_ GUARDED_BY(mutex_) = 0;
  // The slow score that the client last received.
  std::int32_t reported_score_ GUARDED_BY(mutex_) = StoreService::kHealthyScore;
  int cork_depth_ GUARDED_BY(mutex_) = 0;
  int pending_commands_ GUARDED_BY(mutex_) = 0;  // Commands without a response yet.
  bool sending_ GUARDED_BY(mutex_) = false;      // A message is in flight.
  bool half_closed_ GUARDED_BY(mutex_) = false;
  bool closed_ GUARDED_BY(mutex_) = false;
  // Whether the last CanAcceptCommands() or CanStartReads() returned false and reading has not been
  // resumed since.
  bool commands_blocked_ GUARDED_BY(mutex_) = false;
  bool reads_blocked_ GUARDED_BY(mutex_) = false;
};

// Returns the field number of the command in one request or response of a batch, or 0 if it is
// empty. The field is an unknown one if proto/tikvpb.proto does not declare the command.
int CommandNumber(const tikvpb::BatchCommandsRequest::Request& request);
int CommandNumber(const BatchResponses::Response& response);

// The functions below build error responses. `command` is the field number of the command in
// BatchCommandsRequest.Request. Clients retry after an empty response and after most errors, so the
// error must be chosen with care. The response is empty if the command is unknown.

// Returns RaftEntryTooLarge, the only region error that clients do not retry.
std::unique_ptr<BatchResponses::Response> NonRetryableResponse(int command, const std::string& why);
// Puts `why` into the response's error string. If it has none, this is the same as
// NonRetryableResponse().
std::unique_ptr<BatchResponses::Response> ErrorTextResponse(int command, const std::string& why);
// Reports that the command was interrupted and that a write may have taken effect.
std::unique_ptr<BatchResponses::Response> UndeterminedResponse(int command, const std::string& why);
// Rejects an unsupported command, even one that proto/tikvpb.proto does not declare.
std::unique_ptr<BatchResponses::Response> UnsupportedResponse(int command);
std::unique_ptr<BatchResponses::Response> RegionErrorResponse(int command,
                                                              const errorpb::Error& error);

}  // namespace rutile::rpc
