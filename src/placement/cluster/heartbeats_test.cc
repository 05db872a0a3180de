#include "placement/cluster/heartbeats.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

// A store that leads region 2 and records what it sends.
struct RecordingStore final : Heartbeats::LocalStore {
  std::optional<store::LeaseState> GetLeaseState(RegionId) const override { return replica; }
  std::vector<store::LeaseState> ListLeaseStates(RegionId, std::size_t) const override {
    return {replica};
  }
  std::vector<store::LeaseState> ListLeaderLeaseStates() const override { return {replica}; }
  std::size_t CountReplicas() const override { return 1; }
  void DescribeDisk(StoreHeartbeat* heartbeat) const override { heartbeat->free_mib = 42; }
  void Send(StoreId to, std::string payload) override { sent.emplace_back(to, std::move(payload)); }

  store::LeaseState replica = {.region = std::make_shared<const store::Region>(store::Region{
                                   .id = RegionId(2), .peers = {{PeerId(21), StoreId(1)}}}),
                               .self = PeerId(21),
                               .term = Term(1),
                               .is_leader = true};
  std::vector<std::pair<StoreId, std::string>> sent;
};

class HeartbeatsTest : public PlacementFixture {
 protected:
  // Describes the messages sent since the last call as "receiver:first byte".
  std::string TakeSent() {
    std::string all;
    for (const auto& [to, payload] : std::exchange(store_.sent, {})) {
      all += (all.empty() ? "" : " ") + ToString(to) + ":" + std::to_string(payload.at(0));
    }
    return all;
  }

  RecordingStore store_;
  RegionDirectory regions_;
  Heartbeats heartbeats_{
      {.labels = {{"zone", "z"}}},
      {store_, group_, proposer_, membership_, stores_, regions_, clock_sync_, clock_, executor_}};
};

TEST_F(HeartbeatsTest, StoreHeartbeatsPrecedeRegionReports) {
  heartbeats_.Broadcast();
  EXPECT_EQ(TakeSent(), "2:2 3:2 2:1 3:1");
}

TEST_F(HeartbeatsTest, NodeReceivesItsOwnHeartbeats) {
  clock_sync_.Establish(ManualClock::kStartMs);
  heartbeats_.Broadcast();
  EXPECT_EQ(regions_.FindRoute("key")->leader->id, PeerId(21));
  const StoreHeartbeat own = stores_.Stores(/*with_tombstones=*/false).at(0).heartbeat;
  EXPECT_EQ(own.labels.at("zone"), "z");
  EXPECT_EQ(own.free_mib, 42U);
  EXPECT_EQ(own.leader_time, (StoreHeartbeat::LeaderTime{Term(1), clock_.WallMillis()}));
}

TEST_F(HeartbeatsTest, BurstOfChangesCausesOneRound) {
  heartbeats_.ReportSoon(RegionId(2));
  heartbeats_.ReportSoon(RegionId(2));
  executor_.RunAll();
  EXPECT_EQ(TakeSent(), "2:2 3:2 2:1 3:1");
}

TEST_F(HeartbeatsTest, StartingNodeTakesTheTimeOnlyFromAPromptAnswer) {
  heartbeats_.Broadcast();
  const StoreHeartbeat query = DecodeStoreHeartbeat(store_.sent.at(0).second).value();
  const auto receive = [this](std::optional<HeartbeatTiming::Echo> echo) {
    heartbeats_.OnReport(Encode(StoreHeartbeat{
        .store = StoreId(3), .cluster_ms = 1234, .timing = {.monotonic_ms = 1, .echo = echo}}));
    return clock_sync_.is_established();
  };
  EXPECT_FALSE(receive({})) << "it may have been delayed";
  EXPECT_FALSE(receive({{query.process + 1, *query.timing.monotonic_ms}}))
      << "an earlier process asked";
  EXPECT_FALSE(receive({{query.process, *query.timing.monotonic_ms - 6000}})) << "it is late";
  EXPECT_TRUE(receive({{query.process, *query.timing.monotonic_ms}}));
  EXPECT_EQ(clock_.WallMillis(), 1234U);
}

