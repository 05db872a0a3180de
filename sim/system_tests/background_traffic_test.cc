// Counts the messages of an idle cluster. docs/reference/benchmarks.md explains their growth.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <iostream>
#include <vector>

#include "sim/cluster/cluster.h"

namespace rutile::sim {
namespace {

// Returns how many messages per second a node sends to each other node, on average.
double IdleMessageRate(std::size_t nodes) {
  constexpr std::size_t kFounders = 3;
  constexpr Duration kSpan = Seconds(10);
  World world(1);
  Cluster cluster(
      world,
      {.machines = std::vector<Machine::Options>(nodes), .founders = kFounders, .balance = {}});
  for (std::size_t i = 0; i < kFounders; ++i) cluster.Start(i);
  world.RunFor(Seconds(10));
  for (std::size_t i = kFounders; i < nodes; ++i) cluster.Join(i);
  const auto have_all_joined = [&] {
    for (std::size_t i = 0; i < nodes; ++i) {
      if (cluster.node(i) == nullptr ||
          cluster.node(i)->placement().View()->stores.size() < nodes) {
        return false;
      }
    }
    return true;
  };
  for (int i = 0; i < 300 && !have_all_joined(); ++i) world.RunFor(Seconds(1));
  EXPECT_TRUE(have_all_joined());
  world.RunFor(Seconds(30));

  const std::uint64_t before = cluster.network().counts().sent;
  world.RunFor(kSpan);
  EXPECT_THAT(cluster.violations(), ::testing::IsEmpty());
  const double per_node = static_cast<double>(cluster.network().counts().sent - before) /
                          ToSeconds(kSpan) / static_cast<double>(nodes);
  std::cout << nodes << " nodes: " << per_node << " messages per node and second\n";
  return per_node / static_cast<double>(nodes - 1);
}

TEST(BackgroundTraffic, OfALinkDoesNotGrowWithAHundredNodes) {
  const double among_ten = IdleMessageRate(10), among_hundred = IdleMessageRate(100);
  EXPECT_LE(among_hundred, among_ten);
  EXPECT_LE(among_hundred, 12);
}

}  // namespace
}  // namespace rutile::sim
