#include "base/diagnostics/problem.h"

#include <gtest/gtest.h>

namespace rutile {
namespace {

TEST(ProblemRegistry, KeepsTheLatestProblemOfEachKeyUntilItIsCleared) {
  ProblemRegistry registry;
  const Problem first{.kind = "a", .what = "first"};
  const Problem second{.kind = "a", .what = "second"};
  registry.Set("x", first);
  registry.Set("y", first);
  registry.Set("x", second);
  EXPECT_EQ(registry.All(), (std::vector<Problem>{second, first}));
  registry.Clear("x");
  registry.Clear("never set");
  EXPECT_EQ(registry.All(), std::vector<Problem>{first});
}

TEST(ProblemRegistry, PollsItsSourcesWithoutHoldingItsLock) {
  ProblemRegistry registry;
  std::vector<Problem> current;
  registry.AddSource([&] {
    registry.Clear("x");
    return current;
  });
  EXPECT_TRUE(registry.All().empty());
  current.push_back({.kind = "b"});
  EXPECT_EQ(registry.All(), current);
}

}  // namespace
}  // namespace rutile
