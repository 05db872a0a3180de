#include "server/ports/cpu_usage.h"

#include <utility>

namespace rutile::server {

void SampleCpuUsage(Executor& executor, const Clock& clock, std::function<Duration()> cpu_time,
                    std::function<void(std::uint64_t percent)> report) {
  const Instant begin = clock.Now();
  const Duration before = cpu_time();
  executor.PostAfter(Seconds(1), [&executor, &clock, begin, before, cpu_time = std::move(cpu_time),
                                  report = std::move(report)]() mutable {
    report(static_cast<std::uint64_t>((cpu_time() - before) * 100 / (clock.Now() - begin)));
    SampleCpuUsage(executor, clock, std::move(cpu_time), std::move(report));
  });
}

}  // namespace rutile::server
