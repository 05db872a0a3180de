#include "api/tikv/coprocessor_calls.h"

#include <atomic>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/common/request_exit.h"
#include "api/tikv/coprocessor_task.h"
#include "base/random.h"

namespace rutile::rpc {
namespace {

// Runs the tasks of one request, one for each region, and calls `done` when all have finished. One
// thread starts the tasks, and they may finish on any thread.
class MultiRegionQuery : public std::enable_shared_from_this<MultiRegionQuery> {
 public:
  MultiRegionQuery(const store::RegionAccess& store, store::RequestContext context, int regions,
                   UniqueFunction<void()> done)
      : store_(store), context_(std::move(context)), tasks_left_(regions), done_(std::move(done)) {}

  template <class Response>
  void StartTask(const std::shared_ptr<CoprocessorTask>& task, const kvrpcpb::Context& route,
                 const CoprocessorTask::ProtoRanges& ranges, cop::Request query,
                 const mvcc::View& view, Response* response) {
    tasks_.push_back(task);
    // Each task has a route of its own.
    const RequestExit exit(store_, route, /*is_read=*/true);
    task->Start(route, context_, ranges, std::move(query), view,
                [self = shared_from_this(), task, exit, response] {
                  task->Fill(response);
                  exit.Apply(response);
                  if (--self->tasks_left_ == 0) self->done_();
                });
  }

 private:
  const store::RegionAccess& store_;
  const store::RequestContext context_;
  // A finished task keeps its memory until the whole response is handed over.
  std::vector<std::shared_ptr<CoprocessorTask>> tasks_;
  std::atomic<int> tasks_left_;
  UniqueFunction<void()> done_;
};

void StartBatchedTasks(CoprocessorDeps deps, const coprocessor::Request& request,
                       cop::Request query, const mvcc::View& view, MultiRegionQuery& regions,
                       coprocessor::Response* response) {
  // The response to a batched task has no range, so it cannot be a page.
  query.page_rows = query.page_bytes = query.page_keys = 0;
  const std::shared_ptr<MemoryQuota> quota = CoprocessorTask::NewBatchQuota(deps);
  SeededRandom seeds(~deps.seed);
  kvrpcpb::Context context = request.context();
  context.clear_term();
  for (const coprocessor::StoreBatchTask& task : request.tasks()) {
    context.set_region_id(task.region_id());
    *context.mutable_region_epoch() = task.region_epoch();
    *context.mutable_peer() = task.peer();
    coprocessor::StoreBatchTaskResponse* task_response = response->add_batch_responses();
    task_response->set_task_id(task.task_id());
    deps.seed = seeds.Next();
    regions.StartTask(CoprocessorTask::Batched(deps, quota), context, task.ranges(), query, view,
                      task_response);
  }
}

}  // namespace

void HandleCoprocessorRequest(const CoprocessorDeps& deps, const store::RequestContext& context,
                              const coprocessor::Request& request, coprocessor::Response* response,
                              UniqueFunction<void()> done) {
  const Result<mvcc::View> view = ViewOfQuery(deps.config, request);
  if (!view.ok()) {
    response->set_other_error(std::string(view.status().message()));
    return done();
  }
  const std::shared_ptr<CoprocessorTask> main_task = CoprocessorTask::Main(deps);
  // This covers a batched task that gets no memory of its own, and its response.
  constexpr std::size_t kRejectedTaskBytes = 2048;
  if (!main_task->Reserve(request.data().size() +
                          static_cast<std::size_t>(request.tasks_size()) * kRejectedTaskBytes)) {
    main_task->Fill(response);
    return done();
  }
  const auto regions = std::make_shared<MultiRegionQuery>(
      deps.txn.regions(), context, 1 + request.tasks_size(), std::move(done));
  cop::Request query = QueryOf(request);
  if (request.tasks_size() > 0) {
    StartBatchedTasks(deps, request, query, view.value(), *regions, response);
  }
  // The client's cache holds only the result of the main task.
  if (query.type == cop::Request::kDag) {
    query.is_cache_enabled = request.is_cache_enabled();
    main_task->UseClientCache(request.is_cache_enabled() ? request.cache_if_match_version() : 0);
  }
  regions->StartTask(main_task, request.context(), request.ranges(), std::move(query), view.value(),
                     response);
}

}  // namespace rutile::rpc
