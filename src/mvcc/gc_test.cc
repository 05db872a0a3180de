// Tests of MVCC GC: handwritten cases, and random histories in which GC must not change any read.

#include "mvcc/gc.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/random.h"
#include "engine/testing/engines.h"
#include "mvcc/gc_classifier.h"
#include "mvcc/keys.h"
#include "mvcc/reader.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

using engine::ColumnFamily;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Kind = Write::Kind;

constexpr std::size_t kAll = 1000;

class MvccGc : public ::testing::Test {
 protected:
  void Put(const std::string& key, std::uint64_t commit_ts, Write write) {
    if (write.kind == Kind::kPut && !write.short_value) {
      Apply([&](engine::WriteBatch* batch) {
        batch->Put(ColumnFamily::kDefault, VersionKey(key, write.start_ts),
                   "long " + ToString(write.start_ts));
      });
    }
    Apply([&](engine::WriteBatch* batch) {
      batch->Put(ColumnFamily::kWrite, VersionKey(key, Timestamp(commit_ts)), EncodeWrite(write));
    });
  }
  // Writes the record of a transaction that started immediately before `commit_ts`.
  void Put(const std::string& key, std::uint64_t commit_ts, Kind kind,
           std::optional<std::string> value = {}) {
    const std::uint64_t start_ts = kind == Kind::kRollback ? commit_ts : commit_ts - 1;
    Put(key, commit_ts,
        {.kind = kind, .start_ts = Timestamp(start_ts), .short_value = std::move(value)});
  }
  void Lock(const std::string& key, std::uint64_t start_ts) {
    Apply([&](engine::WriteBatch* batch) {
      batch->Put(ColumnFamily::kLock, LockKey(key),
                 EncodeLock({.primary = key, .start_ts = Timestamp(start_ts)}));
    });
  }
  template <class F>
  void Apply(F fill) {
    engine::WriteBatch batch;
    fill(&batch);
    engine_.Write(batch);
  }

  GcScanResult Find(std::uint64_t safe_point, std::size_t max_records = kAll,
                    const std::string& lower = {}) {
    return FindGarbage(
               *engine_->GetSnapshot(),
               {.lower = lower, .safe_point = Timestamp(safe_point), .max_records = max_records},
               {})
        .value();
  }
  // Returns the garbage as "key: commit_ts commit_ts". A "+" marks a long value.
  std::vector<std::string> Show(std::uint64_t safe_point) {
    std::vector<std::string> shown;
    for (const KeyGarbage& key : Find(safe_point).keys) {
      std::string line = key.key + ":";
      for (const GarbageRecord& record : key.records) {
        line += " " + ToString(record.commit_ts) + (record.has_long_value ? "+" : "");
      }
      shown.push_back(std::move(line));
    }
    return shown;
  }
  void Remove(std::uint64_t safe_point) {
    for (const KeyGarbage& key : Find(safe_point).keys) {
      Apply([&](engine::WriteBatch* batch) { RemoveGarbage(key, batch); });
    }
  }
  std::size_t CountOf(ColumnFamily family) {
    std::size_t count = 0;
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(family, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) ++count;
    return count;
  }

  engine::testing::EngineUnderTest engine_{engine::testing::EngineKind::kMemory};
};

// The leader's compaction filter may have dropped a version that a follower still has.
TEST_F(MvccGc, ADeletionIsRemovedWithOlderVersionsThatTheScanDidNotSee) {
  Put("a", 20, Kind::kDelete);
  const KeyGarbage found = Find(30).keys.at(0);
  Put("a", 10, Kind::kPut, "would reappear");
  Apply([&](engine::WriteBatch* batch) { RemoveGarbage(found, batch); });
  EXPECT_EQ(CountOf(ColumnFamily::kWrite), 0U);
}

TEST_F(MvccGc, RemovesSupersededVersions) {
  Put("a", 10, Kind::kPut, "1");
  Put("a", 20, Kind::kPut);
  Put("a", 30, Kind::kPut, "3");
  Put("a", 40, Kind::kPut, "4");
  EXPECT_THAT(Show(9), IsEmpty());
  EXPECT_THAT(Show(10), IsEmpty());
  EXPECT_THAT(Show(29), ElementsAre("a: 10"));
  EXPECT_THAT(Show(30), ElementsAre("a: 20+ 10"));
  EXPECT_THAT(Show(99), ElementsAre("a: 30 20+ 10"));
}

