#include "raft/leader/priority_handover.h"

#include <gtest/gtest.h>

#include "raft/testing/peer_fixture.h"

namespace rutile::raft {
namespace {

using PriorityHandoverTest = testing::PeerFixture;

TEST_F(PriorityHandoverTest, PauseDoublesWithEachHandover) {
  Elect();
  Accept(3, 1);
  leadership_.followers().Find(PeerId(3))->set_priority(7);
  PriorityHandover handover;
  const auto pick = [&] { return handover.PickTarget(self_, leadership_.followers(), 7); };
  EXPECT_EQ(PeerId(3), pick());
  for (const int timeouts : {1, 2, 4}) {
    for (int tick = 0; tick < timeouts * self_.options().election_ticks; ++tick) {
      ASSERT_EQ(PeerId(), pick());
      handover.Tick();
    }
    EXPECT_EQ(PeerId(3), pick());
  }
}

}  // namespace
}  // namespace rutile::raft
