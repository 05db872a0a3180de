#include "engine/lost_ranges.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "engine/rocks/rocks_engine.h"
#include "engine/testing/engines.h"

namespace rutile::engine {
namespace {

class LostRangesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    Reopen();
    WriteBatch batch;
    for (const char* key : {"a", "b", "e", "h"}) batch.Put(ColumnFamily::kDefault, key, "value");
    ASSERT_TRUE(engine_->Write(batch).ok());
    ASSERT_TRUE(engine_->MarkLost({ColumnFamily::kDefault, "c", "g", "an SST"}).ok());
  }
  void Reopen() {
    if (engine_ != nullptr) {
      ASSERT_TRUE(engine_->Flush().ok());
    }
    engine_ = nullptr;
    engine_ = OpenRocksEngine({.directory = directory_.path()}).value();
  }
  // Returns the keys that a scan sees, followed by "!" if it fails.
  std::string Scan(const Bounds& bounds, bool is_forward = true) const {
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, bounds);
    std::string seen;
    for (is_forward ? iterator->Seek("") : iterator->SeekBefore(""); iterator->Valid();
         is_forward ? iterator->Next() : iterator->Prev()) {
      seen += iterator->key();
    }
    return iterator->status().ok() ? seen : seen + "!";
  }
  std::string Lost() const {
    std::string text;
    for (const UnreadableRange& range : engine_->LostRanges()) {
      text += "[" + range.begin + "," + range.end + ")";
    }
    return text;
  }

  testing::TemporaryDirectory directory_;
  std::unique_ptr<KvEngine> engine_;
};

TEST_F(LostRangesTest, ReadsFailInsideAndWorkOutside) {
  EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, "c").status().code(), Code::kCorruption);
  EXPECT_EQ(engine_->GetSnapshot()->Get(ColumnFamily::kDefault, "e").status().message(), "an SST");
  EXPECT_TRUE(engine_->Get(ColumnFamily::kDefault, "g").ok());
  EXPECT_TRUE(engine_->Get(ColumnFamily::kLock, "e").ok());
  EXPECT_EQ(Scan({}), "ab!");
  EXPECT_EQ(Scan({}, /*is_forward=*/false), "h!");
  EXPECT_EQ(Scan({.upper = "c"}), "ab");
  EXPECT_EQ(Scan({.lower = "g"}, /*is_forward=*/false), "h");
  EXPECT_EQ(Scan({.upper = "d"}), "ab!") << "keys may be missing although none is seen";
}

TEST_F(LostRangesTest, VersionsInsideCannotBeRead) {
  ASSERT_TRUE(engine_->MarkLost({ColumnFamily::kWrite, "k55555555", "l", "an SST"}).ok());
  const auto snapshot = engine_->GetSnapshot();
  const auto cursor = snapshot->NewVersionCursor();
  cursor->Seek("k00000000");
  EXPECT_EQ(cursor->status().code(), Code::kCorruption);
  cursor->Seek("j00000000");
  EXPECT_TRUE(cursor->status().ok());
}

TEST_F(LostRangesTest, ShrinkWithEachDiscardAndSurviveRestarts) {
  ASSERT_TRUE(engine_->Discard(ColumnFamily::kDefault, "d", "f").ok());
  Reopen();
  EXPECT_EQ(Lost(), "[c,d)[f,g)");
  EXPECT_EQ(Scan({.lower = "d", .upper = "f"}), "");
  ASSERT_TRUE(engine_->MarkLost({ColumnFamily::kDefault, "c", "e", "another SST"}).ok());
  ASSERT_TRUE(engine_->Discard(ColumnFamily::kDefault, "f", "").ok());
  Reopen();
  EXPECT_EQ(Lost(), "[c,e)");
  ASSERT_TRUE(engine_->Discard(ColumnFamily::kDefault, "c", "e").ok());
  Reopen();
  EXPECT_EQ(Scan({}), "ab");
}

TEST_F(LostRangesTest, HaveAFixedFormat) {
  EXPECT_EQ(engine_->Get(ColumnFamily::kMeta, std::string("L\0c", 3)).value(), "\x01gan SST");
}

