#include "schedule/plan/schedule_limits.h"

#include "placement/pd_settings.h"
#include "schedule/plan/scheduling_rules.h"
#include "schedule/plan/temporary_limits.h"

namespace rutile::schedule {

ScheduleLimits ScheduleLimits::Of(const placement::State& state, std::uint64_t now_ms) {
  auto values = placement::PdSettings::Of(*state.settings).schedule;
  const auto read = [&values](std::string_view name, auto* limit) {
    if (const auto found = values.find(name); found != values.end()) *limit = found->second;
  };
  ScheduleLimits limits;
  limits.merges = ReadSchedulingRules(state.etcd, now_ms).merge_limit.value_or(limits.merges);
  read(kReplicaLimit, &limits.repairs);
  const TemporaryLimits temporary = ReadTemporaryLimits(state.etcd, now_ms);
  for (const auto& [name, limit] : temporary.by_name) values[name] = limit.value;
  read(TemporaryLimits::kLeaderLimit, &limits.transfers);
  read(TemporaryLimits::kRegionLimit, &limits.moves);
  read(TemporaryLimits::kMergeLimit, &limits.merges);
  read(TemporaryLimits::kMergeSize, &limits.merge_mib);
  return limits;
}

}  // namespace rutile::schedule
