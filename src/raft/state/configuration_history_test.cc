#include "raft/state/configuration_history.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

TEST(ConfigurationHistory, TruncationRevertsAConfiguration) {
  const Configuration before{.voters = {PeerId(1), PeerId(2)}};
  const Configuration after{.voters = {PeerId(1)}};
  ConfigurationHistory history(LogId(), before);
  LogTail tail{LogId()};
  const LogSlice change{.entries = {{.id = {Term(1), Index(1)},
                                     .type = EntryType::kConfig,
                                     .payload = EncodeConfiguration(after)}}};
  ASSERT_TRUE(tail.Append(change));
  EXPECT_TRUE(history.Follow(tail, change.entries).changed);
  EXPECT_EQ(after, history.current());
  EXPECT_FALSE(history.Follow(tail, change.entries).changed);

  ASSERT_TRUE(tail.Append(LogSlice{.entries = {{.id = {Term(2), Index(1)}}}}));
  EXPECT_TRUE(history.Follow(tail, {}).changed);
  EXPECT_EQ(before, history.current());
}

TEST(ConfigurationHistory, RemovedPeerMayBeAVoterUntilItsRemovalIsCommitted) {
  ConfigurationHistory history(LogId(), {.voters = {PeerId(1), PeerId(2)}});
  history.Append({Term(1), Index(5)}, {.voters = {PeerId(1)}});
  EXPECT_TRUE(history.MayBeVoter(PeerId(2), Index(4)));
  EXPECT_FALSE(history.MayBeVoter(PeerId(2), Index(5)));
}

TEST(ConfigurationHistory, CompactionKeepsTheConfigurationInEffectAtTheBase) {
  ConfigurationHistory history(LogId(), {.voters = {PeerId(1), PeerId(2)}});
  history.Append({Term(1), Index(5)}, {.voters = {PeerId(1)}});
  history.CompactTo(Index(4));
  EXPECT_TRUE(history.At(Index(4)).IsVoter(PeerId(2)));
  history.CompactTo(Index(5));
  EXPECT_EQ(history.current(), history.oldest());
}

}  // namespace
}  // namespace rutile::raft
