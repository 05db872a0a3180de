#pragma once

// What the LD_PRELOAD libraries in this directory have in common.

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <ctime>

namespace rutile::bench {

// Maps the file that the environment variable names, which another process may use at any time.
// Returns null if there is none.
template <class Layout>
Layout* MapSharedFile(const char* variable) {
  const char* path = std::getenv(variable);  // NOLINT(concurrency-mt-unsafe): nothing sets it.
  const int file = path == nullptr ? -1 : open(path, O_RDWR | O_CLOEXEC);
  if (file < 0) return nullptr;
  void* const mapped = mmap(nullptr, sizeof(Layout), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
  return mapped == MAP_FAILED ? nullptr : static_cast<Layout*>(mapped);
}

// Returns the function that the library's own function of this name hides.
template <class Function>
Function* Hidden(Function* /*own*/, const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

inline std::int64_t NowNanos() {
  timespec now = {};
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1'000'000'000 + now.tv_nsec;
}

inline void SleepNanos(std::int64_t nanos) {
  if (nanos <= 0) return;
  const timespec span{.tv_sec = nanos / 1'000'000'000, .tv_nsec = nanos % 1'000'000'000};
  nanosleep(&span, nullptr);
}

}  // namespace rutile::bench
