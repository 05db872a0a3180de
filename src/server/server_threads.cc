#include "server/server_threads.h"

#include <fmt/core.h>

#include <string>

#include "env/posix/memory_limit.h"
#include "env/posix/thread_priority.h"

namespace rutile::server {
namespace {

constexpr int kBackgroundNice = 5;
// Cached requests and commits get a CPU before the reads that take long anyway.
constexpr int kReadNice = 1;
constexpr int kLowPriorityNice = 11;
constexpr int kDiagnosticsNice = 2;
// A disk that takes 1 ms for each read delivers 64,000 reads a second at this queue depth.
constexpr std::size_t kDiskWaits = 64;
// With fewer CPUs, a client's four connections have enough threads.
constexpr std::size_t kMinCpusToShareCommands = 8;
// A round of a client loop may read for a millisecond, so no other thread runs its tasks.
constexpr posix::EventLoop::Options kClientLoop = {.batches_handoffs = true, .is_serving = true};
constexpr posix::EventLoop::Options kRegionLoop = {
    .batches_handoffs = true, .runs_inline = true, .is_serving = true};

// Under `ulimit`, fewer stacks may fit. The low-priority pool gets a quarter as many threads.
std::size_t DiskWaitsFor(const ThreadCounts& counts) {
  const std::size_t others = ServerThreads::EstimateTotal(counts);
  std::size_t waits = kDiskWaits;
  while (waits > 0 && !posix::CheckStacksFit(others + waits + waits / 4).ok()) --waits;
  return waits;
}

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
      apply_(NewPool<posix::ThreadExecutor>("apply", counts.apply)),
      blocking_(NewPool<posix::ThreadExecutor>("blocking", counts.blocking)),
      background_(
          NewPool<posix::ThreadExecutor>("background", 1 + counts.blocking, kBackgroundNice)),
      read_cpus_(counts.reads),
      reads_("reads", {.cpus = counts.reads, .disk_waits = DiskWaitsFor(counts), .nice = kReadNice},
             control_),
      low_priority_(
          "low-reads",
          {.cpus = counts.reads, .disk_waits = DiskWaitsFor(counts) / 4, .nice = kLowPriorityNice},
          control_),
      imports_(NewPool<posix::ThreadExecutor>("import", 1 + counts.blocking)),
      br_(NewPool<posix::ThreadExecutor>("br", 2 + counts.blocking, kBackgroundNice)),
      diagnostics_("diagnostics", kDiagnosticsNice) {
  bulk_loop_.Post([] { posix::RunInBackground(kBackgroundNice); });
  for (const auto& thread : imports_) thread->Post([] { posix::RunInBackground(kBackgroundNice); });
}

std::size_t ServerThreads::EstimateTotal(const ThreadCounts& counts) {
  constexpr std::size_t kFixedThreads = 32;
  // The engine has about as many background jobs as there are client threads.
  return kFixedThreads + 2 * counts.client + counts.region + counts.apply + 4 * counts.blocking +
         2 * counts.reads;
}

store::StoreExecutors ServerThreads::StartForStore(std::size_t log_streams) {
  log_ = NewPool<posix::ThreadExecutor>("log", log_streams);
  const std::vector<Executor*> background = PointersTo<Executor>(background_);
  return {.regions = PointersTo<Executor>(region_loops_),
          .apply = PointersTo<Executor>(apply_),
          .blocking = PointersTo<Executor>(blocking_),
          .maintenance = {std::next(background.begin()), background.end()},
          .log = PointersTo<Executor>(log_),
          .background = background.front(),
          .cold_reads = &cold_reads_,
          .reads = &reads_,
          .control = &control_,
          .disk = &disk_,
          .system_apply = &system_apply_,
          .low_priority = &low_priority_,
          .cpus = read_cpus_};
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
  for (const auto& executor : background_) executor->Shutdown();
  cold_reads_.Shutdown();
  control_.Shutdown();
  disk_.Shutdown();
  reads_.Shutdown();
  low_priority_.Shutdown();
  for (const auto& loop : region_loops_) loop->Shutdown();
  bulk_loop_.Shutdown();
  for (const auto& loop : client_loops_) loop->Shutdown();
}

TaskPool* ServerThreads::IdlePool() {
  return read_cpus_ >= kMinCpusToShareCommands && reads_.load() < read_cpus_ / 2 ? &reads_
                                                                                 : nullptr;
}

std::vector<posix::EventLoop*> ServerThreads::region_loops() const {
  return PointersTo<posix::EventLoop>(region_loops_);
}

std::vector<Executor*> ServerThreads::imports() const { return PointersTo<Executor>(imports_); }

std::vector<Executor*> ServerThreads::br() const { return PointersTo<Executor>(br_); }

std::vector<posix::EventLoop*> ServerThreads::client_loops() const {
  return PointersTo<posix::EventLoop>(client_loops_);
}

}  // namespace rutile::server
