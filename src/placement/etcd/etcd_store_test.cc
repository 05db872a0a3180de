#include "placement/etcd/etcd_store.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "placement/testing/etcd_replica.h"

namespace rutile::placement {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

const EtcdKeyRange kAll{.key = std::string(1, '\0'), .end = std::string(1, '\0')};

TEST(EtcdStore, EachWriteHasARevisionOfItsOwn) {
  EtcdReplica replica;
  EXPECT_EQ(replica.etcd().revision(), 1);
  replica.Put("k", "1");
  replica.Put("other", "x");
  replica.Put("k", "2");
  const EtcdKeyValuePtr k = replica.etcd().Find("k");
  EXPECT_EQ(k->create_revision, 2);
  EXPECT_EQ(k->mod_revision, 4);
  EXPECT_EQ(k->version, 2);
  replica.Delete("k");
  EXPECT_EQ(replica.etcd().Find("k"), nullptr);
  replica.Put("k", "3");
  EXPECT_EQ(replica.etcd().Find("k")->create_revision, 6);
  EXPECT_EQ(replica.etcd().Find("k")->version, 1);
  // Deleting a missing key creates no revision.
  replica.Delete("nobody");
  EXPECT_EQ(replica.etcd().revision(), 6);
}

TEST(EtcdStore, OldRevisionsCanBeRead) {
  EtcdReplica replica;
  replica.Put("a", "1");
  replica.Put("b", "1");
  replica.Put("a", "2");
  replica.Delete("b");
  EXPECT_THAT(Pairs(replica.etcd(), kAll, 1), IsEmpty());
  EXPECT_THAT(Pairs(replica.etcd(), kAll, 3), ElementsAre("a=1", "b=1"));
  EXPECT_THAT(Pairs(replica.etcd(), kAll, 4), ElementsAre("a=2", "b=1"));
  EXPECT_THAT(Pairs(replica.etcd(), kAll), ElementsAre("a=2"));
  EXPECT_EQ(replica.etcd().Find("a", 3)->value, "1");
}

TEST(EtcdStore, RangesFollowEtcdConventions) {
  EtcdReplica replica;
  for (const char* key : {"a", "b", "b1", "c"}) replica.Put(key, "v");
  const auto keys = [&](const EtcdKeyRange& range) { return Pairs(replica.etcd(), range); };
  EXPECT_THAT(keys({.key = "b"}), ElementsAre("b=v"));
  EXPECT_THAT(keys({.key = "b", .end = "c"}), ElementsAre("b=v", "b1=v"));
  EXPECT_THAT(keys({.key = "b", .end = std::string(1, '\0')}), ElementsAre("b=v", "b1=v", "c=v"));
  EXPECT_THAT(keys({.key = "c", .end = "a"}), IsEmpty());
  EXPECT_THAT(keys(EtcdKeyRange::WithPrefix("b")), ElementsAre("b=v", "b1=v"));
  EXPECT_EQ(EtcdKeyRange::WithPrefix("a\xff\xff").end, "b");
  EXPECT_EQ(EtcdKeyRange::WithPrefix("\xff").end, std::string(1, '\0'));
}

TEST(EtcdStore, GetReturnsOnlyLiveValues) {
  EtcdReplica replica;
  for (const char* key : {"a", "b1", "b2", "c"}) replica.Put(key, std::string(key) + "!");
  replica.Delete("b1");
  const EtcdStore& etcd = replica.etcd();
  EXPECT_EQ(etcd.Get("a"), "a!");
  EXPECT_EQ(etcd.Get("b1"), std::nullopt);
}

TEST(EtcdStore, CompactionDropsOnlyObsoleteVersions) {
  EtcdReplica replica;
  replica.Put("a", "1");     // 2
  replica.Put("b", "1");     // 3
  replica.Delete("b");       // 4
  replica.Put("a", "2");     // 5
  replica.Put("stays", "");  // 6
  EXPECT_EQ(replica.Apply(CompactHistory{.revision = 4}).error, EtcdError::kNone);
  EXPECT_THAT(Pairs(replica.etcd(), kAll, 4), ElementsAre("a=1"));
  // A watch from the compacted revision still sees the deletion at that revision.
  EXPECT_THAT(Describe(replica.etcd()).at(2), ::testing::HasSubstr("b deleted"));
  EXPECT_EQ(replica.Apply(CompactHistory{.revision = 6}).error, EtcdError::kNone);
  EXPECT_EQ(Describe(replica.etcd()).size(), 3u);
  EXPECT_THAT(Pairs(replica.etcd(), kAll), ElementsAre("a=2", "stays="));
  EXPECT_EQ(replica.Apply(CompactHistory{.revision = 6}).error, EtcdError::kCompacted);
  EXPECT_EQ(replica.Apply(CompactHistory{.revision = 7}).error, EtcdError::kFutureRevision);
}

TEST(EtcdStore, TheHistoryIsBounded) {
  EtcdReplica replica;
  for (int i = 0; i < EtcdStore::kMaxHistory + 100; ++i) replica.Put("k", std::to_string(i));
  EXPECT_EQ(replica.etcd().compacted(), replica.etcd().revision() - EtcdStore::kMaxHistory);
  // There is one record for each readable revision, and one for the revision counters.
  EXPECT_EQ(replica.stored().size(), static_cast<std::size_t>(EtcdStore::kMaxHistory) + 2);
  const std::string large(1u << 20, 'x');
  for (std::size_t i = 0; i < 2 * EtcdStore::kMaxHistoryBytes / large.size(); ++i) {
    replica.Put("large", large);
  }
  EXPECT_LE(replica.stored().size(), EtcdStore::kMaxHistoryBytes / large.size() + 3);
}

TEST(EtcdStore, SizeIncludesTheMemoryOverhead) {
  EtcdReplica replica;
  replica.Put("k", "");
  // The size covers the struct, and an element and two links in each of two trees.
  EXPECT_GT(replica.etcd().bytes(), sizeof(EtcdKeyValue) + 2 * 3 * sizeof(EtcdKeyValuePtr));
}

TEST(EtcdStore, RestartLoadsTheSameState) {
  EtcdReplica replica;
  replica.Apply(GrantLease{.id = 7, .ttl_seconds = 60});
  replica.Put("a", "1", 7);
  replica.Put("b", std::string("\0\xff", 2), 7);
  replica.Put("a", "2");
  replica.Delete("b");
  replica.Put("c", "3", 7);
  replica.Apply(CompactHistory{.revision = 3});
  EXPECT_EQ(Describe(replica.Reload()), Describe(replica.etcd()));
  EXPECT_THAT(Describe(replica.Reload()).back(), ::testing::EndsWith(" c"));
  EtcdStore loaded;
  EXPECT_EQ(loaded.Load("other", ""), std::nullopt);
  EXPECT_EQ(loaded.Load("lease/1", ""), false);
  EXPECT_EQ(loaded.Load("version/1", ""), false);
}

// docs/internals/formats/placement.md specifies these bytes.
TEST(EtcdStore, RecordsHaveGoldenBytes) {
  EtcdReplica replica;
  replica.Apply(GrantLease{.id = 7, .ttl_seconds = 60});
  replica.Put("a", "1", 7);
  const std::string zeros(7, '\0');
  const std::map<std::string, std::string> expected = {
      {"Please/" + zeros + "\x07", "\x3c\x01"},
      {"Previsions", "\x02\x01"},
      {"Pversion/" + zeros + "\x02" + zeros + std::string(1, '\0') + "a",
       std::string("\0\x02\x01\x07\x01", 5) + "1"}};
  EXPECT_EQ(replica.stored(), expected);
}

// Format 1 stored keys without revisions.
TEST(EtcdStore, UnversionedKeysAreAtTheFirstRevision) {
  EtcdReplica replica;
  engine::WriteBatch changes;
  replica.etcd().PutUnversioned("a", "1", changes);
  replica.etcd().PutUnversioned("a", "2", changes);
  replica.etcd().PutUnversioned("b", "1", changes);
  replica.etcd().PutUnversioned("c", "1", changes);
  replica.etcd().PutUnversioned("c", std::nullopt, changes);
  replica.Persist(changes);
  EXPECT_EQ(replica.stored(),
            (std::map<std::string, std::string>{{"Pvalue/a", "2"}, {"Pvalue/b", "1"}}));
  EXPECT_EQ(Describe(replica.Reload()), Describe(replica.etcd()));
  EXPECT_EQ(replica.etcd().revision(), 1);
  EXPECT_EQ(replica.etcd().Find("a")->version, 1);
  // The first EtcdCommand converts all keys to the format with revisions.
  replica.Put("a", "3");
  EXPECT_EQ(Describe(replica.Reload()), Describe(replica.etcd()));
  EXPECT_EQ(replica.etcd().Find("a")->create_revision, 1);
  EXPECT_EQ(replica.etcd().Find("a")->mod_revision, 2);
  EXPECT_EQ(replica.etcd().Find("a")->version, 2);
  EXPECT_EQ(replica.etcd().Find("a", 1)->value, "2");
  EXPECT_FALSE(replica.stored().contains("Pvalue/b"));
}

}  // namespace
}  // namespace rutile::placement
