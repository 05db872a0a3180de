// An LD_PRELOAD library that adds up how long each pthread mutex is held. A mutex counts from the
// time when a second thread takes it.
//
// RUTILE_LOCK_TIMER names a file in the layout of `Table`. A hold of more than 50 µs counts as
// 50 µs, because on a small machine it is most likely a preemption.

#include <pthread.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>

#include "bench/fault/preload.h"

namespace rutile::bench {
namespace {

constexpr std::uintptr_t kShared = 1;

struct Entry {
  std::atomic<std::uintptr_t> mutex;
  std::atomic<std::uintptr_t> caller;  // The address of some code that has locked it.
  std::atomic<std::uintptr_t> thread;  // The only thread that has held it, or else kShared.
  std::atomic<std::int64_t> nanos;
};
using Table = std::array<Entry, std::size_t{1} << 16>;

struct Hold {
  const pthread_mutex_t* mutex;
  const void* caller;
  std::int64_t since;
};

// Nothing here may allocate or lock, because the allocator's mutexes come through it too.
// NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables)
Table* table = nullptr;
std::int64_t clock_nanos = 0;  // The time that reading the clock adds to a hold.
int (*real_lock)(pthread_mutex_t*) = nullptr;
int (*real_trylock)(pthread_mutex_t*) = nullptr;
int (*real_unlock)(pthread_mutex_t*) = nullptr;
__attribute__((tls_model("initial-exec"))) thread_local std::array<Hold, 16> holds;
__attribute__((tls_model("initial-exec"))) thread_local std::size_t depth = 0;
// NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables)

// The process has one thread until this has run, so earlier calls need not lock.
__attribute__((constructor)) void Initialize() {
  const auto lock = Hidden(pthread_mutex_lock, "pthread_mutex_lock");
  const auto trylock = Hidden(pthread_mutex_trylock, "pthread_mutex_trylock");
  real_unlock = Hidden(pthread_mutex_unlock, "pthread_mutex_unlock");
  real_lock = lock;
  real_trylock = trylock;
  clock_nanos = INT64_MAX;
  for (int i = 0; i < 1000; ++i) {
    const std::int64_t before = NowNanos();
    clock_nanos = std::min(clock_nanos, NowNanos() - before);
  }
  table = MapSharedFile<Table>("RUTILE_LOCK_TIMER");
}

int BeginHold(int result, const pthread_mutex_t* mutex, const void* caller) {
  if (table != nullptr && depth < holds.size() && (result == 0 || result == ETIMEDOUT)) {
    holds.at(depth++) = {mutex, caller, NowNanos()};
  }
  return result;
}

void EndHold(const pthread_mutex_t* mutex) {
  constexpr std::int64_t kMaxHoldNanos = 50'000;
  constexpr std::size_t kMaxProbes = 8;
  Hold* const end = holds.data() + depth;
  Hold* const hold =
      std::find_if(holds.data(), end, [&](const Hold& one) { return one.mutex == mutex; });
  if (hold == end) return;
  const std::int64_t nanos = std::min(NowNanos() - hold->since - clock_nanos, kMaxHoldNanos);
  const auto address = reinterpret_cast<std::uintptr_t>(mutex);
  for (std::size_t probe = 0; probe < kMaxProbes; ++probe) {
    Entry& entry = table->at(((address * 0x9E3779B97F4A7C15U >> 48) + probe) % table->size());
    std::uintptr_t owner = 0;
    if (entry.mutex != address && !entry.mutex.compare_exchange_strong(owner, address)) continue;
    entry.caller.store(reinterpret_cast<std::uintptr_t>(hold->caller), std::memory_order_relaxed);
    const auto self = reinterpret_cast<std::uintptr_t>(&depth);
    entry.thread = entry.thread == 0 || entry.thread == self ? self : kShared;
    if (entry.thread == kShared) entry.nanos += nanos;
    break;
  }
  *hold = holds.at(--depth);
}

}  // namespace
}  // namespace rutile::bench

namespace bench = rutile::bench;

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): libc's names are reserved.
extern "C" {

int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  if (bench::real_lock == nullptr) return 0;
  return bench::BeginHold(bench::real_lock(mutex), mutex, __builtin_return_address(0));
}

int pthread_mutex_trylock(pthread_mutex_t* mutex) noexcept {
  if (bench::real_trylock == nullptr) return 0;
  return bench::BeginHold(bench::real_trylock(mutex), mutex, __builtin_return_address(0));
}

int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept {
  if (bench::real_unlock == nullptr) return 0;
  bench::EndHold(mutex);
  return bench::real_unlock(mutex);
}

int pthread_cond_wait(pthread_cond_t* condition, pthread_mutex_t* mutex) {
  static const auto real = bench::Hidden(pthread_cond_wait, "pthread_cond_wait");
  bench::EndHold(mutex);
  return bench::BeginHold(real(condition, mutex), mutex, __builtin_return_address(0));
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex,
                           const timespec* until) {
  static const auto real = bench::Hidden(pthread_cond_timedwait, "pthread_cond_timedwait");
  bench::EndHold(mutex);
  return bench::BeginHold(real(condition, mutex, until), mutex, __builtin_return_address(0));
}

int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const timespec* until) {
  static const auto real = bench::Hidden(pthread_cond_clockwait, "pthread_cond_clockwait");
  bench::EndHold(mutex);
  return bench::BeginHold(real(condition, mutex, clock, until), mutex, __builtin_return_address(0));
}

}  // extern "C"
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
