#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "engine/forwarding_engine.h"

namespace rutile::sim {

// Wraps an engine that has no flushes and compactions to wait for, and reports a given backlog.
class BackloggedEngine final : public engine::ForwardingEngine {
 public:
  // `headroom` outlives the engine, and may change at any time.
  BackloggedEngine(std::unique_ptr<engine::KvEngine> engine,
                   const std::optional<std::uint64_t>& headroom)
      : ForwardingEngine(std::move(engine)), headroom_(headroom) {}

  bool IsCompactionBehind() const override { return headroom_.has_value(); }
  std::optional<std::uint64_t> WriteHeadroom() const override { return headroom_; }

 private:
  const std::optional<std::uint64_t>& headroom_;
};

}  // namespace rutile::sim
