#include "store/replica/ticker.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::store {
namespace {

struct Sleeper final : Ticker::Client, std::enable_shared_from_this<Sleeper> {
  Sleeper(Ticker& its_ticker, int its_work) : ticker(its_ticker), work(its_work) {}
  bool Tick() override { return is_awake = ++ticks < work; }
  bool LetsOthersFirst() const override { return is_polite; }
  void Rouse() override {
    if (!std::exchange(is_awake, true)) ticker.Add(shared_from_this());
  }
  bool GiveWay() override { return std::exchange(is_awake, false); }

  Ticker& ticker;
  const int work;  // In ticks.
  int ticks = 0;
  bool is_awake = false;
  bool is_polite = false;
};

class TickerTest : public ::testing::Test {
 protected:
  static constexpr std::ptrdiff_t kPlaces = 4;

  void RouseTwenty(int work) {
    for (int i = 0; i < 20; ++i) all_.push_back(std::make_shared<Sleeper>(ticker_, work));
    ticker_.RouseAll({all_.begin(), all_.end()});
    for (int tick = 0; tick < 100; ++tick) {
      world_.RunFor(Milliseconds(50));
      ASSERT_LE(std::ranges::count(all_, true, &Sleeper::is_awake), kPlaces);
    }
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "region"};
  Ticker ticker_{{.turn_ticks = 10, .places = kPlaces, .admitted_a_tick = 2}, executor_};
  std::vector<std::shared_ptr<Sleeper>> all_;
};

TEST_F(TickerTest, FewWorkAtATimeAndThenTheTimerStops) {
  RouseTwenty(/*work=*/5);
  EXPECT_EQ(std::ranges::count(all_, 5, &Sleeper::ticks), 20);
  const auto events = world_.events();
  world_.RunFor(Seconds(10));
  EXPECT_EQ(world_.events(), events);
}

TEST_F(TickerTest, WhoLetsOthersFirstHasItsTurnAfterThem) {
  for (int i = 0; i < 3; ++i) all_.push_back(std::make_shared<Sleeper>(ticker_, 100));
  all_.front()->is_polite = true;
  ticker_.RouseAll({all_.begin(), all_.end()});
  world_.RunFor(Milliseconds(75));
  EXPECT_FALSE(all_.front()->is_awake);
  EXPECT_TRUE(all_.back()->is_awake);
  world_.RunFor(Milliseconds(50));
  EXPECT_TRUE(all_.front()->is_awake);
}

TEST_F(TickerTest, ThoseThatGetNowhereTakeTurns) {
  RouseTwenty(/*work=*/1'000'000);
  for (const auto& one : all_) EXPECT_GE(one->ticks, 10);
}

}  // namespace
}  // namespace rutile::store
