#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "engine/forwarding_engine.h"

namespace rutile::sim {

// Wraps an engine and passes each write to a callback before performing it. Another callback
// may repair the damage that a get has met, and the get is then repeated.
class ObservedEngine final : public engine::ForwardingEngine {
 public:
  using OnWrite = std::function<void(const engine::WriteBatch&)>;
  using OnDamage = std::function<void(engine::ColumnFamily, std::string_view key)>;
  ObservedEngine(std::unique_ptr<engine::KvEngine> engine, OnWrite on_write, OnDamage on_damage)
      : ForwardingEngine(std::move(engine)),
        on_write_(std::move(on_write)),
        on_damage_(std::move(on_damage)) {}

  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) const override {
    Result<std::optional<std::string>> found = ForwardingEngine::Get(family, key);
    if (found.status().code() != Code::kCorruption) return found;
    on_damage_(family, key);
    return ForwardingEngine::Get(family, key);
  }

  Status Write(const engine::WriteBatch& batch) override {
    on_write_(batch);
    return ForwardingEngine::Write(batch);
  }
  Status DeleteRanges(const engine::WriteBatch& batch) override {
    on_write_(batch);
    return ForwardingEngine::DeleteRanges(batch);
  }
  Status DeleteAroundDamage(const engine::WriteBatch& batch) override {
    on_write_(batch);
    return ForwardingEngine::DeleteAroundDamage(batch);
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
  const OnDamage on_damage_;
};

}  // namespace rutile::sim
