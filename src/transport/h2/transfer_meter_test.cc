#include "transport/h2/transfer_meter.h"

#include <gtest/gtest.h>

namespace rutile::transport {
namespace {

// Returns the time reported for ten messages, each in two parts that are `gap` apart.
Duration MeterMessages(Duration gap, Duration idle) {
  TransferMeter meter;
  Instant now = {};
  Duration total = {};
  for (int i = 0; i < 10; ++i) {
    total += meter.OnBytes(now += idle, /*is_incomplete=*/true);
    total += meter.OnBytes(now += gap, /*is_incomplete=*/false);
  }
  return total;
}

TEST(TransferMeter, OnlyTheTimeWithinMessagesCounts) {
  EXPECT_EQ(MeterMessages(Seconds(1), Seconds(30)), Seconds(10));
  EXPECT_EQ(MeterMessages({}, Seconds(1)), Duration());
}

TEST(TransferMeter, BriefTransfersCountOnlyOnABusyLink) {
  EXPECT_EQ(MeterMessages(Milliseconds(20), Milliseconds(1)), Milliseconds(200));
  EXPECT_EQ(MeterMessages(Milliseconds(20), Seconds(1)), Duration());
}

TEST(TransferMeter, AnOutageOrAnAbandonedMessageIsNoProgress) {
  EXPECT_EQ(MeterMessages(Seconds(60), {}), Duration());
  TransferMeter meter;
  meter.OnBytes(Instant(), /*is_incomplete=*/true);
  meter.Interrupt();
  EXPECT_EQ(meter.OnBytes(Instant() + Seconds(1), /*is_incomplete=*/true), Duration());
}

}  // namespace
}  // namespace rutile::transport
