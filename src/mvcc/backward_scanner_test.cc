#include "mvcc/backward_scanner.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "engine/testing/engines.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

// A snapshot whose iterators read `before` until their first forward seek, and `after` from then
// on. The compaction filter ignores snapshots, and a seek may reopen the SSTs.
class CompactedDuringScan final : public engine::Snapshot {
 public:
  CompactedDuringScan(const engine::Snapshot& before, const engine::Snapshot& after)
      : before_(before), after_(after) {}

  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) const override {
    return after_.Get(family, key);
  }
  std::unique_ptr<engine::Iterator> NewIterator(engine::ColumnFamily family,
                                                engine::Bounds bounds) const override {
    return std::make_unique<Switching>(before_.NewIterator(family, bounds),
                                       after_.NewIterator(family, bounds));
  }
  std::unique_ptr<engine::Cursor> NewVersionCursor() const override {
    return after_.NewVersionCursor();
  }

 private:
  class Switching final : public engine::Iterator {
   public:
    Switching(std::unique_ptr<engine::Iterator> first, std::unique_ptr<engine::Iterator> second)
        : current_(std::move(first)), next_(std::move(second)) {}
    void Seek(std::string_view target) override {
      if (next_ != nullptr) current_ = std::exchange(next_, nullptr);
      current_->Seek(target);
    }
    void SeekBefore(std::string_view target) override { current_->SeekBefore(target); }
    void Next() override { current_->Next(); }
    void Prev() override { current_->Prev(); }
    bool Valid() const override { return current_->Valid(); }
    std::string_view key() const override { return current_->key(); }
    std::string_view value() const override { return current_->value(); }
    Status status() const override { return current_->status(); }

   private:
    std::unique_ptr<engine::Iterator> current_;
    std::unique_ptr<engine::Iterator> next_;
  };

  const engine::Snapshot& before_;
  const engine::Snapshot& after_;
};

TEST(BackwardScan, ContinuesWhenGcDropsTheLockRecordsThatItHasRead) {
  engine::testing::EngineUnderTest engine(engine::testing::EngineKind::kMemory);
  engine::WriteBatch records;
  engine::WriteBatch collected;
  records.Put(engine::ColumnFamily::kWrite, VersionKey("a", Timestamp(2)),
              EncodeWrite({.start_ts = Timestamp(1), .short_value = "value"}));
  for (Timestamp at(2); at <= Timestamp(24); at = at.Plus(2)) {
    records.Put(engine::ColumnFamily::kWrite, VersionKey("b", at),
                EncodeWrite({.kind = Write::Kind::kLock, .start_ts = at.Prev()}));
    if (at <= Timestamp(20)) collected.Delete(engine::ColumnFamily::kWrite, VersionKey("b", at));
  }
  engine.Write(records);
  const auto before = engine->GetSnapshot();
  engine.Write(collected);
  const auto after = engine->GetSnapshot();

  const CompactedDuringScan snapshot(*before, *after);
  BackwardScanner scanner(snapshot, {.view = {.at = Timestamp(30)}});
  const Result<std::optional<Scanner::Item>> item = scanner.Next();
  ASSERT_TRUE(item.ok()) << item.status().ToString();
  EXPECT_EQ(std::get<Scanner::Pair>(item.value().value_or(Scanner::Pair())).key, "a");
}

}  // namespace
}  // namespace rutile::mvcc
