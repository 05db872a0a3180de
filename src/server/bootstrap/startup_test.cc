#include "server/bootstrap/startup.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/testing/recorded_log.h"

namespace rutile::server {
namespace {

TEST(Startup, WaitForPlacementIsLoggedOnceAMinute) {
  RecordedLog log;
  Duration waited = {};
  const auto pause = [&](Duration time) {
    waited += time;
    return true;
  };
  EXPECT_TRUE(
      AwaitPlacement([&] { return waited >= Seconds(150); }, "n1", log.logger(), pause).ok());
  EXPECT_EQ(log.messages().size(), 3u);
}

TEST(Startup, StopInterruptsTheWaitForPlacement) {
  RecordedLog log;
  const Status status =
      AwaitPlacement([] { return false; }, "n1", log.logger(), [](Duration) { return false; });
  EXPECT_EQ(status.code(), Code::kUnavailable);
}

}  // namespace

}  // namespace rutile::server
