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

constexpr std::size_t kLargeBatch = 1u << 20;

std::vector<std::string> Lines(const WatchFeed::Batch& batch) {
  std::vector<std::string> lines;
  for (const WatchEvent& event : batch.events) {
    lines.push_back(std::to_string(event.kv->mod_revision) + " " + event.kv->key +
                    (event.kv->deleted ? " gone" : "=" + event.kv->value));
    if (event.prev_kv != nullptr) lines.back() += " was " + event.prev_kv->value;
  }
  return lines;
}

TEST(WatchFeed, DeliversEachWriteOnce) {
  EtcdReplica replica;
  replica.Put("a", "1");      // 2
  replica.Put("a", "2");      // 3
  replica.Put("other", "1");  // 4
  WatchFeed feed({.keys = {.key = "a"}, .from = 3, .prev_kv = true});
  EXPECT_THAT(Lines(feed.Poll(replica.etcd(), kLargeBatch)), ElementsAre("3 a=2 was 1"));
  const WatchFeed::Batch nothing = feed.Poll(replica.etcd(), kLargeBatch);
  EXPECT_THAT(nothing.events, IsEmpty());
  EXPECT_EQ(nothing.up_to, 4);
  replica.Delete("a");
  replica.Put("a", "3");
  EXPECT_FALSE(feed.IsUpToDate(replica.etcd()));
  EXPECT_THAT(Lines(feed.Poll(replica.etcd(), kLargeBatch)),
              ElementsAre("5 a gone was 2", "6 a=3"));
  EXPECT_TRUE(feed.IsUpToDate(replica.etcd()));
}

TEST(WatchFeed, WaitsForAFutureRevision) {
  EtcdReplica replica;
  WatchFeed feed({.keys = {.key = "a"}, .from = 3});
  replica.Put("a", "1");
  EXPECT_THAT(feed.Poll(replica.etcd(), kLargeBatch).events, IsEmpty());
  replica.Put("a", "2");
  EXPECT_THAT(Lines(feed.Poll(replica.etcd(), kLargeBatch)), ElementsAre("3 a=2"));
}

TEST(WatchFeed, FiltersPutsAndDeletions) {
  EtcdReplica replica;
  replica.Put("a", "1");
  replica.Delete("a");
  WatchFeed puts({.keys = {.key = "a"}, .from = 1, .deletions = false});
  WatchFeed deletions({.keys = {.key = "a"}, .from = 1, .puts = false});
  EXPECT_THAT(Lines(puts.Poll(replica.etcd(), kLargeBatch)), ElementsAre("2 a=1"));
  EXPECT_THAT(Lines(deletions.Poll(replica.etcd(), kLargeBatch)), ElementsAre("3 a gone"));
}

TEST(WatchFeed, BatchesContainWholeRevisions) {
  EtcdReplica replica;
  EtcdTxn txn;
  txn.success = {EtcdPutOp{.key = "a"}, EtcdPutOp{.key = "b"}};
  replica.Apply(txn);
  replica.Apply(txn);
  WatchFeed feed({.keys = EtcdKeyRange::WithPrefix(""), .from = 1});
  const WatchFeed::Batch first = feed.Poll(replica.etcd(), 1);
  EXPECT_THAT(Lines(first), ElementsAre("2 a=", "2 b="));
  EXPECT_TRUE(first.more);
  EXPECT_EQ(first.up_to, 2);
  const WatchFeed::Batch second = feed.Poll(replica.etcd(), 1);
  EXPECT_THAT(Lines(second), ElementsAre("3 a=", "3 b="));
  EXPECT_FALSE(second.more);
}

TEST(WatchFeed, EndsIfItsRevisionIsCompacted) {
  EtcdReplica replica;
  for (int i = 0; i < 5; ++i) replica.Put("a", std::to_string(i));
  replica.Apply(CompactHistory{.revision = 4});
  EXPECT_TRUE(WatchFeed({.keys = {.key = "a"}, .from = 3}).Poll(replica.etcd(), 1).compacted);
  WatchFeed at_compacted({.keys = {.key = "a"}, .from = 4});
  EXPECT_THAT(Lines(at_compacted.Poll(replica.etcd(), kLargeBatch)),
              ElementsAre("4 a=2", "5 a=3", "6 a=4"));
}

}  // namespace
}  // namespace rutile::placement
