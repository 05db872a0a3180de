// Tests the KvEngine contract. Each test checks one property and runs on every engine.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/mutex.h"
#include "engine/compaction_filter.h"
#include "engine/testing/engines.h"
#include "engine/testing/model.h"

namespace rutile::engine {
namespace {

using testing::Dump;
using testing::EngineKind;
using testing::EngineUnderTest;
using testing::Model;

using Keys = std::vector<std::string>;

class EngineContract : public ::testing::TestWithParam<EngineKind> {
 protected:
  EngineContract() : engine_(GetParam()) {}

  std::optional<std::string> Get(ColumnFamily family, const std::string& key) {
    Result<std::optional<std::string>> value = engine_->Get(family, key);
    EXPECT_TRUE(value.ok()) << value.status().ToString();
    return value.ok() ? value.value() : std::nullopt;
  }

  void Put(ColumnFamily family, const std::string& key, const std::string& value) {
    WriteBatch batch;
    batch.Put(family, key, value);
    engine_.Write(batch);
  }

  void DeleteRange(ColumnFamily family, const std::string& begin, const std::string& end) {
    WriteBatch batch;
    batch.DeleteRange(family, begin, end);
    engine_.Write(batch);
  }

  Keys KeysOf(ColumnFamily family, Bounds bounds = {}) {
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(family, std::move(bounds));
    Keys keys;
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      keys.emplace_back(iterator->key());
    }
    EXPECT_TRUE(iterator->status().ok());
    return keys;
  }

  Keys KeysBackwards(ColumnFamily family, Bounds bounds = {}) {
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(family, std::move(bounds));
    Keys keys;
    for (iterator->SeekBefore(""); iterator->Valid(); iterator->Prev()) {
      keys.emplace_back(iterator->key());
    }
    EXPECT_TRUE(iterator->status().ok());
    return keys;
  }

  EngineUnderTest engine_;
};

INSTANTIATE_TEST_SUITE_P(Engines, EngineContract,
                         ::testing::Values(EngineKind::kMemory, EngineKind::kRocks,
                                           EngineKind::kRocksWithTinyBuffers,
                                           EngineKind::kRocksEncrypted),
                         [](const auto& kind) { return ToString(kind.param); });

// Returns `key` with a version suffix of kVersionBytes bytes.
std::string Version(const std::string& key, int version) {
  return key + std::to_string(10'000'000 + version);
}

std::string Numbered(int number) { return "key" + std::to_string(10000 + number); }

TEST_P(EngineContract, AVersionCursorVisitsOnlyVersionsOfOneKey) {
  for (const char* key : {"a", "ab", "b"}) {
    for (const int version : {1, 3, 5}) Put(ColumnFamily::kWrite, Version(key, version), key);
  }
  Put(ColumnFamily::kWrite, "short", "of which nobody is a version");
  ASSERT_TRUE(engine_->Flush().ok());
  Put(ColumnFamily::kWrite, Version("a", 4), "later");
  DeleteRange(ColumnFamily::kWrite, Version("ab", 3), Version("ab", 4));
  const auto snapshot = engine_->GetSnapshot();
  const auto cursor = snapshot->NewVersionCursor();
  const auto scan = [&](const std::string& from) {
    Keys keys;
    for (cursor->Seek(from); cursor->Valid(); cursor->Next()) keys.emplace_back(cursor->key());
    EXPECT_TRUE(cursor->status().ok());
    return keys;
  };
  EXPECT_EQ(scan(Version("a", 2)), (Keys{Version("a", 3), Version("a", 4), Version("a", 5)}));
  EXPECT_EQ(scan(Version("a", 6)), Keys());
  EXPECT_EQ(scan(Version("ab", 0)), (Keys{Version("ab", 1), Version("ab", 5)}));
  EXPECT_EQ(scan(Version("aa", 0)), Keys());
  EXPECT_EQ(scan(Version("", 0)), Keys());
  EXPECT_EQ(scan(Version("b", 5)), Keys{Version("b", 5)});
}

TEST_P(EngineContract, ANewEngineIsEmptyAndDurable) {
  EXPECT_EQ(Dump(*engine_), Model());
  EXPECT_EQ(engine_->WrittenSequence(), engine_->DurableSequence());
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), std::nullopt);
}

