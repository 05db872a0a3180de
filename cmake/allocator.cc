#include <sys/resource.h>

#include <initializer_list>

// jemalloc reads its options from this symbol at startup.
//
// Without background threads, jemalloc only returns memory to the system during allocations, so an
// idle node would keep the memory of its last load. Profiling stays inactive until a heap profile
// is requested. By default, buffers of 8 MiB or more are returned as soon as they are freed, and a
// restore would pay for the page faults of each new one.
#define RUTILE_MALLOC_CONF \
  "background_thread:true,prof:true,prof_active:false,oversize_threshold:67108864"
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf = RUTILE_MALLOC_CONF;
}

namespace {

// Resource limits count mapped memory. By default each arena keeps all that it has ever mapped,
// which adds up to twice the resident memory.
void UnmapFreedMemoryIfLimited() {
  for (const auto resource : {RLIMIT_DATA, RLIMIT_AS}) {
    rlimit limit{};
    if (::getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY) {
      malloc_conf = RUTILE_MALLOC_CONF ",retain:false,narenas:1";
    }
  }
}

// The loader calls this before any library allocates.
[[gnu::used, gnu::section(".preinit_array")]] void (*preinit_hook)() = UnmapFreedMemoryIfLimited;

}  // namespace
