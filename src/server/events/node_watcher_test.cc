#include "server/events/node_watcher.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "server/testing/recorded_log.h"

namespace rutile::server {
namespace {

// Returns what `self` reports in a cluster of five stores if `silent` are not heard for ten
// seconds.
std::vector<std::string> WatchOutage(std::uint64_t self, const std::set<std::uint64_t>& silent) {
  RecordedLog log;
  NodeWatcher watcher(StoreId(self), log.logger());
  for (int second = 0; second < 13; ++second) {
    std::vector<NodeWatcher::Observation> others;
    for (std::uint64_t store = 1; store <= 5; ++store) {
      if (store == self) continue;
      const bool is_live = second == 0 || second > 10 || !silent.contains(store);
      others.push_back({.store = StoreId(store), .is_live = is_live, .has_event_log = true});
      if (!is_live) others.back().silent_since = Instant();
    }
    watcher.Observe(Instant() + Seconds(second), others);
  }
  return log.messages();
}

TEST(NodeWatcher, OnlyOneNodeReportsAnOutage) {
  EXPECT_THAT(WatchOutage(2, {1}),
              ::testing::ElementsAre("node is disconnected", "node is down", "node is up"));
  EXPECT_THAT(WatchOutage(3, {1}), ::testing::IsEmpty());
}

TEST(NodeWatcher, AnIsolatedNodeDoesNotBlameTheOthers) {
  EXPECT_THAT(WatchOutage(1, {2, 3, 4, 5}),
              ::testing::ElementsAre("node has lost contact with the majority",
                                     "node has regained contact with the majority"));
}

TEST(NodeWatcher, ReportsAPauseOfItsOwnProcess) {
  RecordedLog log;
  NodeWatcher watcher(StoreId(1), log.logger());
  for (const int second : {10, 11, 20}) watcher.Observe(Instant() + Seconds(second), {});
  EXPECT_THAT(log.messages(), ::testing::ElementsAre("node was paused"));
}

}  // namespace
}  // namespace rutile::server