TEST_P(EngineContract, PutIsReadBackAndDeleteIsNot) {
  Put(ColumnFamily::kDefault, "a", "1");
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), "1");
  Put(ColumnFamily::kDefault, "a", "2");
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), "2");
  WriteBatch batch;
  batch.Delete(ColumnFamily::kDefault, "a");
  batch.Delete(ColumnFamily::kDefault, "never there");
  engine_.Write(batch);
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), std::nullopt);
}

TEST_P(EngineContract, KeysAndValuesAreAnyBytes) {
  const std::string zeros(3, '\0');
  Put(ColumnFamily::kWrite, "", "the empty key");
  Put(ColumnFamily::kWrite, zeros, "");
  Put(ColumnFamily::kWrite, "\xff\xff", std::string(70'000, 'x'));
  EXPECT_EQ(Get(ColumnFamily::kWrite, ""), "the empty key");
  EXPECT_EQ(Get(ColumnFamily::kWrite, zeros), "");
  EXPECT_EQ(KeysOf(ColumnFamily::kWrite), (Keys{"", zeros, "\xff\xff"}));
  EXPECT_EQ(KeysBackwards(ColumnFamily::kWrite), (Keys{"\xff\xff", zeros, ""}));
}

TEST_P(EngineContract, ColumnFamiliesAreIndependent) {
  for (const ColumnFamily family : kAllColumnFamilies)
    Put(family, "a", std::string(ToString(family)));
  DeleteRange(ColumnFamily::kLock, "", "");
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), "default");
  EXPECT_EQ(Get(ColumnFamily::kLock, "a"), std::nullopt);
  EXPECT_EQ(Get(ColumnFamily::kWrite, "a"), "write");
  EXPECT_EQ(Get(ColumnFamily::kMeta, "a"), "meta");
}

TEST_P(EngineContract, InABatchTheLaterChangeWins) {
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "a", "1");
  batch.Put(ColumnFamily::kDefault, "a", "2");
  batch.Put(ColumnFamily::kDefault, "b", "1");
  batch.Delete(ColumnFamily::kDefault, "b");
  batch.Put(ColumnFamily::kDefault, "c", "1");
  batch.DeleteRange(ColumnFamily::kDefault, "c", "e");
  batch.Put(ColumnFamily::kDefault, "d", "after the range");
  engine_.Write(batch);
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{"a", "d"}));
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), "2");
}

TEST_P(EngineContract, DeleteRangeIncludesItsBeginAndNotItsEnd) {
  for (const char* key : {"a", "b", "bb", "c", "d"}) Put(ColumnFamily::kDefault, key, "");
  DeleteRange(ColumnFamily::kDefault, "b", "c");
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{"a", "c", "d"}));
  DeleteRange(ColumnFamily::kDefault, "c", "");
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{"a"}));
}

TEST_P(EngineContract, ReversedOrEmptyRangeDeletesNothing) {
  for (const char* key : {"a", "b", "c"}) Put(ColumnFamily::kDefault, key, "");
  DeleteRange(ColumnFamily::kDefault, "c", "a");
  DeleteRange(ColumnFamily::kDefault, "b", "b");
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{"a", "b", "c"}));
}

TEST_P(EngineContract, LargeRangesAreDeletedToo) {
  WriteBatch fill;
  for (int i = 0; i < 500; ++i) fill.Put(ColumnFamily::kDefault, Numbered(i), "old");
  engine_.Write(fill);
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, Numbered(250), "put and deleted by the same batch");
  batch.DeleteRange(ColumnFamily::kDefault, Numbered(1), Numbered(499));
  batch.Put(ColumnFamily::kDefault, Numbered(300), "new");
  engine_.Write(batch);
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{Numbered(0), Numbered(300), Numbered(499)}));
  EXPECT_EQ(KeysBackwards(ColumnFamily::kDefault),
            (Keys{Numbered(499), Numbered(300), Numbered(0)}));
}

