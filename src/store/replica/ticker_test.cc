#include "store/replica/ticker.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <vector>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::store {
namespace {

struct FakeClient final : Ticker::Client, std::enable_shared_from_this<FakeClient> {
  FakeClient(Ticker& owner, int work_ticks) : ticker(owner), work(work_ticks) {}
  bool Tick() override { return is_awake = ++ticks < work; }
  bool ShouldDefer() const override { return should_defer; }
  void Wake() override {
    if (!std::exchange(is_awake, true)) ticker.Add(shared_from_this());
  }
  bool LacksLeader() const override { return lacks_leader; }
  bool TryYield() override { return std::exchange(is_awake, false); }

  Ticker& ticker;
  const int work;  // The number of ticks until it hibernates.
  int ticks = 0;
  bool is_awake = false;
  bool should_defer = false;
  bool lacks_leader = false;
};

class TickerTest : public ::testing::Test {
 protected:
  static constexpr std::ptrdiff_t kMaxActive = 4;

  void WakeTwenty(int work) {
    for (int i = 0; i < 20; ++i) all_.push_back(std::make_shared<FakeClient>(ticker_, work));
    ticker_.WakeAll({all_.begin(), all_.end()});
    for (int tick = 0; tick < 100; ++tick) {
      world_.RunFor(Milliseconds(50));
      ASSERT_LE(std::ranges::count(all_, true, &FakeClient::is_awake), kMaxActive);
    }
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "region"};
  StepQueue steps_{executor_};
  Ticker ticker_{{.slice_ticks = 10, .max_active = kMaxActive, .max_wakeups_per_tick = 2},
                 clock_,
                 executor_,
                 steps_};
  std::vector<std::shared_ptr<FakeClient>> all_;
};

TEST_F(TickerTest, LimitsActiveClientsAndStopsTheTimerWhenIdle) {
  WakeTwenty(/*work=*/5);
  EXPECT_EQ(std::ranges::count(all_, 5, &FakeClient::ticks), 20);
  const auto events = world_.events();
  world_.RunFor(Seconds(10));
  EXPECT_EQ(world_.events(), events);
}

TEST_F(TickerTest, ADeferredClientWakesAfterTheOthers) {
  for (int i = 0; i < 3; ++i) all_.push_back(std::make_shared<FakeClient>(ticker_, 100));
  all_.front()->should_defer = true;
  ticker_.WakeAll({all_.begin(), all_.end()});
  world_.RunFor(Milliseconds(75));
  EXPECT_FALSE(all_.front()->is_awake);
  EXPECT_TRUE(all_.back()->is_awake);
  world_.RunFor(Milliseconds(50));
  EXPECT_TRUE(all_.front()->is_awake);
}

TEST_F(TickerTest, AClientFreesItsSlotWhenItGetsALeader) {
  for (int i = 0; i <= kMaxActive; ++i) {
    all_.push_back(std::make_shared<FakeClient>(ticker_, 100));
    all_.back()->lacks_leader = true;
  }
  ticker_.WakeAll({all_.begin(), all_.end()});
  world_.RunFor(Milliseconds(225));
  EXPECT_FALSE(all_.back()->is_awake);
  all_.front()->lacks_leader = false;
  world_.RunFor(Milliseconds(50));
  EXPECT_TRUE(all_.front()->is_awake);
  EXPECT_TRUE(all_.back()->is_awake);
}

TEST_F(TickerTest, ATickWaitsForTheMessagesThatArrivedBeforeIt) {
  struct Receiver final : StepQueue::Client {
    void Step(StoreId, raft::Message&, std::uint64_t) override { ++steps; }
    int steps = 0;
  };
  constexpr int kMessages = 5000;
  const auto receiver = std::make_shared<Receiver>();
  const auto client = std::make_shared<FakeClient>(ticker_, 100);
  client->Wake();
  executor_.SetTaskDelay(Milliseconds(20));
  for (int i = 0; i < kMessages; ++i) steps_.Push(receiver, StoreId(2), {}, 0);
  while (client->ticks == 0) world_.RunFor(Milliseconds(10));
  EXPECT_EQ(receiver->steps, kMessages);
}

TEST_F(TickerTest, ALateTickWakesFewerClients) {
  const auto awake = [this] { return std::ranges::count(all_, true, &FakeClient::is_awake); };
  for (int i = 0; i < 4; ++i) all_.push_back(std::make_shared<FakeClient>(ticker_, 100));
  ticker_.WakeAll({all_.begin(), all_.end()});
  world_.RunFor(Milliseconds(10));
  executor_.Pause();
  world_.RunFor(Milliseconds(100));
  executor_.Resume();
  world_.RunFor(Milliseconds(10));
  EXPECT_EQ(awake(), 1);
  world_.RunFor(Milliseconds(50));
  EXPECT_EQ(awake(), 3);
}

TEST_F(TickerTest, ClientsWithoutProgressShareTheSlots) {
  WakeTwenty(/*work=*/1'000'000);
  for (const auto& client : all_) EXPECT_GE(client->ticks, 10);
}

}  // namespace
}  // namespace rutile::store
