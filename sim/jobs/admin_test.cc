// Drains, replaces and removes simulated nodes, and moves replicas, while nodes crash, links break
// and the commands themselves are killed.

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>

#include "admin/cluster_health.h"
#include "admin/node_admin.h"
#include "admin/region_admin.h"
#include "api/admin/services.h"
#include "codec/memcomparable.h"
#include "job/retry.h"
#include "proto/pdpb.pb.h"
#include "sim/jobs/testing/job_world.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// The parameter is the seed. Nodes 0 to 2 found the cluster, and node 3 may join it.
class Administration : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  using Command = std::function<Status(const admin::Members&)>;
  static constexpr std::size_t kFounders = 3;

  Administration() {
    surroundings_.clusters.emplace("cluster", SimProcess::Link{calls_, streams_});
    for (std::size_t i = 0; i < kFounders; ++i) cluster_.Start(i);
    world_.RunFor(Seconds(5));
    registers_.Start();
    for (const char* key : {"x", "m", "a"}) {
      const Status split = RunOnce([key](const admin::Members& members) {
        std::vector<std::uint64_t> regions;
        RUTILE_ASSIGN_OR_RETURN(const auto first,
                                members.cluster().CallPlacementLeader<pdpb::GetRegionResponse>(
                                    "/pdpb.PD/GetRegion", pdpb::GetRegionRequest()));
        return admin::RegionAdmin(members, RegionId(first.region().id()), {.limit = Seconds(5)})
            .Split(codec::EncodeMemcomparable(key), &regions);
      });
      EXPECT_TRUE(split.ok()) << split.ToString();
      world_.RunFor(Seconds(2));
    }
    world_.RunFor(kFaultsBegin - world_.Now());
    nemesis_.Start();
    world_.After(kFaultsEnd, [this] { nemesis_.Stop({}); });
  }

  static void RegisterCalls(node::Node& node, rpc::Methods* methods) {
    rpc::RegisterNodeCalls(node, methods);
    rpc::RegisterMembershipCalls(node, methods);
  }

  static FaultScript DrawCrashes(Random& random) {
    FaultScriptOptions options{.mean_interval = Seconds(4)};
    for (const Fault fault : {Fault::kKill, Fault::kIsolate}) options.faults.push_back({fault});
    FaultScript script = DrawFaults(random, options, kFounders, kFaultsEnd);
    for (TimedFault& fault : script) fault.at += kFaultsBegin;
    return script;
  }

  // Runs `command` once, and kills it at a random step if `may_kill` is set.
  Status RunOnce(const Command& command, bool may_kill = false) {
    SimProcess& process = processes_.emplace_back(surroundings_);
    if (may_kill) process.KillAtStep(world_.random().Below(12));
    process.Start([&]() -> Status {
      RUTILE_ASSIGN_OR_RETURN(const auto opened,
                              job::Cluster::Open(process, JobWorld::Endpoint("cluster")));
      return command({*opened, opened->environment().cluster.endpoints});
    });
    RUTILE_CHECK(world_.RunUntil([&] { return process.result().has_value(); }, Seconds(900)),
                 "a command does not end");
    return process.is_killed() ? Status(Code::kUnavailable, "killed") : *process.result();
  }

  // Repeats `command` until it succeeds, as an operator would.
  void Run(const Command& command) {
    for (int run = 0;; ++run) {
      const Status status = RunOnce(command, /*may_kill=*/run < 2);
      if (status.ok()) return;
      ASSERT_LT(run, 60) << status.ToString();
      world_.RunFor(Seconds(2));
    }
  }

  void ExpectHealthyWith(std::size_t nodes) {
    const Status status = RunOnce([&](const admin::Members& members) {
      RUTILE_ASSIGN_OR_RETURN(const auto found, AwaitHealth(members, {}, Seconds(120)));
      for (const node::HealthProblem& one : found.health.problems) {
        EXPECT_EQ(one.problem.severity, Problem::Severity::kWarning) << one.problem.what;
      }
      EXPECT_EQ(found.members.size(), nodes);
      return Status();
    });
    EXPECT_TRUE(status.ok()) << status.ToString();
    registers_.Stop();
    EXPECT_TRUE(world_.RunUntil([this] { return registers_.is_idle(); }, Seconds(120)));
    EXPECT_EQ(registers_.Check(), std::vector<std::string>());
    EXPECT_EQ(cluster_.violations(), std::vector<std::string>());
  }

  // Returns the user regions that running nodes lead, with the index of each leader's node.
  std::vector<std::pair<std::size_t, store::Region>> Leaders() {
    std::vector<std::pair<std::size_t, store::Region>> leaders;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.is_up(i)) continue;
      for (const store::LeaseState& lease : cluster_.node(i)->store().ListLeaderLeaseStates()) {
        if (lease.region->id >= store::kFirstUserRegion) leaders.emplace_back(i, *lease.region);
      }
    }
    return leaders;
  }

  static constexpr Duration kFaultsBegin = Seconds(20);
  static constexpr Duration kFaultsEnd = Seconds(40);  // It counts from kFaultsBegin.

  World world_{GetParam()};
  SimFileSystem disk_{world_};
  SimProcess::Surroundings surroundings_{.world = world_, .disk = disk_};
  std::deque<SimProcess> processes_;
  Cluster cluster_{world_,
                   {.machines = std::vector<Machine::Options>(kFounders + 1),
                    .founders = kFounders,
                    .replicas = kFounders,
                    .balance = {.plan_interval = Seconds(1), .merge_after = {}},
                    .register_calls = RegisterCalls}};
  Nemesis nemesis_{world_, cluster_, {}, DrawCrashes(world_.random())};
  RegisterWorkload registers_{
      world_,
      cluster_,
      {.clients = 2, .keys = 20, .max_think = Milliseconds(400), .read_percent = 30}};
  ClientNetwork calls_{world_, cluster_, Milliseconds(2)};
  ClientStreams streams_{world_, cluster_, Milliseconds(2)};
};

