#include "api/tikv/batch_dispatcher.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#include "api/common/store_call.h"
#include "api/tikv/field_encoder.h"
#include "base/exceptions.h"

namespace rutile::rpc {
namespace {

using tikvpb::BatchCommandsRequest;

// Returns the call name for a request type, such as "RawGet" for RawGetRequest.
std::string_view CallNameOf(const google::protobuf::Descriptor& request) {
  const std::string_view name = request.name();
  return name == "Request" ? "Coprocessor" : name.substr(0, name.rfind("Request"));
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
                  BatchResponses::Destination destination, const BatchResponses::Charge& charge,
                  const RequestExit& exit)
      : command_(command),
        responses_(std::move(responses)),
        destination_(std::move(destination)),
        charge_(charge),
        exit_(exit) {}
  PendingResponse(const PendingResponse&) = delete;
  PendingResponse& operator=(const PendingResponse&) = delete;
  ~PendingResponse() {
    if (responses_ != nullptr && IsUnwinding()) SendUndetermined();
  }

  Response* response() { return &response_; }
  const RequestExit& exit() const { return exit_; }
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
  const RequestExit exit_;
  transport::ByteChain leading_;
  Response response_;
};

}  // namespace

std::size_t WholeCommandBytes(const BatchCommandsRequest::Request& request) {
  constexpr std::size_t kMinCommandBytes = 32;  // An empty command takes memory too.
  return std::max(request.ByteSizeLong(), kMinCommandBytes);
}

// Raw gets and puts keep only a fixed part of their context, which is slow to measure.
std::size_t StartedCommandBytes(const BatchCommandsRequest::Request& request) {
  constexpr std::size_t kContextBytes = 48;
  if (request.has_rawget()) return kContextBytes + request.rawget().key().size();
  if (!request.has_rawput()) return WholeCommandBytes(request);
  return kContextBytes + request.rawput().key().size() + request.rawput().value().size();
}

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

CallRecorder* BatchDispatcher::RecorderOf(int command) const {
  const auto index = static_cast<std::size_t>(command);
  return index < recorders_.size() ? recorders_[index] : nullptr;
}

void BatchDispatcher::RecordRejection(int command, int code) const {
  if (CallRecorder* recorder = RecorderOf(command)) recorder->RecordRejection(code);
}

bool BatchDispatcher::Start(const Request& request, BatchResponses::Destination destination,
                            const BatchResponses::Charge& charge, Instant arrival) {
  Command command{.request = request,
                  .destination = std::move(destination),
                  .charge = charge,
                  .arrival = arrival};
  Dispatch(command);
  return !command.has_ended_stream;
}

void BatchDispatcher::Dispatch(Command& command) {
  if (DispatchRaw(command) || DispatchTxn(command) || DispatchStore(command)) return;
  std::unique_ptr<BatchResponses::Response> response;
  const Request& request = command.request;
  if (request.cmd_case() == Request::kEmpty) {
    response = std::make_unique<BatchResponses::Response>();
    response->mutable_empty()->set_test_id(request.empty().test_id());
  } else {
    const int number = CommandNumber(request);
    response = UnsupportedResponse(number);
    RecordRejection(number, grpc_code::kUnimplemented);
    if (deps_.unsupported != nullptr) {
      deps_.unsupported->Record(UnsupportedCalls::Protocol::kGrpc, BatchCommandName(number));
    }
  }
  responses_->Add(command.destination, response, command.charge);
}

