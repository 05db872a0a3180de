#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "engine/forwarding_engine.h"

namespace rutile::store::testing {

// An engine wrapper that records the batches written to it and can inject write failures. Not
// thread-safe.
class WatchedEngine final : public engine::ForwardingEngine {
 public:
  explicit WatchedEngine(std::unique_ptr<engine::KvEngine> engine)
      : ForwardingEngine(std::move(engine)) {}

  // Returns the batches in the order in which they were written.
  const std::vector<engine::WriteBatch>& batches() const { return batches_; }
  std::uint64_t flushes() const { return flushes_; }
  // Lets the next `writes` writes succeed, and fails all later ones.
  void FailAfter(std::uint64_t writes) { writes_left_ = writes; }

  Status Write(const engine::WriteBatch& batch) override {
    if (writes_left_ && *writes_left_ == 0) return Status(Code::kIoError, "the engine is broken");
    if (writes_left_) --*writes_left_;
    batches_.push_back(batch);
    return ForwardingEngine::Write(batch);
  }
  Status Flush() override {
    ++flushes_;
    return ForwardingEngine::Flush();
  }

 private:
  std::vector<engine::WriteBatch> batches_;
  std::uint64_t flushes_ = 0;
  std::optional<std::uint64_t> writes_left_;
};

}  // namespace rutile::store::testing
