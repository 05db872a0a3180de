#include "store/replica/step_queue.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

namespace rutile::store {
namespace {

class StepQueueTest : public ::testing::Test {
 protected:
  struct TaskList final : Executor {
    void Post(Task task) override { tasks.push_back(std::move(task)); }
    void PostAfter(Duration, Task task) override { Post(std::move(task)); }
    std::deque<Task> tasks;
  };
  struct Recorder final : StepQueue::Client {
    void Step(StoreId from, raft::Message&, std::uint64_t) override {
      senders.push_back(from.value());
      if (on_step) std::exchange(on_step, nullptr)();
    }
    std::vector<std::uint64_t> senders;
    Task on_step;
  };

  void Push(std::uint64_t from) { queue_.Push(client_, StoreId(from), {}, 0); }
  // Returns the number of tasks that have run.
  int RunTasks() {
    int count = 0;
    for (; !executor_.tasks.empty(); executor_.tasks.pop_front(), ++count)
      executor_.tasks.front()();
    return count;
  }

  TaskList executor_;
  StepQueue queue_{executor_};
  const std::shared_ptr<Recorder> client_ = std::make_shared<Recorder>();
};

TEST_F(StepQueueTest, OneTaskStepsAllMessagesInOrderAndReleasesTheirClients) {
  const std::vector<std::uint64_t> senders = {3, 1, 2};
  for (const std::uint64_t from : senders) Push(from);
  EXPECT_EQ(1, RunTasks());
  EXPECT_EQ(senders, client_->senders);
  EXPECT_EQ(1, client_.use_count());
}

TEST_F(StepQueueTest, AMessageThatArrivesDuringATaskGetsTheNextOne) {
  client_->on_step = [this] { Push(3); };
  Push(1);
  Push(2);
  EXPECT_EQ(2, RunTasks());
  EXPECT_EQ((std::vector<std::uint64_t>{1, 2, 3}), client_->senders);
}

TEST_F(StepQueueTest, ABacklogTakesSeveralTasksAndKeepsItsOrder) {
  std::vector<std::uint64_t> senders;
  senders.reserve(601);
  for (std::uint64_t from = 1; from <= 600; ++from) Push(senders.emplace_back(from));
  client_->on_step = [&] { Push(senders.emplace_back(601u)); };
  EXPECT_EQ(4, RunTasks());
  EXPECT_EQ(senders, client_->senders);
}

TEST_F(StepQueueTest, ATaskWaitsForTheBacklogButNotForLaterMessages) {
  std::size_t steps_before = 0;
  for (std::uint64_t from = 1; from <= 600; ++from) Push(from);
  queue_.AfterBacklog([&] { steps_before = client_->senders.size(); });
  for (std::uint64_t from = 1; from <= 6000; ++from) Push(from);
  RunTasks();
  EXPECT_GE(steps_before, 600u);
  EXPECT_LT(steps_before, 2000u);
  queue_.AfterBacklog([&] { steps_before = 0; });
  EXPECT_EQ(steps_before, 0u);
}

TEST_F(StepQueueTest, AnInputIsReleasedBeforeTheNextStep) {
  const auto first = std::make_shared<Recorder>();
  queue_.Push(first, StoreId(1), {}, 0);
  client_->on_step = [&] { EXPECT_EQ(1, first.use_count()); };
  Push(2);
  EXPECT_EQ(1, RunTasks());
}

}  // namespace
}  // namespace rutile::store