TEST_P(EngineContract, AnUnboundedDeleteRangeCoversEarlierPutsOfTheBatch) {
  WriteBatch fill;
  for (int i = 0; i < 200; ++i) fill.Put(ColumnFamily::kDefault, Numbered(i), "");
  engine_.Write(fill);
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "zzz", "above all there is");
  batch.DeleteRange(ColumnFamily::kDefault, Numbered(5), "");
  engine_.Write(batch);
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault).size(), 5u);
}

TEST_P(EngineContract, DeletedRangeStaysDeletedAfterFlush) {
  WriteBatch fill;
  for (int i = 0; i < 200; ++i) fill.Put(ColumnFamily::kDefault, Numbered(i), "");
  engine_.Write(fill);
  ASSERT_TRUE(engine_->Flush().ok());
  DeleteRange(ColumnFamily::kDefault, Numbered(10), Numbered(190));
  ASSERT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
  engine_.Reopen();
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault).size(), 20u);
}

TEST_P(EngineContract, ASnapshotDoesNotSeeLaterWrites) {
  Put(ColumnFamily::kDefault, "a", "1");
  Put(ColumnFamily::kLock, "b", "1");
  const auto snapshot = engine_->GetSnapshot();
  const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, {});
  iterator->Seek("");
  const Model before = Dump(*snapshot);

  Put(ColumnFamily::kDefault, "a", "2");
  Put(ColumnFamily::kDefault, "c", "2");
  DeleteRange(ColumnFamily::kLock, "", "");
  ASSERT_TRUE(engine_->Flush().ok());

  EXPECT_EQ(Dump(*snapshot), before);
  EXPECT_EQ(snapshot->Get(ColumnFamily::kDefault, "a").value(), "1");
  EXPECT_EQ(snapshot->Get(ColumnFamily::kLock, "b").value(), "1");
  EXPECT_EQ(snapshot->Get(ColumnFamily::kDefault, "c").value(), std::nullopt);
  EXPECT_EQ(iterator->value(), "1");
  iterator->Next();
  EXPECT_FALSE(iterator->Valid());
  EXPECT_TRUE(iterator->status().ok());
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), "2");
}

TEST_P(EngineContract, AnIteratorStaysWithinItsBounds) {
  for (const char* key : {"a", "b", "c", "d", "e"}) Put(ColumnFamily::kMeta, key, "");
  const Bounds bounds = {.lower = "b", .upper = "d"};
  EXPECT_EQ(KeysOf(ColumnFamily::kMeta, bounds), (Keys{"b", "c"}));
  EXPECT_EQ(KeysBackwards(ColumnFamily::kMeta, bounds), (Keys{"c", "b"}));
  EXPECT_EQ(KeysOf(ColumnFamily::kMeta, {.lower = "d", .upper = "b"}), Keys());
  EXPECT_EQ(KeysBackwards(ColumnFamily::kMeta, {.lower = "c", .upper = "c"}), Keys());

  const auto snapshot = engine_->GetSnapshot();
  const auto iterator = snapshot->NewIterator(ColumnFamily::kMeta, bounds);
  iterator->Seek("e");
  EXPECT_FALSE(iterator->Valid());
  iterator->Seek("a");
  ASSERT_TRUE(iterator->Valid());
  EXPECT_EQ(iterator->key(), "b");
  iterator->SeekBefore("e");
  ASSERT_TRUE(iterator->Valid());
  EXPECT_EQ(iterator->key(), "c");
  iterator->SeekBefore("b");
  EXPECT_FALSE(iterator->Valid());
  iterator->SeekBefore("a");
  EXPECT_FALSE(iterator->Valid());
}

TEST_P(EngineContract, SeekBeforeIsStrict) {
  for (const char* key : {"a", "c"}) Put(ColumnFamily::kDefault, key, "");
  const auto snapshot = engine_->GetSnapshot();
  const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, {});
  iterator->SeekBefore("c");
  ASSERT_TRUE(iterator->Valid());
  EXPECT_EQ(iterator->key(), "a");
  iterator->SeekBefore("b");
  ASSERT_TRUE(iterator->Valid());
  EXPECT_EQ(iterator->key(), "a");
  iterator->Next();
  ASSERT_TRUE(iterator->Valid());
  EXPECT_EQ(iterator->key(), "c");
  iterator->SeekBefore("a");
  EXPECT_FALSE(iterator->Valid());
}

