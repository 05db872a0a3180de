#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "engine/forwarding_engine.h"
#include "env/env.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"

namespace rutile::sim {

// Wraps a node's control executor and reports each task that could block on a real machine: one
// that changes the disk, spends simulated time, or uses an engine that GuardedEngine wraps.
class ControlGuard final : public Executor {
 public:
  // `report` receives a description of what the task did, such as "calls the engine's Flush".
  ControlGuard(Executor& executor, const World& world, const SimFileSystem& disk,
               std::function<void(const std::string&)> report)
      : executor_(executor), world_(world), disk_(disk), report_(std::move(report)) {}

  void Post(Task task) override { executor_.Post(Guarded(std::move(task))); }
  void PostAfter(Duration delay, Task task) override {
    executor_.PostAfter(delay, Guarded(std::move(task)));
  }

  void OnEngineCall(std::string_view method) const {
    if (running_ == this) report_("calls the engine's " + std::string(method));
  }

 private:
  Task Guarded(Task task) {
    return [this, task = std::move(task)]() mutable {
      const Duration began = world_.Now();
      const std::uint64_t changes = disk_.changes();
      const ControlGuard* const outer = std::exchange(running_, this);
      task();
      running_ = outer;
      if (world_.Now() != began || disk_.changes() != changes) report_("uses the disk");
    };
  }

  Executor& executor_;
  const World& world_;
  const SimFileSystem& disk_;
  const std::function<void(const std::string&)> report_;
  // The guard whose task runs on this thread. RocksDB's threads call the engine meanwhile, from the
  // compaction filter.
  static inline thread_local const ControlGuard* running_ = nullptr;
};

// Notifies a ControlGuard of the engine calls in which RocksDB can wait for the disk or for its
// mutex.
class GuardedEngine final : public engine::ForwardingEngine {
 public:
  GuardedEngine(std::unique_ptr<engine::KvEngine> engine, const ControlGuard& guard)
      : ForwardingEngine(std::move(engine)), guard_(guard) {}

  Status Write(const engine::WriteBatch& batch) override {
    guard_.OnEngineCall("Write");
    return ForwardingEngine::Write(batch);
  }
  std::unique_ptr<const engine::Snapshot> GetSnapshot() const override {
    guard_.OnEngineCall("GetSnapshot");
    return ForwardingEngine::GetSnapshot();
  }
  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) const override {
    guard_.OnEngineCall("Get");
    return ForwardingEngine::Get(family, key);
  }
  Status Flush() override {
    guard_.OnEngineCall("Flush");
    return ForwardingEngine::Flush();
  }
  void StartFlush() override {
    guard_.OnEngineCall("StartFlush");
    ForwardingEngine::StartFlush();
  }
  std::uint64_t ApproximateBytes(engine::ColumnFamily family,
                                 const engine::Bounds& bounds) const override {
    guard_.OnEngineCall("ApproximateBytes");
    return ForwardingEngine::ApproximateBytes(family, bounds);
  }
  std::vector<std::pair<std::string, std::uint64_t>> Statistics() const override {
    guard_.OnEngineCall("Statistics");
    return ForwardingEngine::Statistics();
  }

 private:
  const ControlGuard& guard_;
};

}  // namespace rutile::sim
