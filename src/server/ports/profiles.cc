#include "server/ports/profiles.h"

#include <gperftools/profiler.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <thread>
#include <utility>

#include "env/posix/read_file.h"

// Of jemalloc; null in a program without it.
extern "C" int mallctl(const char* name, void* old_value, std::size_t* old_size, void* new_value,
                       std::size_t new_size) __attribute__((weak));

namespace rutile::server {
namespace {

// NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): as the profilers are.
std::atomic<bool> is_profiling = false;

template <class T>
bool TellAllocator(const char* name, T value) {
  return ::mallctl != nullptr && ::mallctl(name, nullptr, nullptr, &value, sizeof value) == 0;
}

}  // namespace

Result<std::unique_ptr<Profile>> Profile::Start(Of what) {
  if (is_profiling.exchange(true)) return Status(Code::kUnavailable, "a profile is being taken");
  std::unique_ptr<Profile> profile(new Profile(what, ::memfd_create("profile", MFD_CLOEXEC)));
  if (profile->file_ < 0) return Status(Code::kUnavailable, std::strerror(errno));
  constexpr std::size_t kLog2OfSampledBytes = 17;
  profile->is_running_ =
      what == Of::kProcessor
          ? ::ProfilerStart(profile->Path().c_str()) != 0
          : TellAllocator("prof.reset", kLog2OfSampledBytes) && TellAllocator("prof.active", true);
  if (!profile->is_running_) return Status(Code::kUnavailable, "this build takes no such profile");
  return profile;
}

Profile::~Profile() {
  Stop();
  if (file_ >= 0) ::close(file_);
  is_profiling = false;
}

void Profile::Stop() {
  if (!std::exchange(is_running_, false)) return;
  if (what_ == Of::kProcessor) return ::ProfilerStop();
  TellAllocator("prof.dump", Path().c_str());
  TellAllocator("prof.active", false);
}

Result<std::string> Profile::Finish() {
  Stop();
  return posix::ReadFile(Path());
}

Result<std::string> TakeProfile(Profile::Of what, const std::function<bool()>& goes_on,
                                Duration time) {
  constexpr Duration kStep = Milliseconds(100);
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<Profile> profile, Profile::Start(what));
  for (; time > Duration() && goes_on(); time -= kStep) std::this_thread::sleep_for(kStep);
  return profile->Finish();
}

}  // namespace rutile::server
