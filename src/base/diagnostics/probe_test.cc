#include "base/diagnostics/probe.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "base/diagnostics/buggify.h"

namespace rutile {
namespace {

std::uint64_t HitsOf(const std::string& name) {
  for (const Probe* probe : Probe::All()) {
    if (probe->name() == name) return probe->hits();
  }
  ADD_FAILURE() << "no probe of this name: " << name;
  return 0;
}

void Visit(int number) {
  RUTILE_SOMETIMES(number < 0, "test: a negative number");
  RUTILE_SOMETIMES(number == 7, "test: seven");
}

// This probe is registered even before the function is first called.
void NotVisited() { RUTILE_SOMETIMES(true, "test: never"); }

bool Odd() { return RUTILE_BUGGIFY("test: odd"); }
bool Even() { return RUTILE_BUGGIFY("test: even"); }

// Evaluates the two buggify points alternately, a thousand times each, and returns the results.
std::vector<bool> Choices(std::uint64_t seed, std::uint64_t percent) {
  const Buggify buggify(seed, percent);
  std::vector<bool> choices;
  for (int i = 0; i < 1000; ++i) {
    choices.push_back(Odd());
    choices.push_back(Even());
  }
  return choices;
}

TEST(Probe, CountsOnlyWhenTheConditionHolds) {
  const std::uint64_t negative = HitsOf("test: a negative number");
  for (int number = 0; number < 10; ++number) Visit(number);
  EXPECT_EQ(HitsOf("test: a negative number"), negative);
  EXPECT_EQ(HitsOf("test: seven"), 1u);
  Visit(-1);
  EXPECT_EQ(HitsOf("test: a negative number"), negative + 1);
}

TEST(Probe, UnreachedProbesAreRegistered) {
  EXPECT_EQ(HitsOf("test: never"), 0u);
  NotVisited();
  EXPECT_EQ(HitsOf("test: never"), 1u);
}

TEST(Probe, ReportsItsSourceLocation) {
  std::set<std::string> names;
  for (const Probe* probe : Probe::All()) {
    EXPECT_TRUE(names.insert(probe->name()).second) << probe->name();
    EXPECT_TRUE(std::string(probe->file()).ends_with("probe_test.cc")) << probe->file();
    EXPECT_GT(probe->line(), 0);
  }
  EXPECT_EQ(names.size(), 5u);
}

TEST(Buggify, NeverFiresWithoutAnInstance) {
  for (int i = 0; i < 1000; ++i) EXPECT_FALSE(Odd());
}

TEST(Buggify, IsAFunctionOfTheSeed) {
  std::set<std::vector<bool>> different;
  for (std::uint64_t seed = 0; seed < 50; ++seed) {
    EXPECT_EQ(Choices(seed, 50), Choices(seed, 50));
    different.insert(Choices(seed, 50));
  }
  // About a quarter of the seeds enable neither point.
  EXPECT_GT(different.size(), 25u);
  EXPECT_FALSE(Odd()) << "no Buggify instance is left";
}

TEST(Buggify, EnablesSomePointsInSomeRuns) {
  const std::vector<bool> never(2000, false);
  int runs_without_firing = 0;
  for (std::uint64_t seed = 0; seed < 200; ++seed) {
    if (Choices(seed, 50) == never) ++runs_without_firing;
  }
  EXPECT_GT(runs_without_firing, 20);
  EXPECT_LT(runs_without_firing, 100);
  EXPECT_EQ(Choices(1, 0), never);
  EXPECT_NE(Choices(1, 100), never);
}

TEST(Buggify, FiringIsCounted) {
  const std::uint64_t before = HitsOf("test: odd") + HitsOf("test: even");
  std::uint64_t fired = 0;
  for (const bool choice : Choices(3, 100)) fired += choice ? 1 : 0;
  EXPECT_GT(fired, 0u);
  EXPECT_EQ(HitsOf("test: odd") + HitsOf("test: even"), before + fired);
}

}  // namespace
}  // namespace rutile
