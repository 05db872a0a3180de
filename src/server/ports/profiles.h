#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/status.h"
#include "base/time.h"

namespace rutile::server {

// Profiles this process from Start() until Finish() or destruction, in a format that `pprof` reads.
// Only one profile can exist at a time. Not thread-safe.
class Profile {
 public:
  enum class Kind : std::uint8_t {
    kCpu,   // Sampled by gperftools, 100 times per second of CPU time.
    kHeap,  // Sampled by jemalloc: memory allocated meanwhile and not freed.
  };

  // Fails with kUnavailable while another profile exists, or if this build does not support `kind`.
  static Result<std::unique_ptr<Profile>> Start(Kind kind);
  ~Profile();
  Profile(const Profile&) = delete;
  Profile& operator=(const Profile&) = delete;

  // Stops profiling and returns the profile. Call it at most once.
  Result<std::string> Finish();

 private:
  Profile(Kind kind, int file) : kind_(kind), file_(file) {}
  std::string Path() const { return "/proc/self/fd/" + std::to_string(file_); }
  void Stop();

  const Kind kind_;
  const int file_;  // An in-memory file, because the profilers can only write to a path.
  bool is_running_ = false;
};

// Takes a profile. Blocks for `time`, or until `should_continue` returns false.
Result<std::string> TakeProfile(Profile::Kind kind, const std::function<bool()>& should_continue,
                                Duration time);

}  // namespace rutile::server
