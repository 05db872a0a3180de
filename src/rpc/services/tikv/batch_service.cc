#include "rpc/services/tikv/batch_service.h"

#include <fmt/core.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/unknown_field_set.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/exceptions.h"
#include "proto/tikvpb.pb.h"
#include "rpc/services/tikv/batch_responses.h"

namespace rutile::rpc {
namespace {

using google::protobuf::internal::WireFormatLite;
using tikvpb::BatchCommandsRequest;
using BatchAnswer = BatchAnswers::Answer;

constexpr char kBatchCommands[] = "/tikvpb.Tikv/BatchCommands";

// "RawGet" of a RawGetRequest.
std::string_view CallOf(const google::protobuf::Descriptor& request) {
  const std::string_view name = request.name();
  return name.substr(0, name.rfind("Request"));
}

// How large the answer to a read may well be, before others have shown it. 0: it is no read, and
// its answer is small.
std::size_t LeastAnswer(const BatchCommandsRequest::Request& request) {
  using Request = BatchCommandsRequest::Request;
  constexpr std::size_t kOne = std::size_t{4} << 10;
  constexpr std::size_t kMany = std::size_t{1} << 20;
  switch (request.cmd_case()) {
    case Request::kGet:
    case Request::kRawGet:
    case Request::kCoprocessor:
    case Request::kBatchGet:
    case Request::kRawBatchGet:
    case Request::kBufferBatchGet: return kOne;
    case Request::kScan:
    case Request::kScanLock:
    case Request::kRawScan:
    case Request::kRawBatchScan: return kMany;
    default: return 0;
  }
}

// The number of the command that a field of BatchCommandsRequest begins with; 0 if it has none.
int CommandOf(std::string_view field) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(field.data()),
                                            static_cast<int>(field.size()));
  std::uint64_t size = 0;
  if (WireFormatLite::GetTagFieldNumber(in.ReadTag()) !=
          BatchCommandsRequest::kRequestsFieldNumber ||
      !in.ReadVarint64(&size)) {
    return 0;
  }
  return WireFormatLite::GetTagFieldNumber(in.ReadTag());
}

// Returns the field number of the command in `request`, even if proto/tikvpb.proto does not declare
// it. Returns 0 if the request is empty.
int CommandNumber(const BatchCommandsRequest::Request& request) {
  const google::protobuf::UnknownFieldSet& unknown =
      request.GetReflection()->GetUnknownFields(request);
  const int known = static_cast<int>(request.cmd_case());
  return known != 0 || unknown.empty() ? known : unknown.field(0).number();
}

// Returns a name such as "/tikvpb.Tikv/BatchCommands/GC". An undeclared command has its number.
std::string BatchCommandName(int command) {
  const auto* field = BatchCommandsRequest::Request::descriptor()->FindFieldByNumber(command);
  return std::string(kBatchCommands) + "/" +
         (field == nullptr ? std::to_string(command) : field->name());
}

// The answer to a command that is under way. If an exception destroys it before it is sent, the
// client is told so, and the other commands of the stream are not affected.
class PendingAnswer {
 public:
  PendingAnswer(std::shared_ptr<BatchAnswers> answers, BatchAnswers::Place place,
                const BatchAnswers::Charge& charge)
      : answers_(std::move(answers)), place_(std::move(place)), charge_(charge) {}
  PendingAnswer(PendingAnswer&&) noexcept = default;
  PendingAnswer& operator=(PendingAnswer&&) = delete;
  ~PendingAnswer() {
    if (answer_ == nullptr || !IsUnwinding()) return;
    answers_->Add(
        place_,
        UndeterminedAnswer(static_cast<int>(answer_->cmd_case()),
                           "the command was interrupted by an exception; see the node's log"),
        charge_);
  }

  BatchAnswer* answer() { return answer_.get(); }
  void Send() { answers_->Add(place_, std::move(answer_), charge_); }

 private:
  std::shared_ptr<BatchAnswers> answers_;
  BatchAnswers::Place place_;
  BatchAnswers::Charge charge_;
  std::unique_ptr<BatchAnswer> answer_ = std::make_unique<BatchAnswer>();  // Null once it is sent.
};

