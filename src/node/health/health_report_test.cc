#include "node/health/health_report.h"

#include <gtest/gtest.h>

namespace rutile::node {
namespace {

HealthReport SampleReport() {
  return {.sent = {.process = 7, .uptime = Milliseconds(100)},
          .echo = {.process = 9, .uptime = Milliseconds(50)},
          .surveyed_process = 9,
          .survey_idle = Milliseconds(3),
          .readiness = Readiness::kNotReady,
          .not_ready_reason = "r",
          .unheard = {StoreId(4)},
          .findings = {{.kind = Finding::Kind::kBehind,
                        .store = StoreId(2),
                        .overdue = {.count = 30, .ids = {RegionId(5), RegionId(6)}}}},
          .problems = {{.kind = "k", .what = "w", .action = "x", .store = StoreId(3)}}};
}

TEST(HealthReport, HasTheDocumentedEncoding) {
  const std::string bytes =
      "\x01\x07\x64\x09\x32\x09\x03\x02\x01r\x01\x04\x01\x05\x02\x1e\x02\x05\x06"
      "\x01\x01k\x01\x01w\x01x\x03";
  EXPECT_EQ(Encode(SampleReport()), bytes);
  EXPECT_EQ(DecodeHealthReport(bytes), SampleReport());
  EXPECT_EQ(DecodeHealthReport(bytes + "fields of a later version"), SampleReport());
  HealthReport earlier = SampleReport();
  earlier.problems[0].store = {};
  EXPECT_EQ(DecodeHealthReport(bytes.substr(0, bytes.size() - 1)), earlier);
  for (std::size_t size = 0; size < bytes.size() - 1; ++size) {
    EXPECT_FALSE(DecodeHealthReport(bytes.substr(0, size))) << size;
  }
}

TEST(HealthReport, KeepsTheMostSevereProblemsAndMakesThemPrintable) {
  HealthReport report = SampleReport();
  report.problems.assign(100, {.kind = "k", .severity = Problem::Severity::kWarning});
  report.problems.push_back({.kind = "k", .what = "\x1b[2J"});
  const HealthReport decoded = DecodeHealthReport(Encode(report)).value();
  ASSERT_EQ(decoded.problems.size(), HealthReport::kMaxProblems);
  EXPECT_EQ(decoded.problems.front().what, "\\x1b[2J");
}

TEST(RegionSample, CountsAllRegionsAndKeepsTheLowestIds) {
  RegionSample sample;
  for (std::uint64_t id = 100; id > 0; --id) sample.Add(RegionId(id));
  EXPECT_EQ(sample.count, 100u);
  EXPECT_EQ(sample.ids.size(), RegionSample::kMaxIds);
  EXPECT_EQ(sample.ids.front(), RegionId(1));
  const RegionSample same = sample;
  sample.Merge(same);
  EXPECT_EQ(sample, same);
}

}  // namespace
}  // namespace rutile::node
