#include "server/ports/profiles.h"

#include <gperftools/profiler.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <thread>
#include <utility>

#include "env/posix/allocator.h"
#include "env/posix/read_file.h"

namespace rutile::server {
namespace {

// NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): the profilers are global.
std::atomic<bool> is_profiling = false;

template <class T>
bool SetMallctl(const char* name, T value) {
  return ::mallctl != nullptr && ::mallctl(name, nullptr, nullptr, &value, sizeof value) == 0;
}

}  // namespace

Result<std::unique_ptr<Profile>> Profile::Start(Kind kind) {
  if (is_profiling.exchange(true))
    return Status(Code::kUnavailable, "another profile is in progress");
  std::unique_ptr<Profile> profile(new Profile(kind, ::memfd_create("profile", MFD_CLOEXEC)));
  if (profile->file_ < 0) return Status(Code::kUnavailable, std::strerror(errno));
  constexpr std::size_t kLog2OfSampledBytes = 17;
  profile->is_running_ = kind == Kind::kCpu ? ::ProfilerStart(profile->Path().c_str()) != 0
                                            : SetMallctl("prof.reset", kLog2OfSampledBytes) &&
                                                  SetMallctl("prof.active", true);
  if (!profile->is_running_)
    return Status(Code::kUnavailable, "this build does not support this kind of profile");
  return profile;
}

Profile::~Profile() {
  Stop();
  if (file_ >= 0) ::close(file_);
  is_profiling = false;
}

void Profile::Stop() {
  if (!std::exchange(is_running_, false)) return;
  if (kind_ == Kind::kCpu) return ::ProfilerStop();
  SetMallctl("prof.dump", Path().c_str());
  SetMallctl("prof.active", false);
}

Result<std::string> Profile::Finish() {
  Stop();
  return posix::ReadFile(Path(), /*max_bytes=*/std::string::npos);
}

Result<std::string> TakeProfile(Profile::Kind kind, const std::function<bool()>& should_continue,
                                Duration time) {
  constexpr Duration kStep = Milliseconds(100);
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<Profile> profile, Profile::Start(kind));
  for (; time > Duration() && should_continue(); time -= kStep) std::this_thread::sleep_for(kStep);
  return profile->Finish();
}

}  // namespace rutile::server
