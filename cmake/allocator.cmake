# A store constantly allocates small objects on one thread and frees them on another. With jemalloc it needs a
# quarter less CPU time than with the C library's allocator. Sanitizers use their own allocators.
if(NOT RUTILE_SANITIZE)
  find_library(JEMALLOC jemalloc REQUIRED)
endif()

# Links jemalloc into an executable. Do not use it for libraries, whose users choose their own allocator.
function(rutile_allocator target)
  if(NOT RUTILE_SANITIZE)
    target_link_libraries(${target} PRIVATE ${JEMALLOC})
    target_sources(${target} PRIVATE ${PROJECT_SOURCE_DIR}/cmake/allocator.cc)
  endif()
endfunction()
