#include "placement/etcd/watch_feed.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "placement/testing/etcd_replica.h"

namespace rutile::placement {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr std::size_t kPlenty = 1u << 20;

std::vector<std::string> Lines(const ValueFeed::News& news) {
  std::vector<std::string> lines;
  for (const ValueEvent& event : news.events) {
    lines.push_back(std::to_string(event.now->modified) + " " + event.now->key +
                    (event.now->deleted ? " gone" : "=" + event.now->value));
    if (event.before != nullptr) lines.back() += " was " + event.before->value;
  }
  return lines;
}

TEST(ValueFeed, TellsEachWriteOnce) {
  ValueReplica replica;
  replica.Put("a", "1");      // 2
  replica.Put("a", "2");      // 3
  replica.Put("other", "1");  // 4
  ValueFeed feed({.keys = {.key = "a"}, .from = 3, .previous = true});
  EXPECT_THAT(Lines(feed.Take(replica.values(), kPlenty)), ElementsAre("3 a=2 was 1"));
  const ValueFeed::News nothing = feed.Take(replica.values(), kPlenty);
  EXPECT_THAT(nothing.events, IsEmpty());
  EXPECT_EQ(nothing.up_to, 4);
  replica.Delete("a");
  replica.Put("a", "3");
  EXPECT_FALSE(feed.IsUpToDate(replica.values()));
  EXPECT_THAT(Lines(feed.Take(replica.values(), kPlenty)), ElementsAre("5 a gone was 2", "6 a=3"));
  EXPECT_TRUE(feed.IsUpToDate(replica.values()));
}

TEST(ValueFeed, WaitsForARevisionToCome) {
  ValueReplica replica;
  ValueFeed feed({.keys = {.key = "a"}, .from = 3});
  replica.Put("a", "1");
  EXPECT_THAT(feed.Take(replica.values(), kPlenty).events, IsEmpty());
  replica.Put("a", "2");
  EXPECT_THAT(Lines(feed.Take(replica.values(), kPlenty)), ElementsAre("3 a=2"));
}

TEST(ValueFeed, LeavesOutWhatNobodyWants) {
  ValueReplica replica;
  replica.Put("a", "1");
  replica.Delete("a");
  ValueFeed puts({.keys = {.key = "a"}, .from = 1, .deletions = false});
  ValueFeed deletions({.keys = {.key = "a"}, .from = 1, .puts = false});
  EXPECT_THAT(Lines(puts.Take(replica.values(), kPlenty)), ElementsAre("2 a=1"));
  EXPECT_THAT(Lines(deletions.Take(replica.values(), kPlenty)), ElementsAre("3 a gone"));
}

TEST(ValueFeed, ComesInPartsOfWholeRevisions) {
  ValueReplica replica;
  ValueTxn txn;
  txn.success = {WriteValue{.key = "a"}, WriteValue{.key = "b"}};
  replica.Do(txn);
  replica.Do(txn);
  ValueFeed feed({.keys = ValueKeys::WithPrefix(""), .from = 1});
  const ValueFeed::News first = feed.Take(replica.values(), 1);
  EXPECT_THAT(Lines(first), ElementsAre("2 a=", "2 b="));
  EXPECT_TRUE(first.more);
  EXPECT_EQ(first.up_to, 2);
  const ValueFeed::News second = feed.Take(replica.values(), 1);
  EXPECT_THAT(Lines(second), ElementsAre("3 a=", "3 b="));
  EXPECT_FALSE(second.more);
}

TEST(ValueFeed, EndsWhereTheHistoryDoes) {
  ValueReplica replica;
  for (int i = 0; i < 5; ++i) replica.Put("a", std::to_string(i));
  replica.Do(CompactValues{.revision = 4});
  EXPECT_TRUE(ValueFeed({.keys = {.key = "a"}, .from = 3}).Take(replica.values(), 1).compacted);
  ValueFeed at_the_border({.keys = {.key = "a"}, .from = 4});
  EXPECT_THAT(Lines(at_the_border.Take(replica.values(), kPlenty)),
              ElementsAre("4 a=2", "5 a=3", "6 a=4"));
}

}  // namespace
}  // namespace rutile::placement
