#include "recovery/report.h"

#include <string_view>

#include "base/hex.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::recovery {
namespace {

std::string DescribeRecovered(const RecoveredRange& range, const Roster& roster) {
  std::string line = DescribeRegion(range.region, range.keys) + ": goes on with " +
                     roster.NameOf(range.store) + ", whose log ends at " + ToString(range.last) +
                     "; entries up to " + ToString(range.committed) +
                     " are known to be committed. Writes after the end of this log are lost";
  if (range.is_stale)
    line += "; this replica has missed a split or merge, so many writes may be lost";
  return line;
}

// Returns the user keys whose memcomparable form lies in `boundaries`. The result may be empty.
KeyRange DecodeBoundaries(const KeyRange& boundaries) {
  KeyRange keys{codec::MemcomparableLowerBound(boundaries.lower), {}};
  if (boundaries.upper.empty()) return keys;
  keys.upper = codec::MemcomparableLowerBound(boundaries.upper);
  // An empty upper bound would mean the end of all keys.
  return keys.upper.empty() ? KeyRange{"-", "-"} : keys;
}

void AddCommand(const std::string& key_flags, const KeyRange& keys, std::vector<std::string>* out) {
  if (keys.empty()) return;
  std::string command = "rutile backup restore LOCATION " + key_flags;
  if (keys != KeyRange()) command += " --format hex";
  if (!keys.lower.empty()) command += " --start " + ToHex(keys.lower);
  if (!keys.upper.empty()) command += " --end " + ToHex(keys.upper);
  out->push_back(std::move(command));
}

void AddKeyspaceCommands(const KeyRange& keys, std::uint32_t id, const std::string& name,
                         std::vector<std::string>* out) {
  for (const codec::KeyMode mode : {codec::KeyMode::kRaw, codec::KeyMode::kTransactional}) {
    const std::string prefix = codec::KeyspacePrefix(mode, id);
    const KeyRange common = keys.Intersect(KeyRange::WithPrefix(prefix));
    if (common.empty()) continue;
    const auto strip = [&](const std::string& key) {
      return key.starts_with(prefix) ? key.substr(prefix.size()) : std::string();
    };
    AddCommand(
        "--keyspace " + name + (mode == codec::KeyMode::kRaw ? " --keys raw" : " --keys txn"),
        {strip(common.lower), strip(common.upper)}, out);
  }
}

}  // namespace

std::string DescribeKeys(const KeyRange& keys) {
  return (keys.lower.empty() ? "first" : EscapeBytes(keys.lower)) + " ... " +
         (keys.upper.empty() ? "last" : EscapeBytes(keys.upper));
}

std::string DescribeRegion(RegionId region, const KeyRange& keys) {
  return (region.IsZero() ? "keys" : "region " + ToString(region)) + " (" +
         (region == store::kPlacementRegion ? "placement" : DescribeKeys(keys)) + ")";
}

std::vector<std::string> DescribePlan(const Plan& plan, const Roster& roster) {
  std::vector<std::string> lines;
  if (plan.placement) lines.push_back(DescribeRecovered(*plan.placement, roster));
  for (const RecoveredRange& range : plan.recovered)
    lines.push_back(DescribeRecovered(range, roster));
  for (const LostRange& range : plan.lost) {
    lines.push_back(DescribeRegion(range.region, range.keys) +
                    ": no replica is left, so its data is lost; it will be recreated empty");
  }
  return lines;
}

std::vector<std::string> RestoreCommands(const std::vector<LostRange>& lost,
                                         const std::map<std::uint32_t, std::string>& keyspaces) {
  std::vector<KeyRange> joined;
  for (const LostRange& range : lost) {
    if (!joined.empty() && joined.back().upper == range.keys.lower) {
      joined.back().upper = range.keys.upper;
    } else {
      joined.push_back(range.keys);
    }
  }
  std::vector<std::string> commands;
  for (const KeyRange& boundaries : joined) {
    const KeyRange decoded = DecodeBoundaries(boundaries);
    if (keyspaces.empty()) {
      AddCommand("--keys raw", boundaries, &commands);
      AddCommand("--keys txn", decoded, &commands);
    }
    for (const auto& [id, name] : keyspaces) AddKeyspaceCommands(decoded, id, name, &commands);
  }
  return commands;
}

}  // namespace rutile::recovery
