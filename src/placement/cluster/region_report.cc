#include "placement/cluster/region_report.h"

#include "codec/fields.h"
#include "codec/integers.h"
#include "placement/state_fields.h"

namespace rutile::placement {
namespace {

constexpr std::uint8_t kReportFormat = 1;

}  // namespace

std::vector<std::string> EncodeRegionReports(const StoreInfo& sender,
                                             const std::vector<store::LeaseState>& replicas) {
  const std::string header = codec::EncodeTagged(kReportFormat, sender);
  std::vector<std::string> reports = {header};
  for (const store::LeaseState& replica : replicas) {
    if (!replica.is_leader || replica.region->id < store::kFirstUserRegion) continue;
    if (reports.back().size() >= RegionReport::kTargetBytes) reports.push_back(header);
    codec::PutBytes(&reports.back(), store::EncodeRegion(*replica.region));
    codec::PutVarint(&reports.back(), replica.self.value());
    codec::PutVarint(&reports.back(), replica.term.value());
  }
  return reports;
}

std::optional<RegionReport> DecodeRegionReport(std::string_view bytes, Instant received_at) {
  codec::FieldReader reader(bytes);
  if (reader.Fixed8() != kReportFormat) return std::nullopt;
  RegionReport report{.sender = reader.Read<StoreInfo>()};
  if (!reader.ok()) return std::nullopt;
  while (!reader.rest().empty()) {
    Result<store::Region> region = store::DecodeRegion(reader.Bytes());
    const PeerId leader(reader.Varint());
    const Term term(reader.Varint());
    if (!reader.ok() || !region.ok()) {
      report.is_complete = false;
      break;
    }
    Route route{.region = std::move(region).value(), .term = term, .at = received_at};
    if (const store::Peer* peer = route.region.FindPeer(leader)) route.leader = *peer;
    report.routes.push_back(std::move(route));
  }
  return report;
}

std::string EncodeRegionStats(RegionStats::Kind kind, const RegionNumbers& values) {
  return codec::EncodeTagged(kind, codec::Rest(values));
}

std::optional<RegionStats> DecodeRegionStats(std::string_view bytes) {
  codec::Reader reader(bytes);
  RegionStats stats{.kind = static_cast<RegionStats::Kind>(reader.Fixed8())};
  if (stats.kind != RegionStats::Kind::kSizeMib && stats.kind != RegionStats::Kind::kSizeKib &&
      stats.kind != RegionStats::Kind::kLoad && stats.kind != RegionStats::Kind::kScatter) {
    return std::nullopt;
  }
  while (reader.ok() && !reader.rest().empty()) {
    const RegionId region(reader.Varint());
    const std::uint64_t value = reader.Varint();
    if (reader.ok()) stats.values.emplace_back(region, value);
  }
  return stats;
}

}  // namespace rutile::placement
