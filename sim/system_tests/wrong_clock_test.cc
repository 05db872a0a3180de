// Tests what wrong wall clocks do to the cluster time, to timestamps and to keys with a TTL.

#include <gmock/gmock.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "api/txn/txn_safe_point.h"
#include "placement/command.h"
#include "placement/tso/timekeeper.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/recovery_operator.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

class WrongClock : public ::testing::Test {
 protected:
  static constexpr std::int64_t kHour = 3'600'000, kYear = kHour * 24 * 365;

  void Build(std::size_t nodes) {
    cluster_.reset();
    world_.emplace(++seed_);
    Cluster::Options options;
    options.machines.resize(nodes);
    cluster_.emplace(*world_, options);
  }
  // Restarts the cluster with only its first `count` nodes. Without any downtime, heartbeats
  // that are in flight would pass on the time.
  void Restart(std::size_t count = SIZE_MAX, Duration downtime = Seconds(2)) {
    for (std::size_t i = 0; i < cluster_->size(); ++i) cluster_->CutPower(i);
    world_->RunFor(downtime);
    for (std::size_t i = 0; i < std::min(count, cluster_->size()); ++i) cluster_->Start(i);
    Settle();
  }
  // Runs for a while, and notes how far ahead any node has believed the time to be.
  void Settle() {
    world_->RunUntil(
        [this] {
          for (std::size_t i = 0; i < cluster_->size(); ++i) {
            if (!cluster_->is_up(i) || !KnowsTime(i)) continue;
            max_error_ = std::max(max_error_, Error(i));
          }
          return false;
        },
        Seconds(15));
  }
  void Jump(std::size_t node, std::int64_t ms) { cluster_->machine(node).clock().JumpWall(ms); }
  bool KnowsTime(std::size_t node) {
    return cluster_->node(node)->placement().timekeeper().trusted_clock().IsWallTimeKnown();
  }
  // Suspends a machine briefly, after which all its clocks claim that an hour has passed.
  void Oversleep(std::size_t node) {
    Machine& machine = cluster_->machine(node);
    machine.Pause();
    world_->RunFor(Milliseconds(20));
    machine.clock().SetDrift(kHour * 100'000);
    world_->RunFor(Milliseconds(10));
    machine.clock().SetDrift(0);
    Jump(node, kHour);
    machine.Resume();
  }
  void JumpAll(std::int64_t ms) {
    for (std::size_t i = 0; i < cluster_->size(); ++i) Jump(i, ms);
  }

  template <class T>
  T Await(const auto& start) {
    std::optional<T> result;
    start([&result](T outcome) { result = std::move(outcome); });
    world_->RunUntil([&] { return result.has_value(); }, Seconds(30));
    return std::move(result).value();
  }
  placement::Placement& Placement() { return *cluster_->AnyPlacement(); }
  std::size_t Leader() { return Placement().self().value() - 1; }
  Status Accept() {
    return Await<Status>(
        [this](const auto& done) { cluster_->node(0)->placement().AcceptClock(done); });
  }
  bool AsksToAccept() {
    const auto problems = Placement().timekeeper().Problems();
    return !problems.empty() && problems[0].action.find("accept-clock") != std::string::npos;
  }
  codec::ClockErrors Record() {
    return codec::ClockErrors::Decode(
        Placement().View()->etcd.Get(codec::ClockErrors::kKey).value_or(""));
  }

  std::uint64_t TrueTime() { return SimClock(*world_).WallMillis(); }
  // These return how many ms a time is ahead of the true time.
  std::int64_t Error(std::size_t node) {
    return static_cast<std::int64_t>(cluster_->node(node)->cluster_clock().WallMillis() -
                                     TrueTime());
  }
  std::int64_t TimestampError() {
    const auto fresh = Await<Result<placement::Timestamp>>(
        [this](const auto& done) { Placement().timestamp_relay().Get(done); });
    return static_cast<std::int64_t>(fresh.value().physical_ms - TrueTime());
  }
  static auto Near(std::int64_t ms, std::int64_t margin = 500) {
    return ::testing::AllOf(::testing::Ge(ms - margin), ::testing::Le(ms + margin));
  }

  // Returns the raw service of the node that leads the user keys, or null.
  kv::RawKv* Raw() {
    for (std::size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->is_up(i)) continue;
      const auto state = cluster_->node(i)->store().GetLeaseState(region_);
      if (state && state->is_leader) return &cluster_->node(i)->raw();
    }
    return nullptr;
  }
  bool Put(std::uint64_t ttl_seconds) {
    return Await<kv::RawReply<kv::Done>>([&](const auto& done) {
             Raw()->Put({.region = region_}, {{"k", "v", ttl_seconds}}, done);
           }).index() == 0;
  }
  std::string Get() {
    const auto reply = Await<kv::RawReply<std::optional<std::string>>>(
        [&](const auto& done) { Raw()->Get({.region = region_}, "k", done); });
    if (std::holds_alternative<store::RegionError>(reply)) return "retry";
    return std::get<0>(reply).value_or("expired");
  }

