#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "base/status.h"
#include "base/time.h"
#include "env/posix/posix_clock.h"

namespace rutile::backup {

struct Progress {
  double fraction = 0;  // An estimate, from 0 to 1.
  std::uint64_t bytes = 0;
  Duration elapsed = {};
};

struct WorkOptions {
  std::size_t threads = 4;
  std::uint64_t bytes_a_second = 0;  // Zero: as fast as it goes.
  // Both on the caller's thread: several times a second, and with what a person should know.
  std::function<void(const Progress&)> on_progress = [](const Progress&) {};
  std::function<void(const std::string&)> on_note = [](const std::string&) {};
};

// Jobs that run side by side, at a pace, and how far they are.
class Work {
 public:
  // `total`: what the weights of all steps add up to.
  Work(const WorkOptions& options, std::uint64_t total)
      : options_(options), total_(total), began_(clock_.Now()) {}

  // Runs `job` with each number below `count`, beginning them in order, and `tend` on this thread
  // several times a second meanwhile. Returns the first error, when no job runs any more.
  Status Run(
      std::size_t count, const std::function<Status(std::size_t)>& job,
      const std::function<Status()>& tend = [] { return Status(); });
  // For jobs: so much is done. Waits if that was too fast. An error: the job is to end with it.
  Status Step(std::uint64_t weight, std::uint64_t bytes);

 private:
  const WorkOptions options_;
  const posix::PosixClock clock_;
  const std::uint64_t total_;
  const Instant began_;
  std::atomic<std::uint64_t> weight_ = 0;
  std::atomic<std::uint64_t> bytes_ = 0;
  std::atomic<bool> has_failed_ = false;
};

}  // namespace rutile::backup
