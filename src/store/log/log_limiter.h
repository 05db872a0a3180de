#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "wal/log_streams.h"

namespace rutile::store {

// Keeps a store's Raft logs within the limits of wal::Options, whatever their peers still lack.
//
// It checks the limits each time that a small part of them has been written, so the overshoot does
// not depend on the write rate. The replicas with excess entries are asked to release them. If that
// does not help, the entries are not in the engine's files yet, so the engine is flushed first.
//
// It runs on `Deps::executor` unless a method says otherwise.
class LogLimiter {
 public:
  // The references outlive the executor's tasks.
  struct Deps {
    const wal::LogStreams& logs;
    engine::KvEngine& engine;
    Executor& executor;  // May block on the engine.
    // Asks the region's replica, if any, to compact its log up to the index.
    std::function<void(RegionId, Index)> release;
    std::function<void(const Status&)> on_failure;
  };

  explicit LogLimiter(Deps deps);

  // Lets OnWritten() post checks, which would outlive a store that fails to open. Any thread.
  void Start() { is_check_posted_ = false; }

  // Records a write to the log. Called on any thread.
  void OnWritten(std::size_t bytes);

  // Call it periodically too, because an idle log may have exceeded a limit at the last check.
  void Check();

 private:
  // Returns whether any region had excess entries.
  bool ReleaseExcess() const;
  void FlushIfStillExceeded();

  const Deps deps_;
  const std::uint64_t bytes_per_check_;
  std::atomic<std::uint64_t> unchecked_bytes_ = 0;
  std::atomic<bool> is_check_posted_ = true;  // It is also set until Start().
  bool is_flush_scheduled_ = false;
};

}  // namespace rutile::store
