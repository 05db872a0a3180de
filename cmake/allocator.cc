// jemalloc reads its options from this symbol at startup.
//
// Without background threads, jemalloc only returns memory to the system during allocations, so an
// idle node would keep the memory of its last load. Profiling stays inactive until a heap profile
// is requested. By default, buffers of 8 MiB or more are returned as soon as they are freed, and a
// restore would pay for the page faults of each new one.
extern "C" {
extern const char* const malloc_conf;
const char* const malloc_conf =
    "background_thread:true,prof:true,prof_active:false,oversize_threshold:67108864";
}