TEST_P(EngineContract, ACrashRevertsAllColumnFamiliesToTheLastFlush) {
  for (const ColumnFamily family : kAllColumnFamilies) Put(family, "a", "1");
  ASSERT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
  const Model flushed = Dump(*engine_);
  WriteBatch batch;
  for (const ColumnFamily family : kAllColumnFamilies) batch.Put(family, "a", "2");
  engine_.Write(batch);
  EXPECT_LT(engine_->DurableSequence(), engine_->WrittenSequence());
  engine_.Reopen();
  EXPECT_EQ(Dump(*engine_), flushed);
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
}

TEST_P(EngineContract, AnEmptyFlushSucceeds) {
  ASSERT_TRUE(engine_->Flush().ok());
  Put(ColumnFamily::kDefault, "a", "1");
  ASSERT_TRUE(engine_->Flush().ok());
  ASSERT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
}

TEST_P(EngineContract, FlushCoversAColumnFamilyWithOnlyDeletions) {
  Put(ColumnFamily::kLock, "a", "1");
  ASSERT_TRUE(engine_->Flush().ok());
  WriteBatch batch;
  batch.Delete(ColumnFamily::kLock, "a");
  batch.Put(ColumnFamily::kWrite, "a", "1");
  engine_.Write(batch);
  ASSERT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
  engine_.Reopen();
  EXPECT_EQ(KeysOf(ColumnFamily::kLock), Keys());
  EXPECT_EQ(KeysOf(ColumnFamily::kWrite), (Keys{"a"}));
}

TEST_P(EngineContract, SequenceGrowsWithEveryWriteAndNotWithoutOne) {
  std::uint64_t last = engine_->WrittenSequence();
  for (int i = 0; i < 10; ++i) {
    Put(ColumnFamily::kDefault, "a", "same");
    EXPECT_GT(engine_->WrittenSequence(), last);
    last = engine_->WrittenSequence();
  }
  ASSERT_TRUE(engine_->Write(WriteBatch()).ok());
  EXPECT_EQ(engine_->WrittenSequence(), last);
  EXPECT_LE(engine_->DurableSequence(), last);
}

