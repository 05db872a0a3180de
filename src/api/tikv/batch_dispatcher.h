#pragma once

#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "api/common/admission_gate.h"
#include "api/common/request_exit.h"
#include "api/tikv/batch_responses.h"
#include "api/tikv/batch_service.h"
#include "proto/tikvpb.pb.h"

namespace rutile::rpc {

inline constexpr char kBatchCommands[] = "/tikvpb.Tikv/BatchCommands";

// Returns the memory that a command takes while it is kept whole.
std::size_t WholeCommandBytes(const tikvpb::BatchCommandsRequest::Request& request);
// Returns the charge for a command in progress.
std::size_t StartedCommandBytes(const tikvpb::BatchCommandsRequest::Request& request);
// Returns the initial estimate for the size of a read's response. Returns 0 for other commands,
// whose responses are small.
std::size_t EstimateResponseBytes(const tikvpb::BatchCommandsRequest::Request& request);

// Passes the commands of one BatchCommands stream through admission to their services.
//
// A command that waits for admission gives its memory back to the stream meanwhile. Otherwise the
// node would stop reading the stream, and commits would wait behind it.
//
// Thread-safe. Create it with std::make_shared, because waiting commands share its ownership.
class BatchDispatcher final : public Interruptible,
                              public std::enable_shared_from_this<BatchDispatcher> {
 public:
  using Request = tikvpb::BatchCommandsRequest::Request;

  // The index of `recorders` is a command's field number.
  BatchDispatcher(const BatchDeps& deps, std::vector<CallRecorder*> recorders,
                  std::shared_ptr<BatchResponses> responses,
                  std::shared_ptr<transport::StreamSender> sender)
      : deps_(deps),
        recorders_(std::move(recorders)),
        responses_(std::move(responses)),
        caller_(sender->caller()),
        sender_(std::move(sender)) {}

  // Returns false if the command names another cluster, which ends the stream.
  bool Start(const Request& request, BatchResponses::Destination destination,
             const BatchResponses::Charge& charge, Instant arrival);
  void Interrupt(const Status& status) override { sender_->Finish(status); }
  void RecordRejection(int command, int code) const;

 private:
  struct Command {
    const Request& request;
    BatchResponses::Destination destination = {};
    BatchResponses::Charge charge = {};
    Instant arrival = {};
    const RequestContext* admitted = nullptr;  // It is set if the command has waited for admission.
    bool has_ended_stream = false;
  };

  void Dispatch(Command& command);
  // Each of these starts the command and returns true if it belongs to that service.
  bool DispatchRaw(Command& started);
  bool DispatchTxn(Command& started);
  bool DispatchStore(Command& started);
  // Invokes a service method and always returns true. After its callback, the method may take the
  // caller, or a chain for the fields that it serializes itself.
  template <class Service, class In, class Out, class... More>
  bool Call(Command& command, Service& service,
            void (Service::*call)(const RequestContext&, const In&, Out*, Task, More...),
            const In& request);
  void Wait(Command& command, const AdmissionGate::Ticket& ticket, RequestContext context,
            const RequestExit& exit);
  void EndStream(const Status& status, Command& command);
  // Returns null if the command is not recorded.
  CallRecorder* RecorderOf(int command) const;

  const BatchDeps deps_;
  const std::vector<CallRecorder*> recorders_;
  const std::shared_ptr<BatchResponses> responses_;
  const std::shared_ptr<const transport::Caller> caller_;
  const std::shared_ptr<transport::StreamSender> sender_;
};

}  // namespace rutile::rpc
