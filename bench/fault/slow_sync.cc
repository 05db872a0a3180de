// An LD_PRELOAD library that simulates a slow WAL disk. It delays a fraction of the fdatasync calls
// on the thread named "log".
//
// The environment variable RUTILE_SLOW_SYNC names a control file, which another process may change
// at any time. It holds three 8-byte integers in the layout of `SlowSyncControl`.

#include <pthread.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <cstring>

#include "bench/fault/preload.h"

namespace {

struct SlowSyncControl {
  std::atomic<std::uint64_t> permille = 0;  // How many calls in 1,000 are delayed.
  std::atomic<std::uint64_t> delay_us = 0;  // The delay of each such call.
  std::atomic<std::uint64_t> once_us = 0;   // Delays the next call, which resets it to zero.
};

bool IsLogThread() {
  thread_local const bool is_log = [] {
    std::array<char, 16> name = {};
    pthread_getname_np(pthread_self(), name.data(), name.size());
    return std::strcmp(name.data(), "log") == 0;
  }();
  return is_log;
}

void Sleep(std::uint64_t micros) {
  rutile::bench::SleepNanos(static_cast<std::int64_t>(micros) * 1000);
}

// Returns true for about `permille` calls in 1,000. The seed is fixed, so every run delays the same
// calls.
bool IsSlow(std::uint64_t permille) {
  thread_local std::uint64_t state = 1;
  state = state * 6364136223846793005U + 1442695040888963407U;
  return (state >> 33) % 1000 < permille;
}

}  // namespace

extern "C" int fdatasync(int file) {
  static const auto real = rutile::bench::Hidden(fdatasync, "fdatasync");
  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): shared memory.
  static SlowSyncControl* const control =
      rutile::bench::MapSharedFile<SlowSyncControl>("RUTILE_SLOW_SYNC");
  if (control != nullptr && IsLogThread()) {
    if (const std::uint64_t once = control->once_us.exchange(0)) Sleep(once);
    if (IsSlow(control->permille)) Sleep(control->delay_us);
  }
  return real(file);
}