TEST_P(EngineContract, ApproximateBytesIsRoughlyTheSizeWritten) {
  for (int i = 0; i < 1000; ++i) Put(ColumnFamily::kDefault, Numbered(i), std::string(1000, 'x'));
  ASSERT_TRUE(engine_->Flush().ok());
  engine_.Reopen();
  const std::uint64_t all = engine_->ApproximateBytes(ColumnFamily::kDefault, {});
  const std::uint64_t half =
      engine_->ApproximateBytes(ColumnFamily::kDefault, {.lower = "", .upper = Numbered(500)});
  // RocksDB compresses these values well.
  EXPECT_GT(all, 10'000u);
  EXPECT_LT(all, 2'000'000u);
  EXPECT_GT(half, all / 4);
  EXPECT_LT(half, all);
  EXPECT_EQ(engine_->ApproximateBytes(ColumnFamily::kDefault, {.lower = "b", .upper = "a"}), 0u);
  EXPECT_EQ(engine_->ApproximateBytes(ColumnFamily::kLock, {}), 0u);
}

TEST_P(EngineContract, StatisticsNameTheSequencesAndSnapshots) {
  Put(ColumnFamily::kDefault, "a", "1");
  const auto snapshot = engine_->GetSnapshot();
  const auto statistics = engine_->Statistics();
  EXPECT_THAT(statistics,
              ::testing::Contains(::testing::Pair("written_sequence", engine_->WrittenSequence())));
  EXPECT_THAT(statistics,
              ::testing::Contains(::testing::Pair("durable_sequence", engine_->DurableSequence())));
  EXPECT_THAT(statistics, ::testing::Contains(::testing::Pair("open_snapshots", 1)));
}

// Drops the records with the value "old" from one column family, and records the stable sequence
// that it is given.
class DropOldFilter final : public CompactionFilter {
 public:
  explicit DropOldFilter(ColumnFamily family) : family_(family) {}

  std::unique_ptr<Pass> BeginPass(ColumnFamily family, std::uint64_t stable_sequence) override {
    if (family != family_) return nullptr;
    MutexLock lock(mutex_);
    stable_sequence_ = stable_sequence;
    return std::make_unique<DropOldPass>();
  }
  // Returns the stable sequence of the latest pass.
  std::optional<std::uint64_t> stable_sequence() const {
    MutexLock lock(mutex_);
    return stable_sequence_;
  }

 private:
  class DropOldPass final : public Pass {
   public:
    bool ShouldDrop(std::string_view key, std::string_view value) override {
      EXPECT_LT(last_, key);
      last_ = key;
      return value == "old";
    }

   private:
    std::string last_ = "";
  };

  const ColumnFamily family_;
  mutable Mutex mutex_;
  std::optional<std::uint64_t> stable_sequence_ GUARDED_BY(mutex_);
};

TEST_P(EngineContract, CompactionDropsTheRecordsThatTheFilterSelects) {
  for (const ColumnFamily family : {ColumnFamily::kDefault, ColumnFamily::kWrite}) {
    Put(family, "a", "old");
    Put(family, "b", "new");
    Put(family, "c", "old");
  }
  ASSERT_TRUE(engine_->Flush().ok());
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kWrite, {}).ok());
  EXPECT_EQ(KeysOf(ColumnFamily::kWrite), (Keys{"a", "b", "c"}));
  engine_->SetCompactionFilter(std::make_shared<DropOldFilter>(ColumnFamily::kWrite));
  for (const ColumnFamily family : kAllColumnFamilies)
    ASSERT_TRUE(engine_->Compact(family, {}).ok());
  EXPECT_EQ(KeysOf(ColumnFamily::kWrite), (Keys{"b"}));
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{"a", "b", "c"}));
  engine_.Reopen();
  EXPECT_EQ(KeysOf(ColumnFamily::kWrite), (Keys{"b"}));
}

TEST_P(EngineContract, AFilterDoesNotAffectNewerWrites) {
  Put(ColumnFamily::kWrite, "a", "new");
  Put(ColumnFamily::kWrite, "b", "old");
  ASSERT_TRUE(engine_->Flush().ok());
  Put(ColumnFamily::kWrite, "a", "old");
  Put(ColumnFamily::kWrite, "b", "new");
  ASSERT_TRUE(engine_->Flush().ok());
  Put(ColumnFamily::kWrite, "a", "new");
  engine_->SetCompactionFilter(std::make_shared<DropOldFilter>(ColumnFamily::kWrite));
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kWrite, {}).ok());
  EXPECT_EQ(Get(ColumnFamily::kWrite, "a"), "new");
  EXPECT_EQ(Get(ColumnFamily::kWrite, "b"), "new");
  engine_->SetCompactionFilter(nullptr);
  Put(ColumnFamily::kWrite, "a", "old");
  ASSERT_TRUE(engine_->Flush().ok());
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kWrite, {}).ok());
  EXPECT_EQ(Get(ColumnFamily::kWrite, "a"), "old");
}

// A filter must not rely on a write that an open snapshot does not see, because the snapshot's
// reader may still need the older data.
TEST_P(EngineContract, AFilterGetsASequenceThatAllSnapshotsSee) {
  const auto filter = std::make_shared<DropOldFilter>(ColumnFamily::kWrite);
  engine_->SetCompactionFilter(filter);
  Put(ColumnFamily::kWrite, "a", "1");
  const std::uint64_t first = engine_->WrittenSequence();
  ASSERT_TRUE(engine_->Flush().ok());
  auto snapshot = engine_->GetSnapshot();
  Put(ColumnFamily::kWrite, "b", "2");
  const std::uint64_t second = engine_->WrittenSequence();
  ASSERT_TRUE(engine_->Flush().ok());
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kWrite, {}).ok());
  ASSERT_TRUE(filter->stable_sequence().has_value());
  EXPECT_GE(*filter->stable_sequence(), first);
  EXPECT_LT(*filter->stable_sequence(), second);
  snapshot.reset();
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kWrite, {}).ok());
  EXPECT_GE(*filter->stable_sequence(), second);
  Put(ColumnFamily::kWrite, "c", "3");
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kWrite, {}).ok());
  EXPECT_LE(*filter->stable_sequence(), engine_->DurableSequence());
}