  RegionId region_ = store::kFirstUserRegion;
  std::uint64_t seed_ = 0;
  std::int64_t max_error_ = 0;
  std::optional<World> world_;
  std::optional<Cluster> cluster_;
};

TEST_F(WrongClock, MinorityChangesNothingAtBootstrapOrRestart) {
  for (const std::int64_t error : {kYear, -kYear, std::int64_t{20'000}}) {
    for (const std::size_t nodes : {3U, 5U}) {
      Build(nodes);
      for (std::size_t i = 0; i < nodes / 2; ++i) Jump(i, error);
      Restart();
      ASSERT_TRUE(Put(600));
      Restart();
      EXPECT_EQ(Get(), "v");
      EXPECT_THAT(Error(0), Near(0));
      EXPECT_THAT(TimestampError(), Near(0));
      EXPECT_GE(Leader(), nodes / 2);
      EXPECT_EQ(Record(), codec::ClockErrors());
    }
  }
  EXPECT_THAT(max_error_, Near(0));
}

TEST_F(WrongClock, LeaderWaitsForTheClocksOfItsVoters) {
  Build(3);
  Restart();
  Restart(/*count=*/0);
  // Without its control executor, a node votes but sends no heartbeats.
  const auto set_paused = [this](std::size_t node, bool is_paused) {
    for (const auto& executor : cluster_->machine(node).executors()) {
      if (executor->name() == "control") is_paused ? executor->Pause() : executor->Resume();
    }
  };
  for (std::size_t i = 0; i < 3; ++i) {
    cluster_->Start(i);
    world_->RunUntil([&] { return cluster_->is_up(i); }, Seconds(1));
    set_paused(i, true);
  }
  world_->RunFor(Seconds(5));
  const std::size_t wrong = Leader();
  ASSERT_TRUE(Placement().IsLeader());
  ASSERT_FALSE(KnowsTime(wrong));
  Jump(wrong, kHour);
  set_paused(wrong, false);
  Settle();
  EXPECT_FALSE(KnowsTime(wrong));
  for (std::size_t i = 1; i < 3; ++i) set_paused((wrong + i) % 3, false);
  Settle();
  EXPECT_TRUE(KnowsTime(wrong));
  EXPECT_THAT(max_error_, Near(0));
}

TEST_F(WrongClock, LeaderWhoseClockJumpsIsReportedAndHandsOver) {
  for (const std::int64_t error : {kYear, -kHour}) {
    for (const std::size_t nodes : {2U, 3U}) {
      Build(nodes);
      Restart();
      const std::size_t wrong = Leader();
      Jump(wrong, error);
      Settle();
      EXPECT_NE(Leader(), wrong);
      EXPECT_TRUE(Placement().Stores()[wrong].clock_skew);
      EXPECT_THAT(TimestampError(), Near(0));
    }
  }
}

TEST_F(WrongClock, TwoNodesThatDisagreeServeWithThePlausibleTime) {
  for (const std::int64_t error : {kYear, kHour, -kHour}) {
    for (const std::size_t nodes : {2U, 3U}) {
      Build(nodes);
      Restart();
      ASSERT_TRUE(Put(600));
      Jump(0, error);
      Restart(2);
      EXPECT_EQ(Get(), "v");
      EXPECT_THAT(TimestampError(), Near(0));
      EXPECT_EQ(Accept().code(), Code::kFailedPrecondition);
      Jump(0, -error);
      Settle();
      EXPECT_EQ(Record(), codec::ClockErrors());
    }
  }
  EXPECT_THAT(max_error_, Near(0));
}

TEST_F(WrongClock, TtlRequestsAreRetriedUntilTheTimeIsKnown) {
  Build(3);
  Restart();
  ASSERT_TRUE(Put(600));
  Jump(0, kYear);
  // The user region must elect its leader while placement still waits for the third clock.
  for (int attempt = 0; attempt < 10 && (KnowsTime(0) || KnowsTime(1)); ++attempt) {
    Restart(0);
    for (const std::size_t i : {0U, 1U}) cluster_->Start(i);
    ASSERT_TRUE(world_->RunUntil([&] { return Raw() != nullptr; }, Seconds(10)));
  }
  EXPECT_EQ(Get(), "retry");
  EXPECT_FALSE(Put(600));
  EXPECT_TRUE(Put(0));
  EXPECT_EQ(Get(), "v");
}

TEST_F(WrongClock, JumpOfOneMonotonicClockExpiresNothing) {
  for (const bool leads_placement : {false, true}) {
    Build(3);
    Restart();
    ASSERT_TRUE(Put(600));
    const placement::EtcdCommand grant(placement::GrantLease{.id = 7, .ttl_seconds = 600});
    Placement().Execute(grant, [](const Result<std::string>&) {});
    world_->RunFor(Seconds(2));
    std::size_t node = Leader();
    while (!leads_placement && &cluster_->node(node)->raw() != Raw()) node = (node + 1) % 3;
    Oversleep(node);
    // This would replace the key if it seemed expired.
    Raw()->CompareAndSwap({.region = region_}, {.key = "k", .value = "stolen"}, [](const auto&) {});
    EXPECT_NE(Get(), "expired");
    Settle();
    EXPECT_TRUE(KnowsTime(node));
    EXPECT_EQ(Get(), "v");
    EXPECT_NE(Placement().View()->etcd.FindLease(7), nullptr);
    EXPECT_THAT(TimestampError(), Near(0));
  }
  EXPECT_THAT(max_error_, Near(0));
}

TEST_F(WrongClock, NodeThatHearsNoOtherNeverTrustsAJump) {
  Build(3);
  Restart();
  for (const std::size_t i : {1U, 2U}) cluster_->CutPower(i);
  Settle();
  Oversleep(0);
  EXPECT_FALSE(world_->RunUntil([this] { return KnowsTime(0); }, Seconds(60)));
}

TEST_F(WrongClock, UnsafeRecoveryRefusesWhileTheClocksDisagree) {
  Build(3);
  Restart();
  ASSERT_TRUE(Put(600));
  Settle();
  RecoveryOperator recovery(*world_, *cluster_);
  for (const std::int64_t error : {kYear, -kHour}) {
    Jump(0, error);
    Restart(1);
    EXPECT_THAT(recovery.Run({.nodes = {1, 2}}).ToString(),
                ::testing::HasSubstr("Correct the wrong clock"));
    Jump(0, -error);
  }
  const Status status = recovery.Run({.nodes = {1, 2}});
  ASSERT_TRUE(status.ok()) << status.ToString();
  Settle();
  region_ =
      Placement().regions().ScanRoutes("", "", 1).at(0).region.id;  // Recovery gives a new id.
  ASSERT_NE(Raw(), nullptr);
  EXPECT_EQ(Get(), "v");
  EXPECT_THAT(TimestampError(), Near(0, 120'000));
}

TEST_F(WrongClock, UnsafeRecoveryAfterLongDowntimeRepeatsNoTimestamp) {
  Build(3);
  Restart();
  Restart(1, Milliseconds(48 * kHour));
  RecoveryOperator recovery(*world_, *cluster_);
  const Status status = recovery.Run({.nodes = {1, 2}});
  ASSERT_TRUE(status.ok()) << status.ToString();
  Settle();
  EXPECT_THAT(TimestampError(), Near(0, 120'000));
}

TEST_F(WrongClock, TimeFromASlowClockDoesNotCutLaterTtlsShort) {
  Build(3);
  Restart();
  Jump(0, -kHour);
  Restart(2, Milliseconds(2 * kHour));
  ASSERT_TRUE(Put(600));
  cluster_->Start(2);
  Settle();
  Restart();
  EXPECT_EQ(Get(), "v");
  EXPECT_TRUE(AsksToAccept());
  ASSERT_TRUE(Accept().ok());
  EXPECT_THAT(TimestampError(), Near(0));
}

TEST_F(WrongClock, MajorityConfirmsALongOutage) {
  Build(3);
  Restart();
  ASSERT_TRUE(Put(600));
  Restart(2, Milliseconds(72 * kHour));
  EXPECT_EQ(Get(), "expired");
  EXPECT_THAT(TimestampError(), Near(0));
}

TEST_F(WrongClock, CorrectedMajorityGetsItsKeysBackAndTimestampsKeepAdvancing) {
  for (const bool restarts : {false, true}) {
    Build(3);
    Restart();
    ASSERT_TRUE(Put(600));
    JumpAll(kYear);
    restarts ? Restart() : Settle();
    EXPECT_THAT(TimestampError(), Near(kYear));
    JumpAll(-kYear);
    restarts ? Restart() : Settle();
    EXPECT_EQ(Get(), "v");
    const std::int64_t lead = TimestampError();
    EXPECT_THAT(lead, Near(kYear, 20'000));
    Settle();
    EXPECT_THAT(TimestampError(), Near(lead, 1000));
    for (std::size_t i = 0; i < 3; ++i) EXPECT_THAT(Error(i), Near(0));
    ASSERT_FALSE(Record().periods.empty());
    EXPECT_TRUE(Record().periods.back().Contains(TrueTime()));
  }
}

TEST_F(WrongClock, StepBackAndForthLeavesNoLead) {
  Build(3);
  Restart();
  for (const std::int64_t jump : {-kYear, kYear}) {
    JumpAll(jump);
    Settle();
  }
  EXPECT_THAT(TimestampError(), Near(0));
}

TEST_F(WrongClock, SingleNodeHoldsItsTimeUntilAJumpIsAccepted) {
  for (const std::int64_t jump : {kHour, -kHour, 72 * kHour, -kYear}) {
    Build(1);
    Restart();
    ASSERT_TRUE(Put(600));
    Jump(0, jump);
    if (std::abs(jump) == kHour) Settle();  // The other jumps happen while the node is down.
    Restart();
    EXPECT_EQ(Get(), "v");
    // Only a jump ahead while the node is down looks like downtime.
    EXPECT_THAT(TimestampError(), Near(jump == 72 * kHour ? jump : 0, 65'000));
    EXPECT_TRUE(AsksToAccept());
    ASSERT_TRUE(Accept().ok());
    Restart();
    EXPECT_THAT(Error(0), Near(jump));
    EXPECT_FALSE(AsksToAccept());
  }
}

TEST_F(WrongClock, SingleNodesTimestampsFollowItsClockAfterEachDowntimeOfUpTo30Days) {
  Build(1);
  Restart();
  ASSERT_TRUE(Put(3600));
  for (const std::int64_t downtime : {48 * kHour, kHour / 60, 720 * kHour}) {
    Restart(1, Milliseconds(downtime));
    EXPECT_THAT(TimestampError(), Near(0));
    world_->RunFor(Seconds(100));
    EXPECT_THAT(TimestampError(), Near(0));
    EXPECT_EQ(Get(), "v");
    EXPECT_TRUE(AsksToAccept());
    EXPECT_THAT(Record().periods, ::testing::IsEmpty());
  }
  ASSERT_TRUE(Accept().ok());
  Settle();
  EXPECT_EQ(Get(), "expired");
  EXPECT_THAT(TimestampError(), Near(0));
}

TEST_F(WrongClock, SingleNodeHoldsItsTimestampsAfterALongerDowntime) {
  Build(1);
  Restart();
  Restart(1, Milliseconds(721 * kHour));
  EXPECT_THAT(TimestampError(), Near(-721 * kHour, 65'000));
}

TEST_F(WrongClock, GcKeepsItsLifeTimeAcrossAJumpThatLookedLikeDowntime) {
  Build(1);
  Restart();
  Jump(0, 72 * kHour);
  Restart();
  const auto gc_age = [this](std::int64_t life_ms) {
    const auto target_ms = TrueTime() + static_cast<std::uint64_t>(TimestampError() - life_ms);
    const auto move = Await<Result<rpc::TxnSafePointMove>>([&](const auto& done) {
      rpc::AdvanceTxnSafePoint(Placement(), target_ms << 18, TrueTime() / 1000, done);
    });
    return static_cast<std::int64_t>(TrueTime() - (move.value().after >> 18));
  };
  EXPECT_THAT(gc_age(2 * kHour), Near(2 * kHour, 65'000));
  Jump(0, -72 * kHour);
  Settle();
  EXPECT_THAT(gc_age(kHour), Near(kHour, 65'000));
  const std::int64_t lead = TimestampError();
  world_->RunFor(Seconds(100));
  EXPECT_THAT(TimestampError(), Near(lead - 5000)) << "the lead shrinks";
}

TEST_F(WrongClock, SingleNodeBelievesANightOfDowntime) {
  Build(1);
  Restart();
  Restart(1, Milliseconds(16 * kHour));
  EXPECT_THAT(Error(0), Near(0));
}

}  // namespace
}  // namespace rutile::sim
