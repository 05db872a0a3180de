#include "transport/h2/keepalive_monitor.h"

#include <gtest/gtest.h>

namespace rutile::transport {
namespace {

class KeepAliveMonitorTest : public ::testing::Test {
 protected:
  using Action = KeepAliveMonitor::Action;

  KeepAliveMonitorTest() { monitor_.Start(At(0)); }

  static Instant At(int seconds) { return Instant() + Seconds(seconds); }
  Action CheckAt(int seconds) { return monitor_.Check(At(seconds), false).action; }

  KeepAliveMonitor monitor_{Seconds(10), Seconds(3)};
};

TEST_F(KeepAliveMonitorTest, TrafficPostponesThePing) {
  monitor_.OnReceived(At(6));
  const KeepAliveMonitor::Decision decision = monitor_.Check(At(10), false);
  EXPECT_EQ(decision.action, Action::kNone);
  EXPECT_EQ(decision.next_check, Seconds(6));
  EXPECT_EQ(CheckAt(16), Action::kSendPing);
}

TEST_F(KeepAliveMonitorTest, ASilentPeerIsPingedOnceAndDeadAfterTheTimeout) {
  const KeepAliveMonitor::Decision decision = monitor_.Check(At(10), false);
  EXPECT_EQ(decision.action, Action::kSendPing);
  EXPECT_EQ(decision.next_check, Seconds(3));
  EXPECT_EQ(CheckAt(12), Action::kNone);
  EXPECT_EQ(CheckAt(13), Action::kClose);
}

TEST_F(KeepAliveMonitorTest, AnyDataAnswersAPing) {
  ASSERT_EQ(CheckAt(10), Action::kSendPing);
  monitor_.OnReceived(At(12));
  EXPECT_FALSE(monitor_.is_ping_outstanding());
  EXPECT_EQ(CheckAt(13), Action::kNone);
  EXPECT_EQ(CheckAt(22), Action::kSendPing);
}

TEST_F(KeepAliveMonitorTest, ConnectingDoesNotAnswerAPing) {
  ASSERT_EQ(CheckAt(10), Action::kSendPing);
  monitor_.Start(At(12));
  EXPECT_EQ(CheckAt(13), Action::kClose);
}

TEST_F(KeepAliveMonitorTest, ALateCheckPingsBeforeItCloses) {
  EXPECT_EQ(CheckAt(1000), Action::kSendPing);
  EXPECT_EQ(CheckAt(1002), Action::kNone);
}

TEST_F(KeepAliveMonitorTest, AnIdleConnectionIsPingedLaterButCheckedAsOften) {
  const KeepAliveMonitor::Decision decision = monitor_.Check(At(10), true);
  EXPECT_EQ(decision.action, Action::kNone);
  EXPECT_EQ(decision.next_check, Seconds(10));
  EXPECT_EQ(monitor_.Check(At(59), true).action, Action::kNone);
  EXPECT_EQ(monitor_.Check(At(60), true).action, Action::kSendPing);
}

TEST(KeepAliveMonitor, ALargeRequestExtendsTimeoutsOnlyForAWhile) {
  KeepAliveMonitor monitor(Seconds(1), Seconds(1));
  const Instant start;
  monitor.OnLargeRequest(start);
  const auto times_out = [&monitor](Instant ping) {
    monitor.OnReceived(ping - Seconds(1));
    EXPECT_EQ(monitor.Check(ping, false).action, KeepAliveMonitor::Action::kSendPing);
    return monitor.Check(ping + Seconds(20), false).action == KeepAliveMonitor::Action::kClose;
  };
  EXPECT_FALSE(times_out(start + Seconds(10)));
  EXPECT_TRUE(times_out(start + Seconds(200)));
}

}  // namespace
}  // namespace rutile::transport
