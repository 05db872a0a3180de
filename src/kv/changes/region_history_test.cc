// Tests the history that KvStateMachine keeps, on one engine without Raft.

#include "kv/changes/region_history.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/sim_files.h"
#include "kv/changes/bulk_changes.h"
#include "kv/changes/raw_history.h"
#include "kv/consistency/shared_data.h"
#include "kv/ingest/ingest_command.h"
#include "kv/kv_state_machine.h"
#include "kv/raw/raw_value.h"
#include "kv/split_keys.h"
#include "kv/txn/range_removal.h"

namespace rutile::kv {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class RegionHistoryTest : public ::testing::Test, public store::ApplyBatch {
 public:
  engine::WriteBatch& changes() override { return changes_; }
  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) override {
    ++reads_;
    return engine_->Get(family, key);
  }
  void Defer(store::BlockingStep step) override { steps_.push_back(std::move(step)); }

 protected:
  using Kind = store::Mutation::Kind;
  static constexpr std::uint64_t kNowSeconds = 100;

  RegionHistoryTest() { Become(region_); }

  // Starts a new state machine from what the engine has, as after a restart.
  void Become(const store::Region& region) {
    region_ = region;
    changes_.Put(engine::ColumnFamily::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
    Flush();
    machine_ = std::make_unique<KvStateMachine>(region);
    EXPECT_TRUE(machine_->Load(*engine_).ok());
  }
  void Flush() { EXPECT_TRUE(engine_->Write(std::exchange(changes_, {})).ok()); }
  void Apply(std::uint64_t timestamp, std::vector<store::Mutation> mutations,
             bool is_import = false) {
    const store::Command command{.epoch = region_.epoch,
                                 .now_seconds = kNowSeconds,
                                 .mutations = std::move(mutations),
                                 .timestamp = timestamp,
                                 .is_import = is_import};
    EXPECT_TRUE(machine_->Apply({}, store::EncodeCommand(command), *this).ok());
    Flush();
  }
  static store::Mutation RawPut(std::string key, std::string_view value,
                                std::uint64_t expires_at = 0) {
    return {.key = std::move(key), .value = EncodeRawValue(value, expires_at)};
  }
  static store::Mutation RawSwap(std::string key, std::optional<std::string> expected) {
    return {.kind = Kind::kCompareAndSwap,
            .key = std::move(key),
            .value = EncodeRawValue("swapped", 0),
            .expected = std::move(expected)};
  }
  static BulkChange Bulk(BulkChange::Kind kind, bool is_raw, KeyRange range, std::uint64_t first,
                         std::uint64_t last) {
    return {.kind = kind,
            .is_raw = is_raw,
            .is_transactional = !is_raw,
            .range = std::move(range),
            .first_ts = mvcc::Timestamp(first),
            .last_ts = mvcc::Timestamp(last)};
  }
  static BulkChange Deletion(bool is_raw, KeyRange range, std::uint64_t timestamp) {
    return Bulk(BulkChange::Kind::kDeleteRange, is_raw, std::move(range), timestamp, timestamp);
  }

  HistoryMetadata Stored() {
    return ReadHistoryMetadata(*engine_->GetSnapshot(), region_.id).value();
  }
  bool HasMetadata(RegionId id) {
    return engine_->Get(engine::ColumnFamily::kMeta, codec::HistoryMetadataKey(id))
        .value()
        .has_value();
  }
  // Returns the records as "key@timestamp old>new".
  std::vector<std::string> Records() {
    const auto show = [](const std::optional<std::string>& stored) {
      return stored ? std::string(DecodeRawValue(*stored).value().value) : "-";
    };
    std::vector<std::string> shown;
    const auto snapshot = engine_->GetSnapshot();
    const auto records = snapshot->NewIterator(engine::ColumnFamily::kWrite, RawHistoryBounds({}));
    for (records->Seek(""); records->Valid(); records->Next()) {
      const RawHistoryKeyParts parts = SplitRawHistoryKey(records->key()).value();
      const RawChange change = DecodeRawChange(records->value()).value();
      shown.push_back(parts.key + "@" + std::to_string(parts.timestamp.value()) + " " +
                      show(change.old_value) + ">" + show(change.value));
    }
    return shown;
  }
  // Splits the region at "m", and returns the left child.
  store::Region SplitAtM() {
    store::Region left{.id = RegionId(8), .end_key = "m"};
    region_.start_key = "m";
    EXPECT_TRUE(machine_->Split({left, region_}, *this).ok());
    Become(region_);
    return left;
  }
  void MergeFrom(const store::Region& left) {
    EXPECT_TRUE(machine_->CommitMerge(left, *this).ok());
    region_.start_key.clear();
    Become(region_);
  }
  DataHash HashOf(std::vector<store::DataRange> ranges) {
    DataHasher hasher(region_.id, {.snapshot = engine_->GetSnapshot(), .ranges = std::move(ranges)},
                      {}, 100'000);
    return hasher.Resume(100'000).value().value_or(DataHash());
  }

  sim::World world_{1};
  sim::SimFileSystem files_{world_};
  std::unique_ptr<engine::KvEngine> engine_ = engine::OpenMemoryEngine(files_, "kv").value();
  engine::WriteBatch changes_;
  std::vector<store::BlockingStep> steps_;
  int reads_ = 0;
  store::Region region_{.id = RegionId(7), .peers = {{.id = PeerId(1), .store = StoreId(1)}}};
  std::unique_ptr<KvStateMachine> machine_;
};

TEST_F(RegionHistoryTest, ARegionWithoutTimestampsReadsAndWritesNothingNew) {
  Apply(0, {RawPut("a", "1")});
  Apply(0, RemovalCommand({"b", "c"}).mutations);
  EXPECT_EQ(reads_, 0);
  const store::Region left = SplitAtM();
  EXPECT_FALSE(HasMetadata(left.id));
  MergeFrom(left);
  EXPECT_FALSE(HasMetadata(region_.id));
  EXPECT_THAT(Records(), IsEmpty());
}

TEST_F(RegionHistoryTest, ARawWriteLeavesOneRecordForEachKeyThatItWrites) {
  Apply(0, {RawPut("a", "0"), RawPut("e", "expired", kNowSeconds)});
  Apply(10, {RawPut("a", "lost"), RawPut("e", "1"), RawPut("a", "1")});
  Apply(11, {RawSwap("a", "other")});
  Apply(12, {RawSwap("a", "1")});
  Apply(13, {{.kind = Kind::kDelete, .key = "a"}});
  Apply(14, {RawSwap("a", std::nullopt)});
  EXPECT_THAT(Records(), ElementsAre("a@14 ->swapped", "a@13 swapped>-", "a@12 1>swapped",
                                     "a@10 0>1", "e@10 ->1"));
  EXPECT_EQ(Stored().raw_since.value(), 10U);
}

TEST_F(RegionHistoryTest, OnlyARawWriteWithoutATimestampEndsTheHistory) {
  Apply(10, {});
  Apply(11, {});
  Apply(0, {RawPut("long value", "v"), {.family = engine::ColumnFamily::kLock, .key = "k"}});
  EXPECT_EQ(Stored().raw_since.value(), 10U);
  Become(region_);
  Apply(0, {RawPut("a", "1")});
  EXPECT_FALSE(HasMetadata(region_.id));
  Apply(20, {RawPut("a", "2")});
  EXPECT_EQ(Stored().raw_since.value(), 20U);
}

TEST_F(RegionHistoryTest, RangeDeletionsAreRememberedUntilTheSafePoint) {
  const store::Mutation raw_deletion{.kind = Kind::kDeleteRange, .key = "r", .value = "s"};
  Apply(9, {raw_deletion});
  Apply(10, RemovalCommand({"a", "b"}).mutations);
  EXPECT_EQ(Stored(), (HistoryMetadata{.bulk_changes = {Deletion(false, {"a", "b"}, 10)}}));
  Apply(11, {});
  Apply(12, RemovalCommand({"c", "d"}).mutations);
  Apply(13, {raw_deletion});
  Apply(0, {{.kind = Kind::kRaiseSafePoint, .value = EncodeCommandTimestamp(mvcc::Timestamp(10))}});
  BulkChange both = Deletion(false, {"c", "d"}, 12);
  both.is_raw = true;
  EXPECT_THAT(Stored().bulk_changes, ElementsAre(both, Deletion(true, {"r", "s"}, 13)));
}

TEST_F(RegionHistoryTest, TheBatchesOfAnImportAreOneBulkChange) {
  const auto version = [](std::string_view key) {
    return store::Mutation{.family = engine::ColumnFamily::kWrite,
                           .key = codec::EncodeMemcomparable(key) + "12345678"};
  };
  const std::uint64_t later = (kMaxImportPauseMs + 1) << mvcc::kLogicalBits;
  Apply(10, {version("b"), version("a")}, /*is_import=*/true);
  Apply(11, {version("c")}, /*is_import=*/true);
  Apply(12, {RawPut("r", "1")}, /*is_import=*/true);
  Apply(later, {RawPut("s", "1")}, /*is_import=*/true);
  const auto after = [](const char* key) { return std::string(key) + '\0'; };
  const KeyRange versions{codec::EncodeMemcomparable("a"), codec::EncodeMemcomparable(after("c"))};
  constexpr BulkChange::Kind kImport = BulkChange::Kind::kImport;
  EXPECT_THAT(Stored().bulk_changes,
              ElementsAre(Bulk(kImport, false, versions, 10, 11),
                          Bulk(kImport, true, {"r", after("r")}, 12, 12),
                          Bulk(kImport, true, {"s", after("s")}, later, later)));
  EXPECT_TRUE(Stored().raw_since.IsZero());
  EXPECT_THAT(Records(), IsEmpty());
}

TEST_F(RegionHistoryTest, AnIngestionIsRecordedBeforeItHappensAndOnlyOnce) {
  const auto ingestion = [](store::RegionEpoch epoch) {
    return store::Mutation{
        .kind = Kind::kIngest,
        .value = EncodeIngestCommand({.epoch = epoch, .imports = {{.write_records = 1}}})};
  };
  Apply(9, {ingestion({.conf_version = 99})}, /*is_import=*/true);
  EXPECT_TRUE(steps_.empty());
  Apply(10, {ingestion(region_.epoch)}, /*is_import=*/true);
  ASSERT_EQ(steps_.size(), 2U);
  store::StepContext context{.engine = *engine_, .files = files_};
  ASSERT_TRUE(steps_.front()(context).ok());
  EXPECT_THAT(Stored().bulk_changes,
              ElementsAre(Bulk(BulkChange::Kind::kImport, false, {}, 10, 10)));
  steps_.clear();
  Become(region_);
  Apply(10, {ingestion(region_.epoch)}, /*is_import=*/true);
  EXPECT_EQ(steps_.size(), 1U);
}

TEST_F(RegionHistoryTest, TheMetadataFollowsTheKeysThroughASplitAndAMerge) {
  Apply(9, RemovalCommand({"a", "b"}).mutations);
  Apply(10, RemovalCommand({"k", "p"}).mutations);
  Apply(11, {});
  const store::Region left = SplitAtM();
  const store::Region right = region_;
  EXPECT_THAT(Stored().bulk_changes, ElementsAre(Deletion(false, {"m", "p"}, 10)));
  Become(left);
  EXPECT_EQ(Stored().raw_since.value(), 11U);
  Apply(0, {RawPut("a", "1")});
  Apply(20, {});
  Become(right);
  MergeFrom(left);
  EXPECT_FALSE(HasMetadata(left.id));
  EXPECT_EQ(Stored().raw_since.value(), 20U);
  EXPECT_THAT(Stored().bulk_changes,
              ElementsAre(Deletion(false, {"a", "b"}, 9), Deletion(false, {"m", "p"}, 10),
                          Deletion(false, {"k", "m"}, 10)));
}

TEST_F(RegionHistoryTest, AMergeWithARegionWithoutHistoryEndsTheHistory) {
  const store::Region left = SplitAtM();
  Apply(10, {});
  MergeFrom(left);
  EXPECT_TRUE(Stored().raw_since.IsZero());
}

TEST_F(RegionHistoryTest, TheConsistencyHashDiffersFromEarlierReleasesOnlyWithHistory) {
  const std::vector<store::DataRange> ranges = machine_->Ranges(region_);
  const std::vector<store::DataRange> earlier(ranges.begin(), ranges.begin() + 4);
  Apply(0, {RawPut("a", "1")});
  EXPECT_EQ(HashOf(ranges), HashOf(earlier));
  Apply(10, {RawPut("a", "2")});
  EXPECT_EQ(HashOf(ranges).records, HashOf(earlier).records + 2);
}

TEST_F(RegionHistoryTest, HistoryCountsTowardTheSizeAndLeavesSplitKeysUnencoded) {
  const std::string value(1000, 'v');
  for (std::uint64_t timestamp = 1; timestamp <= 10; ++timestamp) {
    Apply(timestamp, {RawPut("a", value), RawPut("b", value), RawPut("c", value)});
  }
  const std::uint64_t size = ApproximateRegionSize(*engine_, region_);
  EXPECT_GT(size, 50'000U);
  EXPECT_THAT(FindSplitKeys(*engine_, region_, size / 2, 2).value(),
              ElementsAre(::testing::AnyOf("b", "c")));
}

TEST_F(RegionHistoryTest, AWriteToAnExtraRawColumnFamilyIsHashedAndKeepsTheHistory) {
  Apply(10, {RawPut("a", "1")});
  const auto before = HashOf(machine_->Ranges(region_)).records;
  Apply(0, {{.raw_cf = codec::RawCf::kLock, .key = "a", .value = EncodeRawValue("2", 0)}});
  EXPECT_EQ(Stored().raw_since, mvcc::Timestamp(10));
  EXPECT_EQ(HashOf(machine_->Ranges(region_)).records, before + 1);
}

}  // namespace
}  // namespace rutile::kv
