#include <gtest/gtest.h>

#include "kv/gc/safe_point.h"
#include "kv/testing/txn_stores.h"
#include "store/apply/region_metadata_cache.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;

TEST(RegionMetadataCache, AnEntryIsValidOnlyForItsVersion) {
  store::RegionMetadataCache cache;
  const std::uint64_t first = cache.version();
  EXPECT_FALSE(cache.Find(first));
  const auto metadata = std::make_shared<const RegionMetadata>();
  cache.Remember(first, metadata);
  EXPECT_EQ(cache.Find(first), metadata);
  cache.BeginChange();
  cache.EndChange();
  EXPECT_FALSE(cache.Find(cache.version()));
  // A reader with an older snapshot still finds the entry of that version.
  EXPECT_EQ(cache.Find(first), metadata);
}

TEST(RegionMetadataCache, ASnapshotThatOverlapsAChangeHasNoStableVersion) {
  store::RegionMetadataCache cache;
  const std::uint64_t before = cache.version();
  EXPECT_TRUE(store::RegionMetadataCache::IsStable(before, cache.version()));
  cache.BeginChange();
  const std::uint64_t during = cache.version();
  EXPECT_FALSE(store::RegionMetadataCache::IsStable(before, during));
  EXPECT_FALSE(store::RegionMetadataCache::IsStable(during, cache.version()));
  cache.EndChange();
  EXPECT_FALSE(store::RegionMetadataCache::IsStable(before, cache.version()));
  EXPECT_FALSE(store::RegionMetadataCache::IsStable(during, cache.version()));
  EXPECT_TRUE(store::RegionMetadataCache::IsStable(cache.version(), cache.version()));
}

class RegionMetadataReadTest : public testing::TxnStores {
 protected:
  // Returns the safe point that a reader gets through the cache, and the one in its snapshot.
  std::pair<Timestamp, Timestamp> ReadSafePoints() {
    std::optional<std::pair<Timestamp, Timestamp>> found;
    store(leader_).Read(Header(), [&](const store::ReadView* view, const store::RegionError*) {
      store::ReadView uncached = *view;
      uncached.metadata_cache = nullptr;
      found.emplace(ReadRegionMetadata(*view).value().safe_point,
                    ReadRegionMetadata(uncached).value().safe_point);
    });
    EXPECT_TRUE(world_.RunUntil([&] { return found.has_value(); }, Seconds(5)));
    return *found;
  }
  void Raise(Timestamp to) {
    store::Command command;
    command.mutations.push_back({.kind = store::Mutation::Kind::kRaiseSafePoint,
                                 .family = engine::ColumnFamily::kMeta,
                                 .key = StartKeyOf(0),
                                 .value = EncodeCommandTimestamp(to)});
    store(leader_).Write(Header(), std::move(command), [](const store::WriteOutcome&) {});
  }
};

// This holds whenever the read happens, even while the change is being written.
TEST_F(RegionMetadataReadTest, AReaderSeesTheMetadataOfItsSnapshot) {
  Timestamp seen;
  for (std::uint64_t i = 1; i <= 20; ++i) {
    Raise(Timestamp(i));
    for (int step = 0; step < 40; ++step) {
      const auto [cached, stored] = ReadSafePoints();
      ASSERT_EQ(stored, cached);
      seen = cached;
      world_.RunFor(Microseconds(50));
    }
    world_.RunFor(Milliseconds(20));
  }
  EXPECT_GE(seen, Timestamp(19));
}

TEST_F(RegionMetadataReadTest, TheMetadataIsCachedAfterTheFirstRead) {
  Raise(Timestamp(5));
  world_.RunFor(Seconds(1));
  EXPECT_EQ(Timestamp(5), ReadSafePoints().first);
  bool known = false;
  store(leader_).Read(Header(), [&](const store::ReadView* view, const store::RegionError*) {
    known = view->metadata_cache != nullptr &&
            view->metadata_cache->Find(view->metadata_version) != nullptr;
  });
  EXPECT_TRUE(known);
}

}  // namespace
}  // namespace rutile::kv
