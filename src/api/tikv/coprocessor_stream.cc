#include "api/tikv/coprocessor_stream.h"

#include <string>
#include <utility>

#include "api/common/admission_gate.h"
#include "api/common/convert.h"
#include "api/common/request_exit.h"
#include "api/tikv/coprocessor_task.h"
#include "base/mutex.h"
#include "base/random.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {
namespace {

// A message has about this many rows, unless the request sets a paging size.
constexpr std::uint64_t kStreamPageRows = 2048;

// Removes all keys outside of `rest` from `ranges`.
void KeepWithin(const KeyRange& rest, CoprocessorTask::ProtoRanges* ranges) {
  CoprocessorTask::ProtoRanges all;
  all.Swap(ranges);
  for (const coprocessor::KeyRange& range : all) {
    KeyRange part = rest.Intersect({.lower = range.start(), .upper = range.end()});
    if (part.empty()) continue;
    coprocessor::KeyRange* kept = ranges->Add();
    kept->set_start(std::move(part.lower));
    kept->set_end(std::move(part.upper));
  }
}

// Computes the pages of a request and sends them, one at a time. It outlives the stream's handler
// while a page is being computed. Thread-safe.
class PagePump : public std::enable_shared_from_this<PagePump> {
 public:
  PagePump(CoprocessorDeps deps, const coprocessor::Request& request, mvcc::View view,
           std::shared_ptr<transport::StreamSender> sender)
      : deps_(std::move(deps)),
        seeds_(~deps_.seed),
        request_bytes_(request.ByteSizeLong()),
        view_(std::move(view)),
        sender_(std::move(sender)),
        query_(QueryOf(request)),
        ranges_(request.ranges()) {
    *head_.mutable_context() = request.context();
    if (!ranges_.empty()) *head_.add_ranges() = *ranges_.begin();
    query_.dag = {.is_streamed = true};
    if (query_.page_rows == 0) query_.page_rows = kStreamPageRows;
  }

  // Each page passes through admission like a request of its own.
  void RequestPage() {
    context_ = ContextOf(head_.context(), deps_.clock.Now());
    const AdmissionGate* const gate = deps_.config.gate;
    if (gate == nullptr) return ComputePage();
    AdmissionGate::Ticket ticket = gate->Check(head_, {caller_.get()}, &context_);
    if (ticket.is_admitted) return ComputePage();
    ticket.request.bytes = request_bytes_;
    gate->Wait(ticket, /*trace=*/nullptr, [self = shared_from_this()](const errorpb::Error* error) {
      if (error == nullptr) return self->ComputePage();
      coprocessor::Response response;
      *response.mutable_region_error() = *error;
      self->Send(response, /*is_last=*/true);
    });
  }

  void OnDrained() {
    bool has_more = false;
    {
      MutexLock lock(mutex_);
      unsent_ = nullptr;
      has_more = std::exchange(awaits_drain_, false);
    }
    if (has_more) RequestPage();
  }

 private:
  void ComputePage() {
    deps_.seed = seeds_.Next();
    const std::shared_ptr<CoprocessorTask> task = CoprocessorTask::Main(deps_);
    if (!task->Reserve(query_.data->size())) return SendPage(task);
    task->Start(head_.context(), context_, ranges_, query_, view_,
                [self = shared_from_this(), task] { self->SendPage(task); });
  }

  void SendPage(const std::shared_ptr<CoprocessorTask>& task) {
    coprocessor::Response response;
    task->Fill(&response);
    const bool has_rows =
        !response.has_region_error() && !response.has_locked() && response.other_error().empty();
    if (has_rows && !response.has_range()) {
      response.mutable_range()->set_start(ranges_.begin()->start());
      response.mutable_range()->set_end(ranges_.rbegin()->end());
    }
    const bool has_more =
        Advance(task->result(), response.exec_details_v2().scan_detail_v2().processed_versions());
    {
      MutexLock lock(mutex_);
      unsent_ = task;
      awaits_drain_ = has_more;
    }
    Send(response, /*is_last=*/!has_more);
  }

  void Send(coprocessor::Response& response, bool is_last) {
    RequestExit(deps_.txn.regions(), head_.context(), /*is_read=*/true).Apply(&response);
    sender_->Send(response);
    if (is_last) sender_->Finish(Status());
  }

  // Moves on past a page that has read `keys` keys, and returns whether there is another.
  bool Advance(const cop::Response& result, std::uint64_t keys) {
    if (!result.page) return false;
    if (query_.page_keys > 0) {
      if (keys >= query_.page_keys) return false;
      query_.page_keys -= keys;
    }
    query_.dag.rows_sent += result.rows;
    KeepWithin(result.rest, &ranges_);
    return !ranges_.empty();
  }

  // Only one page is in progress at a time, so the fields above `mutex_` need no lock.
  CoprocessorDeps deps_;
  SeededRandom seeds_;
  coprocessor::Request head_;  // The request's context and first range, which identify its tenant.
  RequestContext context_;     // That of the current page.
  const std::size_t request_bytes_;
  const mvcc::View view_;
  const std::shared_ptr<transport::StreamSender> sender_;
  const std::shared_ptr<const transport::Caller> caller_ = sender_->caller();
  cop::Request query_;
  CoprocessorTask::ProtoRanges ranges_;  // The keys that no page has covered yet.

  Mutex mutex_;
  // The task whose page is being sent. Its memory also covers the copy of the request.
  std::shared_ptr<CoprocessorTask> unsent_ GUARDED_BY(mutex_);
  bool awaits_drain_ GUARDED_BY(mutex_) = false;
};

// The handler of one CoprocessorStream stream. It validates the request and starts a PagePump. Once
// the stream is closed, nothing reports a drain, so the pump stops.
class CoprocessorStream final : public SingleRequestStream<coprocessor::Request> {
 public:
  CoprocessorStream(CoprocessorDeps deps, std::shared_ptr<transport::StreamSender> sender)
      : deps_(std::move(deps)), sender_(std::move(sender)) {}

  void OnRequest(const coprocessor::Request& request) override {
    if (Status status = CheckCluster(request.context(), deps_.config.cluster); !status.ok()) {
      return sender_->Finish(std::move(status));
    }
    Result<mvcc::View> view = ViewOfQuery(deps_.config, request);
    if (!view.ok()) return Reject(std::string(view.status().message()));
    if (request.tp() != cop::Request::kDag || request.tasks_size() > 0) {
      return Reject("CoprocessorStream takes only a DAG request without batched tasks");
    }
    pump_ = std::make_shared<PagePump>(deps_, request, std::move(view).value(), sender_);
    pump_->RequestPage();
  }

  // Nothing is sent before `pump_` has its final value, so this cannot race with OnRequest().
  void OnDrained() override {
    if (pump_ != nullptr) pump_->OnDrained();
  }

 private:
  void Reject(std::string why) {
    coprocessor::Response response;
    response.set_other_error(std::move(why));
    sender_->Send(response);
    sender_->Finish(Status());
  }
  void RejectRequestCount() override {
    sender_->Finish(Status(Code::kInvalidArgument, "CoprocessorStream takes exactly one request"));
  }

  const CoprocessorDeps deps_;
  const std::shared_ptr<transport::StreamSender> sender_;
  std::shared_ptr<PagePump> pump_;
};

}  // namespace

std::unique_ptr<transport::StreamHandler> NewCoprocessorStream(
    CoprocessorDeps deps, std::shared_ptr<transport::StreamSender> sender) {
  return std::make_unique<CoprocessorStream>(std::move(deps), std::move(sender));
}

}  // namespace rutile::rpc
