#include "store/watcher_list.h"

#include <gtest/gtest.h>

#include <functional>

namespace rutile::store {
namespace {

struct CallbackWatcher final : StoreWatcher {
  void OnRegionChanged(RegionId /*region*/) override { on_change(); }
  std::function<void()> on_change;
};

TEST(WatcherListTest, ADestroyedWatcherIsSkipped) {
  WatcherList list;
  int calls = 0;
  auto watcher = std::make_shared<CallbackWatcher>();
  watcher->on_change = [&calls] { ++calls; };
  list.Add(watcher);
  list.NotifyRegionChanged(RegionId(5));
  watcher = nullptr;
  list.NotifyRegionChanged(RegionId(5));
  EXPECT_EQ(calls, 1);
}

TEST(WatcherListTest, AWatcherAddedDuringANotificationGetsOnlyLaterOnes) {
  WatcherList list;
  int calls = 0;
  const auto late = std::make_shared<CallbackWatcher>();
  late->on_change = [&calls] { ++calls; };
  const auto early = std::make_shared<CallbackWatcher>();
  early->on_change = [&] { list.Add(late); };
  list.Add(early);
  list.NotifyRegionChanged(RegionId(5));
  EXPECT_EQ(calls, 0);
  list.NotifyRegionChanged(RegionId(5));
  EXPECT_EQ(calls, 1);
}

}  // namespace
}  // namespace rutile::store