TEST_F(MvccGc, RemovesADeleteWithAllOlderVersions) {
  Put("a", 10, Kind::kPut, "1");
  Put("a", 20, Kind::kDelete);
  Put("b", 10, Kind::kDelete);
  Put("b", 30, Kind::kPut, "2");
  EXPECT_THAT(Show(20), ElementsAre("a: 10", "b: 10")) << "at the safe point itself it stays";
  EXPECT_THAT(Show(21), ElementsAre("a: 20 10", "b: 10"));
}

TEST_F(MvccGc, RemovesLockAndRollbackRecords) {
  Put("a", 10, Kind::kPut, "1");
  Put("a", 20, Kind::kLock);
  Put("a", 30, Kind::kRollback);
  Put("a", 40, Kind::kRollback);
  EXPECT_THAT(Show(40), ElementsAre("a: 30 20"));
  EXPECT_THAT(Show(41), ElementsAre("a: 40 30 20"));
}

TEST_F(MvccGc, KeepsAnOverlappedRollbackAtTheSafePoint) {
  Put("a", 10, Kind::kPut, "1");
  Put("a", 20, {.kind = Kind::kDelete, .start_ts = Timestamp(15), .has_overlapped_rollback = true});
  EXPECT_THAT(Show(20), ElementsAre("a: 10"));
}

TEST_F(MvccGc, SkipsKeysLockedFromBelowTheSafePoint) {
  for (const char* key : {"a", "b"}) {
    Put(key, 10, Kind::kPut, "1");
    Put(key, 20, Kind::kPut, "2");
  }
  Lock("a", 25);
  EXPECT_THAT(Show(25), ElementsAre("a: 10", "b: 10"));
  EXPECT_THAT(Show(26), ElementsAre("b: 10"));
}

// Some keys are always under a shared lock, with changing holders that each leave a record.
TEST_F(MvccGc, CollectsASharedKeyIfAllHoldersAreRecent) {
  Put("a", 10, Kind::kPut, "1");
  Put("a", 20, Kind::kLock);
  Put("a", 21, Kind::kLock);
  mvcc::Lock shared{.kind = mvcc::Lock::Kind::kShared};
  for (const std::uint64_t start_ts : {25u, 30u}) {
    shared.holders.push_back({.kind = mvcc::Lock::Kind::kPessimistic,
                              .primary = ToString(Timestamp(start_ts)),
                              .start_ts = Timestamp(start_ts)});
  }
  Apply([&](engine::WriteBatch* batch) {
    batch->Put(ColumnFamily::kLock, LockKey("a"), EncodeLock(shared));
  });
  EXPECT_THAT(Show(25), ElementsAre("a: 21 20"));
  EXPECT_THAT(Show(26), IsEmpty()) << "one holder started below the safe point";
}

TEST_F(MvccGc, ScansInPages) {
  for (const char* key : {"a", "b", "c"}) {
    Put(key, 10, Kind::kPut, "1");
    Put(key, 20, Kind::kPut, "2");
  }
  const GcScanResult first = Find(30, 3);
  EXPECT_EQ(2u, first.keys.size()) << "the scan stops only between keys";
  EXPECT_EQ(4u, first.scanned_records);
  EXPECT_EQ("c", first.next);
  const GcScanResult last = Find(30, 3, first.next);
  EXPECT_EQ(1u, last.keys.size());
  EXPECT_EQ("", last.next);
}

TEST_F(MvccGc, RemovesLongValuesWithTheirRecords) {
  Put("a", 10, Kind::kPut);
  Put("a", 20, Kind::kPut);
  Remove(20);
  EXPECT_EQ(1u, CountOf(ColumnFamily::kWrite));
  EXPECT_EQ(1u, CountOf(ColumnFamily::kDefault));
  EXPECT_THAT(Show(99), IsEmpty());
}

// Compares reads and transaction statuses at and above the safe point, before and after GC.
class MvccGcRandom : public MvccGc, public ::testing::WithParamInterface<std::uint64_t> {
 protected:
  using Seen = std::map<std::string, std::string>;

