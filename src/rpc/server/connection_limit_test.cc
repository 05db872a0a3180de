#include "rpc/server/connection_limit.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;
using Admission = ConnectionLimit::Admission;

constexpr Instant kStart = Instant(Seconds(1000));

TEST(ConnectionLimit, TheLastSlotsAreReservedForNodes) {
  ServerMetrics metrics;
  std::vector<std::string> lines;
  ConnectionLimit limit(
      16, [&lines](std::string_view line) { lines.emplace_back(line); }, &metrics);
  for (int i = 0; i < 14; ++i) EXPECT_EQ(limit.Enter("a:1", kStart), Admission::kAnyCaller);
  for (int i = 0; i < 2; ++i) EXPECT_EQ(limit.Enter("a:1", kStart), Admission::kNodesOnly);
  EXPECT_THAT(lines, SizeIs(0));
  EXPECT_EQ(limit.Enter("b:2", kStart), Admission::kNone);
  EXPECT_EQ(limit.Enter("b:2", kStart), Admission::kNone);
  // A closed connection frees its slot.
  limit.Leave();
  EXPECT_EQ(limit.Enter("a:1", kStart), Admission::kNodesOnly);
  for (int i = 0; i < 3; ++i) limit.Leave();
  EXPECT_EQ(limit.Enter("a:1", kStart), Admission::kAnyCaller);
  EXPECT_THAT(metrics.registry().Render(), HasSubstr("rutile_server_connections 14"));
  EXPECT_THAT(metrics.registry().Render(), HasSubstr("rutile_server_connections_limit 16"));
  EXPECT_THAT(metrics.registry().Render(), HasSubstr("rutile_server_refused_connections_total 2"));
}

TEST(ConnectionLimit, RefusalLoggingIsRateLimited) {
  std::vector<std::string> lines;
  ConnectionLimit limit(
      8, [&lines](std::string_view line) { lines.emplace_back(line); }, nullptr);
  EXPECT_THAT(limit.Refuse("a:1", kStart).ToString(), HasSubstr("ulimit -n"));
  for (int i = 0; i < 100; ++i) static_cast<void>(limit.Refuse("a:1", kStart + Seconds(1)));
  ASSERT_THAT(lines, SizeIs(1));
  EXPECT_THAT(lines[0], HasSubstr("a:1"));
  static_cast<void>(limit.Refuse("b:2", kStart + Seconds(10)));
  ASSERT_THAT(lines, SizeIs(2));
  EXPECT_THAT(lines[1], HasSubstr("101 refused"));
}

TEST(ConnectionLimit, ZeroMeansNoLimit) {
  ConnectionLimit limit(0, nullptr, nullptr);
  for (int i = 0; i < 1000; ++i) EXPECT_EQ(limit.Enter("a:1", kStart), Admission::kAnyCaller);
}

}  // namespace
}  // namespace rutile::rpc
