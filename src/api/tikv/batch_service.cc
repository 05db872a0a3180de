#include "api/tikv/batch_service.h"

#include <fmt/core.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "api/tikv/batch_responses.h"
#include "api/tikv/field_encoder.h"
#include "base/exceptions.h"
#include "proto/tikvpb.pb.h"

namespace rutile::rpc {
namespace {

using google::protobuf::internal::WireFormatLite;
using tikvpb::BatchCommandsRequest;
using CommandResponse = tikvpb::BatchCommandsResponse::Response;

constexpr char kBatchCommands[] = "/tikvpb.Tikv/BatchCommands";

// Returns the call name for a request type, such as "RawGet" for RawGetRequest.
std::string_view CallNameOf(const google::protobuf::Descriptor& request) {
  const std::string_view name = request.name();
  return name == "Request" ? "Coprocessor" : name.substr(0, name.rfind("Request"));
}

// Returns the number of the first field within the field that `bytes` begins with. Returns 0 unless
// that outer field has the number `outer`.
int PeekNestedField(std::string_view bytes, int outer) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  std::uint64_t size = 0;
  if (WireFormatLite::GetTagFieldNumber(in.ReadTag()) != outer || !in.ReadVarint64(&size)) return 0;
  return WireFormatLite::GetTagFieldNumber(in.ReadTag());
}

std::size_t WholeCommandBytes(const BatchCommandsRequest::Request& request) {
  constexpr std::size_t kMinCommandBytes = 32;  // An empty command takes memory too.
  return std::max(request.ByteSizeLong(), kMinCommandBytes);
}

// Returns the charge for a command in progress. Raw gets and puts keep only a fixed part of their
// context, which is slow to measure.
std::size_t StartedCommandBytes(const BatchCommandsRequest::Request& request) {
  constexpr std::size_t kContextBytes = 48;
  if (request.has_rawget()) return kContextBytes + request.rawget().key().size();
  if (!request.has_rawput()) return WholeCommandBytes(request);
  return kContextBytes + request.rawput().key().size() + request.rawput().value().size();
}

// Returns the initial estimate for the size of a read's response. Returns 0 for other commands,
// whose responses are small.
std::size_t EstimateResponseBytes(const BatchCommandsRequest::Request& request) {
  using Request = BatchCommandsRequest::Request;
  constexpr std::size_t kPointReadBytes = std::size_t{4} << 10;
  constexpr std::size_t kScanBytes = std::size_t{1} << 20;
  switch (request.cmd_case()) {
    case Request::kGet:
    case Request::kRawGet:
    case Request::kCoprocessor:
    case Request::kBatchGet:
    case Request::kRawBatchGet:
    case Request::kBufferBatchGet: return kPointReadBytes;
    case Request::kScan:
    case Request::kScanLock:
    case Request::kRawScan:
    case Request::kRawBatchScan: return kScanBytes;
    default: return 0;
  }
}

void MoveBytesField(int number, std::string* contents, transport::ByteChain* out) {
  out->Append(FieldEncoder().Header(number, contents->size()).bytes());
  transport::ByteChain(std::exchange(*contents, {})).MoveTo(out);
}

// These move a large value or coprocessor result out of `response`, because serializing would copy
// it.
void MoveLargeField(const transport::Message& /*response*/, transport::ByteChain* /*out*/) {}

void MoveLargeField(coprocessor::Response& response, transport::ByteChain* out) {
  if (response.data().size() < transport::ByteChain::kMinSharedBytes) return;
  MoveBytesField(coprocessor::Response::kDataFieldNumber, response.mutable_data(), out);
}

void MoveLargeField(kvrpcpb::GetResponse& response, transport::ByteChain* out) {
  if (response.value().size() < transport::ByteChain::kMinSharedBytes) return;
  MoveBytesField(kvrpcpb::GetResponse::kValueFieldNumber, response.mutable_value(), out);
}

void MoveLargeField(kvrpcpb::RawGetResponse& response, transport::ByteChain* out) {
  if (response.value().size() < transport::ByteChain::kMinSharedBytes) return;
  MoveBytesField(kvrpcpb::RawGetResponse::kValueFieldNumber, response.mutable_value(), out);
}

// Returns a name such as "/tikvpb.Tikv/BatchCommands/GC". An undeclared command has its number.
std::string BatchCommandName(int command) {
  const auto* field = BatchCommandsRequest::Request::descriptor()->FindFieldByNumber(command);
  return std::string(kBatchCommands) + "/" +
         (field == nullptr ? std::to_string(command) : std::string(field->name()));
}

// The response of a command in progress. If an exception destroys it before it is sent, the client
// gets an undetermined result, and the other commands of the stream are not affected.
template <class Response>
class PendingResponse {
 public:
  PendingResponse(int command, std::shared_ptr<BatchResponses> responses,
                  BatchResponses::Destination destination, const BatchResponses::Charge& charge)
      : command_(command),
        responses_(std::move(responses)),
        destination_(std::move(destination)),
        charge_(charge) {}
  PendingResponse(const PendingResponse&) = delete;
  PendingResponse& operator=(const PendingResponse&) = delete;
  ~PendingResponse() {
    if (responses_ != nullptr && IsUnwinding()) SendUndetermined();
  }

