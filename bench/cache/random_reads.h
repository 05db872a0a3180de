#pragma once

#include <cstdint>
#include <string_view>

#include "base/random.h"
#include "engine/kv_engine.h"

namespace rutile::bench {

// Returns a counter from /proc/self/io: "rchar" for the bytes that this process has read, "wchar"
// for the bytes it has written. Both count system calls, so they include page cache hits.
std::uint64_t ProcessIoBytes(std::string_view name);

// The cost of a point read.
struct RandomReads {
  double kibibytes = 0;  // Mean KiB read from files per get.
  double median_us = 0;
  double p99_us = 0;
};

// Measures `gets` point reads of random keys from ScatteredKey(0) to ScatteredKey(keys - 1), which
// must all exist. The same number of unmeasured reads warms up the block cache first.
RandomReads ReadAtRandom(const engine::KvEngine& engine, std::uint64_t keys, std::uint64_t gets,
                         SeededRandom& random);

}  // namespace rutile::bench
