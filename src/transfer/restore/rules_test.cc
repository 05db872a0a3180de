#include "transfer/restore/rules.h"

#include <gtest/gtest.h>

#include "transfer/repository/ranges.h"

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

// Returns the key under which `key` is restored, or "left out" or "refused". In the target cluster,
// the default keyspace has id 0, and any other has id 5.
std::string RestoredKey(const BackupManifest& backup, const RestoreSelection& selection,
                        ApiVersion target, const std::string& key) {
  const auto rules =
      BuildRewriteRules(backup, selection, target, [](const BackupKeyspace& keyspace) {
        return Result<std::uint32_t>(keyspace.name() == "DEFAULT" ? 0 : 5);
      });
  if (!rules.ok()) return "refused";
  std::string restored = "left out";
  for (const RewriteRule& rule : rules.value()) {
    if (!rule.keys.Contains(key)) continue;
    EXPECT_EQ("left out", restored) << "two rules";
    restored = rule.Rewrite(key);
    EXPECT_TRUE(rule.TargetRange().Contains(restored));
  }
  return restored;
}

TEST(RestoreRules, ARangeIsRewrittenToAnotherPrefix) {
  const RestoreSelection selection{.range = {"", "a/m"}, .prefix = "a/", .to_prefix = "copy/"};
  EXPECT_EQ("copy/k", RestoredKey(RawBackup({}), selection, ApiVersion::kV1, "a/k"));
  EXPECT_EQ("left out", RestoredKey(RawBackup({}), selection, ApiVersion::kV1, "a/m"));
  EXPECT_EQ("left out", RestoredKey(RawBackup({}), selection, ApiVersion::kV1, "a"));
  EXPECT_EQ("old/\xff", RestoredKey(RawBackup({}), {.to_prefix = "old/"}, ApiVersion::kV1, "\xff"));
}

TEST(RestoreRules, KeyspacesAreMappedByName) {
  const BackupManifest backup = RawBackup({"DEFAULT", "shop"});
  EXPECT_EQ("r\0\0\5k"s, RestoredKey(backup, {}, ApiVersion::kV2, "r\0\0\1k"s));
  EXPECT_EQ("r\0\0\0k"s, RestoredKey(backup, {}, ApiVersion::kV2, "r\0\0\0k"s));
  EXPECT_EQ("r\0\0\3k"s, RestoredKey(backup, {}, ApiVersion::kV2, "r\0\0\3k"s));
  EXPECT_EQ("left out", RestoredKey(backup, {}, ApiVersion::kV2, "r\0\0\5k"s));
  EXPECT_EQ("left out", RestoredKey(backup, {.keyspace = "shop"}, ApiVersion::kV2, "r\0\0\0k"s));
}

TEST(RestoreRules, KeysCrossBetweenApiVersionsOneKeyspaceAtATime) {
  const BackupManifest backup = RawBackup({"DEFAULT", "shop"});
  EXPECT_EQ("k", RestoredKey(backup, {.keyspace = "shop"}, ApiVersion::kV1, "r\0\0\1k"s));
  EXPECT_EQ("refused", RestoredKey(backup, {}, ApiVersion::kV1, ""));
  EXPECT_EQ("r\0\0\5k"s,
            RestoredKey(RawBackup({}), {.into_keyspace = "new"}, ApiVersion::kV2, "k"));
  EXPECT_EQ("refused", RestoredKey(RawBackup({}), {}, ApiVersion::kV2, "k"));
}

}  // namespace
}  // namespace rutile::backup
