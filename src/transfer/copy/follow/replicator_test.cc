#include "transfer/copy/follow/replicator.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "transfer/copy/comparison.h"
#include "transfer/copy/testing/memory_side.h"

namespace rutile::copy {
namespace {

using client::Change;

Change PutAt(std::uint64_t ts, std::string key, std::string value, std::uint64_t expires_at = 0) {
  return {
      .key = std::move(key), .value = std::move(value), .commit_ts = ts, .expires_at = expires_at};
}

Change ChangeAt(std::uint64_t ts, Change::Kind kind, std::string key, std::string end_key = {}) {
  return {.kind = kind, .key = std::move(key), .end_key = std::move(end_key), .commit_ts = ts};
}

// The fixture is the Replicator's host, its clock and its destination, which records each write.
class ReplicatorTest : public testing::Test, Replicator::Host, Clock, Side {
 protected:
  using Values = std::map<std::string, std::string>;
  using History = std::vector<Values>;
  static constexpr std::uint64_t kUnixNow = 1000;

  // Replaces the replicator by one that starts from the saved position.
  void Restart(const ReplicatorOptions& options) {
    Side& destination = *this;
    Replicator::Host& host = *this;
    const Clock& clock = *this;
    replicator_.emplace(options, saved_, source_, destination, host, clock);
  }
  Status Apply(std::vector<Change> changes, std::uint64_t resolved_ts) {
    RUTILE_RETURN_IF_ERROR(
        replicator_->Add({.changes = std::move(changes), .resolved_ts = resolved_ts}));
    return replicator_->Flush();
  }

  MemorySide source_;
  MemorySide destination_;
  History history_;  // The destination's contents after each write.
  Position saved_ = {.checkpoint = 1};
  bool loses_responses_ = false;  // A write is applied, but fails.
  std::uint64_t read_ts_ = 0;
  std::vector<KeyRange> copied_;
  std::optional<Replicator> replicator_;

 private:
  Status SavePosition(const Position& position) override {
    saved_ = position;
    return {};
  }
  void ReadSourceAt(std::uint64_t timestamp) override { read_ts_ = timestamp; }
  Status CopyRange(const KeyRange& range) override {
    copied_.push_back(range);
    Comparison comparison(source_, destination_, range, Comparison::Expiring::kReport, *this);
    while (comparison.next()) {
      RUTILE_ASSIGN_OR_RETURN(Step step, comparison.Advance());
      RUTILE_RETURN_IF_ERROR(Write(std::move(step.changes)));
    }
    return {};
  }
  Result<std::uint64_t> GetSourceTimestamp() override { return std::uint64_t{99}; }

  Instant Now() const override { return {}; }
  std::uint64_t WallMillis() const override { return kUnixNow * 1000; }

