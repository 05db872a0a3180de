#include "sim/checkers/watch_checker.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace rutile::sim {
namespace {

client::Change WatchedPut(std::string key, std::string value, std::uint64_t commit_ts) {
  return {.key = std::move(key),
          .value = std::move(value),
          .start_ts = commit_ts - 1,
          .commit_ts = commit_ts};
}

// The key a has the value 1 at timestamp 10. One transaction then writes a and b at 20.
class WatchCheckerTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(checker_.Apply({.changes = {{.key = "a", .value = "1"}}, .is_initial = true}, false),
              std::nullopt);
    ASSERT_EQ(Apply({}, 10), "");
  }
  std::string Apply(std::vector<client::Change> changes, std::uint64_t resolved_ts,
                    bool has_old_values = false) {
    return checker_
        .Apply({.changes = std::move(changes), .resolved_ts = resolved_ts}, has_old_values)
        .value_or("");
  }
  std::string Compare() const { return checker_.CompareWithHistory(stored_).value_or(""); }

  WatchChecker checker_{{}, {.lower = "a", .upper = "i"}};
  StoredTransactions stored_ = {
      .keys = {{"a",
                {.versions = {{.commit = 20, .start = 19, .value = "2"},
                              {.commit = 5, .start = 4, .value = "1"}}}},
               {"b", {.versions = {{.commit = 20, .start = 19, .value = "3"}}}}}};
  const client::Change a_ = WatchedPut("a", "2", 20);
  const client::Change b_ = WatchedPut("b", "3", 20);
};

TEST_F(WatchCheckerTest, AcceptsTheCommittedHistory) {
  EXPECT_EQ(Compare(), "");
  EXPECT_EQ(Apply({a_, b_}, 20), "");
  EXPECT_EQ(Compare(), "");
  EXPECT_EQ(checker_.CompareWithRead({{"a", "2"}, {"b", "3"}}), std::nullopt);
}

TEST_F(WatchCheckerTest, FindsAPartialTransaction) {
  EXPECT_EQ(Apply({a_}, 20), "");
  EXPECT_EQ(Compare(), "the put of b at 20 (start_ts 19) was not delivered");
  EXPECT_EQ(Apply({b_}, 30), "the put of b at 20 (start_ts 19) came in the batch for (20, 30]");
}

TEST_F(WatchCheckerTest, FindsARepeatedChange) {
  EXPECT_EQ(Apply({a_, a_}, 20),
            "the put of a at 20 (start_ts 19) came after the put of a at 20 (start_ts 19)");
}

TEST_F(WatchCheckerTest, FindsAWrongValue) {
  EXPECT_EQ(Apply({a_, WatchedPut("b", "4", 20)}, 20), "");
  EXPECT_EQ(Compare(), "the put of b at 20 (start_ts 19) with the value '4' was never committed");
}

TEST_F(WatchCheckerTest, FindsAWrongOldValue) {
  EXPECT_EQ(Apply({a_}, 20, /*has_old_values=*/true),
            "the put of a at 20 (start_ts 19) has the old value nothing instead of '1'");
}

TEST_F(WatchCheckerTest, FindsAWrongInitialState) {
  stored_.keys["c"].versions = {{.commit = 7, .start = 6, .value = "5"}};
  EXPECT_EQ(Compare(),
            "at the first resolved timestamp, 10, the copy has nothing for c instead of '5'");
}

TEST_F(WatchCheckerTest, RequiresAGapInsteadOfRowsForAnImport) {
  const WatchChecker::Pairs read = {{"a", "1"}, {"i", "6"}};
  EXPECT_EQ(checker_.CompareWithRead(read), "the copy has nothing for i instead of '6'");
  EXPECT_EQ(Apply({{.kind = client::Change::Kind::kGap, .key = "i", .end_key = "j"}}, 15), "");
  EXPECT_EQ(checker_.CompareWithRead(read), std::nullopt);
  EXPECT_EQ(Apply({WatchedPut("i", "6", 17)}, 18),
            "the put of i at 17 (start_ts 16) is a row of an import");
}

}  // namespace
}  // namespace rutile::sim
