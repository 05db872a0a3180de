#include "transfer/copy/comparison.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "env/posix/posix_clock.h"
#include "transfer/copy/testing/memory_side.h"

namespace rutile::copy {
namespace {

class ComparisonTest : public testing::Test {
 protected:
  // Writes the differences in `range`, and returns the keys that were written or deleted.
  std::vector<std::string> Reconcile(
      const KeyRange& range = {}, Comparison::Expiring expiring = Comparison::Expiring::kReport) {
    std::vector<std::string> keys;
    ranges_.clear();
    Comparison comparison(source_, destination_, range, expiring, clock_);
    while (comparison.next()) {
      Step step = comparison.Advance().value();
      for (const Pair& pair : step.changes.puts) keys.push_back(pair.key);
      keys.insert(keys.end(), step.changes.deletes.begin(), step.changes.deletes.end());
      AppendRanges(step.changed_ranges, 1000, &ranges_);
      EXPECT_TRUE(destination_.Write(step.changes).ok());
    }
    std::ranges::sort(keys);
    return keys;
  }
  Ttl TtlOf(std::uint64_t seconds) const { return {seconds, clock_.Now(), clock_.Now()}; }

  using Keys = std::vector<std::string>;
  const posix::BootClock clock_;
  MemorySide source_;
  MemorySide destination_;
  std::vector<KeyRange> ranges_;
};

TEST_F(ComparisonTest, FindsChangesThatChecksumsMiss) {
  source_.Put("a", "1");
  source_.Put("b", "2");
  source_.Put("c", "same", TtlOf(500));
  source_.Put("d", "same");
  source_.Put("e", "same", TtlOf(500));
  destination_.Put("a", "2");
  destination_.Put("b", "1");
  destination_.Put("c", "same", TtlOf(900));
  destination_.Put("d", "same", TtlOf(900));
  destination_.Put("e", "same", TtlOf(501));
  EXPECT_EQ(Reconcile(), (Keys{"a", "b", "c", "d"}));
  EXPECT_EQ(Reconcile(), Keys());
}

TEST_F(ComparisonTest, LeavesKeysOutsideTheRangeAlone) {
  for (const char* key : {"", "b", "d"}) source_.Put(key, "new");
  for (const char* key : {"a", "c", "e"}) destination_.Put(key, "old");
  EXPECT_EQ(Reconcile({"b", "d"}), (Keys{"b", "c"}));
  EXPECT_EQ(Reconcile(), (Keys{"", "a", "d", "e"}));
}

TEST_F(ComparisonTest, CanIgnoreKeysThatAreAboutToExpire) {
  source_.Put("a", "v", TtlOf(1));
  source_.Put("b", "v", TtlOf(9000));
  destination_.Put("c", "v", TtlOf(1));
  destination_.Put("d", "v", TtlOf(9000));
  EXPECT_EQ(Reconcile({}, Comparison::Expiring::kIgnore), (Keys{"b", "d"}));
  EXPECT_EQ(Reconcile(), (Keys{"a", "c"}));
}

TEST_F(ComparisonTest, DistantChangesGetTheirOwnRanges) {
  for (int i = 100; i < 200; ++i) source_.Put(std::to_string(i), "v");
  Reconcile();
  for (const char* key : {"110", "112", "190"}) source_.Put(key, "changed");
  Reconcile();
  const std::string zero(1, '\0');
  EXPECT_EQ(ranges_, (std::vector<KeyRange>{{"110", "112" + zero}, {"190", "190" + zero}}));
}

TEST_F(ComparisonTest, WritesExactlyTheDifferencesWhereverPagesEnd) {
  for (std::uint64_t seed = 0; seed < 300; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    const auto some_key = [&] { return std::to_string(random.Below(60)); };
    for (MemorySide* side : {&source_, &destination_}) {
      side->pairs.clear();
      side->page_pairs = 1 + random.Below(8);
      side->region_boundary = some_key();
      for (std::uint64_t i = random.Below(80); i > 0; --i) {
        side->Put(some_key(), std::to_string(random.Below(2)));
      }
    }
    const auto wanted = source_.Values();
    std::vector<std::pair<std::string, std::string>> different;
    std::ranges::set_symmetric_difference(wanted, destination_.Values(),
                                          std::back_inserter(different));
    Keys expected;
    for (const auto& [key, value] : different) {
      if (expected.empty() || expected.back() != key) expected.push_back(key);
    }
    ASSERT_EQ(Reconcile(), expected);
    ASSERT_EQ(destination_.Values(), wanted);
    for (const std::string& key : expected) {
      ASSERT_TRUE(std::ranges::any_of(ranges_, [&](const KeyRange& r) { return r.Contains(key); }));
    }
  }
}

TEST(AppendRanges, GrowsTheLastRangeAtTheLimit) {
  std::vector<KeyRange> ranges;
  AppendRanges({{"a", "b"}, {"b", "c"}, {"e", "f"}, {"x", "y"}}, 2, &ranges);
  EXPECT_EQ(ranges, (std::vector<KeyRange>{{"a", "c"}, {"e", "y"}}));
}

}  // namespace
}  // namespace rutile::copy
