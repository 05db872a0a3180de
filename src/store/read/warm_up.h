#pragma once

#include <cstddef>
#include <functional>

#include "base/task.h"
#include "env/env.h"

namespace rutile::store {

// Calls `read(i)` for each `i` below `count` on several threads of `pool`, and then runs `done` on
// one of them. This brings data into the caches for work that reads it on a single executor, and
// that no client's queue may hold back. If the pool shuts down, `done` does not run.
// REQUIRES: count > 0.
void WarmUp(TaskPool& pool, std::size_t count, std::function<void(std::size_t)> read, Task done);

}  // namespace rutile::store
