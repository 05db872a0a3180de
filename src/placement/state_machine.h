#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/status.h"
#include "placement/command.h"
#include "placement/state.h"
#include "store/apply/state_machine.h"

namespace rutile::placement {

// Applies the placement group's commands to the State and to its records in the engine.
//
// Each command is applied to a copy of the state, which then replaces the current one, so readers
// hold immutable snapshots and never wait for apply.
//
// Apply() and Load() run on the apply executor. View() is thread-safe.
class StateMachine final : public store::StateMachine {
 public:
  Result<store::WriteOutcome> Apply(LogId id, std::string_view command,
                                    store::ApplyBatch& batch) override;
  std::vector<store::DataRange> Ranges(const store::Region& region) const override;
  Status Load(engine::KvEngine& engine) override;

  // Calls `listener` whenever View() starts to show a new etcd revision. It must not block.
  // REQUIRES: this is called once, before the first command is applied.
  void SetEtcdListener(std::function<void()> listener) { etcd_listener_ = std::move(listener); }
  // Returns an immutable snapshot of the state after the last applied command.
  std::shared_ptr<const State> View() const;

 private:
  void Publish(std::shared_ptr<const State> state);

  std::function<void()> etcd_listener_ = [] {};
  mutable Mutex mutex_;
  std::shared_ptr<const State> state_ GUARDED_BY(mutex_) = std::make_shared<const State>();
};

}  // namespace rutile::placement