// Writes are started as soon as they are there. Reads wait until there is room for their answers.
class BatchStream final : public transport::TypedStreamHandler<BatchCommandsRequest>,
                          public transport::PartTaker {
 public:
  BatchStream(RawService& raw, TxnService& txn, StoreService& store,
              std::shared_ptr<transport::StreamSender> sender, std::shared_ptr<BatchQuotas> quotas,
              const BatchLimits& limits, SlowRequests* slow, UnsupportedCalls* unsupported)
      : raw_(raw),
        txn_(txn),
        store_(store),
        limits_(limits),
        slow_(slow),
        unsupported_(unsupported),
        caller_(sender->caller()),
        quotas_(std::move(quotas)),
        answers_(std::make_shared<BatchAnswers>(sender, store, quotas_, limits)),
        sender_(std::move(sender)) {}

  void OnTyped(const BatchCommandsRequest& batch) override {
    if (!CheckIds(static_cast<std::size_t>(batch.requests_size()),
                  static_cast<std::size_t>(batch.request_ids_size()))) {
      return;
    }
    answers_->Hold();
    for (int i = 0; i < batch.requests_size(); ++i) {
      Take(batch.requests(i), {.id = batch.request_ids(i)});
    }
    answers_->Release();
  }
  void OnDrained() override { answers_->OnDrained(); }
  void OnHalfClosed() override { answers_->OnHalfClosed(); }
  void OnClosed(const Status& /*status*/) override { answers_->Close(); }

  transport::PartTaker* part_taker() override { return this; }
  void OnPart(const transport::Message& message) override;
  void OnLargeField(std::string_view head, std::size_t bytes) override;
  void OnPartsEnd() override;
  bool Proceed() override;

 private:
  using Request = BatchCommandsRequest::Request;
  using Place = BatchAnswers::Place;

  struct PutOff {
    Request request;
    Place place;
    QuotaCharge charge;
  };

  // Ends the stream when there is not one id for each request: nobody knows whom to answer.
  bool CheckIds(std::size_t requests, std::size_t ids);
  // Ends the stream if the message that is coming in parts would have too many commands or IDs.
  bool CheckMessageSize(std::size_t commands);
  // The place of the next command of a message that comes in parts.
  Place NextPlace();
  // For `more` bytes where `held` wait already. Who holds nothing has room.
  bool HasRoomToPutOff(std::size_t held, std::size_t more) const {
    return held + more <= limits_.put_off &&
           (held == 0 || quotas_->put_off.used_bytes() < quotas_->put_off.limit_bytes());
  }
  // Starts a command, or puts it off.
  void Take(const Request& request, Place place);
  void Start(const Request& request, Place place, std::size_t bytes);
  void Refuse(int command, const Place& place, const std::string& why);
  // Return whether the request was one of theirs.
  bool DispatchRaw(const Request& request, Place& place, const BatchAnswers::Charge& charge);
  bool DispatchTxn(const Request& request, Place& place, const BatchAnswers::Charge& charge);
  bool DispatchStore(const Request& request, Place& place, const BatchAnswers::Charge& charge);

  // True, for those. `more` goes to the service after the usual.
  template <class Service, class Handle, class In, class Out, class... More>
  bool Call(Service& service, Handle call, const In& request, Out* (BatchAnswer::*member)(),
            Place& place, const BatchAnswers::Charge& charge, const More&... more) {
    // An exception destroys the pending answer, which tells the client.
    static_cast<void>(CatchExceptions("starting a command of BatchCommands", [&] {
      PendingAnswer pending(answers_, std::move(place), charge);
      Out* response = (pending.answer()->*member)();
      const std::shared_ptr<RequestTrace> trace = slow_ == nullptr ? nullptr : slow_->Begin();
      const RequestTrace::Scope scope(trace);
      (service.*call)(
          request, response,
          [pending = std::move(pending), slow = slow_, trace]() mutable {
            if (trace) slow->End(*trace, CallOf(*In::descriptor()));
            pending.Send();
          },
          more...);
    }));
    return true;
  }

  RawService& raw_;
  TxnService& txn_;
  StoreService& store_;
  const BatchLimits limits_;
  SlowRequests* const slow_;
  UnsupportedCalls* const unsupported_;
  const std::shared_ptr<const transport::Caller> caller_;
  const std::shared_ptr<BatchQuotas> quotas_;
  const std::shared_ptr<BatchAnswers> answers_;
  const std::shared_ptr<transport::StreamSender> sender_;
  std::deque<PutOff> put_off_;
  std::size_t put_off_bytes_ = 0;
  // The message that is coming in parts; null: none.
  std::shared_ptr<BatchAnswers::Unnamed> coming_;
  std::size_t came_ = 0;  // Commands of it.
  std::size_t named_ = 0;
  std::size_t coming_bytes_ = 0;  // Of its reads, which are all put off.
  bool has_ended_ = false;        // A message was too large, and the rest of it is ignored.
};