TEST_F(LostRangesTest, ARefillKeepsTheWritesSinceItsBeginning) {
  const auto puts = [](std::string_view keys, const std::string& value) {
    WriteBatch batch;
    for (const char key : keys) batch.Put(ColumnFamily::kDefault, {key}, value);
    return batch;
  };
  ASSERT_TRUE(engine_->BeginRefill(ColumnFamily::kDefault, "c", "g").ok());
  WriteBatch meanwhile = puts("cf", "newer");
  meanwhile.Delete(ColumnFamily::kDefault, "d");
  ASSERT_TRUE(engine_->Write(meanwhile).ok());
  {
    const auto older = engine_->GetSnapshot();
    ASSERT_TRUE(engine_->FinishRefill("f", puts("cd", "copied")).ok());
    EXPECT_FALSE(older->Get(ColumnFamily::kDefault, "e").ok());
  }
  Reopen();
  EXPECT_EQ(Lost(), "[f,g)");
  EXPECT_EQ(Scan({.upper = "f"}), "abc");
  EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, "c").value(), "newer");
}

TEST_F(LostRangesTest, ARefillFailsIfItCouldExposeWrongData) {
  EXPECT_EQ(engine_->BeginRefill(ColumnFamily::kDefault, "b", "g").code(), Code::kUnavailable);
  ASSERT_TRUE(engine_->BeginRefill(ColumnFamily::kDefault, "c", "g").ok());
  ASSERT_TRUE(engine_->Discard(ColumnFamily::kDefault, "c", "d").ok());
  EXPECT_EQ(engine_->FinishRefill("g", {}).code(), Code::kUnavailable);
  EXPECT_EQ(Lost(), "[d,g)");
  // A peer's copy may be older than the write that has made this key unknown.
  ASSERT_TRUE(engine_->BeginRefill(ColumnFamily::kDefault, "d", "g").ok());
  ASSERT_TRUE(engine_->MarkLost({ColumnFamily::kDefault, "e", "f", "a swap"}).ok());
  EXPECT_EQ(engine_->FinishRefill("g", {}).code(), Code::kUnavailable);
  EXPECT_EQ(Lost(), "[d,g)");
}

TEST_F(LostRangesTest, ARepairMakesOnlyItsRangeUnreadableForALastingSnapshot) {
  const auto lasting = engine_->GetLastingSnapshot();
  const auto read = [&](const char* key) {
    return lasting->Get(ColumnFamily::kDefault, key).status().code();
  };
  ASSERT_TRUE(engine_->BeginRefill(ColumnFamily::kDefault, "e", "g").ok());
  ASSERT_TRUE(engine_->FinishRefill("g", {}).ok());
  ASSERT_TRUE(engine_->Discard(ColumnFamily::kDefault, "b", "e").ok());
  engine_->FindDamage();  // This forgets the deletions that no snapshot depends on.
  EXPECT_EQ(Scan({}), "ah");
  for (const char* key : {"b", "c", "e"}) EXPECT_EQ(read(key), Code::kOutOfRange) << key;
  for (const char* key : {"a", "h"}) EXPECT_EQ(read(key), Code::kOk) << key;
}

TEST_F(LostRangesTest, ADeletionRepairsThemUnlessALastingSnapshotIsOpen) {
  WriteBatch batch;
  batch.DeleteRange(ColumnFamily::kDefault, "b", "f");
  {
    const auto lasting = engine_->GetLastingSnapshot();
    ASSERT_TRUE(engine_->BeginRefill(ColumnFamily::kDefault, "c", "g").ok());
    ASSERT_TRUE(engine_->DeleteAroundDamage(batch).ok());
  }
  EXPECT_EQ(engine_->FinishRefill("g", {}).code(), Code::kUnavailable);
  EXPECT_EQ(Lost(), "[c,g)");
  EXPECT_EQ(Scan({.upper = "c"}), "a");
  {
    const auto older = engine_->GetSnapshot();
    ASSERT_TRUE(engine_->DeleteAroundDamage(batch).ok());
    EXPECT_FALSE(older->Get(ColumnFamily::kDefault, "e").ok());
  }
  Reopen();
  EXPECT_EQ(Lost(), "[f,g)");
  EXPECT_EQ(Scan({.upper = "f"}), "a");
}

}  // namespace
}  // namespace rutile::engine
