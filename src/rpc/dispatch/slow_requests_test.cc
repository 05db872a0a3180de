#include "rpc/dispatch/slow_requests.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <initializer_list>

#include "env/sim/sim_clock.h"
#include "env/sim/world.h"

namespace rutile::rpc {
namespace {

class SlowRequestsTest : public ::testing::Test, public LogSink {
 protected:
  SlowRequestsTest() { slow_.SetThreshold(Milliseconds(100)); }
  void Write(LogLevel /*level*/, std::string_view /*file*/, int /*line*/,
             std::string_view /*message*/, std::initializer_list<LogField> /*fields*/) override {}

  // Runs a write that works for 1 ms and then replicates for `time`.
  Duration Put(RegionId region, Duration time) {
    const std::shared_ptr<RequestTrace> trace = slow_.Begin();
    trace->SetRegion(region);
    world_.RunFor(Milliseconds(1));
    trace->Enter(RequestTrace::Stage::kReplicate, clock_.Now());
    world_.RunFor(time);
    return slow_.End(*trace, "RawPut");
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  Logger logger_{*this, LogLevel::kWarn};
  SlowRequests slow_{logger_, clock_};
};

TEST_F(SlowRequestsTest, KeepsOnlySlowRequestsWithTheirStages) {
  EXPECT_EQ(Put(RegionId(2), Milliseconds(5)), Milliseconds(6));
  Put(RegionId(3), Milliseconds(200));
  const std::vector<SlowRequest> recent = slow_.Recent();
  ASSERT_EQ(recent.size(), 1U);
  EXPECT_EQ(recent[0].wall_ms, clock_.WallMillis());
  EXPECT_EQ(recent[0].call, "RawPut");
  EXPECT_EQ(recent[0].region, RegionId(3));
  EXPECT_EQ(recent[0].total, Milliseconds(201));
  EXPECT_THAT(recent[0].stages,
              ::testing::ElementsAre(::testing::FieldsAre("work", Milliseconds(1)),
                                     ::testing::FieldsAre("replicate", Milliseconds(200))));
}

TEST_F(SlowRequestsTest, DropsTheOldestRequest) {
  for (std::size_t i = 0; i <= SlowRequests::kMaxRecent; ++i) Put(RegionId(i), Seconds(1));
  const std::vector<SlowRequest> recent = slow_.Recent();
  ASSERT_EQ(recent.size(), SlowRequests::kMaxRecent);
  EXPECT_EQ(recent.front().region, RegionId(1));
}

}  // namespace
}  // namespace rutile::rpc
