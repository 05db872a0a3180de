#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "recovery/recovery.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// Runs the production code of `rutile recover` against a simulated cluster. The world runs while
// the recovery waits, so Run() must not be called from one of its events.
class RecoveryOperator final : private recovery::Environment {
 public:
  struct Order {
    std::set<std::size_t> nodes = {};  // The nodes that are named as lost, counted from 0.
    bool is_confirmed = true;
    // The command is killed when it has sent this many steps.
    std::optional<std::uint64_t> stop_after = {};
    std::function<void()> on_plan = [] {};
    std::function<void()> on_step = [] {};
  };
  enum class Fate : std::uint8_t { kIntact, kSalvaged, kLost };

  // Both must outlive it, and no event of the world may run after it is destroyed.
  RecoveryOperator(World& world, Cluster& cluster);

  Status Run(Order order);
  bool was_interrupted() const { return order_.stop_after && steps_ >= *order_.stop_after; }
  // Returns what the last run has announced for the key.
  Fate FateOf(std::string_view key) const;
  // Returns the lines that were printed since the last call.
  std::string TakeOutput();

 private:
  std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                           const std::string& method, const std::string& request,
                                           Duration timeout) override;
  Instant Now() override { return network_.clock().Now(); }
  Status Sleep(Duration duration) override;
  void Print(const std::string& line) override { output_ += line + "\n"; }

  World& world_;
  ClientNetwork network_;
  Order order_;
  std::uint64_t steps_ = 0;
  recovery::Plan announced_;
  std::string output_;
};

}  // namespace rutile::sim