TEST_P(EngineContract, IngestAddsAllSstsAtomically) {
  Put(ColumnFamily::kWrite, "before", "stays");
  Put(ColumnFamily::kWrite, "t2", "is deleted");
  ASSERT_TRUE(engine_->Flush().ok());
  DeleteRange(ColumnFamily::kWrite, "t", "u");
  const auto before = engine_->GetSnapshot();
  const std::vector<SstFile> ssts = {{ColumnFamily::kWrite, "first"},
                                     {ColumnFamily::kDefault, "second"}};
  const auto fill = [&] {
    for (const SstFile& sst : ssts) {
      const auto writer = engine_->NewSstWriter(sst).value();
      for (const char* key : {"t1", "t3"}) {
        ASSERT_TRUE(writer->Put(key, "in " + sst.path).ok());
      }
      ASSERT_TRUE(writer->Finish().ok());
    }
  };
  fill();
  const auto check = [&] {
    EXPECT_EQ(KeysOf(ColumnFamily::kWrite), (Keys{"before", "t1", "t3"}));
    EXPECT_EQ(Get(ColumnFamily::kWrite, "t1"), "in first");
    EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{"t1", "t3"}));
    EXPECT_EQ(Get(ColumnFamily::kDefault, "t3"), "in second");
  };
  Status status = engine_->Ingest(ssts);
  ASSERT_TRUE(status.ok()) << status.ToString();
  check();
  EXPECT_EQ(before->Get(ColumnFamily::kWrite, "t1").value(), std::nullopt)
      << "an older snapshot must not see ingested data";
}

TEST_P(EngineContract, IngestedRecordsOverrideExistingKeysAndEarlierFiles) {
  Put(ColumnFamily::kDefault, "a", "old");
  Put(ColumnFamily::kMeta, "a", "old");
  const auto before = engine_->GetSnapshot();
  const std::vector<SstFile> ssts = {{ColumnFamily::kDefault, "first"},
                                     {ColumnFamily::kMeta, "meta"},
                                     {ColumnFamily::kDefault, "second"}};
  for (const SstFile& sst : ssts) {
    const auto writer = engine_->NewSstWriter(sst).value();
    ASSERT_TRUE(writer->Put("a", sst.path).ok());
    ASSERT_TRUE(writer->Finish().ok());
  }
  ASSERT_TRUE(engine_->Ingest(ssts).ok());
  EXPECT_EQ(Get(ColumnFamily::kDefault, "a"), "second");
  EXPECT_EQ(Get(ColumnFamily::kMeta, "a"), "meta");
  EXPECT_EQ(before->Get(ColumnFamily::kDefault, "a").value(), "old");
  EXPECT_EQ(before->Get(ColumnFamily::kMeta, "a").value(), "old");
}

TEST_P(EngineContract, AnSstCanBeIngestedAgainAfterACrash) {
  const SstFile sst{ColumnFamily::kDefault, "table"};
  {
    const auto writer = engine_->NewSstWriter(sst).value();
    for (int i = 0; i < 100; ++i) ASSERT_TRUE(writer->Put(Numbered(i), "value").ok());
    ASSERT_TRUE(writer->Finish().ok());
  }
  ASSERT_TRUE(engine_->Ingest({sst}).ok());
  Put(ColumnFamily::kDefault, Numbered(7), "changed, and lost or not");
  engine_.Reopen();
  EXPECT_THAT(KeysOf(ColumnFamily::kDefault), ::testing::SizeIs(100));
  DeleteRange(ColumnFamily::kDefault, Numbered(0), Numbered(100));
  EXPECT_THAT(KeysOf(ColumnFamily::kDefault), ::testing::IsEmpty());
  const Status status = engine_->Ingest({sst});
  ASSERT_TRUE(status.ok()) << status.ToString();
  engine_.Reopen();
  EXPECT_THAT(KeysOf(ColumnFamily::kDefault), ::testing::SizeIs(100));
  EXPECT_EQ(Get(ColumnFamily::kDefault, Numbered(7)), "value");
}

