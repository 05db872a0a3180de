#include "raft/state/durable_state.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

TEST(DurableState, VoteIsSentOnlyAfterItsWriteCompletes) {
  DurableState state({.term = Term(1)});
  LogTail tail{LogId()};
  state.Vote(PeerId(2));
  std::optional<LogWrite> write;
  state.TakeWrite(tail, write);
  ASSERT_TRUE(write && write->hard_state);
  Messages out;
  state.SendWhenDurable({.type = MessageType::kVoteReply}, Index(), tail, out);
  state.Release(PeerId(1), tail, out);
  EXPECT_TRUE(out.empty());

  tail.OnDurable(write->log.mark);
  state.Release(PeerId(1), tail, out);
  EXPECT_EQ(1u, out.size());
  EXPECT_FALSE(state.holds_messages());
}

TEST(DurableState, CommitIndexAloneCausesNoWrite) {
  DurableState state({.term = Term(1)});
  LogTail tail{LogId{Term(1), Index(5)}};
  std::optional<LogWrite> write;
  state.TakeWrite(tail, write);
  EXPECT_EQ(Index(5), state.hard_state().commit);
  EXPECT_FALSE(write.has_value());
}

TEST(DurableState, ImpairmentEndsWhenTheDurableLogIsAsUpToDateAsTheLostOne) {
  DurableState state({.term = Term(3), .impaired_until = LogId{Term(2), Index(9)}});
  EXPECT_FALSE(state.MaybeEndImpairment(LogTail({Term(2), Index(8)})));
  EXPECT_TRUE(state.MaybeEndImpairment(LogTail({Term(3), Index(7)})));
  EXPECT_FALSE(state.impaired());
}

}  // namespace
}  // namespace rutile::raft