bool BatchStream::CheckIds(std::size_t requests, std::size_t ids) {
  if (requests == ids) return true;
  sender_->Finish(Status(Code::kInvalidArgument,
                         fmt::format("BatchCommands: {} requests with {} ids", requests, ids)));
  return false;
}

bool BatchStream::CheckMessageSize(std::size_t commands) {
  if (commands > limits_.message_commands && !std::exchange(has_ended_, true)) {
    sender_->Finish(
        Status(Code::kResourceExhausted,
               fmt::format("BatchCommands: a message has more than {} commands; send fewer at once",
                           limits_.message_commands)));
  }
  return !has_ended_;
}

BatchStream::Place BatchStream::NextPlace() {
  if (coming_ == nullptr) coming_ = std::make_shared<BatchAnswers::Unnamed>();
  return {.id = came_++, .message = coming_};
}

void BatchStream::OnPart(const transport::Message& message) {
  const auto& part = static_cast<const BatchCommandsRequest&>(message);
  if (!CheckMessageSize(std::max(came_ + static_cast<std::size_t>(part.requests_size()),
                                 named_ + static_cast<std::size_t>(part.request_ids_size())))) {
    return;
  }
  for (const Request& request : part.requests()) Take(request, NextPlace());
  if (part.request_ids_size() == 0 || coming_ == nullptr) return;
  named_ += static_cast<std::size_t>(part.request_ids_size());
  answers_->Name(*coming_, {part.request_ids().begin(), part.request_ids().end()});
}

void BatchStream::OnLargeField(std::string_view head, std::size_t bytes) {
  if (!CheckMessageSize(came_ + 1)) return;
  const Place place = NextPlace();
  answers_->Expect();
  Refuse(CommandOf(head), place,
         fmt::format("a request of {} bytes is larger than what is taken", bytes));
}

void BatchStream::OnPartsEnd() {
  coming_.reset();
  coming_bytes_ = 0;
  CheckIds(std::exchange(came_, 0), std::exchange(named_, 0));
}

bool BatchStream::Proceed() {
  while (!put_off_.empty() && answers_->HasRoomForAnswers()) {
    // As long as its client cannot be answered, there is no end to what would wait.
    if (coming_ != nullptr && put_off_.front().place.message == coming_) break;
    PutOff next = std::move(put_off_.front());
    put_off_.pop_front();
    const std::size_t bytes = next.charge.bytes();
    next.charge.Reset();
    put_off_bytes_ -= bytes;
    Start(next.request, std::move(next.place), bytes);
  }
  // The end of a message has what is needed to answer its beginning.
  return answers_->HasRoomForCommands() &&
         (coming_ != nullptr || HasRoomToPutOff(put_off_bytes_, 0));
}

