#include "env/posix/thread_priority.h"

#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>

namespace rutile::posix {
namespace {

// The argument of sched_setattr(2), which the C library does not declare.
struct SchedulingAttributes {
  std::uint32_t size = sizeof(SchedulingAttributes);
  std::uint32_t policy = 0;
  std::uint64_t flags = 0;
  std::int32_t nice = 0;
  std::uint32_t priority = 0;
  std::uint64_t runtime_ns = 0;
  std::uint64_t deadline_ns = 0;
  std::uint64_t period_ns = 0;
};

// Since Linux 6.12, a thread with a shorter time slice preempts one with a longer slice. With nice
// alone, a waking thread would wait milliseconds for the slice to end, at each of a write's many
// thread switches.
constexpr std::uint64_t kLongSliceNs = 20'000'000;

}  // namespace

void RunInBackground(int nice) {
  SchedulingAttributes attributes{.policy = SCHED_BATCH, .nice = nice, .runtime_ns = kLongSliceNs};
  static_cast<void>(::syscall(SYS_sched_setattr, 0, &attributes, 0));
}

}  // namespace rutile::posix
