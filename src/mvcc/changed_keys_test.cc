#include "mvcc/changed_keys.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/keys.h"
#include "engine/testing/engines.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

using engine::ColumnFamily;
using engine::testing::EngineKind;
using engine::testing::EngineUnderTest;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class ChangedKeys : public ::testing::Test {
 protected:
  void Put(const std::string& key, std::uint64_t commit_ts, Write::Kind kind = Write::Kind::kPut) {
    engine::WriteBatch batch;
    batch.Put(
        ColumnFamily::kWrite, VersionKey(key, Timestamp(commit_ts)),
        EncodeWrite({.kind = kind, .start_ts = Timestamp(commit_ts - 1), .short_value = "v"}));
    engine_.Write(batch);
  }
  // Finds the changes after timestamp 20 and before 100.
  Result<ChangeScanResult> Find(ChangeScan scan) {
    scan.after = Timestamp(20);
    scan.until = Timestamp(100);
    if (scan.max_keys == 0) scan.max_keys = 100;
    if (scan.max_records == 0) scan.max_records = 100;
    return FindChanges(*engine_->GetSnapshot(), scan,
                       {.lower = codec::DataKey(""), .upper = codec::DataEndKey("")});
  }

  EngineUnderTest engine_{EngineKind::kMemory};
};

TEST_F(ChangedKeys, AreThoseWhoseNewestChangeIsLater) {
  Put("old", 20);
  Put("new", 21);
  Put("both", 10);
  Put("both", 30);
  Put("gone", 10);
  Put("gone", 40, Write::Kind::kDelete);
  Put("done", 30);
  Put("done", 100);
  // Lock and rollback records do not count, whatever their timestamps.
  Put("locked", 10);
  Put("locked", 200, Write::Kind::kLock);
  Put("rolled back", 10);
  Put("rolled back", 30, Write::Kind::kRollback);
  Put("under a rollback", 30);
  Put("under a rollback", 200, Write::Kind::kRollback);
  EXPECT_THAT(Find({}).value().keys, ElementsAre("both", "gone", "new", "under a rollback"));
  EXPECT_THAT(Find({.lower = "c", .upper = "new"}).value().keys, ElementsAre("gone"));
  EXPECT_THAT(Find({.lower = "x", .upper = "c"}).value().keys, IsEmpty());
}

TEST_F(ChangedKeys, AreFoundInPages) {
  for (const char* key : {"a", "b", "c"}) Put(key, 30);
  Put("b", 40);
  Put("b", 50);
  ChangeScanResult found = Find({.max_keys = 2}).value();
  EXPECT_THAT(found.keys, ElementsAre("a", "b"));
  EXPECT_EQ(found.next, "c");
  found = Find({.lower = found.next, .max_keys = 2}).value();
  EXPECT_THAT(found.keys, ElementsAre("c"));
  EXPECT_EQ(found.next, "");
  found = Find({.max_records = 1}).value();
  EXPECT_THAT(found.keys, ElementsAre("a"));
  EXPECT_EQ(found.next, "b");
}

TEST_F(ChangedKeys, AChangeAboveTheUpperTimestampIsAnError) {
  Put("a", 101);
  EXPECT_EQ(Find({}).status().code(), Code::kFailedPrecondition);
}

TEST_F(ChangedKeys, ValidHintsSkipRunsOfLockRecords) {
  Put("a", 30);
  Put("b", 30);
  for (std::uint64_t at = 40; at < 90; ++at) Put("a", at, Write::Kind::kLock);
  engine::WriteBatch batch;
  batch.Put(ColumnFamily::kWrite, VersionKey("a", Timestamp(90)),
            EncodeWrite({.kind = Write::Kind::kLock,
                         .start_ts = Timestamp(89),
                         .last_change = LastChangeHint{Timestamp(30), HintEpoch(1)}}));
  engine_.Write(batch);
  EXPECT_THAT(Find({.max_records = 3, .hint_epoch = HintEpoch(1)}).value().keys,
              ElementsAre("a", "b"));
  EXPECT_THAT(Find({.max_records = 50, .hint_epoch = HintEpoch(2)}).value().keys, ElementsAre("a"));
}

}  // namespace
}  // namespace rutile::mvcc
