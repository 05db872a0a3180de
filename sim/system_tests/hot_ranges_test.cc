// Tests load-based splitting. The resulting regions must not merge again while placement remembers
// their load.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/workloads/workload.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

class HotRegion : public ::testing::Test {
 protected:
  static constexpr std::size_t kMachines = 3;

  HotRegion() {
    for (std::size_t i = 0; i < kMachines; ++i) cluster_.Start(i);
    monitor_.Start();
  }

  static Cluster::Options Options() {
    Cluster::Options options;
    options.machines.resize(kMachines);
    options.wal.segment_bytes = 1 << 16;
    options.split.hot_cpus = 0.001;  // About a hundred requests a second.
    options.balance = {.merge_after = Seconds(60)};
    return options;
  }

  void StartClients(std::size_t keys) {
    clients_.emplace(world_, cluster_, RegisterWorkload::Options{.keys = keys, .fresh_percent = 0});
    clients_->Start();
  }
  std::size_t CountRegions() { return cluster_.node(0)->store().CountReplicas(); }
  std::string StatusOfAll() {
    std::string all;
    for (std::size_t i = 0; i < kMachines; ++i) {
      cluster_.node(i)->CollectStatus([&all](const std::string& json) { all += json; });
    }
    world_.RunFor(Seconds(1));
    return all;
  }

  World world_{1};
  Cluster cluster_{world_, Options()};
  Monitor monitor_{world_, cluster_, Seconds(1)};
  std::optional<RegisterWorkload> clients_;
};

TEST_F(HotRegion, IsSplitAfterAMinuteAndStaysSoForHalfAnHour) {
  StartClients(/*keys=*/40);
  world_.RunFor(Seconds(50));
  EXPECT_EQ(CountRegions(), 1u);
  ASSERT_TRUE(world_.RunUntil([this] { return CountRegions() == 2; }, Seconds(60)));
  // Report a realistic load directly, because the simulated clients are too few to produce it.
  cluster_.node(0)->placement().heartbeats().ReportLoads({{store::kFirstUserRegion, 5000}});
  clients_->Stop();
  world_.RunFor(Seconds(1750));
  EXPECT_EQ(CountRegions(), 2u);
  world_.RunFor(Seconds(100));
  EXPECT_EQ(CountRegions(), 1u);
  EXPECT_THAT(clients_->Check(), ::testing::IsEmpty());
  EXPECT_THAT(monitor_.problems(), ::testing::IsEmpty());
}

TEST_F(HotRegion, WithOneHotKeyIsReportedButNotSplit) {
  StartClients(/*keys=*/1);
  world_.RunFor(Seconds(100));
  EXPECT_EQ(monitor_.merges(), 0u);
  EXPECT_EQ(CountRegions(), 1u);
  EXPECT_THAT(StatusOfAll(), ::testing::HasSubstr("key_requests_per_second"));
}

}  // namespace
}  // namespace rutile::sim
