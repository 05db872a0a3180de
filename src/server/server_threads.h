#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "env/env.h"
#include "env/posix/event_loop.h"
#include "env/posix/thread_executor.h"
#include "env/posix/thread_pool.h"
#include "server/sizing.h"
#include "store/store_deps.h"

namespace rutile::server {

// The threads of one server. ARCHITECTURE.md says what runs on each and what it may block on.
//
// The threads start with the object and stop in Shutdown(). The executors stay valid until the
// object is destroyed, so it is safe to post to them after Shutdown().
//
// The accessors are thread-safe. The other methods belong to the thread that starts and
// stops the server.
class ServerThreads {
 public:
  explicit ServerThreads(const ThreadCounts& counts);
  ~ServerThreads() { Shutdown(); }
  // Returns about how many threads a node has, including those of its engine and its ports.
  static std::size_t EstimateTotal(const ThreadCounts& counts);

  // Starts one thread for each log stream, in place of those of an earlier call, and returns all
  // the executors that a store needs.
  store::StoreExecutors StartForStore(std::size_t log_streams);
  void Shutdown();

  std::vector<posix::EventLoop*> client_loops() const;
  // The first client loop also carries the calls that the node itself makes.
  posix::EventLoop& client_loop() { return *client_loops_.front(); }
  // Each of these also carries its regions' streams to other nodes.
  std::vector<posix::EventLoop*> region_loops() const;
  // Returns the read pool if it can take work from a client loop at once, or else null.
  TaskPool* IdlePool();
  posix::EventLoop& bulk_loop() { return bulk_loop_; }
  Executor& background() { return *background_.front(); }
  // Tasks on the control thread must never use the engine or a file.
  Executor& control() { return control_; }
  // The first import thread runs ingestions, and the others write SSTs.
  std::vector<Executor*> imports() const;
  // These threads read and write the files of BR's backups.
  std::vector<Executor*> br() const;
  Executor& br_log() { return br_log_; }
  // Runs the change feeds.
  Executor& feeds() { return feeds_; }
  // Applies changed settings, certificates and keys.
  posix::ThreadExecutor& operations() { return operations_; }
  // Collects statistics and diagnostics for other nodes and for TiDB.
  Executor& diagnostics() { return diagnostics_; }

 private:
  using Loops = std::vector<std::unique_ptr<posix::EventLoop>>;
  using Threads = std::vector<std::unique_ptr<posix::ThreadExecutor>>;

  const Loops client_loops_;
  const Loops region_loops_;
  posix::EventLoop bulk_loop_{"bulk"};
  Threads log_;
  const Threads apply_;
  posix::ThreadExecutor system_apply_{"system-apply"};
  // These threads have normal priority, because all apply threads wait for one that is preempted in
  // RocksDB's write queue.
  const Threads blocking_;
  // The first thread is the background executor, and the others are the maintenance executors.
  const Threads background_;
  posix::ThreadExecutor cold_reads_{"cold-reads"};
  posix::EventLoop control_{"control", {.is_serving = true}};
  posix::ThreadExecutor disk_{"disk"};
  const std::size_t read_cpus_;
  posix::ThreadPool reads_;
  posix::ThreadPool low_priority_;
  const Threads imports_;
  const Threads br_;
  posix::ThreadExecutor br_log_{"br-log"};
  posix::ThreadExecutor feeds_{"feeds"};
  posix::ThreadExecutor operations_{"operator"};
  posix::ThreadExecutor diagnostics_;
};

}  // namespace rutile::server
