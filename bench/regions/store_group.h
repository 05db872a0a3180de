#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/random.h"
#include "engine/kv_engine.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "env/posix/thread_executor.h"
#include "kv/kv_state_machine.h"
#include "store/store.h"

namespace rutile::bench {

// Delivers messages between the stores of one process, each on the receiver's executor.
// Thread-safe.
class LocalNet {
 public:
  void Connect(StoreId store, Executor& executor, Transport::Receiver receiver);
  void Disconnect(StoreId store);
  void Send(StoreId from, StoreId to, std::string message);

 private:
  struct Endpoint {
    Executor* executor = nullptr;
    std::shared_ptr<Transport::Receiver> receiver = {};
  };
  std::mutex mutex_;
  std::map<StoreId, Endpoint> endpoints_;
};

// A set of stores in one process, for measuring the cost of many regions in the store layer.
//
// Each store has its own RocksDB, WAL and threads, as in a server, but there is no placement,
// client or network. Every region has a voter on every store. Regions are numbered from 0 in this
// interface.
//
// Errors throw std::runtime_error on the caller's thread. A disk failure ends the process.
class StoreGroup {
 public:
  struct Options {
    std::string directory = {};
    std::size_t stores = 3;
    std::uint64_t regions = 1;
    std::size_t log_streams = 1;
    bool hibernate_regions = false;
  };

  // Opens the stores in the directory, creating the regions if it is empty.
  explicit StoreGroup(const Options& options);
  ~StoreGroup();
  StoreGroup(const StoreGroup&) = delete;
  StoreGroup& operator=(const StoreGroup&) = delete;

  void Start();
  // Returns the number of regions that have a leader.
  std::uint64_t CountLeaders();
  void AwaitLeaders();
  // Returns the store that considers itself the region's leader, or null if there is none.
  store::Store* LeaderOf(std::uint64_t region);

  std::uint64_t regions() const { return options_.regions; }
  static RegionId IdOf(std::uint64_t region);
  // Returns the region's start key.
  static std::string KeyOf(std::uint64_t region);
  // Returns the total number of WAL batches, and thus syncs, of all stores.
  std::uint64_t batches() const { return batches_.load(std::memory_order_relaxed); }

 private:
  class Process;

  std::vector<store::Region> InitialRegions() const;

  const Options options_;
  const posix::PosixClock clock_;
  std::atomic<std::uint64_t> batches_ = 0;
  LocalNet net_;
  std::vector<std::unique_ptr<Process>> processes_;
};

}  // namespace rutile::bench
