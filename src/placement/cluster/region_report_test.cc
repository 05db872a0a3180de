#include "placement/cluster/region_report.h"

#include <gmock/gmock.h>

namespace rutile::placement {
namespace {

store::LeaseState ReplicaOf(std::uint64_t region, bool is_leader) {
  return {.region = std::make_shared<const store::Region>(
              store::Region{.id = RegionId(region), .peers = {{PeerId(9), StoreId(1)}}}),
          .self = PeerId(9),
          .term = Term(4),
          .is_leader = is_leader};
}

TEST(RegionReport, HeaderAndStatsHaveGoldenBytes) {
  EXPECT_THAT(EncodeRegionReports({StoreId(7), "n", "h:1", "v"}, {}),
              ::testing::ElementsAre("\x01\x07\x01n\x03h:1\x01v"));
  EXPECT_EQ(EncodeRegionStats(RegionStats::Kind::kSizeKib, {{RegionId(2), 5}}), "\x0c\x02\x05");
}

TEST(RegionReport, ContainsOnlyUserRegionsThatTheSenderLeads) {
  const std::vector<std::string> reports = EncodeRegionReports(
      {.id = StoreId(1)}, {ReplicaOf(1, true), ReplicaOf(2, false), ReplicaOf(3, true)});
  const std::optional<RegionReport> report = DecodeRegionReport(reports.at(0), Instant());
  ASSERT_TRUE(report && report->is_complete);
  ASSERT_EQ(report->routes.size(), 1U);
  EXPECT_EQ(report->routes[0].region.id, RegionId(3));
  EXPECT_EQ(report->routes[0].leader->id, PeerId(9));
  EXPECT_EQ(report->routes[0].term, Term(4));
}

TEST(RegionReport, TruncatedMessagesKeepTheirWholeEntries) {
  std::string bytes =
      EncodeRegionReports({.id = StoreId(1)}, {ReplicaOf(2, true), ReplicaOf(3, true)}).at(0);
  bytes.pop_back();
  const std::optional<RegionReport> report = DecodeRegionReport(bytes, Instant());
  ASSERT_TRUE(report);
  EXPECT_FALSE(report->is_complete);
  EXPECT_EQ(report->routes.size(), 1U);
  EXPECT_EQ(DecodeRegionStats("\x05\x02\x05\x03")->values.size(), 1U);
  EXPECT_FALSE(DecodeRegionStats(bytes));
}

}  // namespace
}  // namespace rutile::placement
