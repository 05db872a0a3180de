#include "backup/rules.h"

#include <gtest/gtest.h>

#include "backup/ranges.h"

namespace rutile::backup {
namespace {

using namespace std::string_literals;
using codec::ApiVersion;

BackupManifest RawBackup(const std::vector<std::string>& keyspaces) {
  BackupManifest backup;
  backup.set_api_version(keyspaces.empty() ? 1 : 2);
  *backup.add_scope() = RangeOf(true, keyspaces.empty() ? KeyRange() : KeyRange{"r", "s"});
  for (const std::string& name : keyspaces) {
    BackupKeyspace& keyspace = *backup.add_keyspaces();
    keyspace.set_id(static_cast<std::uint32_t>(backup.keyspaces_size() - 1));
    keyspace.set_name(name);
  }
  return backup;
}

// What becomes of a key. In the target the default keyspace has id 0, and any other 5.
std::string Fate(const BackupManifest& backup, const Choice& choice, ApiVersion target,
                 const std::string& key) {
  const auto rules = RulesFor(backup, choice, target, [](const BackupKeyspace& keyspace) {
    return Result<std::uint32_t>(keyspace.name() == "DEFAULT" ? 0 : 5);
  });
  if (!rules.ok()) return "refused";
  std::string fate = "left out";
  for (const Rule& rule : rules.value()) {
    if (!rule.keys.Contains(key)) continue;
    EXPECT_EQ("left out", fate) << "two rules";
    fate = rule.Renamed(key);
    EXPECT_TRUE(rule.Target().Contains(fate));
  }
  return fate;
}

TEST(RestoreRules, ARangeGoesUnderAnotherPrefix) {
  const Choice choice{.range = {"", "a/m"}, .prefix = "a/", .to_prefix = "copy/"};
  EXPECT_EQ("copy/k", Fate(RawBackup({}), choice, ApiVersion::kV1, "a/k"));
  EXPECT_EQ("left out", Fate(RawBackup({}), choice, ApiVersion::kV1, "a/m"));
  EXPECT_EQ("left out", Fate(RawBackup({}), choice, ApiVersion::kV1, "a"));
  EXPECT_EQ("old/\xff", Fate(RawBackup({}), {.to_prefix = "old/"}, ApiVersion::kV1, "\xff"));
}

TEST(RestoreRules, KeyspacesGoByTheirNames) {
  const BackupManifest backup = RawBackup({"DEFAULT", "shop"});
  EXPECT_EQ("r\0\0\5k"s, Fate(backup, {}, ApiVersion::kV2, "r\0\0\1k"s));
  EXPECT_EQ("r\0\0\0k"s, Fate(backup, {}, ApiVersion::kV2, "r\0\0\0k"s));
  EXPECT_EQ("r\0\0\3k"s, Fate(backup, {}, ApiVersion::kV2, "r\0\0\3k"s));
  EXPECT_EQ("left out", Fate(backup, {}, ApiVersion::kV2, "r\0\0\5k"s));
  EXPECT_EQ("left out", Fate(backup, {.keyspace = "shop"}, ApiVersion::kV2, "r\0\0\0k"s));
}

TEST(RestoreRules, KeysCrossBetweenApiVersionsOneKeyspaceAtATime) {
  const BackupManifest backup = RawBackup({"DEFAULT", "shop"});
  EXPECT_EQ("k", Fate(backup, {.keyspace = "shop"}, ApiVersion::kV1, "r\0\0\1k"s));
  EXPECT_EQ("refused", Fate(backup, {}, ApiVersion::kV1, ""));
  EXPECT_EQ("r\0\0\5k"s, Fate(RawBackup({}), {.into_keyspace = "new"}, ApiVersion::kV2, "k"));
  EXPECT_EQ("refused", Fate(RawBackup({}), {}, ApiVersion::kV2, "k"));
}

}  // namespace
}  // namespace rutile::backup
