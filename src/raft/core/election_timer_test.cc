#include "raft/core/election_timer.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

// Returns how many ticks a timer takes to expire if the last leader preferred `preferred`.
int TicksToExpire(std::int32_t preferred) {
  const Options options;
  SeededRandom random(1);
  ElectionTimer timer(random, Instant());
  timer.Reset(options);
  timer.set_preferred_priority(preferred);
  int ticks = 1;
  while (timer.Tick(options) && !timer.HasExpired(options, Instant())) ++ticks;
  return ticks;
}

TEST(ElectionTimer, LowerPriorityWaitsHalfATimeoutLonger) {
  EXPECT_EQ(TicksToExpire(0) + Options().election_ticks / 2, TicksToExpire(1));
}

TEST(ElectionTimer, BurstOfTicksDoesNotEndVoteRefusal) {
  const Options options;
  SeededRandom random(1);
  ElectionTimer timer(random, Instant());
  timer.Reset(options);
  timer.OnLeaderContact(options, Instant());
  for (int tick = 0; tick < 2 * options.election_ticks; ++tick) ASSERT_TRUE(timer.Tick(options));
  EXPECT_FALSE(timer.HasExpired(options, Instant()));
  EXPECT_TRUE(timer.HasExpired(options, Instant() + options.vote_refusal));
  timer.set_lease_promised(true);
  EXPECT_TRUE(timer.RefusesVotes(Instant() + options.vote_refusal));
}

}  // namespace
}  // namespace rutile::raft
