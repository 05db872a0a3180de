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

// Runs the production code of `rutile recover` (unsafe recovery) against a simulated cluster. It
// advances the world while the recovery waits, so Run() must not be called from an event.
class RecoveryOperator final : private recovery::Environment {
 public:
  // The arguments of one run of the command, and hooks for tests.
  struct Request {
    std::set<std::size_t> nodes = {};  // The nodes named as lost, counted from 0.
    bool is_confirmed = true;
    // If set, the command is killed after it has sent this many steps.
    std::optional<std::uint64_t> stop_after = {};
    std::function<void()> on_plan = [] {};
    std::function<void()> on_step = [] {};
  };
  // The status of a key in the recovery plan: its region is unaffected, is recovered from a
  // surviving replica and may miss writes, or has no surviving replica.
  enum class KeyOutcome : std::uint8_t { kIntact, kRecovered, kLost };

  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  RecoveryOperator(World& world, Cluster& cluster);

  Status Run(Request run_request);
  bool was_interrupted() const { return request_.stop_after && steps_ >= *request_.stop_after; }
  // Returns what the plan of the last run announced for the key.
  KeyOutcome OutcomeOf(std::string_view key) const;
  // Returns the lines that were printed since the last call.
  std::string TakeOutput();

 private:
  std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                           const std::string& method, const std::string& request,
                                           Duration timeout) override;
  Instant Now() override { return network_.clock().Now(); }
  std::uint64_t WallMillis() override { return network_.clock().WallMillis(); }
  Status Sleep(Duration duration) override;
  void Print(const std::string& line) override { output_ += line + "\n"; }

  World& world_;
  ClientNetwork network_;
  Request request_;
  std::uint64_t steps_ = 0;
  recovery::Plan announced_;
  std::string output_;
};

}  // namespace rutile::sim
