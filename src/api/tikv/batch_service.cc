#include "api/tikv/batch_service.h"

#include <fmt/core.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/tikv/batch_dispatcher.h"
#include "api/tikv/batch_responses.h"
#include "env/handoff_batch.h"
#include "proto/tikvpb.pb.h"

namespace rutile::rpc {
namespace {

using google::protobuf::internal::WireFormatLite;
using tikvpb::BatchCommandsRequest;

// Waking a thread costs about as much as two cached gets, so it gets this many commands at once.
constexpr std::size_t kSharedCommands = 8;
constexpr std::size_t kMinSharedMessageBytes = 1024;

// Raw writes start in the order of their stream. They need little of its thread anyway.
bool IsRawWrite(const BatchCommandsRequest::Request& request) {
  return request.has_rawput() || request.has_rawbatchput() || request.has_rawdelete() ||
         request.has_rawbatchdelete() || request.has_rawdeleterange();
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
        caller_(sender->caller()),
        quotas_(std::move(quotas)),
        responses_(std::make_shared<BatchResponses>(sender, deps.store, quotas_, deps.limits)),
        dispatcher_(
            std::make_shared<BatchDispatcher>(deps, std::move(recorders), responses_, sender)),
        sender_(std::move(sender)) {}

  void OnTyped(const BatchCommandsRequest& batch) override { AcceptAll(batch, nullptr); }
  void OnDrained() override { responses_->OnDrained(); }
  void OnHalfClosed() override { responses_->OnHalfClosed(); }
  void OnClosed(const Status& /*status*/) override { responses_->Close(); }

  transport::PartialMessageHandler* partial_handler() override { return this; }
  void OnPart(const transport::Message& message) override;
  void OnLargeField(std::string_view head, std::size_t bytes) override;
  void OnPartsEnd() override;
  bool ProcessPending() override;
  bool WantsToKeep(std::size_t bytes) const override {
    return deps_.idle_pool && bytes >= kMinSharedMessageBytes && deps_.idle_pool() != nullptr;
  }
  void OnKeptMessage(const std::shared_ptr<const transport::Message>& message) override {
    AcceptAll(static_cast<const BatchCommandsRequest&>(*message), message);
  }

 private:
  using Request = BatchCommandsRequest::Request;
  using Destination = BatchResponses::Destination;

  struct DeferredRead {
    Request request;
    Destination destination;
    QuotaCharge charge;
    Instant arrival;
  };
  // A command that has its memory, and will start in the pool.
  struct Shared {
    const Request* request;
    Destination destination;
    BatchResponses::Charge charge;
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
  // `kept` is null, or keeps `batch` alive so that other threads can start its commands.
  void AcceptAll(const BatchCommandsRequest& batch, const std::shared_ptr<const void>& kept);
  // Checks access, and then starts the command, adds it to `shared` if that is set, or defers it.
  void Accept(const Request& request, Destination destination, Instant arrival,
              std::vector<Shared>* shared = nullptr);
  Instant Now() const { return deps_.store.regions().clock().Now(); }
  void Reject(int command, const Destination& destination, const std::string& why);

  const BatchDeps deps_;
  const std::shared_ptr<const transport::Caller> caller_;
  const std::shared_ptr<BatchQuotas> quotas_;
  const std::shared_ptr<BatchResponses> responses_;
  const std::shared_ptr<BatchDispatcher> dispatcher_;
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
  const Instant now = Now();
  for (const Request& request : part.requests()) Accept(request, NextDestination(), now);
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
    const auto charge = responses_->Reserve(bytes, EstimateResponseBytes(next.request));
    if (!dispatcher_->Start(next.request, std::move(next.destination), charge, next.arrival))
      has_ended_ = true;
  }
  // A partial message must be read to its end, because its ids are needed to answer its first
  // commands.
  return responses_->CanAcceptCommands() && (partial_ != nullptr || CanDefer(deferred_bytes_, 0));
}

void BatchStream::AcceptAll(const BatchCommandsRequest& batch,
                            const std::shared_ptr<const void>& kept) {
  const auto count = static_cast<std::size_t>(batch.requests_size());
  if (!CheckIds(count, static_cast<std::size_t>(batch.request_ids_size()))) return;
  const Instant now = Now();
  TaskPool* pool = nullptr;
  std::vector<Shared> shared;
  const auto post = [&] {
    std::exchange(pool, nullptr)
        ->Post([dispatcher = dispatcher_, kept, now, commands = std::exchange(shared, {})] {
          const HandoffBatch handoffs;
          for (const Shared& one : commands) {
            dispatcher->Start(*one.request, one.destination, one.charge, now);
          }
        });
  };
  responses_->Cork(batch.requests_size());
  for (int i = 0; i < batch.requests_size(); ++i) {
    // This thread keeps the last commands for itself.
    const std::size_t left = count - static_cast<std::size_t>(i);
    if (kept != nullptr && pool == nullptr && left >= 2 * kSharedCommands) pool = deps_.idle_pool();
    const Request& request = batch.requests(i);
    Accept(request, {.id = batch.request_ids(i)}, now,
           pool != nullptr && !IsRawWrite(request) ? &shared : nullptr);
    if (shared.size() == kSharedCommands) post();
  }
  if (!shared.empty()) post();
  responses_->Uncork();
}

void BatchStream::Accept(const Request& request, Destination destination, Instant arrival,
                         std::vector<Shared>* shared) {
  if (has_ended_) return responses_->Forget();
  if (const auto denial = caller_ ? caller_->Admit(kBatchCommands, &request) : std::nullopt) {
    dispatcher_->RecordRejection(request.cmd_case(), grpc_code::kPermissionDenied);
    return responses_->Add(
        destination, ErrorTextResponse(static_cast<int>(request.cmd_case()), denial->why), {});
  }
  const std::size_t response_bytes = EstimateResponseBytes(request);
  if (response_bytes == 0 || (destination.message == nullptr && deferred_.empty())) {
    if (const auto charge = responses_->TryReserve(StartedCommandBytes(request), response_bytes)) {
      if (shared != nullptr) return shared->push_back({&request, std::move(destination), *charge});
      if (!dispatcher_->Start(request, std::move(destination), *charge, arrival)) has_ended_ = true;
      return;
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
                       .charge = QuotaCharge::Force(quotas_->deferred, bytes),
                       .arrival = arrival});
}

void BatchStream::Reject(int command, const Destination& destination, const std::string& why) {
  dispatcher_->RecordRejection(command, grpc_code::kResourceExhausted);
  responses_->Add(destination, NonRetryableResponse(command, why), {});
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
  auto quotas = std::make_shared<BatchQuotas>(deps.limits);
  if (deps.idle_memory != nullptr) {
    deps.idle_memory->AddDebtor({quotas, &quotas->responses}, 2 * deps.limits.node_responses_hard);
  }
  methods->HandleStreamWith<BatchCommandsRequest, BatchStream>(kBatchCommands, deps,
                                                               RecordersOf(deps.calls), quotas);
}

}  // namespace rutile::rpc
