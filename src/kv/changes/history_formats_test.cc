// Tests the encodings of raw history and history metadata, and the list of bulk changes.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/random.h"
#include "codec/raw_history_keys.h"
#include "kv/changes/bulk_changes.h"
#include "kv/changes/history_metadata.h"
#include "kv/changes/raw_history.h"

namespace rutile::kv {
namespace {

using namespace std::string_literals;

constexpr std::uint64_t kHistorySeeds = 2000;

// The alphabet is small, so that prefixes and the bytes of padding and markers are common.
std::string RandomHistoryBytes(Random& random) {
  const std::string alphabet = "\x00\x01\xf7\xff"s;
  std::string bytes(random.Below(random.OneIn(2) ? 3 : 20), '\0');
  for (char& byte : bytes) byte = alphabet[random.Below(alphabet.size())];
  return bytes;
}

BulkChange RandomBulkChange(Random& random, std::uint64_t millis) {
  const bool is_raw = random.OneIn(2);
  const mvcc::Timestamp timestamp(millis << mvcc::kLogicalBits);
  const std::string lower = RandomHistoryBytes(random);
  return {.kind = random.OneIn(2) ? BulkChange::Kind::kImport : BulkChange::Kind::kDeleteRange,
          .is_raw = is_raw,
          .is_transactional = !is_raw,
          .range = {lower, random.OneIn(9) ? "" : lower + "x"},
          .first_ts = timestamp,
          .last_ts = timestamp};
}

template <class Decode>
void ExpectOnlyWholeInputDecodes(const std::string& bytes, Decode decode) {
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    ASSERT_EQ(decode(bytes.substr(0, size)).status().code(), Code::kCorruption) << size;
  }
  ASSERT_EQ(decode(bytes + "x").status().code(), Code::kCorruption);
}

TEST(HistoryFormats, HaveGoldenBytes) {
  EXPECT_EQ(RawHistoryKey("k", mvcc::Timestamp(1)),
            "hk\0\0\0\0\0\0\0\xf8\xff\xff\xff\xff\xff\xff\xff\xfe"s);
  EXPECT_EQ(EncodeRawChange({.value = "v", .old_value = "o"}), "\x03\x01v\x01o");
  EXPECT_EQ(EncodeRawChange({}), "\0"s);
  EXPECT_EQ(EncodeHistoryMetadata({.raw_since = mvcc::Timestamp(5),
                                   .bulk_changes = {{.kind = BulkChange::Kind::kImport,
                                                     .is_raw = true,
                                                     .range = {"k", ""},
                                                     .first_ts = mvcc::Timestamp(6),
                                                     .last_ts = mvcc::Timestamp(7)}}}),
            "\x01\x05\x01\x02\x01\x01k\x00\x06\x07"s);
  EXPECT_EQ(store::EncodeCommand({.epoch = {1, 2}, .timestamp = 9, .is_import = true}),
            "\x04\0\0\0\0\0\0\0\x09\x01\x01\x02\0\0"s);
  EXPECT_EQ(store::EncodeCommand({.epoch = {1, 2}}), "\x01\x01\x02\0\0"s);
}

TEST(HistoryFormats, RoundTripAndRejectTruncation) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    RawChange change;
    if (random.OneIn(2)) change.value = RandomHistoryBytes(random);
    if (random.OneIn(2)) change.old_value = RandomHistoryBytes(random);
    ASSERT_EQ(DecodeRawChange(EncodeRawChange(change)).value(), change);
    ExpectOnlyWholeInputDecodes(EncodeRawChange(change), DecodeRawChange);

    const std::string key = RandomHistoryBytes(random);
    const mvcc::Timestamp timestamp(random.Next() | 1);
    const RawHistoryKeyParts parts = SplitRawHistoryKey(RawHistoryKey(key, timestamp)).value();
    ASSERT_EQ(parts.key, key);
    ASSERT_EQ(parts.timestamp, timestamp);
    ExpectOnlyWholeInputDecodes(RawHistoryKey(key, timestamp), SplitRawHistoryKey);