  Seen ReadAll(std::uint64_t from, std::uint64_t to) {
    Seen seen;
    const auto snapshot = engine_->GetSnapshot();
    Reader reader(*snapshot);
    for (std::uint64_t at = from; at <= to; ++at) {
      for (const std::string& key : kKeys) {
        const auto result = reader.Get(key, {.at = Timestamp(at)}).value();
        const auto& found = std::get<std::optional<FoundValue>>(result);
        const auto txn_record = reader.GetTxnCommitRecord(key, Timestamp(at)).value();
        seen[key + "@" + std::to_string(at)] =
            (found ? found->value + " of " + ToString(found->commit_ts) : "absent") + ", " +
            std::to_string(txn_record.index());
      }
    }
    return seen;
  }

  void PutRandomRecords(Random& random) {
    for (const std::string& key : kKeys) {
      std::uint64_t start_ts = 1;
      for (std::uint64_t at = 2; at < kEnd; at += 1 + random.Below(4)) {
        const Kind kind = std::vector{Kind::kPut, Kind::kPut, Kind::kDelete, Kind::kLock,
                                      Kind::kRollback}[random.Below(5)];
        Write write{.kind = kind, .start_ts = Timestamp(kind == Kind::kRollback ? at : start_ts)};
        if (kind == Kind::kPut && random.OneIn(2))
          write.short_value = "short " + std::to_string(at);
        if (kind != Kind::kRollback) write.has_overlapped_rollback = random.OneIn(4);
        Put(key, at, write);
        start_ts = at;
      }
    }
  }
  // Drops garbage like a compaction filter that sees only some of each key's records.
  void CompactPartially(Random& random, Timestamp safe_point) {
    engine::WriteBatch batch;
    std::string current_key;
    GcClassifier classifier(safe_point);
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(ColumnFamily::kWrite, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      if (random.OneIn(3)) continue;
      const VersionKeyParts parts = SplitVersionKey(iterator->key()).value();
      if (parts.lock_key != current_key) classifier = GcClassifier(safe_point);
      current_key = parts.lock_key;
      const Write write = DecodeWrite(iterator->value()).value();
      if (classifier.Classify(parts.timestamp, write) == GcClassifier::Verdict::kGarbage &&
          !HasLongValue(write)) {
        batch.Delete(ColumnFamily::kWrite, std::string(iterator->key()));
      }
    }
    engine_.Write(batch);
  }

  static constexpr std::uint64_t kEnd = 40;
  const std::vector<std::string> kKeys = {"a", "b", "c"};
};

TEST_P(MvccGcRandom, PreservesReadsAtAndAboveTheSafePoint) {
  SeededRandom random(GetParam());
  PutRandomRecords(random);
  for (std::uint64_t safe_point = 1; safe_point <= kEnd; safe_point += 1 + random.Below(9)) {
    const Seen before = ReadAll(safe_point, kEnd);
    Remove(safe_point);
    EXPECT_EQ(before, ReadAll(safe_point, kEnd)) << "safe point " << safe_point;
    EXPECT_THAT(Show(safe_point), IsEmpty());
  }
  Remove(kEnd + 1);
  EXPECT_LE(CountOf(ColumnFamily::kWrite), kKeys.size());
  EXPECT_LE(CountOf(ColumnFamily::kDefault), CountOf(ColumnFamily::kWrite));
}

// A compaction that sees only some of a key's records drops less, but never a needed record.
TEST_P(MvccGcRandom, PreservesReadsAfterPartialCompactions) {
  SeededRandom random(GetParam());
  PutRandomRecords(random);
  for (std::uint64_t safe_point = 1; safe_point <= kEnd; safe_point += 1 + random.Below(9)) {
    const Seen before = ReadAll(safe_point, kEnd);
    CompactPartially(random, Timestamp(safe_point));
    EXPECT_EQ(before, ReadAll(safe_point, kEnd)) << "safe point " << safe_point;
    if (random.OneIn(2)) Remove(safe_point);
    EXPECT_EQ(before, ReadAll(safe_point, kEnd)) << "safe point " << safe_point;
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, MvccGcRandom, ::testing::Range<std::uint64_t>(1, 101));

}  // namespace
}  // namespace rutile::mvcc
