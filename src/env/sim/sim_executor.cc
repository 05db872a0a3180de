#include "env/sim/sim_executor.h"

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "base/check.h"
#include "env/disk_wait.h"

namespace rutile::sim {
namespace {

// The longest world time for which a timer waits before it checks the clock again.
constexpr Duration kMaxSleep = Seconds(1);

}  // namespace

// The task queue and the timers of a SimExecutor. Scheduled events share ownership of it.
struct SimExecutor::State : std::enable_shared_from_this<State> {
  State(World& the_world, const SimClock& the_clock, std::string the_name,
        const Options& the_options)
      : world(the_world), clock(the_clock), name(std::move(the_name)), options(the_options) {}

  // Schedules an event for the next task, if one can run and none is scheduled yet.
  void Schedule() {
    if (scheduled || running || paused || ready.empty()) return;
    scheduled = true;
    const Duration wait = busy_until > world.Now() ? busy_until - world.Now() : Duration(0);
    world.After(wait + task_delay + world.Between(options.min_dispatch, options.max_dispatch),
                [self = shared_from_this()] { self->RunOne(); });
  }

  void RunOne() {
    scheduled = false;
    if (paused || ready.empty()) return;
    Task task = std::move(ready.front());
    ready.pop_front();
    // Tasks that this task posts to the same executor are not scheduled until it has ended, which
    // includes the time that it spends in World::ConsumeTime().
    running = true;
    {
      std::optional<ServingRound> serving;
      if (is_serving) serving.emplace(/*is_strict=*/true);
      task();
      task = nullptr;
    }
    running = false;
    busy_until = world.Now();
    Schedule();
  }

  void Add(Task task) {
    if (stopped) return;
    ready.push_back(std::move(task));
    Schedule();
  }

  // Queues the task once `wait` has passed in world time and the clock has reached `due`.
  void AddAfter(Duration wait, Instant due, Task task) {
    if (stopped) return;
    const std::uint64_t id = next_timer++;
    timers.emplace(id, std::move(task));
    Arm(wait, due, id);
  }

  void Arm(Duration wait, Instant due, std::uint64_t id) {
    // Check the clock periodically, because one that has nearly stopped may speed up again.
    world.After(std::min(wait, kMaxSleep), [self = shared_from_this(), due, id] {
      const auto timer = self->timers.find(id);
      if (timer == self->timers.end()) return;
      // The clock may have slowed down since the timer was armed.
      if (const Instant now = self->clock.Now(); now < due) {
        return self->Arm(self->clock.ToWorldDuration(due - now) + Duration(1), due, id);
      }
      Task task = std::move(timer->second);
      self->timers.erase(timer);
      self->Add(std::move(task));
    });
  }

  World& world;
  const SimClock& clock;
  const std::string name;
  const Options options;
  std::deque<Task> ready;
  // The pending timers, in posting order. They are kept here so that Shutdown() can destroy them.
  std::map<std::uint64_t, Task> timers;
  std::uint64_t next_timer = 0;
  Duration task_delay = {};
  Duration busy_until = {};  // The world time at which the last task ended.
  bool scheduled = false;    // A RunOne() event is pending in the world.
  bool running = false;
  bool paused = false;
  bool stopped = false;
  bool is_serving = false;
};

SimExecutor::SimExecutor(World& world, const SimClock& clock, std::string name)
    : SimExecutor(world, clock, std::move(name), Options()) {}

SimExecutor::SimExecutor(World& world, const SimClock& clock, std::string name,
                         const Options& options)
    : state_(std::make_shared<State>(world, clock, std::move(name), options)) {}

SimExecutor::~SimExecutor() { Shutdown(); }

void SimExecutor::Post(Task task) {
  // If the running event has consumed time, the task arrives only after that time, and tasks from
  // other events may overtake it.
  if (state_->world.consumed_time() > Duration(0)) {
    state_->AddAfter(Duration(0), Instant::min(), std::move(task));
  } else {
    state_->Add(std::move(task));
  }
}

void SimExecutor::PostAfter(Duration delay, Task task) {
  delay = std::max(delay, Duration(0));
  // The extra nanosecond compensates for rounding in the conversion.
  state_->AddAfter(state_->clock.ToWorldDuration(delay) + Duration(1), state_->clock.Now() + delay,
                   std::move(task));
}

void SimExecutor::Pause() { state_->paused = true; }

void SimExecutor::Resume() {
  state_->paused = false;
  state_->Schedule();
}

void SimExecutor::SetTaskDelay(Duration per_task) { state_->task_delay = per_task; }

SimExecutor& SimExecutor::MarkServing() {
  state_->is_serving = true;
  return *this;
}

void SimExecutor::Shutdown() {
  state_->stopped = true;
  // Destroying a task may run code that posts. Such tasks are now rejected, and the containers are
  // moved out first so that none is accessed while it is being destroyed.
  const std::deque<Task> ready = std::exchange(state_->ready, {});
  const std::map<std::uint64_t, Task> timers = std::exchange(state_->timers, {});
}

const std::string& SimExecutor::name() const { return state_->name; }
std::size_t SimExecutor::queued() const { return state_->ready.size(); }

}  // namespace rutile::sim
