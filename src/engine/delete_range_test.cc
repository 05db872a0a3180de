#include "engine/delete_range.h"

#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "engine/forwarding_engine.h"
#include "engine/lost_ranges.h"
#include "engine/memory/memory_engine.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/testing/engines.h"
#include "env/posix/posix_files.h"

namespace rutile::engine {
namespace {

// Calls a hook before each change. If the hook fails, so does the change.
class HookedEngine final : public ForwardingEngine {
 public:
  using Hook = std::function<Status(KvEngine& base)>;
  HookedEngine(std::unique_ptr<KvEngine> engine, const Hook& hook)
      : ForwardingEngine(std::move(engine)), hook_(hook) {}

  Status Write(const WriteBatch& batch) override {
    if (hook_) RUTILE_RETURN_IF_ERROR(hook_(base()));
    return base().Write(batch);
  }
  Status DropFiles(ColumnFamily family, const std::string& begin, const std::string& end) override {
    if (hook_) RUTILE_RETURN_IF_ERROR(hook_(base()));
    return base().DropFiles(family, begin, end);
  }

 private:
  const Hook& hook_;
};

// The engine has 1,400 keys in each of two column families. The deletion covers all but the first
// and the last hundred, and sets a flag in the meta column family.
class DeleteRangesTest : public ::testing::TestWithParam<testing::EngineKind> {
 protected:
  static constexpr int kKeys = 1400;
  static constexpr std::array kFamilies = {ColumnFamily::kDefault, ColumnFamily::kWrite};
  static constexpr char kBefore[] = "1400 1400 unset";
  static constexpr char kAfter[] = "200 200 set";
  static constexpr char kRetry[] = "OutOfRange OutOfRange";

  // Makes compactions produce an SST that lies within the deleted range.
  struct Edges final : KeyBoundaries {
    std::vector<std::string> Between(std::string_view first, std::string_view last) const override {
      std::vector<std::string> keys = {Key(600), Key(1200)};
      std::erase_if(keys, [&](const std::string& key) { return key <= first || key > last; });
      return keys;
    }
  };