  Response* response() { return &response_; }
  // The fields that the handler serializes itself. They precede those of response().
  transport::ByteChain* leading() { return &leading_; }

  void Send() {
    if (!CatchExceptions("building a response", [this] {
           MoveLargeField(response_, &leading_);
         }).ok()) {
      return SendUndetermined();
    }
    std::exchange(responses_, nullptr)
        ->Add(destination_, ResponseEncoder(command_, &leading_, response_), charge_);
  }

 private:
  void SendUndetermined() {
    std::exchange(responses_, nullptr)
        ->Add(destination_,
              UndeterminedResponse(
                  command_, "the command was interrupted by an exception; see the node's log"),
              charge_);
  }

  const int command_;
  std::shared_ptr<BatchResponses> responses_;  // It is null once the response is sent.
  const BatchResponses::Destination destination_;
  const BatchResponses::Charge charge_;
  transport::ByteChain leading_;
  Response response_;
};

// The handler of one BatchCommands stream. It starts writes as soon as they arrive, and defers
// reads until there is memory for their responses. A large message arrives in parts, with its
// request ids last.
//
// The server passes it one message or part at a time. OnDrained() may run concurrently, and uses
// only the thread-safe BatchResponses.
class BatchStream final : public transport::TypedStreamHandler<BatchCommandsRequest>,
                          public transport::PartialMessageHandler {
 public:
  BatchStream(const BatchDeps& deps, std::vector<CallRecorder*> recorders,
              std::shared_ptr<BatchQuotas> quotas, std::shared_ptr<transport::StreamSender> sender)
      : deps_(deps),
        recorders_(std::move(recorders)),
        caller_(sender->caller()),
        quotas_(std::move(quotas)),
        responses_(std::make_shared<BatchResponses>(sender, deps.store, quotas_, deps.limits)),
        sender_(std::move(sender)) {}

  void OnTyped(const BatchCommandsRequest& batch) override {
    if (!CheckIds(static_cast<std::size_t>(batch.requests_size()),
                  static_cast<std::size_t>(batch.request_ids_size()))) {
      return;
    }
    responses_->Cork(batch.requests_size());
    for (int i = 0; i < batch.requests_size(); ++i) {
      Accept(batch.requests(i), {.id = batch.request_ids(i)});
    }
    responses_->Uncork();
  }
  void OnDrained() override { responses_->OnDrained(); }
  void OnHalfClosed() override { responses_->OnHalfClosed(); }
  void OnClosed(const Status& /*status*/) override { responses_->Close(); }

  transport::PartialMessageHandler* partial_handler() override { return this; }
  void OnPart(const transport::Message& message) override;
  void OnLargeField(std::string_view head, std::size_t bytes) override;
  void OnPartsEnd() override;
  bool ProcessPending() override;

 private:
  using Request = BatchCommandsRequest::Request;
  using Destination = BatchResponses::Destination;

  struct DeferredRead {
    Request request;
    Destination destination;
    QuotaCharge charge;
  };

  // Ends the stream unless there is one id for each request, because the responses could not be
  // matched otherwise. Returns whether the counts agree.
  bool CheckIds(std::size_t requests, std::size_t ids);
  // Ends the stream and returns false if the message that is arriving in parts has too many
  // commands or IDs.
  bool CheckMessageSize(std::size_t commands);
  // Expects the next command of a message that arrives in parts, and returns its destination.
  Destination NextDestination();
  // Returns whether `more` bytes of reads may be deferred in addition to `held`. The node-wide
  // limit does not apply if `held` is zero.
  bool CanDefer(std::size_t held, std::size_t more) const {
    return held + more <= deps_.limits.deferred &&
           (held == 0 || quotas_->deferred.used_bytes() < quotas_->deferred.limit_bytes());
  }
  // Checks access, and then starts the command or defers it.
  void Accept(const Request& request, Destination destination);
  void Start(const Request& request, Destination destination, const BatchResponses::Charge& charge);
  void Reject(int command, const Destination& destination, const std::string& why);
  // Ends the stream because of a command that was about to start.
  void EndStream(const Status& status, int command, const Destination& destination,
                 const BatchResponses::Charge& charge);
  // Returns null if the command is not recorded.
  CallRecorder* RecorderOf(int command) const {
    const auto index = static_cast<std::size_t>(command);
    return index < recorders_.size() ? recorders_[index] : nullptr;
  }
  void RecordRejection(int command, int code) const {
    if (CallRecorder* recorder = RecorderOf(command)) recorder->RecordRejection(code);
  }
  // Each of these starts the command and returns true if it belongs to that service.
  bool DispatchRaw(const Request& request, Destination& destination,
                   const BatchResponses::Charge& charge);
  bool DispatchTxn(const Request& request, Destination& destination,
                   const BatchResponses::Charge& charge);
  bool DispatchStore(const Request& request, Destination& destination,
                     const BatchResponses::Charge& charge);

  // Invokes a service method and always returns true. After its callback, the method may take the
  // caller, or a chain for the fields that it serializes itself.
  template <class Service, class In, class Out, class... More>
  bool Call(int command, Service& service, void (Service::*call)(const In&, Out*, Task, More...),
            const In& request, Destination& destination, const BatchResponses::Charge& charge) {
    static const std::string_view name = CallNameOf(*In::descriptor());
    if (const Status status = ClusterCheck{deps_.raw.cluster()}(request); !status.ok()) {
      EndStream(status, command, destination, charge);
      return true;
    }
    // An exception destroys the pending response, which notifies the client.
    static_cast<void>(CatchExceptions("starting a command of BatchCommands", [&] {
      auto owned = std::make_unique<PendingResponse<Out>>(command, responses_,
                                                          std::move(destination), charge);
      PendingResponse<Out>& pending = *owned;
      const std::shared_ptr<RequestTrace> trace =
          deps_.slow == nullptr ? nullptr : deps_.slow->Begin();
      const RequestTrace::Scope scope(trace);
      Task done = [owned = std::move(owned), slow = deps_.slow, recorder = RecorderOf(command),
                   trace]() mutable {
        const Duration time = trace ? slow->End(*trace, name) : Duration();
        if (recorder != nullptr)
          recorder->Record(grpc_code::kOk, time, ErrorsOf(*owned->response()));
        std::exchange(owned, nullptr)->Send();
      };
      if constexpr (sizeof...(More) == 0) {
        (service.*call)(request, pending.response(), std::move(done));
      } else if constexpr ((std::is_same_v<More, transport::ByteChain*> && ...)) {
        (service.*call)(request, pending.response(), std::move(done), pending.leading());
      } else {
        (service.*call)(request, pending.response(), std::move(done), caller_);
      }
    }));
    return true;
  }

  const BatchDeps deps_;
  const std::vector<CallRecorder*> recorders_;  // The index is a command's field number.
  const std::shared_ptr<const transport::Caller> caller_;
  const std::shared_ptr<BatchQuotas> quotas_;
  const std::shared_ptr<BatchResponses> responses_;
  const std::shared_ptr<transport::StreamSender> sender_;
  std::deque<DeferredRead> deferred_;
  std::size_t deferred_bytes_ = 0;
  // The message that is arriving in parts, or null if there is none.
  std::shared_ptr<BatchResponses::PartialMessage> partial_;
  std::size_t partial_commands_ = 0;    // The commands of `partial_` received so far.
  std::size_t partial_ids_ = 0;         // The ids of `partial_` received so far.
  std::size_t partial_read_bytes_ = 0;  // The size of its reads, which are all deferred.
  bool has_ended_ = false;              // The stream has failed, and further commands are ignored.
};

bool BatchStream::CheckIds(std::size_t requests, std::size_t ids) {
  if (requests == ids) return true;
  sender_->Finish(Status(Code::kInvalidArgument,
                         fmt::format("BatchCommands: {} requests with {} ids", requests, ids)));
  return false;
}

bool BatchStream::CheckMessageSize(std::size_t commands) {
  if (commands > deps_.limits.message_commands && !std::exchange(has_ended_, true)) {
    sender_->Finish(
        Status(Code::kResourceExhausted,
               fmt::format("BatchCommands: a message has more than {} commands; send fewer at once",
                           deps_.limits.message_commands)));
  }
  return !has_ended_;
}

BatchStream::Destination BatchStream::NextDestination() {
  responses_->Expect();
  if (partial_ == nullptr) partial_ = std::make_shared<BatchResponses::PartialMessage>();
  return {.id = partial_commands_++, .message = partial_};
}

void BatchStream::OnPart(const transport::Message& message) {
  const auto& part = static_cast<const BatchCommandsRequest&>(message);
  if (!CheckMessageSize(
          std::max(partial_commands_ + static_cast<std::size_t>(part.requests_size()),
                   partial_ids_ + static_cast<std::size_t>(part.request_ids_size())))) {
    return;
  }
  for (const Request& request : part.requests()) Accept(request, NextDestination());
  if (part.request_ids_size() == 0 || partial_ == nullptr) return;
  partial_ids_ += static_cast<std::size_t>(part.request_ids_size());
  responses_->AddIds(*partial_, {part.request_ids().begin(), part.request_ids().end()});
}

void BatchStream::OnLargeField(std::string_view head, std::size_t bytes) {
  if (!CheckMessageSize(partial_commands_ + 1)) return;
  const Destination destination = NextDestination();
  Reject(PeekNestedField(head, BatchCommandsRequest::kRequestsFieldNumber), destination,
         fmt::format(
             "the request has {} bytes, larger than the server's limit; send less data at once",
             bytes));
}

void BatchStream::OnPartsEnd() {
  partial_.reset();
  partial_read_bytes_ = 0;
  CheckIds(std::exchange(partial_commands_, 0), std::exchange(partial_ids_, 0));
}

bool BatchStream::ProcessPending() {
  while (!deferred_.empty() && responses_->CanStartReads()) {
    // Reads wait for their message's ids. Until then their responses cannot be sent and would
    // accumulate without bound.
    if (partial_ != nullptr && deferred_.front().destination.message == partial_) break;
    DeferredRead next = std::move(deferred_.front());
    deferred_.pop_front();
    const std::size_t bytes = next.charge.bytes();
    next.charge.Reset();
    deferred_bytes_ -= bytes;
    Start(next.request, std::move(next.destination),
          responses_->Reserve(bytes, EstimateResponseBytes(next.request)));
  }
  // A partial message must be read to its end, because its ids are needed to answer its first
  // commands.
  return responses_->CanAcceptCommands() && (partial_ != nullptr || CanDefer(deferred_bytes_, 0));
}

void BatchStream::Accept(const Request& request, Destination destination) {
  if (has_ended_) return responses_->Forget();
  if (const auto denial = caller_ ? caller_->Admit(kBatchCommands, &request) : std::nullopt) {
    RecordRejection(request.cmd_case(), grpc_code::kPermissionDenied);
    return responses_->Add(
        destination, ErrorTextResponse(static_cast<int>(request.cmd_case()), denial->why), {});
  }
  const std::size_t response_bytes = EstimateResponseBytes(request);
  if (response_bytes == 0 || (destination.message == nullptr && deferred_.empty())) {
    if (const auto charge = responses_->TryReserve(StartedCommandBytes(request), response_bytes)) {
      return Start(request, std::move(destination), *charge);
    }
  }
  const std::size_t bytes = WholeCommandBytes(request);
  if (destination.message != nullptr) {
    if (!CanDefer(partial_read_bytes_, bytes)) {
      return Reject(static_cast<int>(request.cmd_case()), destination,
                    fmt::format("the reads in one message exceed the limit of {} bytes, or the "
                                "node is busy; send fewer at once",
                                deps_.limits.deferred));
    }
    partial_read_bytes_ += bytes;
  }
  deferred_bytes_ += bytes;
  deferred_.push_back({.request = request,
                       .destination = std::move(destination),
                       .charge = QuotaCharge::Force(quotas_->deferred, bytes)});
}

void BatchStream::Start(const Request& request, Destination destination,
                        const BatchResponses::Charge& charge) {
  if (DispatchRaw(request, destination, charge) || DispatchTxn(request, destination, charge) ||
      DispatchStore(request, destination, charge)) {
    return;
  }
  std::unique_ptr<CommandResponse> response;
  if (request.cmd_case() == Request::kEmpty) {
    response = std::make_unique<CommandResponse>();
    response->mutable_empty()->set_test_id(request.empty().test_id());
  } else {
    const int command = CommandNumber(request);
    response = UnsupportedResponse(command);
    RecordRejection(command, grpc_code::kUnimplemented);
    if (deps_.unsupported != nullptr) {
      deps_.unsupported->Record(UnsupportedCalls::Protocol::kGrpc, BatchCommandName(command));
    }
  }
  responses_->Add(destination, response, charge);
}

void BatchStream::EndStream(const Status& status, int command, const Destination& destination,
                            const BatchResponses::Charge& charge) {
  RecordRejection(command, grpc_code::kInvalidArgument);
  if (!std::exchange(has_ended_, true)) sender_->Finish(status);
  // This releases the charge. The response is not sent any more.
  responses_->Add(destination, ErrorTextResponse(command, std::string(status.message())), charge);
}

void BatchStream::Reject(int command, const Destination& destination, const std::string& why) {
  RecordRejection(command, grpc_code::kResourceExhausted);
  responses_->Add(destination, NonRetryableResponse(command, why), {});
}

bool BatchStream::DispatchRaw(const Request& command, Destination& destination,
                              const BatchResponses::Charge& charge) {
  using Service = RawService;
  const auto call = [&](auto handle, const auto& request) {
    return Call(command.cmd_case(), deps_.raw, handle, request, destination, charge);
  };
  switch (command.cmd_case()) {
    case Request::kRawGet: return call(&Service::Get, command.rawget());
    case Request::kRawBatchGet: return call(&Service::BatchGet, command.rawbatchget());
    case Request::kRawPut: return call(&Service::Put, command.rawput());
    case Request::kRawBatchPut: return call(&Service::BatchPut, command.rawbatchput());
    case Request::kRawDelete: return call(&Service::Delete, command.rawdelete());
    case Request::kRawBatchDelete: return call(&Service::BatchDelete, command.rawbatchdelete());
    case Request::kRawScan: return call(&Service::EncodedScan, command.rawscan());
    case Request::kRawDeleteRange: return call(&Service::DeleteRange, command.rawdeleterange());
    case Request::kRawBatchScan: return call(&Service::BatchScan, command.rawbatchscan());
    case Request::kRawCoprocessor: return call(&Service::Coprocessor, command.rawcoprocessor());
    default: return false;
  }
}

bool BatchStream::DispatchTxn(const Request& command, Destination& destination,
                              const BatchResponses::Charge& charge) {
  using Service = TxnService;
  const auto call = [&](auto handle, const auto& request) {
    return Call(command.cmd_case(), deps_.txn, handle, request, destination, charge);
  };
  switch (command.cmd_case()) {
    case Request::kGet: return call(&Service::Get, command.get());
    case Request::kBatchGet: return call(&Service::BatchGet, command.batchget());
    case Request::kScan: return call(&Service::EncodedScan, command.scan());
    case Request::kPrewrite: return call(&Service::Prewrite, command.prewrite());
    case Request::kCommit: return call(&Service::Commit, command.commit());
    case Request::kCleanup: return call(&Service::Cleanup, command.cleanup());
    case Request::kBatchRollback: return call(&Service::BatchRollback, command.batchrollback());
    case Request::kScanLock: return call(&Service::ScanLock, command.scanlock());
    case Request::kResolveLock: return call(&Service::ResolveLock, command.resolvelock());
    case Request::kCheckTxnStatus: return call(&Service::CheckTxnStatus, command.checktxnstatus());
    case Request::kPessimisticLock:
      return call(&Service::PessimisticLock, command.pessimisticlock());
    case Request::kPessimisticRollback:
      return call(&Service::PessimisticRollback, command.pessimisticrollback());
    case Request::kCheckSecondaryLocks:
      return call(&Service::CheckSecondaryLocks, command.checksecondarylocks());
    case Request::kTxnHeartBeat: return call(&Service::TxnHeartBeat, command.txnheartbeat());
    case Request::kFlush: return call(&Service::Flush, command.flush());
    case Request::kBufferBatchGet: return call(&Service::BufferBatchGet, command.bufferbatchget());
    case Request::kPrepareFlashbackToVersion:
      return call(&Service::PrepareFlashbackToVersion, command.prepareflashbacktoversion());
    case Request::kFlashbackToVersion:
      return call(&Service::FlashbackToVersion, command.flashbacktoversion());
    case Request::kBroadcastTxnStatus:
      return call(&Service::BroadcastTxnStatus, command.broadcasttxnstatus());
    case Request::kDeleteRange: return call(&Service::DeleteRange, command.deleterange());
    default: return false;
  }
}

bool BatchStream::DispatchStore(const Request& command, Destination& destination,
                                const BatchResponses::Charge& charge) {
  using Service = StoreService;
  const auto call = [&](auto handle, const auto& request) {
    return Call(command.cmd_case(), deps_.store, handle, request, destination, charge);
  };
  switch (command.cmd_case()) {
    case Request::kCoprocessor: return call(&Service::Coprocessor, command.coprocessor());
    case Request::kGetHealthFeedback:
      return call(&Service::GetHealthFeedback, command.gethealthfeedback());
    default: return false;
  }
}

std::vector<CallRecorder*> RecordersOf(CallMetrics* calls) {
  if (calls == nullptr) return {};
  // The empty command has the highest number. It is not a call.
  std::vector<CallRecorder*> recorders(BatchCommandsRequest::Request::kEmpty);
  for (std::size_t number = 1; number < recorders.size(); ++number) {
    const auto* field =
        BatchCommandsRequest::Request::descriptor()->FindFieldByNumber(static_cast<int>(number));
    if (field != nullptr) recorders[number] = &calls->ForBatchCommand(std::string(field->name()));
  }
  return recorders;
}

}  // namespace

void RegisterBatchService(const BatchDeps& deps, Methods* methods) {
  methods->HandleStreamWith<BatchCommandsRequest, BatchStream>(
      kBatchCommands, deps, RecordersOf(deps.calls), std::make_shared<BatchQuotas>(deps.limits));
}

}  // namespace rutile::rpc
