#include "env/sim/world.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "env/sim/machine.h"
#include "env/sim/sim_log.h"

namespace rutile::sim {
namespace {

TEST(World, EventsRunByTimeThenByOrder) {
  World world(1);
  std::string ran;
  world.After(Milliseconds(2), [&] { ran += 'c'; });
  world.After(Milliseconds(1), [&] { ran += 'a'; });
  world.After(Milliseconds(1), [&] {
    ran += 'b';
    world.After(Duration(0), [&] { ran += 'B'; });
  });
  world.RunFor(Milliseconds(1));
  EXPECT_EQ(ran, "abB");
  EXPECT_EQ(world.Now(), Milliseconds(1));
  EXPECT_TRUE(world.Step());
  EXPECT_FALSE(world.Step());
  EXPECT_EQ(world.Now(), Milliseconds(2));
}

TEST(World, RunUntilStopsAtItsLimit) {
  World world(1);
  int ticks = 0;
  std::function<void()> tick = [&] {
    ++ticks;
    world.After(Milliseconds(10), [&] { tick(); });
  };
  tick();
  EXPECT_TRUE(world.RunUntil([&] { return ticks == 5; }, Seconds(1)));
  EXPECT_EQ(world.Now(), Milliseconds(40));
  EXPECT_FALSE(world.RunUntil([&] { return ticks == 500; }, Seconds(1)));
  EXPECT_EQ(world.Now(), Milliseconds(1040));
}

TEST(SimClock, RunsAtItsOwnRate) {
  World world(1);
  SimClock fast(world, {.drift_ppm = 100'000});
  SimClock right(world);
  const Instant fast_start = fast.Now();
  const Instant right_start = right.Now();
  world.RunFor(Seconds(10));
  EXPECT_EQ(right.Now() - right_start, Seconds(10));
  EXPECT_EQ(fast.Now() - fast_start, Seconds(11));
  const Instant before = fast.Now();
  fast.SetDrift(-100'000);
  EXPECT_EQ(fast.Now(), before);
  world.RunFor(Seconds(10));
  EXPECT_EQ(fast.Now() - before, Seconds(9));
  EXPECT_EQ(fast.ToWorldDuration(Seconds(9)), Seconds(10));
}

TEST(SimClock, WallTimeMayJumpAndMonotonicTimeNot) {
  World world(1);
  SimClock clock(world, {.wall_offset_ms = -5});
  EXPECT_EQ(clock.WallMillis(), SimClock::kWallStartMillis - 5);
  const Instant before = clock.Now();
  clock.JumpWall(-1000);
  EXPECT_EQ(clock.Now(), before);
  world.RunFor(Milliseconds(7));
  EXPECT_EQ(clock.WallMillis(), SimClock::kWallStartMillis - 998);
}

// A slow disk operation may already have read the clock at its end, which is in the world's future.
TEST(SimClock, DoesNotGoBackWhenItsRateChangesDuringAnEvent) {
  World world(1);
  SimClock clock(world, {.drift_ppm = 500'000});
  Instant ahead;
  world.After(Duration(0), [&] {
    world.ConsumeTime(Seconds(1));
    ahead = clock.Now();
  });
  world.After(Milliseconds(10), [&] { clock.SetDrift(-500'000); });
  world.After(Milliseconds(20), [&] { clock.SetDrift(0); });
  world.RunFor(Seconds(1));
  EXPECT_EQ(clock.Now(), ahead);
  world.RunFor(Seconds(1));
  EXPECT_EQ(clock.Now() - ahead, Seconds(1));
}

class SimExecutorTest : public ::testing::Test {
 protected:
  World world_{1};
  SimClock clock_{world_};
  SimExecutor slow_{world_, clock_, "slow", {.max_dispatch = Duration(0)}};
  SimExecutor quick_{world_, clock_, "quick", {.max_dispatch = Duration(0)}};
};

// A blocking call delays its own executor and the tasks that it posts afterwards, but nothing else.
TEST_F(SimExecutorTest, ABlockingTaskDelaysOnlyItsOwnExecutor) {
  std::vector<std::pair<std::string, Duration>> ran;
  const auto record = [&](const std::string& what) { ran.emplace_back(what, world_.Now()); };
  slow_.Post([&] {
    quick_.Post([&] { record("posted before"); });
    world_.ConsumeTime(Milliseconds(5));
    quick_.Post([&] { record("posted after"); });
    EXPECT_EQ(clock_.Now() - Instant(Seconds(1000)), Milliseconds(5));
  });
  slow_.Post([&] { record("next on slow"); });
  world_.After(Milliseconds(1), [&] { quick_.Post([&] { record("meanwhile"); }); });
  world_.RunFor(Milliseconds(10));
  EXPECT_EQ(ran,
            (std::vector<std::pair<std::string, Duration>>{{"posted before", Duration(0)},
                                                           {"meanwhile", Milliseconds(1)},
                                                           {"next on slow", Milliseconds(5)},
                                                           {"posted after", Milliseconds(5)}}));
}

TEST_F(SimExecutorTest, ATaskPostedToTheSameExecutorWaitsForThePoster) {
  std::vector<Duration> ran;
  slow_.Post([&] {
    slow_.Post([&] { ran.push_back(world_.Now()); });
    world_.ConsumeTime(Milliseconds(5));
    slow_.Post([&] { ran.push_back(world_.Now()); });
    world_.ConsumeTime(Milliseconds(5));
  });
  world_.RunFor(Milliseconds(20));
  EXPECT_EQ(ran, (std::vector<Duration>{Milliseconds(10), Milliseconds(10)}));
}

TEST_F(SimExecutorTest, APausedExecutorQueuesTasksUntilResumed) {
  int ran = 0;
  slow_.PostAfter(Milliseconds(1), [&] { ++ran; });
  slow_.Post([&] { ++ran; });
  slow_.Pause();
  world_.RunFor(Seconds(1));
  EXPECT_EQ(ran, 0);
  EXPECT_EQ(slow_.queued(), 2u);
  slow_.Resume();
  world_.RunFor(Duration(0));
  EXPECT_EQ(ran, 2);
}

TEST_F(SimExecutorTest, TimersFollowTheClockWhenItsRateChanges) {
  const Instant start = clock_.Now();
  Instant ran;
  slow_.PostAfter(Milliseconds(10), [&] { ran = clock_.Now(); });
  world_.RunFor(Milliseconds(5));
  clock_.SetDrift(-500'000);
  world_.RunFor(Milliseconds(9));
  EXPECT_EQ(ran, Instant());
  world_.RunFor(Milliseconds(2));
  EXPECT_GE(ran - start, Milliseconds(10));
}

TEST_F(SimExecutorTest, ASlowExecutorRunsFewerTasks) {
  slow_.SetTaskDelay(Milliseconds(3));
  int ran = 0;
  for (int i = 0; i < 10; ++i) slow_.Post([&] { ++ran; });
  world_.RunFor(Milliseconds(16));
  EXPECT_EQ(ran, 5);
}

TEST_F(SimExecutorTest, ShutdownAlsoDestroysTasksInFlight) {
  auto held = std::make_shared<int>(1);
  const std::weak_ptr<int> watch = held;
  bool ran = false;
  world_.After(Duration(0), [&, held = std::move(held)]() mutable {
    world_.ConsumeTime(Milliseconds(5));
    quick_.Post([&, held = std::move(held)] { ran = true; });
  });
  world_.RunFor(Milliseconds(1));
  EXPECT_FALSE(watch.expired());
  quick_.Shutdown();
  EXPECT_TRUE(watch.expired());
  world_.RunFor(Milliseconds(10));
  EXPECT_FALSE(ran);
}

class NetworkTest : public ::testing::Test {
 protected:
  NetworkTest() {
    for (std::uint64_t i = 0; i < 3; ++i) Connect(i);
  }
  void Connect(std::uint64_t i) {
    transports_[i] = network_.NewTransport(StoreId(i + 1));
    transports_[i]->Start([this, i](StoreId from, std::string_view message) {
      received_[i].push_back(ToString(from) + ":" + std::string(message));
    });
  }
  void Send(std::uint64_t from, std::uint64_t to, const std::string& message) {
    transports_[from - 1]->Send(StoreId(to), message);
  }

  World world_{1};
  SimNetwork network_{world_};
  std::unique_ptr<Transport> transports_[3];
  std::vector<std::string> received_[3];
};

TEST_F(NetworkTest, MessagesArriveInOrderByDefault) {
  for (int i = 0; i < 100; ++i) Send(1, 2, std::to_string(i));
  world_.RunFor(Seconds(1));
  ASSERT_EQ(received_[1].size(), 100u);
  for (std::size_t i = 0; i < 100; ++i) EXPECT_EQ(received_[1][i], "1:" + std::to_string(i));
  EXPECT_TRUE(received_[2].empty());
}

TEST_F(NetworkTest, LossDuplicationAndReorderingHappen) {
  network_.SetAllLinks({.max_delay = Milliseconds(5),
                        .loss_per_million = 200'000,
                        .duplicate_per_million = 200'000,
                        .in_order = false});
  for (int i = 0; i < 1000; ++i) Send(1, 2, std::to_string(1000 + i));
  world_.RunFor(Seconds(1));
  std::vector<std::string> received = received_[1];
  EXPECT_FALSE(std::is_sorted(received.begin(), received.end()));
  std::sort(received.begin(), received.end());
  const auto unique = std::unique(received.begin(), received.end()) - received.begin();
  EXPECT_NEAR(static_cast<double>(unique), 800, 80);
  EXPECT_NEAR(static_cast<double>(received.size()), 960, 100);
  EXPECT_EQ(network_.counts().delivered, received.size());
  EXPECT_EQ(network_.counts().sent, 1000u);
}

TEST_F(NetworkTest, CutsAreOneWayAndDropMessagesInFlight) {
  Send(1, 2, "under way");
  network_.Cut(StoreId(1), StoreId(2));
  Send(1, 2, "cut");
  Send(2, 1, "other way");
  world_.RunFor(Seconds(1));
  EXPECT_TRUE(received_[1].empty());
  EXPECT_EQ(received_[0], std::vector<std::string>{"2:other way"});
  network_.Heal(StoreId(1), StoreId(2));
  Send(1, 2, "healed");
  world_.RunFor(Seconds(1));
  EXPECT_EQ(received_[1], std::vector<std::string>{"1:healed"});
  EXPECT_EQ(network_.counts().lost, 2u);
}

TEST_F(NetworkTest, PartitionsSeparateGroups) {
  network_.Partition({StoreId(1)}, {StoreId(2), StoreId(3)});
  Send(1, 2, "a");
  Send(2, 1, "b");
  Send(2, 3, "c");
  world_.RunFor(Seconds(1));
  EXPECT_TRUE(received_[0].empty() && received_[1].empty());
  EXPECT_EQ(received_[2], std::vector<std::string>{"2:c"});
  network_.HealAll();
  Send(1, 2, "d");
  world_.RunFor(Seconds(1));
  EXPECT_EQ(received_[1], std::vector<std::string>{"1:d"});
}

TEST_F(NetworkTest, LinksDifferAndAreBounded) {
  network_.SetLink(StoreId(1), StoreId(2),
                   {.min_delay = Seconds(2), .max_delay = Seconds(2), .max_queued_bytes = 10});
  Send(1, 2, "12345");
  Send(1, 2, "12345");
  Send(1, 2, "x");  // This exceeds max_queued_bytes.
  Send(1, 3, "quick");
  world_.RunFor(Seconds(1));
  EXPECT_EQ(received_[2].size(), 1u);
  EXPECT_TRUE(received_[1].empty());
  world_.RunFor(Seconds(1));
  EXPECT_EQ(received_[1].size(), 2u);
}

TEST_F(NetworkTest, BulkMessagesShareTheBandwidthWithOthers) {
  network_.SetAllLinks({.bytes_per_second = 100'000});
  const std::unique_ptr<Transport> sender = network_.NewTransport(StoreId(9));
  sender->SendBulk(StoreId(2), std::string(300'000, 'b'));
  sender->Send(StoreId(2), std::string(100'000, 'a'));
  for (const std::size_t arrived : {0u, 1u}) {
    world_.RunFor(Milliseconds(1800));
    EXPECT_EQ(received_[1].size(), arrived);
    world_.RunFor(Milliseconds(300));
    EXPECT_EQ(received_[1].size(), arrived + 1);
  }
  // The backlog is gone as soon as the link is fast again.
  Send(1, 2, std::string(1'000'000, 'c'));
  network_.SetAllLinks({});
  world_.RunFor(Milliseconds(50));
  EXPECT_EQ(received_[1].size(), 3u);
}

TEST_F(NetworkTest, APausedMachineReceivesWhenItResumes) {
  Machine machine(world_, network_, StoreId(4), {});
  machine.Boot();
  std::string received;
  machine.transport().Start([&](StoreId, std::string_view message) { received += message; });
  machine.Pause();
  Send(1, 4, "a");
  Send(1, 4, "b");
  world_.RunFor(Seconds(1));
  EXPECT_EQ(received, "");
  machine.Resume();
  EXPECT_EQ(received, "ab");
}

TEST_F(NetworkTest, MessagesOutliveTheirSenderAndFindTheNextReceiver) {
  Send(1, 2, "last words");
  transports_[0] = nullptr;
  transports_[1] = nullptr;
  Connect(1);
  world_.RunFor(Seconds(1));
  EXPECT_EQ(received_[1], std::vector<std::string>{"1:last words"});
  Send(2, 1, "nobody there");
  world_.RunFor(Seconds(1));
  EXPECT_EQ(network_.counts().lost, 1u);
}

TEST(Machine, DurableFilesSurviveARestartButTasksDoNot) {
  World world(1);
  SimNetwork network(world);
  Machine machine(world, network, StoreId(1), {});
  machine.Boot();
  const std::uint64_t first = machine.random().Next();
  bool ran = false;
  SimExecutor& executor = machine.NewExecutor("main");
  executor.PostAfter(Milliseconds(5), [&] { ran = true; });
  ASSERT_TRUE(WriteFileAtomically(machine.disk(), ".", "f", "durable").ok());
  ASSERT_TRUE(machine.disk().Create("g").ok());
  machine.CutPower(Loss::kAll);
  machine.transport().Send(StoreId(1), "a dying process may send");
  executor.Post([&] { ran = true; });  // It may also post.
  world.RunFor(Seconds(1));
  EXPECT_FALSE(ran);
  machine.Boot();
  EXPECT_EQ(machine.disk().List(".").value(), std::vector<std::string>{"f"});
  EXPECT_NE(machine.random().Next(), first);
  EXPECT_EQ(machine.boots(), 2u);
}

TEST(SimLogSink, StampsTimeAndStore) {
  World world(1);
  std::vector<std::string> lines;
  SimLogSink sink(world, StoreId(3), [&](const std::string& line) { lines.push_back(line); });
  Logger logger(sink, LogLevel::kInfo);
  world.RunFor(Milliseconds(1500));
  RUTILE_LOG(logger, kWarn, "hello", {"a", "b"});
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_THAT(lines[0], ::testing::MatchesRegex("\\[    1.500000s\\] \\[store 3\\] \\[WARN\\] "
                                                "\\[world_test.cc:[0-9]+\\] \\[\"hello\"\\] "
                                                "\\[a=b\\]"));
}

// Simulates machines that exchange messages, write, sync and lose power, and returns the trace
// hash. Their behavior depends on every random number, so two runs that diverge never converge
// again.
std::uint64_t TraceOfRun(std::uint64_t seed) {
  World world(seed);
  SimNetwork network(world, {.loss_per_million = 50'000, .duplicate_per_million = 50'000});
  std::vector<std::unique_ptr<Machine>> machines;
  const auto start = [&](Machine& machine) {
    machine.Boot();
    SimExecutor& executor = machine.NewExecutor("main");
    std::shared_ptr<File> file = machine.disk().Create("log").value();
    machine.transport().Start([&, file](StoreId from, std::string_view message) {
      executor.Post([&, file, from, text = std::string(message)] {
        if (!file->WriteAt(machine.random().Below(4096), text).ok() || !file->Sync().ok()) return;
        if (text.size() > 200) return;
        machine.transport().Send(from, text + std::to_string(machine.random().Below(10)));
      });
    });
    executor.PostAfter(Milliseconds(5), [&] {
      machine.transport().Send(StoreId(1 + machine.random().Below(3)), "hi");
    });
  };
  for (std::uint64_t id = 1; id <= 3; ++id) {
    machines.push_back(std::make_unique<Machine>(
        world, network, StoreId(id),
        Machine::Options{.clock = {.drift_ppm = static_cast<std::int64_t>(id) * 100},
                         .disk = {.sync = {Microseconds(100), Milliseconds(3)}}}));
    start(*machines.back());
  }
  for (int i = 1; i < 20; ++i) {
    world.After(Milliseconds(50 * i), [&] {
      Machine& machine = *machines[world.random().Below(3)];
      machine.CutPower();
      start(machine);
    });
  }
  world.RunFor(Seconds(1));
  EXPECT_GT(world.events(), 500u);
  for (const auto& machine : machines) {
    world.AddToTrace(machine->disk().ReadAll("log").value());
  }
  return world.trace_hash();
}

// If this fails, no simulation result is reproducible. Look for iteration over an unordered
// container, a pointer used as a key, a real clock or a thread.
TEST(World, SameSeedSameRun) {
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    ASSERT_EQ(TraceOfRun(seed), TraceOfRun(seed)) << seed;
  }
  EXPECT_NE(TraceOfRun(1), TraceOfRun(2));
}

}  // namespace
}  // namespace rutile::sim
