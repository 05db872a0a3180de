#include "raft/leader/leader_transfer.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

TEST(LeaderTransfer, LeaseReturnsIfAbandonedBeforeTimeoutNow) {
  LeaderTransfer transfer;
  transfer.Begin(PeerId(2));
  EXPECT_FALSE(transfer.TakeTimeoutNow(Progress(Index(1)), LogTail({Term(1), Index(5)})));
  EXPECT_TRUE(transfer.forbids_lease());
  EXPECT_FALSE(transfer.Tick(2));
  EXPECT_TRUE(transfer.Tick(2));
  EXPECT_FALSE(transfer.forbids_lease());
}

TEST(LeaderTransfer, LeaseStaysLostAfterTimeoutNow) {
  const LogTail tail({Term(1), Index(100)});
  Progress target(Index(1));
  target.OnAccepted(Index(100), Index());
  LeaderTransfer transfer;
  transfer.Begin(PeerId(2));
  EXPECT_FALSE(transfer.TakeTimeoutNow(target, tail)) << "it has applied nothing";
  target.RecordReportedState(Index(100 - LeaderTransfer::kMaxLag), kUnlimitedCapacity);
  EXPECT_TRUE(transfer.TakeTimeoutNow(target, tail));
  EXPECT_TRUE(transfer.Tick(1));
  EXPECT_TRUE(transfer.forbids_lease());
}

}  // namespace
}  // namespace rutile::raft
