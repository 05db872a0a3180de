#include "server/server_threads.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>

#include "env/posix/thread_priority.h"

namespace rutile::server {
namespace {

constexpr int kBackgroundNice = 5;
// Queries may use all CPUs, but give way to the threads that serve short requests.
constexpr int kQueryNice = 2;
constexpr std::size_t kMaxQueryThreads = 16;
constexpr std::size_t kMaxClientLoops = 8;
constexpr std::size_t kCpusPerClientLoop = 4;
constexpr std::size_t kMaxRegionLoops = 4;
constexpr std::size_t kCpusPerRegionLoop = 8;

std::string ThreadName(const std::string& pool, std::size_t index) {
  return index == 0 ? pool : fmt::format("{}-{}", pool, index);
}

std::vector<std::unique_ptr<posix::EventLoop>> NewLoops(const std::string& pool, std::size_t wanted,
                                                        std::size_t limit) {
  std::vector<std::unique_ptr<posix::EventLoop>> loops;
  for (std::size_t i = 0; i < std::clamp<std::size_t>(wanted, 1, limit); ++i) {
    loops.push_back(std::make_unique<posix::EventLoop>(ThreadName(pool, i)));
  }
  return loops;
}

template <class As, class Owned>
std::vector<As*> PointersTo(const std::vector<std::unique_ptr<Owned>>& all) {
  std::vector<As*> pointers;
  pointers.reserve(all.size());
  for (const auto& one : all) pointers.push_back(one.get());
  return pointers;
}

}  // namespace

ServerThreads::ServerThreads(std::size_t cpus)
    : client_loops_(NewLoops("client", cpus / kCpusPerClientLoop, kMaxClientLoops)),
      region_loops_(NewLoops("region", cpus / kCpusPerRegionLoop, kMaxRegionLoops)),
      background_("background", kBackgroundNice),
      diagnostics_("diagnostics", kQueryNice) {
  for (std::size_t i = 0; i < std::clamp<std::size_t>(cpus, 1, kMaxQueryThreads); ++i) {
    queries_.push_back(
        std::make_unique<posix::ThreadExecutor>(fmt::format("query-{}", i), kQueryNice));
  }
  bulk_loop_.Post([] { posix::RunInBackground(kBackgroundNice); });
}

store::Store::Executors ServerThreads::StartForStore(std::size_t log_streams) {
  log_.clear();
  for (std::size_t i = 0; i < log_streams; ++i) {
    log_.push_back(std::make_unique<posix::ThreadExecutor>(ThreadName("log", i)));
  }
  return {.regions = PointersTo<Executor>(region_loops_),
          .apply = {&apply_},
          .log = PointersTo<Executor>(log_),
          .background = &background_,
          .reads = &reads_,
          .queries = PointersTo<Executor>(queries_),
          .control = &control_,
          .disk = &disk_};
}

void ServerThreads::Shutdown() {
  operations_.Shutdown();
  diagnostics_.Shutdown();
  for (const auto& executor : log_) executor->Shutdown();
  apply_.Shutdown();
  background_.Shutdown();
  control_.Shutdown();
  disk_.Shutdown();
  reads_.Shutdown();
  for (const auto& executor : queries_) executor->Shutdown();
  for (const auto& loop : region_loops_) loop->Shutdown();
  bulk_loop_.Shutdown();
  for (const auto& loop : client_loops_) loop->Shutdown();
}

std::vector<posix::EventLoop*> ServerThreads::client_loops() const {
  return PointersTo<posix::EventLoop>(client_loops_);
}

}  // namespace rutile::server
