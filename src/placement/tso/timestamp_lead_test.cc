#include "placement/tso/timestamp_lead.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>

namespace rutile::placement {
namespace {

constexpr TimestampLead kExampleLead{.reset_at_ms = 100, .physical_ms = 300};

TEST(TimestampLead, HasGoldenBytes) {
  const std::string name(TimestampLead::kSettingName), golden = "\x64\xAC\x02";
  EXPECT_EQ(EncodeTimestampLead(kExampleLead), golden);
  EXPECT_EQ(ReadTimestampLead({.values = {{name, golden}}}), kExampleLead);
  EXPECT_EQ(ReadTimestampLead({}), TimestampLead());
}

TEST(TimestampLead, OfADowntimeIsSteadyUntilALaterOneReplacesIt) {
  Settings settings{.values = {{"downtime-lead", EncodeTimestampLead(kExampleLead)}}};
  EXPECT_EQ(ReadTimestampLead(settings).ToPhysical(10'100), 10'300U);
  EXPECT_EQ(ReadTimestampLead(settings).ToClusterTime(10'300), 10'100U);
  settings.values["timestamp-lead"] = EncodeTimestampLead({.reset_at_ms = 50, .physical_ms = 60});
  EXPECT_TRUE(ReadTimestampLead(settings).is_steady);
  settings.values["timestamp-lead"] = EncodeTimestampLead(kExampleLead);
  EXPECT_EQ(ReadTimestampLead(settings), kExampleLead);
}

TEST(TimestampLead, ADowntimeDoesNotCountTowardTheGcLifeTime) {
  const Settings settings{.values = {{"downtime-lead", EncodeTimestampLead(kExampleLead)}}};
  constexpr std::uint64_t kMs = 1U << 18U;
  EXPECT_EQ(GcTargetWithoutDowntime(settings, 290 * kMs), 90 * kMs);
  EXPECT_EQ(GcTargetWithoutDowntime(settings, 150 * kMs), 0U);
  EXPECT_EQ(GcTargetWithoutDowntime(settings, 300 * kMs), 300 * kMs);
  EXPECT_EQ(GcTargetWithoutDowntime({}, 290 * kMs), 290 * kMs);
}

TEST(TimestampLead, ShrinksToNothingAndCanBeSubtracted) {
  EXPECT_EQ(kExampleLead.ToPhysical(0), 300U);
  EXPECT_EQ(kExampleLead.ToPhysical(1100), 1250U);
  EXPECT_EQ(kExampleLead.ToPhysical(4100), 4100U);
  for (std::uint64_t ms = 100; ms < 5000; ++ms) {
    ASSERT_GE(kExampleLead.ToPhysical(ms + 1), kExampleLead.ToPhysical(ms));
    ASSERT_NEAR(static_cast<double>(kExampleLead.ToClusterTime(kExampleLead.ToPhysical(ms))),
                static_cast<double>(ms), 1);
    ASSERT_EQ(TimestampLead().ToPhysical(ms), ms);
    ASSERT_EQ(TimestampLead().BoundInClusterTime(ms), ms);
  }
}

}  // namespace
}  // namespace rutile::placement
