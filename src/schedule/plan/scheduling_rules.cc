#include "schedule/plan/scheduling_rules.h"

#include <algorithm>
#include <utility>

#include "codec/integers.h"

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kSchedulingRulesFormat = 1;

void PutRuleRanges(std::string* out, const std::vector<KeyRange>& ranges) {
  codec::PutVarint(out, ranges.size());
  for (const KeyRange& range : ranges) {
    codec::PutBytes(out, range.lower);
    codec::PutBytes(out, range.upper);
  }
}

std::vector<KeyRange> ReadRuleRanges(codec::Reader& reader) {
  std::vector<KeyRange> ranges;
  for (std::uint64_t count = reader.Varint(); count > 0 && reader.ok(); --count) {
    KeyRange& range = ranges.emplace_back();
    range.lower = reader.Bytes();
    range.upper = reader.Bytes();
  }
  return ranges;
}

SchedulingPause ReadPause(codec::Reader& reader) {
  SchedulingPause pause;
  pause.expires_at_ms = reader.Varint();
  pause.index = static_cast<std::int64_t>(reader.Varint());
  pause.ranges = ReadRuleRanges(reader);
  return pause;
}

}  // namespace

std::string EncodeSchedulingRules(const SchedulingRules& rules) {
  std::string out;
  codec::PutFixed8(&out, kSchedulingRulesFormat);
  codec::PutFixed8(&out, rules.merge_limit ? 1 : 0);
  if (rules.merge_limit) codec::PutVarint(&out, *rules.merge_limit);
  codec::PutVarint(&out, rules.pauses.size());
  for (const auto& [id, pause] : rules.pauses) {
    codec::PutBytes(&out, id);
    codec::PutVarint(&out, pause.expires_at_ms);
    codec::PutVarint(&out, static_cast<std::uint64_t>(pause.index));
    PutRuleRanges(&out, pause.ranges);
  }
  codec::PutVarint(&out, rules.groups.size());
  for (const auto& [id, group] : rules.groups) {
    codec::PutBytes(&out, id);
    codec::PutVarint(&out, static_cast<std::uint64_t>(group.index));
    codec::PutFixed8(&out, group.overrides ? 1 : 0);
  }
  for (const auto& [id, rule] : rules.isolations) {
    codec::PutBytes(&out, id);
    codec::PutVarint(&out, static_cast<std::uint64_t>(rule.index));
    PutRuleRanges(&out, rule.ranges);
  }
  return out;
}

std::optional<SchedulingRules> DecodeSchedulingRules(std::string_view bytes) {
  if (bytes.size() > SchedulingRules::kMaxEncodedBytes) return std::nullopt;
  codec::Reader reader(bytes);
  if (reader.Fixed8() != kSchedulingRulesFormat) return std::nullopt;
  SchedulingRules rules;
  if (reader.Fixed8() != 0) rules.merge_limit = reader.Varint();
  for (std::uint64_t count = reader.Varint(); count > 0 && reader.ok(); --count) {
    std::string id(reader.Bytes());
    rules.pauses[std::move(id)] = ReadPause(reader);
  }
  for (std::uint64_t count = reader.Varint(); count > 0 && reader.ok(); --count) {
    RuleGroup& group = rules.groups[std::string(reader.Bytes())];
    group.index = static_cast<std::int64_t>(reader.Varint());
    group.overrides = reader.Fixed8() != 0;
  }
  while (reader.ok() && !reader.Done()) {
    IsolationRule& rule = rules.isolations[std::string(reader.Bytes())];
    rule.index = static_cast<std::int64_t>(reader.Varint());
    rule.ranges = ReadRuleRanges(reader);
  }
  if (!reader.Done()) return std::nullopt;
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
