#include "placement/etcd/watchers.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

struct CountingWatcher final : EtcdWatcher {
  void OnChange() override { ++wakeups; }
  void OnLeaderLost() override { ++losses; }
  int wakeups = 0;
  int losses = 0;
};

TEST(EtcdWatchers, ReportTheLossOfTheLeaderOnlyAfterTheTimeout) {
  ManualExecutor executor;
  EtcdWatchers watchers(executor);
  const auto watcher = std::make_shared<CountingWatcher>();
  watchers.Add(watcher);
  const Instant start(Seconds(100));
  watchers.Tick(start, /*has_leader=*/true);
  watchers.Tick(start + Seconds(4), /*has_leader=*/false);
  executor.RunAll();
  EXPECT_EQ(watcher->wakeups, 1) << "pending wakeups are coalesced";
  EXPECT_EQ(watcher->losses, 0);
  watchers.Tick(start + Seconds(5), /*has_leader=*/false);
  watchers.Tick(start + Seconds(6), /*has_leader=*/false);
  executor.RunAll();
  EXPECT_EQ(watcher->losses, 1);
}

}  // namespace
}  // namespace rutile::placement
