#include "server/settings/settings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "store/store_deps.h"

namespace rutile::server {
namespace {

using ::testing::ElementsAre;
using ::testing::Key;

placement::Settings Stored(const GivenSettings::Values& values) {
  placement::Settings cluster{.revision = 1};
  for (const auto& [name, value] : values) cluster.values[NameInCluster(name)] = value;
  return cluster;
}

TEST(ServerSettings, UnusableAndUnknownStoredSettingsDoNotKeepANodeDown) {
  const auto resolved =
      Resolve({}, Stored({{"future", "1"}, {"lease-reads", "false"}, {"log-level", "bad"}}));
  EXPECT_THAT(resolved.value().ignored, ElementsAre(Key("future"), Key("log-level")));
  EXPECT_FALSE(resolved.value().server.replica.lease_reads);
}

TEST(ServerSettings, StoredAccessControlIsNotIgnoredForLackOfASecret) {
  const placement::Settings cluster = Stored({{"access-control", "on"}});
  EXPECT_EQ(Resolve({}, cluster).status().code(), Code::kInvalidArgument);
  EXPECT_TRUE(Resolve({.file = {{"secret-file", "path"}}}, cluster).ok());
  EXPECT_THAT(CheckSet({}, Stored({}), "access-control", "on").ToString(),
              ::testing::HasSubstr("first restart each node"));
}

TEST(ServerSettings, BadValueIsRejectedEvenIfAFlagHidesIt) {
  const GivenSettings given{.flags = {{"log-level", "info"}}};
  EXPECT_FALSE(CheckSet(given, Stored({}), "log-level", "bad").ok());
}

TEST(ServerSettings, IgnoredSettingDoesNotBlockChangesToOthers) {
  EXPECT_TRUE(CheckSet({}, Stored({{"log-level", "bad"}}), "lease-reads", "true").ok());
}

TEST(ServerSettings, EveryDeclaredValueReachesItsOwnField) {
  const config::Registry registry;
  for (const config::Setting& setting : registry.settings()) {
    SCOPED_TRACE(setting.name);
    EXPECT_EQ(std::ranges::count(registry.settings(), setting.field, &config::Setting::field), 1);
    std::vector<std::string> values = {setting.Get()};
    if (setting.is_boolean()) values = {"true", "false"};
    if (const auto& range = setting.range)
      values = {std::to_string(range->min), std::to_string(range->max)};
    for (const std::string_view choice : setting.Choices()) values.emplace_back(choice);
    for (const std::string& value : values) {
      EXPECT_TRUE(setting.Set(value).ok());
      EXPECT_EQ(setting.Get(), value);
    }
  }
}

TEST(ServerSettings, ValuesMeanWhatTheyLookLike) {
  const GivenSettings given{.flags = {{"max-scan-limit", "010"}, {"log-level", "WARN"}},
                            .file = {{"merge-after-seconds", "090"}, {"lease-reads", "Off"}}};
  const ServerOptions options = Resolve(given, Stored({{"max-key-bytes", "0x10"}})).value().server;
  EXPECT_EQ(options.raw.max_scan_limit.get(), 10u);
  EXPECT_EQ(options.log_level, LogLevel::kWarn);
  EXPECT_EQ(options.merge_after, Seconds(90));
  EXPECT_FALSE(options.replica.lease_reads);
  EXPECT_EQ(options.raw.max_key_bytes.get(), 16u);
  EXPECT_FALSE(Resolve({.flags = {{"max-scan-limit", "4294967297"}}}, {}).ok());
}

TEST(EntryLimit, RaisesTheDefaultLogMemoryAndIsLoweredToFitAGivenOne) {
  GivenSettings given{.flags = {{"max-entry-bytes", "134217728"}}};
  EXPECT_EQ(Resolve(given, {}).value().server.replica.log_memory_bytes, 512u << 20);
  given.flags["log-memory-bytes"] = "67108864";
  const ResolvedSettings lowered = Resolve(given, {}).value();
  EXPECT_EQ(lowered.server.replica.max_entry_bytes, 16u << 20);
  EXPECT_EQ(lowered.warnings.size(), 1u);
  EXPECT_FALSE(CheckSet(given, {}, "max-entry-bytes", "134217728").ok());
}

// The numbers are TiKV's defaults. docs/reference/tikv-differences.md lists the limits that are
// lower.
TEST(DefaultLimits, AreNotBelowThoseOfTikv) {
  const ServerOptions options = Resolve({}, {}).value().server;
  EXPECT_GE(options.raw.max_key_bytes.get(), 8u << 10);
  EXPECT_GE(options.raw.max_value_bytes.get(), options.replica.max_entry_bytes);
  EXPECT_GE(options.replica.max_entry_bytes, 8u << 20);
  EXPECT_GE(options.replica.max_inflight_messages, 256u);
  EXPECT_GE(options.replica.max_waiting_write_bytes, 100u << 20);
  EXPECT_GE(options.memory_locks_bytes, 512u << 10);
  EXPECT_GE(store::StoreOptions().queries.max_reads, 2000u);
}

TEST(Settings, TheStricterAccessModeApplies) {
  const auto mode = [](const char* own, const char* stored) {
    const GivenSettings given{.flags = {{"access-control", own}, {"secret-file", "secret"}}};
    return Resolve(given, Stored({{"access-control", stored}})).value().server.access_control;
  };
  EXPECT_EQ(mode("off", "on"), rpc::AccessControl::kOn);
  EXPECT_EQ(mode("audit", "on"), rpc::AccessControl::kOn);
  EXPECT_EQ(mode("off", "audit"), rpc::AccessControl::kAudit);
  EXPECT_EQ(mode("on", "off"), rpc::AccessControl::kOn);
}

}  // namespace

}  // namespace rutile::server
