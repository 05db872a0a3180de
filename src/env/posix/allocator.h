#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>

#include "env/env.h"

// jemalloc's control function. It is null in a binary without jemalloc.
extern "C" int mallctl(const char* name, void* old_value, std::size_t* old_size, void* new_value,
                       std::size_t new_size) __attribute__((weak));

namespace rutile::posix {

// Returns the resident memory of this process, or zero if it cannot be read.
std::uint64_t ResidentBytes();

// From now on, makes the allocator return its free memory to the system whenever the process uses
// more than three quarters of `limit_bytes`. It otherwise keeps that memory for ten seconds, and no
// quota accounts for it. The work runs on `executor`, and may take tens of milliseconds.
void TrimAllocatorNear(std::uint64_t limit_bytes, Executor& executor);

}  // namespace rutile::posix

namespace rutile::posix {

// Makes the arenas that jemalloc creates from now on keep their freed memory. It otherwise returns
// a buffer of 8 MiB to the kernel at once, and the page faults double the CPU time of a restore.
inline void KeepFreedMemory() {
  ssize_t never = -1;
  if (::mallctl == nullptr) return;
  ::mallctl("arenas.dirty_decay_ms", nullptr, nullptr, &never, sizeof never);
}

}  // namespace rutile::posix