  static std::string Key(int i) { return "key" + std::to_string(100'000 + i); }
  static WriteBatch Deletion(int first = 100, int end = kKeys - 100) {
    WriteBatch batch;
    for (const ColumnFamily family : kFamilies) batch.DeleteRange(family, Key(first), Key(end));
    batch.Put(ColumnFamily::kMeta, "flag", "set");
    return batch;
  }

  void SetUp() override {
    Reopen();
    Fill();
  }
  void Reopen() {
    engine_ = nullptr;
    hook_ = nullptr;
    auto base = GetParam() == testing::EngineKind::kMemory
                    ? OpenMemoryEngine(files_, "kv")
                    : OpenRocksEngine({.directory = directory_.path() + "/kv"});
    engine_ =
        TrackLostRanges(std::make_unique<HookedEngine>(std::move(base).value(), hook_)).value();
    engine_->SetBoundaries(std::make_shared<Edges>());
  }
  void CountChanges(int* changes) {
    hook_ = [changes](KvEngine&) {
      ++*changes;
      return Status();
    };
  }
  // Leaves all keys in compacted SSTs, and newer values of some in another SST.
  void Fill() {
    SeededRandom random(1);
    for (const int step : {1, 7}) {
      WriteBatch batch;
      batch.Put(ColumnFamily::kMeta, "flag", "unset");
      for (int i = 0; i < kKeys; i += step) {
        std::string value;
        while (value.size() < 2500) value.push_back(static_cast<char>(random.Next()));
        batch.Put(ColumnFamily::kDefault, Key(i), std::move(value));
        batch.Put(ColumnFamily::kWrite, Key(i), "v");
      }
      ASSERT_TRUE(engine_->Write(batch).ok());
      ASSERT_TRUE(engine_->Flush().ok());
      if (step > 1) continue;
      ASSERT_TRUE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
    }
  }
  // Ingests 2 MB of new keys, which sort after all others, into the default column family.
  void IngestLargeSst() {
    const SstFile sst{ColumnFamily::kDefault, "large"};
    const auto writer = engine_->NewSstWriter(sst).value();
    SeededRandom random(2);
    for (int i = kKeys; i < 2 * kKeys; ++i) {
      std::string value;
      while (value.size() < 1500) value.push_back(static_cast<char>(random.Next()));
      ASSERT_TRUE(writer->Put(Key(i), value).ok());
    }
    ASSERT_TRUE(writer->Finish().ok());
    ASSERT_TRUE(engine_->Ingest({sst}).ok());
  }
  // Returns the number of keys in each column family or the error, followed by the flag.
  static std::string Describe(const Snapshot& snapshot, const Bounds& bounds = {}) {
    std::string text;
    for (const ColumnFamily family : kFamilies) {
      const std::unique_ptr<Iterator> iterator = snapshot.NewIterator(family, bounds);
      int keys = 0;
      for (iterator->Seek(""); iterator->Valid(); iterator->Next()) ++keys;
      const Code code = iterator->status().code();
      if (!text.empty()) text += " ";
      text += code == Code::kOk ? std::to_string(keys) : std::string(ToString(code));
    }
    if (text == kRetry) return text;
    return text + " " + *snapshot.Get(ColumnFamily::kMeta, "flag").value();
  }
  std::string Describe() const { return Describe(*engine_->GetSnapshot()); }

  testing::TemporaryDirectory directory_;
  posix::PosixFileSystem files_{directory_.path()};
  HookedEngine::Hook hook_;
  std::unique_ptr<KvEngine> engine_;
};

TEST_P(DeleteRangesTest, ASmallRangeTakesOneWriteAndOlderSnapshotsKeepIt) {
  const auto older = engine_->GetSnapshot();
  int changes = 0;
  CountChanges(&changes);
  EXPECT_FALSE(HasLargeDeletions(*engine_, Deletion(100, 200)).value());
  ASSERT_TRUE(engine_->DeleteRanges(Deletion(100, 200)).ok());
  EXPECT_EQ(changes, 1);
  EXPECT_EQ(Describe(), "1300 1300 set");
  EXPECT_EQ(Describe(*older), kBefore);
}

TEST_P(DeleteRangesTest, AnOlderSnapshotFailsOnlyInTheDroppedRange) {
  const auto older = engine_->GetSnapshot();
  ASSERT_TRUE(engine_->DeleteRanges(Deletion()).ok());
  static_cast<void>(engine_->FindDamage());
  EXPECT_EQ(Describe(), kAfter);
  EXPECT_EQ(Describe(*older), kRetry);
  EXPECT_EQ(older->Get(ColumnFamily::kDefault, Key(500)).status().code(), Code::kOutOfRange);
  const auto versions = older->NewVersionCursor();
  versions->Seek(Key(500));
  EXPECT_EQ(versions->status().code(), Code::kOutOfRange);
  EXPECT_EQ(Describe(*older, {.upper = Key(100)}), "100 100 unset");
  EXPECT_TRUE(engine_->LostRanges().empty());
}

// Other iterators may begin in the read cache, and fail when they leave it; see ReadCacheTest.
TEST_P(DeleteRangesTest, AnOpenBulkIteratorKeepsTheDroppedRange) {
  const auto older = engine_->GetSnapshot();
  const auto iterator = older->NewIterator(ColumnFamily::kDefault, {.is_bulk = true});
  ASSERT_TRUE(engine_->DeleteRanges(Deletion()).ok());
  int keys = 0;
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) ++keys;
  EXPECT_EQ(keys, kKeys);
}

TEST_P(DeleteRangesTest, ALastingSnapshotKeepsItsData) {
  const auto lasting = engine_->GetLastingSnapshot();
  ASSERT_TRUE(engine_->DeleteRanges(Deletion()).ok());
  EXPECT_EQ(Describe(), kAfter);
  EXPECT_EQ(Describe(*lasting), kBefore);
}

TEST_P(DeleteRangesTest, ASnapshotFromDuringTheDeletionNeverSeesPartOfTheRange) {
  const auto prevents_dropping = engine_->GetLastingSnapshot();
  std::vector<std::unique_ptr<const Snapshot>> snapshots;
  hook_ = [&](KvEngine&) {
    snapshots.push_back(engine_->GetSnapshot());
    EXPECT_TRUE(engine_->LostRanges().empty());
    return Status();
  };
  ASSERT_TRUE(engine_->DeleteRanges(Deletion()).ok());
  EXPECT_GT(snapshots.size(), 4u);
  for (const auto& snapshot : snapshots) EXPECT_EQ(Describe(*snapshot), kRetry);
}

TEST_P(DeleteRangesTest, KeysInDroppedSstsAreNotDeletedOneByOne) {
  WriteBatch deletion;
  deletion.DeleteRange(ColumnFamily::kDefault, Key(0), Key(kKeys));
  int changes = 0;
  CountChanges(&changes);
  ASSERT_TRUE(engine_->DeleteRanges(deletion).ok());
  EXPECT_EQ(Describe(), "0 1400 unset");
  EXPECT_LT(changes, 11) << "deleting each key takes 11 writes";
}

TEST_P(DeleteRangesTest, ACrashAtAnyPointLeavesAllOrNothing) {
  for (int changes = 0;; changes += changes < 4 ? 1 : 3) {
    int left = changes;
    hook_ = [&](KvEngine& base) {
      if (left-- > 0) return Status();
      // The engine may flush on its own at any time.
      if (changes % 2 == 1) RUTILE_RETURN_IF_ERROR(base.Flush());
      return Status(Code::kIoError, "crash");
    };
    if (engine_->DeleteRanges(Deletion()).ok()) break;
    Reopen();
    EXPECT_EQ(Describe(), changes == 0 ? kBefore : kAfter) << "after " << changes << " changes";
    Fill();
  }
  Reopen();
  EXPECT_EQ(Describe(), kAfter);
}

TEST_P(DeleteRangesTest, RecoveryKeepsWhatWasIngestedAfterTheDeletion) {
  ASSERT_TRUE(engine_->DeleteRanges(Deletion()).ok());
  const SstFile sst{ColumnFamily::kDefault, "table"};
  const auto writer = engine_->NewSstWriter(sst).value();
  ASSERT_TRUE(writer->Put(Key(500), "ingested").ok());
  ASSERT_TRUE(writer->Finish().ok());
  ASSERT_TRUE(engine_->Ingest({sst}).ok());
  Reopen();
  EXPECT_EQ(Describe(), "201 200 set");
}

TEST_P(DeleteRangesTest, AnOlderSnapshotFailsOnlyInTheRangeOfALargeIngestion) {
  const auto older = engine_->GetSnapshot();
  const std::uint64_t sequence = engine_->WrittenSequence();
  IngestLargeSst();
  static_cast<void>(engine_->FindDamage());
  EXPECT_EQ(Describe(), "2800 1400 unset");
  EXPECT_EQ(Describe(*older), "OutOfRange 1400 unset");
  EXPECT_EQ(Describe(*older, {.upper = Key(kKeys)}), kBefore);
  for (const int key : {kKeys, 2 * kKeys - 1}) {
    EXPECT_EQ(older->Get(ColumnFamily::kDefault, Key(key)).status().code(), Code::kOutOfRange);
  }
  // RocksDB would rewrite an SST that has a sequence number.
  if (GetParam() != testing::EngineKind::kMemory) {
    EXPECT_EQ(engine_->WrittenSequence(), sequence);
  }
}

TEST_P(DeleteRangesTest, ALastingSnapshotDoesNotSeeALargeIngestion) {
  const auto lasting = engine_->GetLastingSnapshot();
  IngestLargeSst();
  EXPECT_EQ(Describe(), "2800 1400 unset");
  EXPECT_EQ(Describe(*lasting), kBefore);
}

TEST_P(DeleteRangesTest, DamageLeavesOnlyItsOwnRangeLost) {
  int changes = 0;
  hook_ = [&](KvEngine&) { return ++changes == 3 ? Status(Code::kCorruption, "bad") : Status(); };
  EXPECT_EQ(engine_->DeleteRanges(Deletion()).code(), Code::kCorruption);
  EXPECT_EQ(Describe(), "Corruption 200 set");
  EXPECT_EQ(engine_->LostRanges().size(), 1u);
}

TEST_P(DeleteRangesTest, ALostRangeBeyondTheFirstKeysPreventsTheDeletion) {
  ASSERT_TRUE(engine_->MarkLost({ColumnFamily::kWrite, Key(1200), Key(1201), "an SST"}).ok());
  EXPECT_EQ(engine_->DeleteRanges(Deletion()).code(), Code::kCorruption);
  EXPECT_EQ(Describe(), "1400 Corruption unset");
}

TEST_P(DeleteRangesTest, APutAfterTheDeletionInTheSameBatchSurvives) {
  WriteBatch batch = Deletion();
  batch.Put(ColumnFamily::kDefault, Key(500), "new");
  ASSERT_TRUE(engine_->DeleteRanges(batch).ok());
  EXPECT_EQ(Describe(), "201 200 set");
}

INSTANTIATE_TEST_SUITE_P(All, DeleteRangesTest,
                         ::testing::Values(testing::EngineKind::kMemory,
                                           testing::EngineKind::kRocks),
                         [](const auto& kind) { return ToString(kind.param); });

}  // namespace
}  // namespace rutile::engine
