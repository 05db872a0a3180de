#include "bench/cache/random_reads.h"

#include <algorithm>
#include <chrono>
#include <fstream>
#include <string>
#include <vector>

#include "base/check.h"
#include "bench/engine_fill.h"

namespace rutile::bench {

std::uint64_t ProcessIoBytes(std::string_view name) {
  std::ifstream file("/proc/self/io");
  std::string found;
  std::uint64_t value = 0;
  while (file >> found >> value) {
    if (found == std::string(name) + ":") return value;
  }
  return 0;
}

RandomReads ReadAtRandom(const engine::KvEngine& engine, std::uint64_t keys, std::uint64_t gets,
                         SeededRandom& random) {
  using SteadyClock = std::chrono::steady_clock;
  std::vector<double> took;
  std::uint64_t before = 0;
  for (std::uint64_t i = 0; i < 2 * gets; ++i) {
    if (i == gets) before = ProcessIoBytes("rchar");
    const std::string key = ScatteredKey(random.Below(keys));
    const auto begin = SteadyClock::now();
    const auto value = engine.Get(engine::ColumnFamily::kDefault, key);
    const std::chrono::duration<double, std::micro> time = SteadyClock::now() - begin;
    Must(value.status());
    RUTILE_CHECK(value.value().has_value());
    if (i >= gets) took.push_back(time.count());
  }
  const auto bytes = static_cast<double>(ProcessIoBytes("rchar") - before);
  std::sort(took.begin(), took.end());
  return {.kibibytes = bytes / 1024 / static_cast<double>(gets),
          .median_us = took[took.size() / 2],
          .p99_us = took[took.size() * 99 / 100]};
}

}  // namespace rutile::bench
