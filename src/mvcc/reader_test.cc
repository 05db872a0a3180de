// Tests that a reader reuses the position of its cursor, and that this never changes a result.

#include "mvcc/reader.h"

#include <gtest/gtest.h>

#include "base/random.h"
#include "engine/testing/engines.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

// A snapshot that counts point lookups and the seeks of version cursors.
class LookupCounter final : public engine::Snapshot {
 public:
  explicit LookupCounter(const engine::Snapshot& base) : base_(base) {}

  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) const override {
    ++lookups_;
    return base_.Get(family, key);
  }
  std::unique_ptr<engine::Iterator> NewIterator(engine::ColumnFamily family,
                                                engine::Bounds bounds) const override {
    return base_.NewIterator(family, std::move(bounds));
  }
  std::unique_ptr<engine::Cursor> NewVersionCursor() const override {
    return std::make_unique<SeekCounter>(*this);
  }
  int lookups() const { return lookups_; }

 private:
  class SeekCounter final : public engine::Cursor {
   public:
    explicit SeekCounter(const LookupCounter& owner)
        : owner_(owner), cursor_(owner.base_.NewVersionCursor()) {}
    bool Valid() const override { return cursor_->Valid(); }
    void Seek(std::string_view target) override {
      ++owner_.lookups_;
      cursor_->Seek(target);
    }
    void Next() override { cursor_->Next(); }
    std::string_view key() const override { return cursor_->key(); }
    std::string_view value() const override { return cursor_->value(); }
    Status status() const override { return cursor_->status(); }

   private:
    const LookupCounter& owner_;
    const std::unique_ptr<engine::Cursor> cursor_;
  };

  const engine::Snapshot& base_;
  mutable int lookups_ = 0;
};

class ReaderPosition : public ::testing::Test {
 protected:
  ReaderPosition() {
    engine::WriteBatch batch;
    for (std::uint64_t at = 3; at <= 15; at += 3) {
      batch.Put(engine::ColumnFamily::kWrite, VersionKey("b", Timestamp(at)),
                EncodeWrite({.kind = at % 2 == 0 ? Write::Kind::kLock : Write::Kind::kPut,
                             .start_ts = Timestamp(at - 1)}));
    }
    engine_.Write(batch);
    snapshot_ = engine_->GetSnapshot();
  }

  engine::testing::EngineUnderTest engine_{engine::testing::EngineKind::kMemory};
  std::unique_ptr<const engine::Snapshot> snapshot_;
};

TEST_F(ReaderPosition, ServesAllChecksOfAPrewriteWithOneSeek) {
  for (const char* key : {"a", "b"}) {
    const LookupCounter counter(*snapshot_);
    Reader reader(counter, {}, {}, {.epoch = HintEpoch(1)});
    EXPECT_TRUE(reader.NewestRecord(key, kMaxTimestamp).ok());
    EXPECT_TRUE(reader.NewestVersion(key, Timestamp(20)).ok());
    EXPECT_TRUE(reader.NewestVersion(key, kMaxTimestamp).ok());
    EXPECT_TRUE(reader.RecordAt(key, Timestamp(21)).ok());
    EXPECT_TRUE(reader.HintsAcross(key, Timestamp(21)).ok());
    EXPECT_EQ(counter.lookups(), 1) << key;
  }
}

TEST_F(ReaderPosition, NeverChangesAResult) {
  SeededRandom random(1);
  Reader reused(*snapshot_);
  for (int step = 0; step < 2000; ++step) {
    const char* const key = random.OneIn(5) ? "a" : "b";
    const Timestamp at(random.Below(18));
    const std::uint64_t method = random.Below(4);
    const auto read = [&](Reader& reader) -> std::uint64_t {
      switch (method) {
        case 0: return reader.NewestRecord(key, at).value().value_or(Version()).commit_ts.value();
        case 1: return reader.NewestVersion(key, at).value().value_or(Version()).commit_ts.value();
        case 2: return reader.RecordAt(key, at).value().value_or(Write()).start_ts.value();
        default: return reader.GetTxnCommitRecord(key, at).value().index();
      }
    };
    Reader fresh(*snapshot_);
    ASSERT_EQ(read(reused), read(fresh)) << "step " << step;
  }
}

}  // namespace
}  // namespace rutile::mvcc
