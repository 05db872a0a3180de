#include "sim/faults/recovery_operator.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "recovery/service.h"

namespace rutile::sim {

RecoveryOperator::RecoveryOperator(World& world, Cluster& cluster)
    : world_(world), network_(world, cluster, Milliseconds(5)) {}

Status RecoveryOperator::Run(Request run_request) {
  request_ = std::move(run_request);
  steps_ = 0;
  announced_ = {};
  recovery::Options options{.endpoints = network_.Endpoints(0),
                            .is_confirmed = request_.is_confirmed,
                            .on_plan = [this](const recovery::Plan& plan) {
                              announced_ = plan;
                              request_.on_plan();
                            }};
  for (const std::size_t node : request_.nodes) {
    options.lost_nodes.push_back(fmt::format("n{}", node + 1));
  }
  return recovery::Recover(*this, options);
}

RecoveryOperator::KeyOutcome RecoveryOperator::OutcomeOf(std::string_view key) const {
  const auto has_key = [key](const auto& range) { return range.keys.Contains(key); };
  if (std::ranges::any_of(announced_.lost, has_key)) return KeyOutcome::kLost;
  return std::ranges::any_of(announced_.recovered, has_key) ? KeyOutcome::kRecovered
                                                            : KeyOutcome::kIntact;
}

std::string RecoveryOperator::TakeOutput() { return std::exchange(output_, {}); }

std::vector<Result<std::string>> RecoveryOperator::CallAll(
    const std::vector<std::string>& addresses, const std::string& method,
    const std::string& request, Duration timeout) {
  std::vector<Result<std::string>> responses(addresses.size(),
                                             Status(Code::kUnavailable, "the command was killed"));
  if (was_interrupted()) return responses;
  // Every call ends within its timeout, so no callback outlives these variables.
  std::size_t missing = addresses.size();
  const client::Connect connect = network_.Connector([](StoreId) {});
  for (std::size_t i = 0; i < addresses.size(); ++i) {
    connect(addresses[i])->Call(method, request, timeout, [&, i](Status status, std::string bytes) {
      responses[i] = status.ok() ? Result<std::string>(std::move(bytes)) : std::move(status);
      --missing;
    });
  }
  RUTILE_CHECK(world_.RunUntil([&] { return missing == 0; }, 2 * timeout), method);
  if (method == recovery::kStepMethod) {
    ++steps_;
    request_.on_step();
  }
  return responses;
}

Status RecoveryOperator::Sleep(Duration duration) {
  if (was_interrupted()) return Status(Code::kUnavailable, "the command was killed");
  world_.RunFor(duration);
  return {};
}

}  // namespace rutile::sim
