#include "mvcc/ranges_reader.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "base/random.h"
#include "engine/testing/engines.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

class CollectedPairs final : public PairSink {
 public:
  explicit CollectedPairs(bool key_only) : key_only_(key_only) {}

  void Consume(std::string_view key, std::string_view value, Timestamp commit_ts) override {
    // A read with `key_only` may return values, as it does for single keys.
    if (key_only_) value = {};
    all.push_back(std::string(key).append("=").append(value).append("@").append(
        std::to_string(commit_ts.value())));
  }
  std::vector<std::string> all;

 private:
  const bool key_only_;
};

constexpr std::uint64_t kRangedKeys = 60;

// Returns keys of varying length that sort in the order of their numbers.
std::string RangedKey(std::uint64_t number) {
  return std::to_string(100 + number).append(number % 14, '.');
}

// Returns records of all kinds at the timestamps 10, 20 and so on, and a few locks.
engine::WriteBatch RandomHistory(Random& random) {
  engine::WriteBatch batch;
  for (std::uint64_t number = 0; number < kRangedKeys; ++number) {
    const std::string key = RangedKey(number);
    for (std::uint64_t at = 10 * random.Below(random.OneIn(8) ? 30 : 4); at > 0; at -= 10) {
      constexpr std::array kOthers = {Write::Kind::kDelete, Write::Kind::kLock,
                                      Write::Kind::kRollback};
      Write write{.start_ts = Timestamp(at - 1), .has_overlapped_rollback = random.OneIn(9)};
      if (random.OneIn(4)) {
        write.kind = kOthers[random.Below(kOthers.size())];
      } else if (random.OneIn(5)) {
        batch.Put(engine::ColumnFamily::kDefault, VersionKey(key, write.start_ts),
                  "long" + std::to_string(at));
      } else {
        write.short_value = std::to_string(at);
      }
      batch.Put(engine::ColumnFamily::kWrite, VersionKey(key, Timestamp(at)), EncodeWrite(write));
    }
    if (random.OneIn(25)) {
      const Lock lock{.kind = random.OneIn(2) ? Lock::Kind::kPut : Lock::Kind::kPessimistic,
                      .primary = key,
                      .start_ts = Timestamp(random.OneIn(2) ? 15 : 500),
                      .short_value = "locked"};
      batch.Put(engine::ColumnFamily::kLock, LockKey(key), EncodeLock(lock));
    }
  }
  return batch;
}

std::vector<std::string> ReadOneByOne(const engine::Snapshot& snapshot,
                                      const RangesReader::Options& options) {
  CollectedPairs collected(options.key_only);
  for (std::uint64_t i = 0; i < kRangedKeys; ++i) {
    const std::string key = RangedKey(options.is_descending ? kRangedKeys - 1 - i : i);
    if (std::ranges::none_of(options.ranges,
                             [&](const auto& range) { return range.keys.Contains(key); }))
      continue;
    const ReadResult result = Reader(snapshot).Get(key, options.view).value();
    if (std::holds_alternative<KeyIsLocked>(result)) {
      collected.Consume(key, "a lock", {});
      break;
    }
    if (const auto& found = std::get<std::optional<FoundValue>>(result)) {
      collected.Consume(key, found->value, found->commit_ts);
    }
  }
  return collected.all;
}

TEST(RangesReaders, MatchPointGetsOfEachKey) {
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    SeededRandom random(seed);
    engine::testing::EngineUnderTest engine(engine::testing::EngineKind::kMemory);
    engine.Write(RandomHistory(random));
    RangesReader::Options options{.view = {.at = Timestamp(5 + random.Below(50))},
                                  .is_descending = random.OneIn(3),
                                  .key_only = seed % 4 == 0};
    if (random.OneIn(3)) options.view.committed = {Timestamp(15)};
    for (std::uint64_t from = random.Below(5); from < kRangedKeys; from += 1 + random.Below(5)) {
      const std::string lower = RangedKey(from);
      const bool is_point = random.OneIn(2);
      options.ranges.push_back(
          {.keys = {lower, is_point ? lower + '\0' : RangedKey(from += 1 + random.Below(25))},
           .is_point = is_point});
    }
    const auto snapshot = engine->GetSnapshot();
    RangesReader reader(*snapshot, options);
    CollectedPairs collected(options.key_only);
    while (!reader.is_done()) {
      const std::size_t before = collected.all.size(), max_pairs = 1 + random.Below(9);
      ASSERT_TRUE(reader.Read(max_pairs, collected).ok());
      ASSERT_LE(collected.all.size() - before, max_pairs);
      ASSERT_TRUE(collected.all.empty() ||
                  collected.all.back().starts_with(reader.last_key() + "="));
    }
    if (reader.lock()) collected.Consume(reader.lock()->key, "a lock", {});
    ASSERT_EQ(collected.all, ReadOneByOne(*snapshot, options)) << "seed " << seed;
  }
}

}  // namespace
}  // namespace rutile::mvcc