TEST_P(EngineContract, AnEncodedSstCarriesTheRecordsIfItIsComplete) {
  constexpr int kRecords = 3000;
  const auto value_of = [](int i) {
    return std::string(static_cast<std::size_t>(i % 500), 'v') + Numbered(i);
  };
  for (int i = 0; i < kRecords; ++i) Put(ColumnFamily::kDefault, Numbered(i), value_of(i));
  ASSERT_TRUE(engine_->Flush().ok());
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
  // Some of the stored blocks are outdated.
  Put(ColumnFamily::kDefault, Numbered(1000), "newer");
  DeleteRange(ColumnFamily::kDefault, Numbered(2000), Numbered(2001));
  std::string bytes;
  {
    const auto snapshot = engine_->GetSnapshot();
    const auto records = snapshot->NewIterator(ColumnFamily::kDefault, {.is_bulk = true});
    const auto encoder = engine_->NewSstEncoder(ColumnFamily::kDefault);
    for (records->Seek(""); records->Valid(); bytes += encoder->TakeBytes()) {
      ASSERT_TRUE(encoder->Consume(*records).ok());
    }
    ASSERT_TRUE(encoder->Finish().ok());
    bytes += encoder->TakeBytes();
  }
  DeleteRange(ColumnFamily::kDefault, Numbered(0), Numbered(kRecords));
  const SstFile sst{ColumnFamily::kDefault, "received"};
  for (const std::size_t missing : {1U, 0U}) {
    const auto receiver = engine_->NewSstReceiver(sst).value();
    ASSERT_TRUE(receiver->Append(bytes.substr(0, 100)).ok());
    ASSERT_TRUE(receiver->Append(bytes.substr(100, bytes.size() - 100 - missing)).ok());
    ASSERT_EQ(receiver->Finish().ok(), missing == 0);
  }
  ASSERT_TRUE(engine_->Ingest({sst}).ok());
  EXPECT_EQ(Get(ColumnFamily::kDefault, Numbered(1000)), "newer");
  EXPECT_EQ(Get(ColumnFamily::kDefault, Numbered(2000)), std::nullopt);
  for (int i = 0; i < kRecords; ++i) {
    if (i == 1000 || i == 2000) continue;
    ASSERT_EQ(Get(ColumnFamily::kDefault, Numbered(i)), value_of(i));
  }
}

TEST_P(EngineContract, IngestingAMissingSstChangesNothing) {
  Put(ColumnFamily::kDefault, "a", "stays");
  EXPECT_EQ(engine_->Ingest({{ColumnFamily::kDefault, "nowhere"}}).code(), Code::kCorruption);
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), Keys{"a"});
  Put(ColumnFamily::kDefault, "b", "is taken");
  EXPECT_EQ(KeysOf(ColumnFamily::kDefault), (Keys{"a", "b"}));
}

TEST_P(EngineContract, DropsFilesOfARangeAndNothingElse) {
  for (int version = 0; version < 3; ++version) {
    for (int i = 0; i < 300; ++i) Put(ColumnFamily::kDefault, Numbered(i), std::string(200, 'v'));
    ASSERT_TRUE(engine_->Flush().ok());
    if (version == 0) {
      ASSERT_TRUE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
    }
  }
  Put(ColumnFamily::kDefault, Numbered(150), "in memory");
  ASSERT_TRUE(engine_->DropFiles(ColumnFamily::kDefault, Numbered(100), Numbered(200)).ok());
  DeleteRange(ColumnFamily::kDefault, Numbered(100), Numbered(200));
  const Keys left = KeysOf(ColumnFamily::kDefault);
  ASSERT_EQ(left.size(), 200u);
  EXPECT_EQ(left[99], Numbered(99));
  EXPECT_EQ(left[100], Numbered(200));
}

}  // namespace
}  // namespace rutile::engine
