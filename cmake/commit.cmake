# Records the Git commit that a binary is built from, and its build type.
#
#   rutile_record_commit(<target>)
#
# This adds a generated source file to <target> that defines `rutile::cmd::kCommit`, which is empty outside a
# Git checkout. When this file runs as a script (cmake -P), it generates that source file. The script runs in
# every build, and touches the file only if the commit has changed.

if(CMAKE_SCRIPT_MODE_FILE)
  if(EXISTS "${SOURCE}/.git")
    execute_process(COMMAND git rev-parse --verify --quiet HEAD WORKING_DIRECTORY "${SOURCE}"
                    OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  endif()
  file(CONFIGURE OUTPUT "${OUTPUT}" @ONLY CONTENT [[
// Made by cmake/commit.cmake.

namespace rutile::cmd {

extern const char* const kCommit;
const char* const kCommit = "@commit@";
extern const char* const kBuildType;
const char* const kBuildType = "@BUILD_TYPE@";

}  // namespace rutile::cmd
]])
  return()
endif()

function(rutile_record_commit target)
  set(output "${CMAKE_CURRENT_BINARY_DIR}/${target}_commit.cc")
  add_custom_target(${target}_commit
    COMMAND "${CMAKE_COMMAND}" "-DOUTPUT=${output}" "-DSOURCE=${PROJECT_SOURCE_DIR}"
            "-DBUILD_TYPE=${CMAKE_BUILD_TYPE}"
            -P "${PROJECT_SOURCE_DIR}/cmake/commit.cmake"
    BYPRODUCTS "${output}"
    VERBATIM)
  add_dependencies(${target} ${target}_commit)
  target_sources(${target} PRIVATE "${output}")
  # A new commit must recompile nothing else.
  set_source_files_properties("${output}" PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
endfunction()
