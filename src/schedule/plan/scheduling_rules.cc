#include "schedule/plan/scheduling_rules.h"

#include <algorithm>
#include <utility>

#include "codec/fields.h"

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kSchedulingRulesFormat = 1;

}  // namespace

void Fields(auto& io, codec::Is<SchedulingPause> auto& pause) {
  io(pause.expires_at_ms, pause.index, pause.ranges);
}
void Fields(auto& io, codec::Is<RuleGroup> auto& group) {
  io(group.index, codec::Fixed(group.overrides));
}
void Fields(auto& io, codec::Is<IsolationRule> auto& rule) { io(rule.index, rule.ranges); }
void Fields(auto& io, codec::Is<SchedulingRules> auto& rules) {
  io(rules.merge_limit, rules.pauses, rules.groups, codec::Rest(rules.isolations));
}

std::string EncodeSchedulingRules(const SchedulingRules& rules) {
  return codec::EncodeTagged(kSchedulingRulesFormat, rules);
}

std::optional<SchedulingRules> DecodeSchedulingRules(std::string_view bytes) {
  if (bytes.size() > SchedulingRules::kMaxEncodedBytes) return std::nullopt;
  SchedulingRules rules;
  if (!codec::DecodeTagged(bytes, kSchedulingRulesFormat, rules)) return std::nullopt;
  return rules;
}

SchedulingRules ReadSchedulingRules(const placement::EtcdStore& etcd, std::uint64_t now_ms) {
  const placement::EtcdKeyValuePtr stored = etcd.Find(SchedulingRules::kKey);
  if (stored == nullptr) return {};
  SchedulingRules rules = DecodeSchedulingRules(stored->value).value_or(SchedulingRules());
  std::erase_if(rules.pauses,
                [now_ms](const auto& entry) { return entry.second.expires_at_ms <= now_ms; });
  return rules;
}

std::vector<std::uint32_t> FindPausedRegions(const SchedulingRules& rules,
                                             std::span<const placement::Route> routes) {
  std::vector<KeyRange> ranges;
  for (const auto& [id, pause] : rules.pauses) {
    ranges.insert(ranges.end(), pause.ranges.begin(), pause.ranges.end());
  }
  std::ranges::sort(ranges, {}, &KeyRange::lower);
  // One sweep over both lists, so that overlapping ranges cost nothing extra.
  std::vector<std::uint32_t> paused;
  std::uint32_t next = 0;
  for (const KeyRange& range : ranges) {
    for (; next < routes.size(); ++next) {
      const store::Region& region = routes[next].region;
      if (!range.upper.empty() && region.start_key >= range.upper) break;
      if (region.end_key.empty() || region.end_key > range.lower) paused.push_back(next);
    }
  }
  return paused;
}

std::set<std::string> IsolationBoundaries(const IsolationRules& rules) {
  std::set<std::string> keys;
  for (const auto& [id, rule] : rules) {
    for (const KeyRange& range : rule.ranges) keys.insert({range.lower, range.upper});
  }
  keys.erase("");  // It stands for either end of the key space.
  return keys;
}

}  // namespace rutile::schedule