TEST_F(HeartbeatsTest, ProcessesThatStartAtTheSameWallTimeDiffer) {
  const auto reported = [this](std::uint64_t process) {
    store_.sent.clear();
    Heartbeats({}, {store_, group_, proposer_, membership_, stores_, regions_, clock_sync_, clock_,
                    executor_, process})
        .Broadcast();
    return DecodeStoreHeartbeat(store_.sent.at(0).second).value().process;
  };
  EXPECT_NE(reported(10), reported(20));
  EXPECT_NE(reported(0), 0U) << "zero means that the process is not reported";
}

TEST_F(HeartbeatsTest, StartingNodeTakesTheTimeFromAnEarlierRelease) {
  heartbeats_.OnReport(Encode(StoreHeartbeat{.store = StoreId(3), .cluster_ms = 1234}));
  EXPECT_TRUE(clock_sync_.is_established());
}

TEST_F(HeartbeatsTest, NodeWithoutTheTimeIsAnsweredButAnAnswerIsNot) {
  StoreHeartbeat heartbeat{.store = StoreId(3), .process = 8, .timing = {.monotonic_ms = 77}};
  heartbeats_.OnReport(Encode(heartbeat));
  executor_.RunAll();
  EXPECT_EQ(DecodeStoreHeartbeat(store_.sent.at(0).second)->timing.echo,
            (HeartbeatTiming::Echo{8, 77}));
  TakeSent();
  heartbeat.timing.echo = HeartbeatTiming::Echo();
  heartbeats_.OnReport(Encode(heartbeat));
  executor_.RunAll();
  EXPECT_EQ(TakeSent(), "");
}

TEST_F(HeartbeatsTest, RestartedNodeGetsOneFullReport) {
  const std::string heartbeat = Encode(StoreHeartbeat{.store = StoreId(3), .process = 8});
  heartbeats_.OnReport(heartbeat);
  heartbeats_.OnReport(heartbeat);
  executor_.RunAll();
  EXPECT_EQ(TakeSent(), "3:2 3:1");
}

TEST_F(HeartbeatsTest, LeaderRegistersAStoreOnce) {
  heartbeats_.Broadcast();
  heartbeats_.Broadcast();
  EXPECT_EQ(group_.proposals().size(), 1U);
  group_.CommitAll();
  EXPECT_EQ(group_.View()->stores.at(StoreId(1)), InfoOf(1));
  heartbeats_.Broadcast();
  EXPECT_TRUE(group_.proposals().empty());
}

TEST_F(HeartbeatsTest, LeaderStoresLabelsOnceTheClusterVersionAllowsIt) {
  group_.Apply(PutStore{InfoOf(1)});
  const auto count_proposals = [this] {
    heartbeats_.Broadcast();
    executor_.RunAll();
    return group_.proposals().size();
  };
  EXPECT_EQ(count_proposals(), 0U);
  group_.Apply(RaiseClusterVersion{cluster_version::kStoreLabels});
  EXPECT_EQ(count_proposals(), 1U);
  group_.CommitAll();
  EXPECT_EQ(FormatLabels(group_.View()->LabelsOf(StoreId(1)).effective), "zone=z");
  EXPECT_EQ(count_proposals(), 0U);
}

TEST_F(HeartbeatsTest, LeaderStoresTheLastKnownLabelsOfAStoreThatIsDown) {
  heartbeats_.OnReport(Encode(StoreHeartbeat{.store = StoreId(2), .labels = {{"zone", "b"}}}));
  group_.Apply(PutStore{InfoOf(2)});
  group_.Apply(RaiseClusterVersion{cluster_version::kStoreLabels});
  heartbeats_.Broadcast();
  executor_.RunAll();
  group_.CommitAll();
  EXPECT_EQ(FormatLabels(group_.View()->LabelsOf(StoreId(2)).effective), "zone=b");
}

TEST_F(HeartbeatsTest, ReportOfATombstoneIsAnsweredWithARemovalNotice) {
  group_.Apply(SetStoreState{StoreId(3), StoreState::kTombstone});
  heartbeats_.OnReport(EncodeRegionReports(InfoOf(3), {}).at(0));
  executor_.RunAll();
  EXPECT_EQ(TakeSent(), "3:4");
  EXPECT_TRUE(stores_.Reporters().empty());
}

TEST_F(HeartbeatsTest, RemovalNoticeRemovesThisNode) {
  heartbeats_.OnReport("\x04");
  EXPECT_FALSE(membership_.NotifyChanges());
}

}  // namespace
}  // namespace rutile::placement