  Result<Page> Read(const KeyRange& range, client::PageSize* size) override {
    return destination_.Read(range, size);
  }
  Result<std::optional<std::string>> FirstKey(const KeyRange& range) override {
    return destination_.FirstKey(range);
  }
  Status Write(Changes changes) override {
    RUTILE_RETURN_IF_ERROR(destination_.Write(std::move(changes)));
    history_.push_back(destination_.Values());
    return loses_responses_ ? Status(Code::kUnavailable, "no response") : Status();
  }
};

TEST_F(ReplicatorTest, TransactionsAreCombinedIntoOneWrite) {
  Restart({});
  ASSERT_TRUE(Apply({PutAt(2, "a", "1"), PutAt(2, "b", "1"), PutAt(3, "a", "2"),
                     ChangeAt(4, Change::Kind::kDelete, "b")},
                    5)
                  .ok());
  EXPECT_EQ(history_, (History{{{"a", "2"}}}));
  EXPECT_EQ(saved_, (Position{.checkpoint = 1, .pending = 5}));
  ASSERT_TRUE(Apply({}, 9).ok());
  EXPECT_EQ(history_.size(), 1U);
  EXPECT_EQ(replicator_->position().checkpoint, 9U);
}

TEST_F(ReplicatorTest, ALargeBatchIsDividedOnlyBetweenTransactions) {
  Restart({.write_bytes = 1});
  ASSERT_TRUE(
      Apply({PutAt(2, "a", "1"), PutAt(2, "b", "1"), PutAt(3, "a", "2"), PutAt(3, "b", "2")}, 3)
          .ok());
  EXPECT_EQ(history_, (History{{{"a", "1"}, {"b", "1"}}, {{"a", "2"}, {"b", "2"}}}));
}

TEST_F(ReplicatorTest, AfterAWriteWithAnUnknownOutcomeNoKeyGoesBack) {
  Restart({});
  loses_responses_ = true;
  ASSERT_FALSE(Apply({PutAt(2, "a", "1"), PutAt(3, "a", "2"), PutAt(3, "b", "2")}, 4).ok());
  loses_responses_ = false;
  Restart({.write_bytes = 1});
  ASSERT_TRUE(Apply({PutAt(2, "a", "1")}, 2).ok());
  EXPECT_EQ(replicator_->position().checkpoint, 1U);
  ASSERT_TRUE(Apply({PutAt(3, "a", "2"), PutAt(3, "b", "2")}, 4).ok());
  EXPECT_EQ(history_, History(2, {{"a", "2"}, {"b", "2"}}));
}

TEST_F(ReplicatorTest, UnderRandomRestartsTheDestinationMovesForwardThroughSnapshots) {
  constexpr std::uint64_t kLastTs = 200;
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    std::vector<Change> changes;
    History snapshots(1);
    for (std::uint64_t ts = 2; ts <= kLastTs; ++ts) {
      snapshots.push_back(snapshots.back());
      for (const char* const prefix : {"a", "b"}) {
        changes.push_back(PutAt(ts, prefix + std::to_string(random.Below(5)), std::to_string(ts)));
        snapshots.back()[changes.back().key] = changes.back().value;
      }
    }
    destination_.pairs.clear();
    history_.clear();
    saved_ = {.checkpoint = 1};
    do {
      Restart({.write_bytes = 1 + random.Below(1000)});
      for (std::uint64_t since = saved_.checkpoint; since < kLastTs;) {
        const std::uint64_t until = std::min(kLastTs, since + 1 + random.Below(10));
        std::vector<Change> batch;
        for (const Change& change : changes) {
          if (change.commit_ts > since && change.commit_ts <= until) batch.push_back(change);
        }
        loses_responses_ = random.Below(4) == 0;
        if (!Apply(std::move(batch), until).ok()) break;
        since = until;
      }
    } while (replicator_->position().checkpoint < kLastTs);
    auto snapshot = snapshots.begin();
    for (const Values& values : history_) {
      snapshot = std::find(snapshot, snapshots.end(), values);
      ASSERT_NE(snapshot, snapshots.end());
    }
    EXPECT_EQ(destination_.Values(), snapshots.back());
  }
}

TEST_F(ReplicatorTest, SmallBulkChangesArePartOfTheAtomicWrite) {
  destination_.Put("d1", "old");
  source_.Put("d3", "after");
  source_.Put("i1", "imported");
  Restart({});
  ASSERT_TRUE(Apply({PutAt(2, "d2", "before"), PutAt(2, "z", "1"),
                     ChangeAt(3, Change::Kind::kDeleteRange, "d", "e"), PutAt(4, "d3", "after"),
                     ChangeAt(5, Change::Kind::kGap, "i", "j")},
                    6)
                  .ok());
  EXPECT_EQ(read_ts_, 6U);
  EXPECT_EQ(history_, (History{{{"d3", "after"}, {"i1", "imported"}, {"z", "1"}}}));
  EXPECT_EQ(saved_.consistent_from, 0U);
}

TEST_F(ReplicatorTest, ALargeImportIsCopiedAfterTheTransactionsAndMarkedAsInconsistent) {
  source_.Put("i1", "imported");
  source_.Put("i2", "1");
  Restart({.atomic_range_bytes = 1});
  ASSERT_TRUE(Apply({ChangeAt(2, Change::Kind::kGap, "i", "k"), PutAt(3, "i2", "1"),
                     PutAt(3, "a", "1"), ChangeAt(4, Change::Kind::kGap, "j", "")},
                    5)
                  .ok());
  EXPECT_EQ(copied_, (std::vector<KeyRange>{{"i", ""}}));
  EXPECT_EQ(history_,
            (History{{{"a", "1"}, {"i2", "1"}}, {{"a", "1"}, {"i1", "imported"}, {"i2", "1"}}}));
  EXPECT_EQ(saved_, (Position{.checkpoint = 1, .pending = 5, .consistent_from = 5}));
}

TEST_F(ReplicatorTest, ABulkChangeIsComparedOnceTheFeedHasPassedItsEnd) {
  source_.Put("i1", "imported");
  Restart({});
  Change import = ChangeAt(2, Change::Kind::kGap, "i", "j");
  import.last_ts = 8;
  ASSERT_TRUE(Apply({import}, 5).ok());
  EXPECT_TRUE(history_.empty());
  EXPECT_EQ(replicator_->position(), (Position{.checkpoint = 5, .consistent_from = 8}));
  ASSERT_TRUE(Apply({}, 9).ok());
  EXPECT_EQ(read_ts_, 9U);
  EXPECT_EQ(destination_.Values(), source_.Values());
}

TEST_F(ReplicatorTest, ARawRangeIsConsistentOnlyOnceTheFeedHasPassedItsCopy) {
  source_.Put("i1", "imported");
  Restart({.is_raw = true});
  ASSERT_TRUE(Apply({ChangeAt(2, Change::Kind::kGap, "i", "j")}, 3).ok());
  EXPECT_EQ(destination_.Values(), source_.Values());
  EXPECT_EQ(replicator_->position(),
            (Position{.checkpoint = 3, .pending = 3, .consistent_from = 99}));
}

TEST_F(ReplicatorTest, ALiveFeedHasNoPosition) {
  saved_ = {};
  destination_.Put("d1", "old");
  Restart({.is_raw = true});
  ASSERT_TRUE(Apply({PutAt(0, "a", "1"), PutAt(0, "d2", "1"),
                     ChangeAt(7, Change::Kind::kDeleteRange, "d", "e")},
                    0)
                  .ok());
  EXPECT_EQ(destination_.Values(), (Values{{"a", "1"}}));
  EXPECT_EQ(replicator_->position(), Position());
}

TEST_F(ReplicatorTest, ARawKeyGetsItsRemainingTtlAndAnExpiredOneIsDeleted) {
  const std::vector<Change> changes = {PutAt(2, "expired", "new", kUnixNow),
                                       PutAt(3, "kept", "v", kUnixNow + 60)};
  destination_.Put("expired", "old");
  Restart({.is_raw = true});
  ASSERT_TRUE(Apply(changes, 3).ok());
  EXPECT_EQ(destination_.Values(), (Values{{"kept", "v"}}));
  EXPECT_EQ(destination_.pairs["kept"].ttl.seconds, 60U);
  Restart({.is_raw = true, .preserves_ttls = false});
  ASSERT_TRUE(Apply(changes, 3).ok());
  EXPECT_EQ(destination_.Values(), (Values{{"expired", "new"}, {"kept", "v"}}));
  EXPECT_EQ(destination_.pairs["kept"].ttl.seconds, 0U);
}

}  // namespace
}  // namespace rutile::copy
