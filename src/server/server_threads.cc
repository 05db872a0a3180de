#include "server/server_threads.h"

#include <fmt/core.h>

#include <string>

#include "env/posix/thread_priority.h"

namespace rutile::server {
namespace {

constexpr int kBackgroundNice = 5;
constexpr int kLowPriorityNice = 10;
constexpr int kDiagnosticsNice = 2;
// Client loops may block on engine reads, so no other thread runs their tasks.
constexpr posix::EventLoop::Options kClientLoop = {.batches_handoffs = true};
constexpr posix::EventLoop::Options kRegionLoop = {.batches_handoffs = true, .runs_inline = true};

std::string ThreadName(const std::string& pool, std::size_t index) {
  return index == 0 ? pool : fmt::format("{}-{}", pool, index);
}

template <class Thread, class... Options>
std::vector<std::unique_ptr<Thread>> NewPool(const std::string& pool, std::size_t size,
                                             const Options&... options) {
  std::vector<std::unique_ptr<Thread>> threads;
  threads.reserve(size);
  for (std::size_t i = 0; i < size; ++i) {
    threads.push_back(std::make_unique<Thread>(ThreadName(pool, i), options...));
  }
  return threads;
}

template <class As, class Owned>
std::vector<As*> PointersTo(const std::vector<std::unique_ptr<Owned>>& all) {
  std::vector<As*> pointers;
  pointers.reserve(all.size());
  for (const auto& one : all) pointers.push_back(one.get());
  return pointers;
}

}  // namespace

ServerThreads::ServerThreads(const ThreadCounts& counts)
    : client_loops_(NewPool<posix::EventLoop>("client", counts.client, kClientLoop)),
      region_loops_(NewPool<posix::EventLoop>("region", counts.region, kRegionLoop)),
      peer_loop_(counts.has_peer_thread ? std::make_unique<posix::EventLoop>("peer") : nullptr),
      apply_(NewPool<posix::ThreadExecutor>("apply", counts.apply)),
      blocking_(NewPool<posix::ThreadExecutor>("blocking", counts.blocking)),
      background_("background", kBackgroundNice),
      queries_(NewPool<posix::ThreadExecutor>("query", counts.query)),
      low_priority_(NewPool<posix::ThreadExecutor>("low-reads", counts.query)),
      imports_(NewPool<posix::ThreadExecutor>("import", 1 + counts.blocking)),
      br_(NewPool<posix::ThreadExecutor>("br", 2 + counts.blocking, kBackgroundNice)),
      diagnostics_("diagnostics", kDiagnosticsNice) {
  bulk_loop_.Post([] { posix::RunInBackground(kBackgroundNice); });
  for (const auto& thread : imports_) thread->Post([] { posix::RunInBackground(kBackgroundNice); });
  for (const auto& thread : low_priority_)
    thread->Post([] { posix::RunInBackground(kLowPriorityNice); });
}

std::size_t ServerThreads::EstimateTotal(const ThreadCounts& counts) {
  constexpr std::size_t kFixedThreads = 32;
  // The engine has about as many background jobs as there are client threads.
  return kFixedThreads + 2 * counts.client + counts.region + counts.apply + 3 * counts.blocking +
         2 * counts.query;
}

store::StoreExecutors ServerThreads::StartForStore(std::size_t log_streams) {
  log_ = NewPool<posix::ThreadExecutor>("log", log_streams);
  return {.regions = PointersTo<Executor>(region_loops_),
          .apply = PointersTo<Executor>(apply_),
          .blocking = PointersTo<Executor>(blocking_),
          .log = PointersTo<Executor>(log_),
          .background = &background_,
          .cold_reads = &cold_reads_,
          .reads = &reads_,
          .queries = PointersTo<Executor>(queries_),
          .control = &control_,
          .disk = &disk_,
          .system_apply = &system_apply_,
          .low_priority = PointersTo<Executor>(low_priority_)};
}

void ServerThreads::Shutdown() {
  operations_.Shutdown();
  diagnostics_.Shutdown();
  feeds_.Shutdown();
  br_log_.Shutdown();
  for (const auto& executor : br_) executor->Shutdown();
  for (const auto& executor : imports_) executor->Shutdown();
  for (const auto& executor : log_) executor->Shutdown();
  for (const auto& executor : apply_) executor->Shutdown();
  system_apply_.Shutdown();
  for (const auto& executor : blocking_) executor->Shutdown();
  background_.Shutdown();
  cold_reads_.Shutdown();
  control_.Shutdown();
  disk_.Shutdown();
  reads_.Shutdown();
  for (const auto& executor : queries_) executor->Shutdown();
  for (const auto& executor : low_priority_) executor->Shutdown();
  for (const auto& loop : region_loops_) loop->Shutdown();
  if (peer_loop_ != nullptr) peer_loop_->Shutdown();
  bulk_loop_.Shutdown();
  for (const auto& loop : client_loops_) loop->Shutdown();
}

std::vector<Executor*> ServerThreads::imports() const { return PointersTo<Executor>(imports_); }

std::vector<Executor*> ServerThreads::br() const { return PointersTo<Executor>(br_); }

std::vector<posix::EventLoop*> ServerThreads::client_loops() const {
  return PointersTo<posix::EventLoop>(client_loops_);
}

}  // namespace rutile::server