void BatchStream::Take(const Request& request, Place place) {
  answers_->Expect();
  if (const auto denial = caller_ ? caller_->Admit(kBatchCommands, &request) : std::nullopt) {
    return answers_->Add(place, RefuseInWords(static_cast<int>(request.cmd_case()), denial->why),
                         {});
  }
  // An empty command takes memory too.
  constexpr std::size_t kMinCommandBytes = 32;
  const std::size_t bytes = std::max(request.ByteSizeLong(), kMinCommandBytes);
  if (LeastAnswer(request) == 0 ||
      (place.message == nullptr && put_off_.empty() && answers_->HasRoomForAnswers())) {
    return Start(request, std::move(place), bytes);
  }
  if (place.message != nullptr) {
    if (!HasRoomToPutOff(coming_bytes_, bytes)) {
      return Refuse(static_cast<int>(request.cmd_case()), place,
                    fmt::format("the reads of one message take more than the {} bytes that there "
                                "are for them, or the node is busy; send fewer at once",
                                limits_.put_off));
    }
    coming_bytes_ += bytes;
  }
  put_off_bytes_ += bytes;
  put_off_.push_back({.request = request,
                      .place = std::move(place),
                      .charge = QuotaCharge::Force(quotas_->put_off, bytes)});
}

void BatchStream::Start(const Request& request, Place place, std::size_t bytes) {
  const BatchAnswers::Charge charge = answers_->Begin(bytes, LeastAnswer(request));
  if (DispatchRaw(request, place, charge) || DispatchTxn(request, place, charge) ||
      DispatchStore(request, place, charge)) {
    return;
  }
  std::unique_ptr<BatchAnswer> answer;
  if (request.cmd_case() == Request::kEmpty) {
    answer = std::make_unique<BatchAnswer>();
    answer->mutable_empty()->set_test_id(request.empty().test_id());
  } else {
    const int command = CommandNumber(request);
    answer = NotServedHere(command);
    if (unsupported_ != nullptr) {
      unsupported_->Record(UnsupportedCalls::Protocol::kGrpc, BatchCommandName(command));
    }
  }
  answers_->Add(place, std::move(answer), charge);
}

void BatchStream::Refuse(int command, const Place& place, const std::string& why) {
  std::unique_ptr<BatchAnswer> answer = RefuseForGood(command, why);
  answers_->Add(place, std::move(answer), {});
}

bool BatchStream::DispatchRaw(const Request& all, Place& place,
                              const BatchAnswers::Charge& charge) {
  using Service = RawService;
  const auto call = [&](auto handle, const auto& request, auto member) {
    return Call(raw_, handle, request, member, place, charge);
  };
  switch (all.cmd_case()) {
    case Request::kRawGet: return call(&Service::Get, all.rawget(), &BatchAnswer::mutable_rawget);
    case Request::kRawBatchGet:
      return call(&Service::BatchGet, all.rawbatchget(), &BatchAnswer::mutable_rawbatchget);
    case Request::kRawPut: return call(&Service::Put, all.rawput(), &BatchAnswer::mutable_rawput);
    case Request::kRawBatchPut:
      return call(&Service::BatchPut, all.rawbatchput(), &BatchAnswer::mutable_rawbatchput);
    case Request::kRawDelete:
      return call(&Service::Delete, all.rawdelete(), &BatchAnswer::mutable_rawdelete);
    case Request::kRawBatchDelete:
      return call(&Service::BatchDelete, all.rawbatchdelete(),
                  &BatchAnswer::mutable_rawbatchdelete);
    case Request::kRawScan:
      return call(&Service::Scan, all.rawscan(), &BatchAnswer::mutable_rawscan);
    case Request::kRawDeleteRange:
      return call(&Service::DeleteRange, all.rawdeleterange(),
                  &BatchAnswer::mutable_rawdeleterange);
    case Request::kRawBatchScan:
      return call(&Service::BatchScan, all.rawbatchscan(), &BatchAnswer::mutable_rawbatchscan);
    case Request::kRawCoprocessor:
      return call(&Service::Coprocessor, all.rawcoprocessor(),
                  &BatchAnswer::mutable_rawcoprocessor);
    default: return false;
  }
}

