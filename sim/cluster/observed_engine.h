#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "engine/forwarding_engine.h"

namespace rutile::sim {

// Wraps an engine and passes each write to a callback before performing it.
class ObservedEngine final : public engine::ForwardingEngine {
 public:
  using OnWrite = std::function<void(const engine::WriteBatch&)>;
  ObservedEngine(std::unique_ptr<engine::KvEngine> engine, OnWrite on_write)
      : ForwardingEngine(std::move(engine)), on_write_(std::move(on_write)) {}

  Status Write(const engine::WriteBatch& batch) override {
    on_write_(batch);
    return ForwardingEngine::Write(batch);
  }
  Status DeleteRanges(const engine::WriteBatch& batch) override {
    on_write_(batch);
    return ForwardingEngine::DeleteRanges(batch);
  }
  Status Discard(engine::ColumnFamily family, const std::string& begin,
                 const std::string& end) override {
    engine::WriteBatch batch;
    batch.DeleteRange(family, begin, end);
    on_write_(batch);
    return ForwardingEngine::Discard(family, begin, end);
  }

 private:
  const OnWrite on_write_;
};

}  // namespace rutile::sim