TEST_P(Administration, ADrainedNodeLeadsNothingAndIsResumed) {
  const auto drain = [](const admin::Members& members) {
    return admin::NodeAdmin(members, {}).Drain("1");
  };
  Run(drain);
  // Until the last fault has healed, a region may have to elect the node again.
  world_.RunFor(kFaultsEnd + Seconds(10));
  Run(drain);
  ExpectHealthyWith(kFounders);
  ASSERT_GT(Leaders().size(), 1U);
  for (const auto& [node, region] : Leaders()) EXPECT_NE(node, 0U) << region.id.value();
  Run([](const admin::Members& members) { return admin::NodeAdmin(members, {}).Resume("1"); });
  world_.RunFor(Seconds(2));
  Run([](const admin::Members& members) {
    RUTILE_ASSIGN_OR_RETURN(const node::ClusterStatus cluster, members.FetchCluster());
    EXPECT_EQ(cluster.Find("1")->state, "serving");
    return Status();
  });
}

TEST_P(Administration, AReplacementWaitsForTheNewNodeAndLeavesEveryRegionWhole) {
  world_.After(world_.Between({}, Seconds(20)), [this] { cluster_.Join(kFounders); });
  Run([](const admin::Members& members) {
    const Status status = admin::NodeAdmin(members, {}).Replace("1", "4");
    return status.code() == Code::kNotFound ? Status() : status;  // An earlier run has removed it.
  });
  EXPECT_TRUE(cluster_.has_joined(kFounders));
  world_.RunFor(kFaultsEnd);
  ExpectHealthyWith(kFounders);
  ASSERT_GT(Leaders().size(), 1U);
  for (const auto& [node, region] : Leaders()) {
    EXPECT_EQ(region.peers.size(), kFounders);
    EXPECT_EQ(region.PeerOn(cluster_.store(0)), nullptr);
  }
}

TEST_P(Administration, ARemovalThatWouldLeaveTooFewNodesIsRefused) {
  world_.RunFor(kFaultsEnd + Seconds(10));
  const Status status = RunOnce(
      [](const admin::Members& members) { return admin::NodeAdmin(members, {}).Remove("1"); });
  EXPECT_EQ(status.code(), Code::kFailedPrecondition) << status.ToString();
  ExpectHealthyWith(kFounders);
}

TEST_P(Administration, AKilledRebuildLeavesTheRegionToTheScheduler) {
  const auto [node, region] = Leaders().at(0);
  const PeerId old = region.peers.at(world_.random().Below(kFounders)).id;
  Run([id = region.id, old](const admin::Members& members) -> Status {
    admin::RegionAdmin admin(members, id, {.limit = Seconds(60)});
    RUTILE_ASSIGN_OR_RETURN(const admin::RegionAdmin::View view, admin.FetchView());
    return view.Find(old) == nullptr ? Status() : admin.RebuildPeer(old);
  });
  world_.RunFor(kFaultsEnd + Seconds(60));
  ExpectHealthyWith(kFounders);
  for (const auto& [leader, now] : Leaders()) {
    EXPECT_EQ(now.peers.size(), kFounders);
    EXPECT_EQ(now.FindPeer(old), nullptr);
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, Administration, ::testing::ValuesIn(JobWorld::Seeds()),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace rutile::sim
