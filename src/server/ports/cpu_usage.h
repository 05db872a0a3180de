#pragma once

#include <cstdint>
#include <functional>

#include "base/time.h"
#include "env/env.h"

namespace rutile::server {

// Calls `report` every second with the growth of `cpu_time`, in percent of one CPU, until
// `executor` shuts down.
void SampleCpuUsage(Executor& executor, const Clock& clock, std::function<Duration()> cpu_time,
                    std::function<void(std::uint64_t percent)> report);

}  // namespace rutile::server
