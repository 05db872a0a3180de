#include "env/posix/posix_clock.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/wait.h>
#include <unistd.h>

#include <optional>
#include <string_view>

namespace rutile::posix {
namespace {

TEST(PosixClock, DoesNotGoBack) {
  const PosixClock clock;
  Instant before = clock.Now();
  for (int i = 0; i < 1000; ++i) {
    const Instant now = clock.Now();
    ASSERT_LE(before, now);
    before = now;
  }
  EXPECT_GT(clock.WallMillis(), 1'700'000'000'000u);
  EXPECT_NE(RandomSeed(), RandomSeed());
}

// Runs `check` as if the machine had been suspended for a day, in a time namespace whose
// CLOCK_BOOTTIME is a day ahead. Returns nullopt if this process may not create such a namespace.
std::optional<bool> CheckAfterADaySuspended(bool (*check)()) {
  constexpr int kFailed = 1, kNotPermitted = 2;
  const auto child = [](auto run) {
    const pid_t pid = ::fork();
    if (pid == 0) ::_exit(run());
    int state = 0;
    EXPECT_EQ(::waitpid(pid, &state, 0), pid);
    return WIFEXITED(state) ? WEXITSTATUS(state) : kFailed;
  };
  // A time namespace's offsets apply only to the children of the process that creates it.
  const int code = child([&] {
    constexpr std::string_view kOffset = "boottime 86400 0";
    if (::unshare(CLONE_NEWTIME) != 0) return kNotPermitted;
    const int offsets = ::open("/proc/self/timens_offsets", O_WRONLY);
    if (::write(offsets, kOffset.data(), kOffset.size()) < 0) return kNotPermitted;
    return child([&] { return check() ? 0 : kFailed; });
  });
  if (code == kNotPermitted) return std::nullopt;
  return code == 0;
}

TEST(BootClock, KeepsRunningWhileTheMachineIsSuspended) {
  const std::optional<bool> keeps_running = CheckAfterADaySuspended(
      [] { return BootClock().Now() - PosixClock().Now() > Seconds(86'000); });
  if (!keeps_running) GTEST_SKIP() << "this needs a time namespace";
  EXPECT_TRUE(*keeps_running);
}

}  // namespace
}  // namespace rutile::posix