bool BatchStream::DispatchTxn(const Request& all, Place& place,
                              const BatchAnswers::Charge& charge) {
  using Service = TxnService;
  const auto call = [&](auto handle, const auto& request, auto member, const auto&... more) {
    return Call(txn_, handle, request, member, place, charge, more...);
  };
  switch (all.cmd_case()) {
    case Request::kGet: return call(&Service::Get, all.get(), &BatchAnswer::mutable_get);
    case Request::kBatchGet:
      return call(&Service::BatchGet, all.batchget(), &BatchAnswer::mutable_batchget);
    case Request::kScan: return call(&Service::Scan, all.scan(), &BatchAnswer::mutable_scan);
    case Request::kPrewrite:
      return call(&Service::Prewrite, all.prewrite(), &BatchAnswer::mutable_prewrite);
    case Request::kCommit:
      return call(&Service::Commit, all.commit(), &BatchAnswer::mutable_commit);
    case Request::kCleanup:
      return call(&Service::Cleanup, all.cleanup(), &BatchAnswer::mutable_cleanup);
    case Request::kBatchRollback:
      return call(&Service::BatchRollback, all.batchrollback(),
                  &BatchAnswer::mutable_batchrollback);
    case Request::kScanLock:
      return call(&Service::ScanLock, all.scanlock(), &BatchAnswer::mutable_scanlock);
    case Request::kResolveLock:
      return call(&Service::ResolveLock, all.resolvelock(), &BatchAnswer::mutable_resolvelock,
                  caller_);
    case Request::kCheckTxnStatus:
      return call(&Service::CheckTxnStatus, all.checktxnstatus(),
                  &BatchAnswer::mutable_checktxnstatus);
    case Request::kPessimisticLock:
      return call(&Service::PessimisticLock, all.pessimisticlock(),
                  &BatchAnswer::mutable_pessimisticlock);
    case Request::kPessimisticRollback:
      return call(&Service::PessimisticRollback, all.pessimisticrollback(),
                  &BatchAnswer::mutable_pessimisticrollback, caller_);
    case Request::kCheckSecondaryLocks:
      return call(&Service::CheckSecondaryLocks, all.checksecondarylocks(),
                  &BatchAnswer::mutable_checksecondarylocks);
    case Request::kTxnHeartBeat:
      return call(&Service::TxnHeartBeat, all.txnheartbeat(), &BatchAnswer::mutable_txnheartbeat);
    case Request::kFlush: return call(&Service::Flush, all.flush(), &BatchAnswer::mutable_flush);
    case Request::kBufferBatchGet:
      return call(&Service::BufferBatchGet, all.bufferbatchget(),
                  &BatchAnswer::mutable_bufferbatchget);
    case Request::kPrepareFlashbackToVersion:
      return call(&Service::PrepareFlashbackToVersion, all.prepareflashbacktoversion(),
                  &BatchAnswer::mutable_prepareflashbacktoversion);
    case Request::kFlashbackToVersion:
      return call(&Service::FlashbackToVersion, all.flashbacktoversion(),
                  &BatchAnswer::mutable_flashbacktoversion);
    case Request::kBroadcastTxnStatus:
      return call(&Service::BroadcastTxnStatus, all.broadcasttxnstatus(),
                  &BatchAnswer::mutable_broadcasttxnstatus);
    case Request::kDeleteRange:
      return call(&Service::DeleteRange, all.deleterange(), &BatchAnswer::mutable_deleterange);
    default: return false;
  }
}

bool BatchStream::DispatchStore(const Request& all, Place& place,
                                const BatchAnswers::Charge& charge) {
  using Service = StoreService;
  const auto call = [&](auto handle, const auto& request, auto member) {
    return Call(store_, handle, request, member, place, charge);
  };
  switch (all.cmd_case()) {
    case Request::kCoprocessor:
      return call(&Service::Coprocessor, all.coprocessor(), &BatchAnswer::mutable_coprocessor);
    case Request::kGetHealthFeedback:
      return call(&Service::GetHealthFeedback, all.gethealthfeedback(),
                  &BatchAnswer::mutable_gethealthfeedback);
    default: return false;
  }
}

}  // namespace

void BatchService::Register(Methods* methods) {
  methods->HandleStream<BatchCommandsRequest>(
      kBatchCommands,
      [this](const std::string& /*peer*/, std::shared_ptr<transport::StreamSender> sender) {
        return std::make_unique<BatchStream>(raw_, txn_, store_, std::move(sender), quotas_,
                                             limits_, slow_, unsupported_);
      });
}

}  // namespace rutile::rpc