template <class Service, class In, class Out, class... More>
bool BatchDispatcher::Call(Command& command, Service& service,
                           void (Service::*call)(const RequestContext&, const In&, Out*, Task,
                                                 More...),
                           const In& request) {
  static const std::string_view name = CallNameOf(*In::descriptor());
  const ServingConfig& config = deps_.raw.config();
  if (const Status status = ClusterCheck{config.cluster}(request); !status.ok()) {
    EndStream(status, command);
    return true;
  }
  const RequestExit exit(service.regions(), RouteOf(request), ReadRequest<In>);
  RequestContext context = command.admitted != nullptr
                               ? *command.admitted
                               : ContextOf(RouteOf(request), command.arrival);
  if (command.admitted == nullptr) {
    if (deps_.slow != nullptr) context.trace = deps_.slow->Begin();
    if constexpr (!ReadRequest<In>) context.call = weak_from_this();
    if constexpr (GatedRequest<In>) {
      const AdmissionGate::Client client{caller_.get(), reinterpret_cast<std::uintptr_t>(this)};
      if (config.gate != nullptr) {
        if (const auto ticket = config.gate->Check(request, client, &context);
            !ticket.is_admitted) {
          Wait(command, ticket, std::move(context), exit);
          return true;
        }
      }
    }
  }
  // An exception destroys the pending response, which notifies the client.
  static_cast<void>(CatchExceptions("starting a command of BatchCommands", [&] {
    const int number = command.request.cmd_case();
    auto owned = std::make_unique<PendingResponse<Out>>(
        number, responses_, std::move(command.destination), command.charge, exit);
    PendingResponse<Out>& pending = *owned;
    Task done = [owned = std::move(owned), slow = deps_.slow, recorder = RecorderOf(number),
                 trace = context.trace]() mutable {
      owned->exit().Apply(owned->response());
      const Duration time = trace ? slow->End(*trace, name) : Duration();
      if (recorder != nullptr) recorder->Record(grpc_code::kOk, time, ErrorsOf(*owned->response()));
      std::exchange(owned, nullptr)->Send();
    };
    if constexpr (sizeof...(More) == 0) {
      (service.*call)(context, request, pending.response(), std::move(done));
    } else if constexpr ((std::is_same_v<More, transport::ByteChain*> && ...)) {
      (service.*call)(context, request, pending.response(), std::move(done), pending.leading());
    } else {
      (service.*call)(context, request, pending.response(), std::move(done), caller_);
    }
  }));
  return true;
}

void BatchDispatcher::Wait(Command& command, const AdmissionGate::Ticket& ticket,
                           RequestContext context, const RequestExit& exit) {
  std::shared_ptr<RequestTrace> trace = context.trace;
  auto resume = [self = shared_from_this(), request = command.request, context = std::move(context),
                 exit, destination = std::move(command.destination)](
                    const errorpb::Error* error) mutable {
    BatchResponses& responses = *self->responses_;
    if (error != nullptr) {
      errorpb::Error rejection = *error;
      exit.Apply(&rejection);
      return responses.Add(destination, RegionErrorResponse(request.cmd_case(), rejection), {});
    }
    Command admitted{
        .request = request,
        .destination = std::move(destination),
        .charge = responses.Reserve(StartedCommandBytes(request), EstimateResponseBytes(request)),
        .admitted = &context};
    self->Dispatch(admitted);
  };
  responses_->Release(command.charge);
  deps_.raw.config().gate->Wait(ticket, std::move(trace), std::move(resume));
}

void BatchDispatcher::EndStream(const Status& status, Command& command) {
  const int number = command.request.cmd_case();
  RecordRejection(number, grpc_code::kInvalidArgument);
  command.has_ended_stream = true;
  sender_->Finish(status);
  // This releases the charge. The response is not sent any more.
  responses_->Add(command.destination, ErrorTextResponse(number, std::string(status.message())),
                  command.charge);
}

bool BatchDispatcher::DispatchRaw(Command& started) {
  const Request& command = started.request;
  using Service = RawService;
  const auto call = [&](auto handle, const auto& request) {
    return Call(started, deps_.raw, handle, request);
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

bool BatchDispatcher::DispatchTxn(Command& started) {
  const Request& command = started.request;
  using Service = TxnService;
  const auto call = [&](auto handle, const auto& request) {
    return Call(started, deps_.txn, handle, request);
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

bool BatchDispatcher::DispatchStore(Command& started) {
  const Request& command = started.request;
  using Service = StoreService;
  const auto call = [&](auto handle, const auto& request) {
    return Call(started, deps_.store, handle, request);
  };
  switch (command.cmd_case()) {
    case Request::kCoprocessor: return call(&Service::Coprocessor, command.coprocessor());
    case Request::kGetHealthFeedback:
      return call(&Service::GetHealthFeedback, command.gethealthfeedback());
    default: return false;
  }
}

}  // namespace rutile::rpc
