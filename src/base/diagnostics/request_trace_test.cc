#include "base/diagnostics/request_trace.h"

#include <gtest/gtest.h>

namespace rutile {
namespace {

using Stage = RequestTrace::Stage;

TEST(RequestTrace, AddsUpTheTimeOfEachStage) {
  const Instant begin = Instant() + Seconds(5);
  RequestTrace trace(begin);
  trace.Enter(Stage::kLatch, begin + Microseconds(200));
  trace.Enter(Stage::kWork, begin + Microseconds(40'200));
  trace.Enter(Stage::kQueue, begin + Microseconds(40'500));
  trace.Enter(Stage::kReplicate, begin + Microseconds(40'510));
  EXPECT_EQ("work 0.5 ms, keys 40.0 ms, replicate 1000.0 ms",
            trace.Describe(begin + Microseconds(1'040'510)));
}

}  // namespace
}  // namespace rutile
