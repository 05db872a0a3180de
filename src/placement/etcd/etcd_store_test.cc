#include "placement/etcd/etcd_store.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "placement/testing/etcd_replica.h"

namespace rutile::placement {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

const ValueKeys kAll{.key = std::string(1, '\0'), .end = std::string(1, '\0')};

TEST(Values, EachWriteHasARevisionOfItsOwn) {
  ValueReplica replica;
  EXPECT_EQ(replica.values().revision(), 1);
  replica.Put("k", "1");
  replica.Put("other", "x");
  replica.Put("k", "2");
  const ValuePtr k = replica.values().Find("k");
  EXPECT_EQ(k->created, 2);
  EXPECT_EQ(k->modified, 4);
  EXPECT_EQ(k->version, 2);
  replica.Delete("k");
  EXPECT_EQ(replica.values().Find("k"), nullptr);
  replica.Put("k", "3");
  EXPECT_EQ(replica.values().Find("k")->created, 6);
  EXPECT_EQ(replica.values().Find("k")->version, 1);
  // What changes nothing is no write.
  replica.Delete("nobody");
  EXPECT_EQ(replica.values().revision(), 6);
}

TEST(Values, ThePastCanBeRead) {
  ValueReplica replica;
  replica.Put("a", "1");
  replica.Put("b", "1");
  replica.Put("a", "2");
  replica.Delete("b");
  EXPECT_THAT(Pairs(replica.values(), kAll, 1), IsEmpty());
  EXPECT_THAT(Pairs(replica.values(), kAll, 3), ElementsAre("a=1", "b=1"));
  EXPECT_THAT(Pairs(replica.values(), kAll, 4), ElementsAre("a=2", "b=1"));
  EXPECT_THAT(Pairs(replica.values(), kAll), ElementsAre("a=2"));
  EXPECT_EQ(replica.values().Find("a", 3)->value, "1");
}

TEST(Values, RangesAreThoseOfTheProtocol) {
  ValueReplica replica;
  for (const char* key : {"a", "b", "b1", "c"}) replica.Put(key, "v");
  const auto keys = [&](const ValueKeys& range) { return Pairs(replica.values(), range); };
  EXPECT_THAT(keys({.key = "b"}), ElementsAre("b=v"));
  EXPECT_THAT(keys({.key = "b", .end = "c"}), ElementsAre("b=v", "b1=v"));
  EXPECT_THAT(keys({.key = "b", .end = std::string(1, '\0')}), ElementsAre("b=v", "b1=v", "c=v"));
  EXPECT_THAT(keys({.key = "c", .end = "a"}), IsEmpty());
  EXPECT_THAT(keys(ValueKeys::WithPrefix("b")), ElementsAre("b=v", "b1=v"));
  EXPECT_EQ(ValueKeys::WithPrefix("a\xff\xff").end, "b");
  EXPECT_EQ(ValueKeys::WithPrefix("\xff").end, std::string(1, '\0'));
}

TEST(Values, AreAMapForWhoWantsNoMore) {
  ValueReplica replica;
  for (const char* key : {"a", "b1", "b2", "c"}) replica.Put(key, std::string(key) + "!");
  replica.Delete("b1");
  const Values& values = replica.values();
  EXPECT_EQ(values.find("a")->second, "a!");
  EXPECT_TRUE(values.find("b1") == values.end());
  std::vector<std::string> keys;
  for (auto at = values.lower_bound("b"); at != values.end(); ++at) keys.push_back(at->first);
  EXPECT_THAT(keys, ElementsAre("b2", "c"));
}

TEST(Values, WhatIsCompactedIsGoneAndNothingElse) {
  ValueReplica replica;
  replica.Put("a", "1");     // 2
  replica.Put("b", "1");     // 3
  replica.Delete("b");       // 4
  replica.Put("a", "2");     // 5
  replica.Put("stays", "");  // 6
  EXPECT_EQ(replica.Do(CompactValues{.revision = 4}).error, ValueError::kNone);
  EXPECT_THAT(Pairs(replica.values(), kAll, 4), ElementsAre("a=1"));
  // The deletion at the border is still told to who watches from there.
  EXPECT_THAT(Describe(replica.values()).at(2), ::testing::HasSubstr("b deleted"));
  EXPECT_EQ(replica.Do(CompactValues{.revision = 6}).error, ValueError::kNone);
  EXPECT_EQ(Describe(replica.values()).size(), 3u);
  EXPECT_THAT(Pairs(replica.values(), kAll), ElementsAre("a=2", "stays="));
  EXPECT_EQ(replica.Do(CompactValues{.revision = 6}).error, ValueError::kCompacted);
  EXPECT_EQ(replica.Do(CompactValues{.revision = 7}).error, ValueError::kFutureRevision);
}

TEST(Values, TheHistoryIsBounded) {
  ValueReplica replica;
  for (int i = 0; i < Values::kMaxHistory + 100; ++i) replica.Put("k", std::to_string(i));
  EXPECT_EQ(replica.values().compacted(), replica.values().revision() - Values::kMaxHistory);
  // A version for each revision that can be read, and the numbers themselves.
  EXPECT_EQ(replica.stored().size(), static_cast<std::size_t>(Values::kMaxHistory) + 2);
  const std::string large(1u << 20, 'x');
  for (std::size_t i = 0; i < 2 * Values::kMaxHistoryBytes / large.size(); ++i) {
    replica.Put("large", large);
  }
  EXPECT_LE(replica.stored().size(), Values::kMaxHistoryBytes / large.size() + 3);
}

TEST(Values, SmallOnesCountWithAllThatTheyTake) {
  ValueReplica replica;
  replica.Put("k", "");
  // Itself, and an element and two links in each of two trees.
  EXPECT_GT(replica.values().bytes(), sizeof(ValueVersion) + 2 * 3 * sizeof(ValuePtr));
}

TEST(Values, AStartFindsWhatWasThere) {
  ValueReplica replica;
  replica.Do(GrantLease{.id = 7, .ttl_seconds = 60});
  replica.Put("a", "1", 7);
  replica.Put("b", std::string("\0\xff", 2), 7);
  replica.Put("a", "2");
  replica.Delete("b");
  replica.Put("c", "3", 7);
  replica.Do(CompactValues{.revision = 3});
  EXPECT_EQ(Describe(replica.Loaded()), Describe(replica.values()));
  EXPECT_THAT(Describe(replica.Loaded()).back(), ::testing::EndsWith(" c"));
  Values loaded;
  EXPECT_EQ(loaded.Load("other", ""), std::nullopt);
  EXPECT_EQ(loaded.Load("lease/1", ""), false);
  EXPECT_EQ(loaded.Load("version/1", ""), false);
}

// docs/formats/placement.md.
TEST(Values, StoredBytesAreThoseOfTheFormat) {
  ValueReplica replica;
  replica.Do(GrantLease{.id = 7, .ttl_seconds = 60});
  replica.Put("a", "1", 7);
  const std::string zeros(7, '\0');
  const std::map<std::string, std::string> expected = {
      {"Please/" + zeros + "\x07", "\x3c\x01"},
      {"Previsions", "\x02\x01"},
      {"Pversion/" + zeros + "\x02" + zeros + std::string(1, '\0') + "a",
       std::string("\0\x02\x01\x07\x01", 5) + "1"}};
  EXPECT_EQ(replica.stored(), expected);
}

// Format 1 had values without revisions.
TEST(Values, WhatEarlierVersionsStoredIsOfTheFirstRevision) {
  ValueReplica replica;
  engine::WriteBatch changes;
  replica.values().PutPlain("a", "1", changes);
  replica.values().PutPlain("a", "2", changes);
  replica.values().PutPlain("b", "1", changes);
  replica.values().PutPlain("c", "1", changes);
  replica.values().PutPlain("c", std::nullopt, changes);
  replica.Take(changes);
  EXPECT_EQ(replica.stored(),
            (std::map<std::string, std::string>{{"Pvalue/a", "2"}, {"Pvalue/b", "1"}}));
  EXPECT_EQ(Describe(replica.Loaded()), Describe(replica.values()));
  EXPECT_EQ(replica.values().revision(), 1);
  EXPECT_EQ(replica.values().Find("a")->version, 1);
  // The first command with revisions brings them to all.
  replica.Put("a", "3");
  EXPECT_EQ(Describe(replica.Loaded()), Describe(replica.values()));
  EXPECT_EQ(replica.values().Find("a")->created, 1);
  EXPECT_EQ(replica.values().Find("a")->modified, 2);
  EXPECT_EQ(replica.values().Find("a")->version, 2);
  EXPECT_EQ(replica.values().Find("a", 1)->value, "2");
  EXPECT_FALSE(replica.stored().contains("Pvalue/b"));
}

}  // namespace
}  // namespace rutile::placement
