#include "kv/txn/txn_scan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <string>

#include "base/random.h"
#include "codec/memcomparable.h"
#include "engine/testing/engines.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using ::testing::ElementsAre;

mvcc::Lock LockStartedAt(std::uint64_t start) { return {.start_ts = mvcc::Timestamp(start)}; }

std::vector<std::string> KeysAndStarts(const std::vector<mvcc::KeyIsLocked>& locks) {
  std::vector<std::string> shown;
  shown.reserve(locks.size());
  for (const auto& one : locks)
    shown.push_back(one.key + std::to_string(one.lock.start_ts.value()));
  return shown;
}

TEST(MergeLocks, AStoredLockHidesTheInMemoryLockOfItsKey) {
  const auto merged =
      MergeLocks({}, {{.key = "b", .lock = LockStartedAt(1)}},
                 {{"a", LockStartedAt(2)}, {"b", LockStartedAt(2)}, {"c", LockStartedAt(2)}}, 10);
  EXPECT_THAT(KeysAndStarts(merged), ElementsAre("a2", "b1", "c2"));
}

TEST(MergeLocks, InMemoryLocksOfOtherRegionsAreSkipped) {
  const store::Region region{.end_key = codec::EncodeMemcomparable("b")};
  const auto merged =
      MergeLocks(region, {}, {{"a", LockStartedAt(1)}, {"b", LockStartedAt(1)}}, 10);
  EXPECT_THAT(KeysAndStarts(merged), ElementsAre("a1"));
}

TEST(MergeLocks, TheLimitDoesNotSeparateTheSharedLocksOfAKey) {
  const auto merged = MergeLocks({},
                                 {{.key = "b", .lock = LockStartedAt(1)},
                                  {.key = "b", .lock = LockStartedAt(2)},
                                  {.key = "c", .lock = LockStartedAt(3)}},
                                 {{"a", LockStartedAt(4)}}, 2);
  EXPECT_THAT(KeysAndStarts(merged), ElementsAre("a4", "b1", "b2"));
}

// Lists the items of a scan as "key=value" or "key locked".
class ShownScanItems final : public mvcc::PairSink {
 public:
  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp) override {
    all.push_back(std::string(key).append("=").append(value));
  }
  void Add(const mvcc::Scanner::Item& item) {
    if (const auto* pair = std::get_if<mvcc::Scanner::Pair>(&item)) {
      return Consume(pair->key, pair->value, {});
    }
    all.push_back(std::get<mvcc::KeyIsLocked>(item).key + " locked");
  }
  std::vector<std::string> all;
};

class SlicedScans : public ::testing::Test {
 protected:
  using Locks = txn::ConcurrencyManager::Locks;
  static constexpr std::uint64_t kKeys = 30;

  static std::string Key(std::uint64_t number) { return std::to_string(100 + number); }

  static void PutLongValue(engine::WriteBatch& batch, const std::string& key, std::uint64_t at) {
    const mvcc::Timestamp start(at - 1);
    batch.Put(engine::ColumnFamily::kDefault, mvcc::VersionKey(key, start),
              key + std::to_string(at));
    batch.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, mvcc::Timestamp(at)),
              mvcc::EncodeWrite({.start_ts = start}));
  }

  static engine::WriteBatch RandomRecords(Random& random) {
    engine::WriteBatch batch;
    for (std::uint64_t number = 0; number < kKeys; ++number) {
      const std::string key = Key(number);
      for (std::uint64_t at = 10 * random.Below(4); at > 0; at -= 10) {
        if (random.OneIn(2)) {
          PutLongValue(batch, key, at);
          continue;
        }
        mvcc::Write write{.start_ts = mvcc::Timestamp(at - 1)};
        if (random.OneIn(2)) {
          write.kind = random.OneIn(2) ? mvcc::Write::Kind::kDelete : mvcc::Write::Kind::kLock;
        } else {
          write.short_value = std::to_string(at);
        }
        batch.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, mvcc::Timestamp(at)),
                  mvcc::EncodeWrite(write));
      }
      if (random.OneIn(20)) {
        batch.Put(engine::ColumnFamily::kLock, mvcc::LockKey(key),
                  mvcc::EncodeLock(LockStartedAt(5)));
      }
    }
    return batch;
  }

  // Returns what a scan of all keys must return, according to point reads.
  std::vector<std::string> GetEach(const engine::Snapshot& snapshot, const TxnScan& scan,
                                   const Locks& locks) const {
    ShownScanItems shown;
    std::uint32_t pairs = 0;
    for (std::uint64_t i = 0; i < kKeys && shown.all.size() < scan.limit; ++i) {
      const std::string key = Key(scan.reverse ? kKeys - 1 - i : i);
      const mvcc::ReadResult read = mvcc::Reader(snapshot).Get(key, view_).value();
      const auto* found = std::get_if<std::optional<mvcc::FoundValue>>(&read);
      const bool is_sampled =
          found != nullptr && *found && pairs++ % std::max(scan.sample_step, 1U) == 0;
      if (found == nullptr || locks.contains(key)) {
        shown.Add(mvcc::KeyIsLocked{.key = key});
      } else if (is_sampled) {
        shown.Consume(key, scan.key_only ? "" : (*found)->value, {});
      }
    }
    return shown.all;
  }

  // Scans in time slices of `records`, and sets the counters below.
  std::vector<std::string> Scan(const engine::Snapshot& snapshot, TxnScan scan, std::size_t records,
                                const Locks& locks = {}) {
    using Kind = store::TimeSlice::Kind;
    const store::Region region;
    ShownScanItems shown;
    scan.sink = &shown;
    TxnScanner scanner(std::move(scan));
    std::optional<TxnReply<TxnItems>> reply;
    visited_ = 0;
    for (slices_ = 0; !reply; ++slices_) {
      store::TimeSlice slice({.records = records}, slices_ == 0 ? Kind::kFirst : Kind::kSubsequent);
      reply = scanner.ScanSome({.snapshot = snapshot, .region = region, .time_slice = &slice},
                               view_, locks);
      visited_ += slice.keys();
      EXPECT_GE(slice.response_bytes(), slice.bytes());
    }
    sunk_ = shown.all.size();
    for (const auto& item : std::get<TxnItems>(*reply)) shown.Add(item);
    return shown.all;
  }

  const mvcc::View view_ = {.at = mvcc::Timestamp(25)};
  std::size_t slices_ = 0;
  std::size_t visited_ = 0;
  std::size_t sunk_ = 0;
};

