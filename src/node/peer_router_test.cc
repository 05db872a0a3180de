#include "node/peer_router.h"

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <set>
#include <variant>

#include "env/sim/machine.h"
#include "store/peer_message.h"

namespace rutile::node {
namespace {

// Stores 1 to 4 have routers. Store 5 runs an earlier release, and records what it receives.
class PeerRouterTest : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kOld = 5;

  PeerRouterTest() {
    std::vector<placement::Member> members;
    for (std::uint64_t id = 1; id <= kOld; ++id) {
      members.push_back({StoreId(id), fmt::format("n{}", id), fmt::format("host{}", id)});
      machines_.emplace_back(world_, network_, StoreId(id), sim::Machine::Options()).Boot();
    }
    for (std::uint64_t id = 1; id < kOld; ++id) {
      const PeerRouter::Options options{
          .self = StoreId(id),
          .process = 0x40 + id,
          .election_timeout = Milliseconds(static_cast<std::int64_t>(id)),
          .on_election_timeout = [this](StoreId from, Duration time) { timeouts_[from] = time; },
          .introduction = [id] { return fmt::format("run{}", id); },
          .admit = [this](StoreId, std::string_view run) { return run != stale_run_; }};
      sim::Machine& machine = machines_[id - 1];
      routers_.emplace_back(options, machine.transport(), machine.NewExecutor("router"));
      routers_.back().SetMembers(members);
      routers_.back().Start([this, id](StoreId from, std::string_view message) {
        delivered_.insert(fmt::format("{} from {} to {}", message, from.value(), id));
      });
    }
    old().Start([this](StoreId from, std::string_view bytes) {
      old_received_.emplace(bytes);
      old().Send(from, "heartbeat");
    });
  }

  Transport& old() { return machines_.back().transport(); }
  void Cut(std::uint64_t from, std::uint64_t to) { network_.Cut(StoreId(from), StoreId(to)); }
  // Returns whether both kinds of messages arrive once the routers have had time to react.
  bool Reaches(std::uint64_t from, std::uint64_t to) {
    world_.RunFor(Seconds(3));
    delivered_.clear();
    routers_[from - 1].Send(StoreId(to), "small");
    routers_[from - 1].SendBulk(StoreId(to), "bulk");
    world_.RunFor(Milliseconds(10));
    return delivered_.contains(fmt::format("small from {} to {}", from, to)) &&
           delivered_.contains(fmt::format("bulk from {} to {}", from, to));
  }

  sim::World world_{1};
  sim::SimNetwork network_{world_};
  std::deque<sim::Machine> machines_;
  std::deque<PeerRouter> routers_;
  std::set<std::string> delivered_;
  std::set<std::string> old_received_;
  std::map<StoreId, Duration> timeouts_;
  std::string stale_run_;
};

TEST_F(PeerRouterTest, FindsTheOnlyProxyThatWorksAndReturnsToTheDirectLink) {
  Cut(1, 2);
  Cut(1, 3);
  EXPECT_TRUE(Reaches(1, 2));
  EXPECT_TRUE(Reaches(2, 1));
  EXPECT_EQ(routers_[0].FindProxy("host2"), "host4");
  EXPECT_EQ(routers_[1].FindProxy("host1"), "host4");
  EXPECT_EQ(routers_[1].FindProxy("host3"), std::nullopt);
  ASSERT_EQ(routers_[1].Problems().size(), 1U);
  EXPECT_EQ(routers_[1].Problems()[0].what,
            "node n2 receives nothing from n1 directly, so n4 forwards its messages");
  network_.HealAll();
  world_.RunFor(Milliseconds(600));
  EXPECT_EQ(routers_[0].FindProxy("host2"), std::nullopt);
  EXPECT_TRUE(routers_[1].Problems().empty());
}

TEST_F(PeerRouterTest, ReplacesAProxyThatFails) {
  network_.Partition({StoreId(1)}, {StoreId(2)});
  ASSERT_TRUE(Reaches(1, 2));
  machines_[routers_[0].FindProxy("host2") == "host3" ? 2 : 3].Kill();
  EXPECT_TRUE(Reaches(1, 2));
  EXPECT_TRUE(Reaches(2, 1));
}

TEST_F(PeerRouterTest, TheTransferTimeIncludesTheSecondHop) {
  Cut(1, 2);
  Cut(1, 3);
  ASSERT_TRUE(Reaches(1, 2));
  network_.SetLink(StoreId(4), StoreId(2), {.bytes_per_second = 10'000});
  routers_[0].SendBulk(StoreId(2), std::string(100'000, 'x'));
  world_.RunFor(Seconds(5));
  EXPECT_NEAR(ToSeconds(routers_[0].BulkTransferTime(StoreId(2))), 5.0, 1.0);
}

TEST_F(PeerRouterTest, ANodeThatIsDownIsNotABrokenLink) {
  machines_[0].Kill();
  world_.RunFor(Seconds(10));
  EXPECT_TRUE(routers_[1].Problems().empty());
  EXPECT_EQ(routers_[1].FindProxy("host1"), std::nullopt);
}

TEST_F(PeerRouterTest, AStartingNodeWaitsForEachLinkUnlessThePeerIsDown) {
  Cut(1, 2);
  machines_[3].Kill();
  for (PeerRouter& router : routers_) router.SetStarting(true);
  for (int step = 0; step < 50; ++step) {
    ASSERT_FALSE(routers_[1].Problems().empty()) << step;
    world_.RunFor(Milliseconds(100));
  }
  EXPECT_TRUE(routers_[2].Problems().empty());
}

TEST_F(PeerRouterTest, TheOriginIsCheckedAsOnADirectLink) {
  stale_run_ = "run1";
  Cut(1, 2);
  EXPECT_FALSE(Reaches(1, 2));
  stale_run_.clear();
  EXPECT_TRUE(Reaches(1, 2));
  EXPECT_EQ(timeouts_[StoreId(1)], Milliseconds(1));
}

TEST_F(PeerRouterTest, GoldenPacketsAreDatagramsThatAnEarlierReleaseCanDecode) {
  const std::string request = "\x04\x14\x04\x02\x02\x01\x42";
  for (std::size_t size = 0; size < request.size(); ++size)
    old().Send(StoreId(1), request.substr(0, size));
  world_.RunFor(Milliseconds(300));
  EXPECT_EQ(routers_[0].FindProxy("host2"), std::nullopt);
  old().Send(StoreId(1), request);
  world_.RunFor(Milliseconds(10));
  old().Send(StoreId(1), "\x04\x14\x06\x06\x05\x01\x45\x02\x64");
  world_.RunFor(Milliseconds(10));
  EXPECT_EQ(routers_[0].BulkTransferTime(StoreId(2)), Milliseconds(100));
  routers_[0].Send(StoreId(2), "m");
  routers_[0].SendBulk(StoreId(2), "m");
  world_.RunFor(Milliseconds(10));
  EXPECT_THAT(old_received_,
              ::testing::IsSupersetOf(
                  {"\x04\x14\x04\x01\x01\x05\x41", "\x04\x14\x0a\x03\x01\x02\x41\x01\x04run1",
                   "\x04\x14\x05\x04\x01\x02\x41m", "\x04\x14\x05\x05\x01\x02\x41m"}));
  for (const std::string& bytes : old_received_) {
    EXPECT_EQ(std::get<store::Datagram>(store::DecodePeerMessage(bytes).value()).channel,
              PeerRouter::kChannel);
  }
}

}  // namespace
}  // namespace rutile::node
