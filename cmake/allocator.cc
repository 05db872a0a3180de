// Read by jemalloc when the program starts: a name that it looks for.
//
// Without threads of its own it gives memory back only when somebody allocates, and an idle node
// keeps what its last load took. Profiling rests until somebody asks for a profile of the heap.
extern "C" {
extern const char* const malloc_conf;
const char* const malloc_conf = "background_thread:true,prof:true,prof_active:false";
}
