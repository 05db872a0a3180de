#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "base/time.h"
#include "engine/rocks/block_cache.h"
#include "engine/rocks/rocks_engine.h"
#include "server/server_options.h"
#include "server/storage/data_directory.h"

namespace rutile::server {

// Provides what the engine and the Raft log of a node need from its process: their options, the
// block cache, and the policy for a full disk. The node opens and owns both, so this object must
// outlive it.
//
// A running node waits for space, and a write that fails for lack of it ends the process. While the
// node starts or stops it does neither: the start is retried and the stop continues.
//
// Thread-safe.
class Storage {
 public:
  using FailureHandler = std::function<void(const Status&)>;

  // `directory` and `logger` outlive the object.
  Storage(DataDirectory& directory, std::uint64_t block_cache_bytes, Logger& logger)
      : directory_(directory), logger_(logger), block_cache_(block_cache_bytes) {}

  // The result points into this object. REQUIRES: the directory's encryption is open.
  engine::RocksOptions EngineOptions(const ServerOptions& options, std::size_t max_open_files);
  // Calls `open_node` until it no longer fails for lack of space, so that a node that exited
  // because
  // of a full disk recovers automatically. Between attempts it removes the files that a stopped
  // node does not need. `pause` is as in Server::Process.
  Status Open(const ServerOptions& options, const std::function<bool(Duration)>& pause,
              const std::function<Status()>& open_node);
  // Returns a handler that passes the failures which must end the process to `on_fatal`.
  FailureHandler FilterFailures(FailureHandler on_fatal) const;

  void SetRunning(bool is_running) { is_starting_or_stopping_ = !is_running; }
  void ResizeBlockCache(std::uint64_t bytes) { block_cache_.Resize(bytes); }

 private:
  DataDirectory& directory_;
  Logger& logger_;
  engine::BlockCache block_cache_;
  std::atomic<bool> is_starting_or_stopping_ = true;  // The engine reads it, too.
};

}  // namespace rutile::server