TEST_F(SlicedScans, MatchPointReads) {
  for (std::uint64_t seed = 1; seed <= 400; ++seed) {
    SeededRandom random(seed);
    engine::testing::EngineUnderTest engine(engine::testing::EngineKind::kMemory);
    engine.Write(RandomRecords(random));
    const TxnScan scan{.limit = static_cast<std::uint32_t>(random.Below(kKeys)),
                       .key_only = random.OneIn(4),
                       .reverse = random.OneIn(2),
                       .sample_step = static_cast<std::uint32_t>(random.Below(4))};
    Locks locks;
    while (random.OneIn(3)) locks.emplace(Key(random.Below(kKeys)), LockStartedAt(5));
    const auto snapshot = engine->GetSnapshot();
    ASSERT_EQ(Scan(*snapshot, scan, 1 + random.Below(12), locks), GetEach(*snapshot, scan, locks))
        << "seed " << seed;
  }
}

TEST_F(SlicedScans, VisitEachPairOnce) {
  engine::testing::EngineUnderTest engine(engine::testing::EngineKind::kMemory);
  engine::WriteBatch batch;
  for (std::uint64_t i = 0; i < kKeys; ++i) PutLongValue(batch, Key(i), 10);
  engine.Write(batch);
  for (const bool reverse : {false, true}) {
    Scan(*engine->GetSnapshot(), {.limit = 3 * kKeys, .reverse = reverse}, kKeys - 1);
    EXPECT_EQ(slices_, 2U);
    EXPECT_EQ(visited_, kKeys);
    EXPECT_EQ(sunk_, kKeys);
  }
}

TEST_F(SlicedScans, PairsAndInvisibleKeysShareOneBudget) {
  engine::testing::EngineUnderTest engine(engine::testing::EngineKind::kMemory);
  engine::WriteBatch batch;
  for (std::uint64_t i = 0; i < kKeys; ++i) PutLongValue(batch, Key(i), i < kKeys / 2 ? 10 : 90);
  engine.Write(batch);
  EXPECT_EQ(Scan(*engine->GetSnapshot(), {.limit = 3 * kKeys}, kKeys - 1).size(), kKeys / 2);
  EXPECT_EQ(slices_, 2U);
}

TEST_F(SlicedScans, ResumeWithinAKeyWhoseTombstonesStopTheIterator) {
  engine::testing::EngineUnderTest engine(engine::testing::EngineKind::kRocks);
  engine::WriteBatch batch;
  for (std::uint64_t i = 0; i < kKeys; ++i) PutLongValue(batch, Key(i), 10);
  PutLongValue(batch, Key(15), 9000);
  for (std::uint64_t at = 100; at < 5000; ++at) {
    batch.Delete(engine::ColumnFamily::kWrite, mvcc::VersionKey(Key(15), mvcc::Timestamp(at)));
  }
  engine.Write(batch);
  const auto snapshot = engine->GetSnapshot();
  for (const bool reverse : {false, true}) {
    const TxnScan scan{.limit = kKeys, .reverse = reverse};
    EXPECT_EQ(Scan(*snapshot, scan, 1000), GetEach(*snapshot, scan, {}));
    EXPECT_EQ(visited_, kKeys);
  }
}

}  // namespace

}  // namespace rutile::kv
