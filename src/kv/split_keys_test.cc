#include "kv/split_keys.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "engine/memory/damaged_engine.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/sim_files.h"
#include "mvcc/keys.h"

namespace rutile::kv {
namespace {

class SplitKeys : public ::testing::Test {
 protected:
  void Put(engine::ColumnFamily family, const std::string& key, std::size_t bytes) {
    engine::WriteBatch batch;
    batch.Put(family, key, std::string(bytes, 'v'));
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  std::vector<std::string> Split(const store::Region& region, std::uint64_t child_bytes,
                                 std::size_t max_children = 100) {
    return FindSplitKeys(*engine_, region, child_bytes, max_children).value();
  }

  sim::World world_{1};
  sim::SimFileSystem files_{world_};
  std::unique_ptr<engine::KvEngine> engine_ = engine::OpenMemoryEngine(files_, "kv").value();
  store::Region region_{.id = RegionId(2)};
};

TEST_F(SplitKeys, AnUnreadableEngineDoesNotCountAsTransactional) {
  const auto damage = std::make_shared<engine::DamagedSsts>();
  engine_ = engine::WithDamagedSsts(std::move(engine_), damage).value();
  Put(engine::ColumnFamily::kDefault, codec::DataKey("raw"), 1);
  EXPECT_FALSE(HasTransactionalKeys(*engine_->GetSnapshot()).value());
  Put(engine::ColumnFamily::kLock, codec::DataKey("a"), 1);
  EXPECT_TRUE(HasTransactionalKeys(*engine_->GetSnapshot()).value());
  damage->push_back(
      {.family = engine::ColumnFamily::kWrite, .first = "a", .last = "zz", .is_level0 = true});
  EXPECT_FALSE(HasTransactionalKeys(*engine_->GetSnapshot()).ok());
}

TEST_F(SplitKeys, ChildrenHaveAboutTheRequestedSize) {
  SeededRandom random(5);
  std::vector<std::string> keys;
  for (int i = 0; i < 3000; ++i) {
    // Half of the keys share a long prefix.
    std::string key = random.OneIn(2) ? "tenant/users/" : "";
    key += std::to_string(random.Below(1'000'000'000'000));
    Put(engine::ColumnFamily::kDefault, codec::DataKey(key), random.Below(200));
    keys.push_back(std::move(key));
  }
  const std::uint64_t all = ApproximateRegionSize(*engine_, region_);
  const std::vector<std::string> split_keys = Split(region_, all / 10);
  ASSERT_GE(split_keys.size(), 8u);
  ASSERT_LE(split_keys.size(), 10u);
  store::Region child = region_;
  for (std::size_t i = 0; i <= split_keys.size(); ++i) {
    child.end_key = i < split_keys.size() ? split_keys[i] : "";
    EXPECT_GT(ApproximateRegionSize(*engine_, child), all / 20) << i;
    EXPECT_LT(ApproximateRegionSize(*engine_, child), all / 6) << i;
    child.start_key = child.end_key;
  }
  EXPECT_EQ(Split(region_, all / 10, 4).size(), 3u);
  EXPECT_TRUE(Split(region_, all).empty());
}

TEST_F(SplitKeys, RecordsOfAKeyStayTogether) {
  for (const std::string key : {"alpha", "beta-and-more", "gamma"}) {
    for (std::uint64_t ts = 1; ts <= 50; ++ts) {
      Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, mvcc::Timestamp(ts)), 20);
      Put(engine::ColumnFamily::kDefault, mvcc::VersionKey(key, mvcc::Timestamp(ts)), 300);
    }
  }
  const std::vector<std::string> all = {codec::EncodeMemcomparable("beta-and-more"),
                                        codec::EncodeMemcomparable("gamma")};
  for (std::uint64_t child_bytes = 10; child_bytes < 60'000; child_bytes += 1111) {
    for (const std::string& split_key : Split(region_, child_bytes)) {
      EXPECT_TRUE(std::ranges::find(all, split_key) != all.end()) << child_bytes;
    }
  }
  EXPECT_FALSE(Split(region_, 10).empty());
}

TEST_F(SplitKeys, AnUnsplittableRegionHasNoSplitKeys) {
  EXPECT_TRUE(Split(region_, 1).empty());
  Put(engine::ColumnFamily::kDefault, codec::DataKey("one"), 100'000);
  EXPECT_TRUE(Split(region_, 1).empty());
  Put(engine::ColumnFamily::kDefault, codec::DataKey("two"), 10);
  EXPECT_EQ(Split(region_, 1000), std::vector<std::string>{"two"});
  EXPECT_TRUE(HoldsAtLeast(*engine_, region_, 100).value());
  EXPECT_FALSE(HoldsAtLeast(*engine_, region_, 1 << 30).value());
  EXPECT_FALSE(HoldsAtLeast(*engine_, {.id = RegionId(2), .start_key = "u"}, 1).value());
}

TEST_F(SplitKeys, RawKeysWithACommonPrefixSplitBesideTransactionalKeys) {
  Put(engine::ColumnFamily::kWrite, mvcc::VersionKey("meta/a", mvcc::Timestamp(1)), 10);
  // The second prefix is an encoded key, as applications with tuples for keys have them.
  for (const std::string& prefix : {std::string("sessions/"), codec::EncodeMemcomparable("t")}) {
    for (const char* key : {"1", "2", "3", "4"})
      Put(engine::ColumnFamily::kDefault, codec::DataKey(prefix + key), 1000);
    EXPECT_EQ(Split({.id = RegionId(2), .start_key = prefix}, 1900), std::vector{prefix + "3"});
  }
}

TEST_F(SplitKeys, AKeyIsAlignedOnlyIfItCouldSeparateVersions) {
  const auto align = [this](const std::string& key) {
    return AlignSplitKey(*engine_->GetSnapshot(), key).value();
  };
  const std::string encoded = codec::EncodeMemcomparable("k");
  const std::string version = mvcc::VersionKey("k", mvcc::Timestamp(std::uint64_t{1} << 59));
  EXPECT_EQ(align("raw"), "raw");
  EXPECT_EQ(align(std::string(codec::UserKey(version))), encoded);
  EXPECT_EQ(align(encoded + "12345678"), encoded + "12345678");
  Put(engine::ColumnFamily::kWrite, version, 10);
  EXPECT_EQ(align(encoded + "12345678"), encoded);
}

TEST_F(SplitKeys, EveryRawColumnFamilyCounts) {
  for (const char* key : {"a", "b"})
    Put(engine::ColumnFamily::kDefault, codec::DataKey(key, codec::RawCf::kWrite), 1000);
  for (const char* key : {"c", "d"})
    Put(engine::ColumnFamily::kDefault, codec::DataKey(key, codec::RawCf::kLock), 1000);
  EXPECT_EQ(Split(region_, 1900), std::vector<std::string>{"c"});
}

}  // namespace
}  // namespace rutile::kv