    HistoryMetadata metadata{.raw_since = timestamp};
    for (std::uint64_t n = random.Below(4); n > 0; --n) {
      metadata.bulk_changes.push_back(RandomBulkChange(random, random.Below(1'000'000)));
    }
    ASSERT_EQ(DecodeHistoryMetadata(EncodeHistoryMetadata(metadata)).value(), metadata);
    ExpectOnlyWholeInputDecodes(EncodeHistoryMetadata(metadata), DecodeHistoryMetadata);

    const store::Command command{
        .mutations = {{.kind = store::Mutation::Kind::kDeleteRawHistory, .key = key}},
        .timestamp = timestamp.value(),
        .is_import = random.OneIn(2)};
    const store::Command decoded = store::DecodeCommand(store::EncodeCommand(command)).value();
    ASSERT_EQ(decoded.timestamp, command.timestamp);
    ASSERT_EQ(decoded.is_import, command.is_import);
    ASSERT_EQ(decoded.mutations.at(0).key, key);
    ExpectOnlyWholeInputDecodes(store::EncodeCommand(command), store::DecodeCommand);
  }
}

TEST(HistoryFormats, RecordsSortByKeyAndThenNewestFirst) {
  for (std::uint64_t seed = 1; seed <= kHistorySeeds; ++seed) {
    SeededRandom random(seed);
    const std::string one = RandomHistoryBytes(random);
    const std::string other = RandomHistoryBytes(random);
    const mvcc::Timestamp first(random.Next());
    const mvcc::Timestamp second(random.Next());
    ASSERT_EQ(RawHistoryKey(one, first) < RawHistoryKey(other, second),
              one == other ? first > second : one < other)
        << seed;
  }
}

TEST(HistoryFormats, BoundsHoldExactlyTheRecordsOfTheirKeys) {
  for (std::uint64_t seed = 1; seed <= kHistorySeeds; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    const KeyRange range{RandomHistoryBytes(random), RandomHistoryBytes(random)};
    const std::string key = RandomHistoryBytes(random);
    const std::string record = RawHistoryKey(key, mvcc::Timestamp(random.Next()));
    const engine::Bounds bounds = RawHistoryBounds(range);
    ASSERT_EQ(bounds.lower <= record && record < bounds.upper, range.Contains(key));
    ASSERT_EQ(codec::UserKeysOfRawHistory(bounds.lower, bounds.upper),
              range.empty() ? std::nullopt : std::optional(range));
    ASSERT_EQ(codec::UserKeysOfRawHistory(record, record + '\0'), (KeyRange{key, key + '\0'}));
    ASSERT_EQ(codec::UserKeysOfRawHistory(record, "zk"), (KeyRange{key, ""}));
  }
  EXPECT_EQ(codec::UserKeysOfRawHistory("za", "zb"), std::nullopt);
}

TEST(BulkChangeList, IsBoundedAndSortedAndLosesNoChange) {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    std::vector<BulkChange> added;
    std::vector<BulkChange> list;
    for (std::uint64_t i = 0; i < 3 * kMaxBulkChanges; ++i) {
      // Some changes are out of order, as after a merge.
      added.push_back(RandomBulkChange(random, (i + 1 + random.Below(3)) * kMaxImportPauseMs / 2));
      AddBulkChange(added.back(), &list);
      ASSERT_LE(list.size(), kMaxBulkChanges);
      ASSERT_TRUE(std::ranges::is_sorted(list, {}, &BulkChange::last_ts));
    }
    EXPECT_EQ(list.front().kind, BulkChange::Kind::kUnknown);
    for (const BulkChange& change : added) {
      ASSERT_TRUE(std::ranges::any_of(list, [&](const BulkChange& kept) {
        return (change.is_raw ? kept.is_raw : kept.is_transactional) &&
               kept.range.Contains(change.range) && kept.first_ts <= change.first_ts &&
               change.last_ts <= kept.last_ts;
      }));
      std::vector<BulkChange> again = list;
      AddBulkChange(change, &again);
      ASSERT_EQ(again, list);
    }
  }
}

}  // namespace
}  // namespace rutile::kv
