#include "cmd/cluster/comparison_report.h"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>

#include "base/units.h"
#include "cmd/commands.h"
#include "store/region/region.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;
using DifferingRecord = CheckRegionResponse::Record;

std::string KeyspaceNameOf(const ComparisonReport& report, const DifferingRecord& record) {
  const auto name = report.keyspace_names.find(record.keyspace());
  return name == report.keyspace_names.end() ? std::to_string(record.keyspace()) : name->second;
}

// Returns the node whose replica the cluster rebuilds by itself, which it never does for placement.
std::optional<std::string> OutvotedNode(const ComparisonReport& report,
                                        const CheckRegionResponse& region) {
  const auto replica = std::ranges::find(region.replicas(), region.outvoted_peer_id(),
                                         &CheckRegionResponse::Replica::peer_id);
  if (replica == region.replicas().end() ||
      RegionId(region.region().id()) < store::kFirstUserRegion)
    return std::nullopt;
  return report.findings.NameOf(replica->store_id());
}

std::string DescribeVersion(const CheckRegionResponse::Value& value, TextFormat format) {
  std::string text = fmt::format("{:016x}", value.digest());
  if (value.bytes() > 0) text += "  \"" + FormatBytes(format, value.prefix()) + '"';
  if (value.bytes() > value.prefix().size()) text += fmt::format("... ({} bytes)", value.bytes());
  return value.detail().empty() ? text : text + "  (" + value.detail() + ")";
}

void PrintDifferingRecord(const ComparisonReport& report, const CheckRegionResponse& region,
                          const DifferingRecord& record) {
  std::string title =
      fmt::format(R"(  {} "{}")", record.kind(), FormatBytes(report.format, record.key()));
  if (record.timestamp() != 0) title += fmt::format(" at {}", record.timestamp());
  if (record.has_keyspace()) title += " in keyspace " + KeyspaceNameOf(report, record);
  PrintLine(title);
  for (const CheckRegionResponse::Replica& replica : region.replicas()) {
    if (replica.is_silent()) continue;
    const auto value = record.values().find(replica.peer_id());
    PrintLine(fmt::format("    {:<8} {}", report.findings.NameOf(replica.store_id()),
                          value == record.values().end()
                              ? "missing"
                              : DescribeVersion(value->second, report.format)));
  }
}

OrderedJson DifferingRecordJson(const ComparisonReport& report, const CheckRegionResponse& region,
                                const DifferingRecord& record) {
  OrderedJson json = {{"kind", record.kind()}, {"key", FormatBytes(report.format, record.key())}};
  if (record.timestamp() != 0) json["timestamp"] = std::to_string(record.timestamp());
  if (record.has_keyspace()) json["keyspace"] = KeyspaceNameOf(report, record);
  for (const CheckRegionResponse::Replica& replica : region.replicas()) {
    if (replica.is_silent()) continue;
    const auto value = record.values().find(replica.peer_id());
    OrderedJson& version = json["replicas"][report.findings.NameOf(replica.store_id())];
    if (value == record.values().end()) continue;
    version = {{"digest", fmt::format("{:016x}", value->second.digest())},
               {"value", FormatBytes(report.format, value->second.prefix())},
               {"bytes", value->second.bytes()},
               {"detail", value->second.detail()}};
  }
  return json;
}

}  // namespace

void ComparisonReport::PrintFindings(bool advises) const {
  for (const auto& [id, region] : findings.differing) {
    PrintLine("region " + ToString(id) + ": the replicas differ");
    for (const DifferingRecord& record : region.records())
      PrintDifferingRecord(*this, region, record);
    if (region.has_more_records()) PrintLine("  ... and more; see --limit");
    if (!advises) continue;
    const std::optional<std::string> outvoted = OutvotedNode(*this, region);
    PrintLine(outvoted
                  ? "  only " + *outvoted + " differs from the majority, so its replica is rebuilt"
                  : "  choose the right replica with `rutile region check " + ToString(id) +
                        " --keep NODE`");
  }
  for (const auto& [id, reason] : findings.unchecked) {
    PrintLine((id.IsZero() ? "some keys" : "region " + ToString(id)) +
              ": not fully checked: " + reason);
  }
}

void ComparisonReport::PrintSummary() const {
  std::string line =
      fmt::format("regions: {} checked ({}), {} with differences", findings.checked.size(),
                  FormatRoundedSize(findings.bytes), findings.differing.size());
  if (!findings.unchecked.empty())
    line += fmt::format(", {} not fully checked", findings.unchecked.size());
  if (!findings.unreplicated.empty()) {
    line += fmt::format(", {} with only one replica", findings.unreplicated.size());
  }
  PrintLine(line);
}

OrderedJson ComparisonReport::ToJson() const {
  OrderedJson json = {{"equal", findings.differing.empty() && findings.unchecked.empty()},
                      {"regions", findings.checked.size()},
                      {"unreplicated", findings.unreplicated.size()},
                      {"bytes", findings.bytes},
                      {"differences", OrderedJson::array()},
                      {"unchecked", OrderedJson::array()}};
  for (const auto& [id, region] : findings.differing) {
    OrderedJson records = OrderedJson::array();
    for (const DifferingRecord& record : region.records()) {
      records.push_back(DifferingRecordJson(*this, region, record));
    }
    const std::optional<std::string> outvoted = OutvotedNode(*this, region);
    json["differences"].push_back({{"region", id.value()},
                                   {"outvoted", outvoted ? OrderedJson(*outvoted) : OrderedJson()},
                                   {"records", std::move(records)},
                                   {"has_more_records", region.has_more_records()}});
  }
  for (const auto& [id, reason] : findings.unchecked) {
    json["unchecked"].push_back({{"region", id.value()}, {"reason", reason}});
  }
  return json;
}

}  // namespace rutile::cmd
