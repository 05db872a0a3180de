#include "server/settings/settings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace rutile::server {
namespace {

using ::testing::ElementsAre;
using ::testing::Key;

// Accepts every stored value but "bad", and returns them as the settings in force.
Result<ResolvedSettings> ParseStored(const GivenSettings& /*given*/,
                                     const GivenSettings::Values& stored, bool /*has_history*/) {
  ResolvedSettings resolved;
  for (const auto& [name, value] : stored) {
    if (value == "bad") return Status(Code::kInvalidArgument, name + " is bad");
    resolved.all.push_back({.name = name, .value = value});
  }
  return resolved;
}

placement::Settings Stored(const GivenSettings::Values& values) {
  placement::Settings cluster{.revision = 1};
  for (const auto& [name, value] : values) cluster.values[NameInCluster(name)] = value;
  return cluster;
}

TEST(ServerSettings, UnusableAndUnknownStoredSettingsDoNotKeepANodeDown) {
  const auto resolved = Resolve(
      ParseStored, {}, Stored({{"future", "1"}, {"lease-reads", "true"}, {"log-level", "bad"}}));
  EXPECT_THAT(resolved.value().ignored, ElementsAre(Key("future"), Key("log-level")));
  EXPECT_THAT(resolved.value().all, ElementsAre(::testing::Field(&Setting::name, "lease-reads")));
}

TEST(ServerSettings, StoredAccessControlIsNotIgnoredForLackOfASecret) {
  const placement::Settings cluster = Stored({{"access-control", "on"}});
  EXPECT_EQ(Resolve(ParseStored, {}, cluster).status().code(), Code::kInvalidArgument);
  EXPECT_TRUE(Resolve(ParseStored, {.file = {{"secret-file", "path"}}}, cluster).ok());
}

TEST(ServerSettings, BadValueIsRejectedEvenIfAFlagHidesIt) {
  const GivenSettings given{.flags = {{"log-level", "info"}}};
  EXPECT_FALSE(CheckSet(ParseStored, given, Stored({}), "log-level", "bad").ok());
}

TEST(ServerSettings, IgnoredSettingDoesNotBlockChangesToOthers) {
  EXPECT_TRUE(
      CheckSet(ParseStored, {}, Stored({{"log-level", "bad"}}), "lease-reads", "true").ok());
}

}  // namespace

}  // namespace rutile::server
