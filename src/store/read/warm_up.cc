#include "store/read/warm_up.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

#include "base/exceptions.h"

namespace rutile::store {
namespace {

// A call with many keys must not delay those that come after it.
constexpr std::size_t kMaxWarmUpTasks = 32;

struct WarmUpState {
  const std::size_t count;
  const std::function<void(std::size_t)> read;
  Task done;
  std::atomic<std::size_t> next = 0;
  std::atomic<std::size_t> finished = 0;
};

// Each read is a task of its own, so that other tasks run in between.
void PostWarmUpRead(TaskPool& pool, std::shared_ptr<WarmUpState> state) {
  const std::size_t index = state->next++;
  if (index >= state->count) return;
  pool.Post([&pool, index, state = std::move(state)] {
    static_cast<void>(CatchExceptions("loading a key", [&] { state->read(index); }));
    if (++state->finished == state->count) return state->done();
    PostWarmUpRead(pool, state);
  });
}

}  // namespace

void WarmUp(TaskPool& pool, std::size_t count, std::function<void(std::size_t)> read, Task done) {
  const std::shared_ptr<WarmUpState> state(
      new WarmUpState{.count = count, .read = std::move(read), .done = std::move(done)});
  for (std::size_t i = 0; i < std::min(count, kMaxWarmUpTasks); ++i) PostWarmUpRead(pool, state);
}

}  // namespace rutile::store
