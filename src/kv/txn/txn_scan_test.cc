#include "kv/txn/txn_scan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>

#include "codec/memcomparable.h"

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

}  // namespace

}  // namespace rutile::kv
