# Defines the common compile options, and the two functions that declare targets:
#
#   rutile_library(<module> [SOURCES a.cc ...] [DEPS module ...] [LIBS target ...])
#   rutile_test(<module> SOURCES a_test.cc ... [DEPS module ...] [LIBS target ...])
#
# A module is a static library, or header-only if it has no SOURCES. It sees its own headers and those of its
# DEPS. LIBS are private dependencies, so third-party headers stay in .cc files.

include(GNUInstallDirs)
include(${CMAKE_CURRENT_LIST_DIR}/compile_time.cmake)

add_library(rutile_options INTERFACE)
# Programs that use the installed package include <rutile/module/header.h>.
target_include_directories(rutile_options INTERFACE
  "$<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/src;${PROJECT_SOURCE_DIR}>"
  "$<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR};${CMAKE_INSTALL_INCLUDEDIR}/rutile>")
target_compile_features(rutile_options INTERFACE cxx_std_20)
target_compile_definitions(rutile_options INTERFACE
  $<BUILD_INTERFACE:_GLIBCXX_ASSERTIONS>
  $<BUILD_INTERFACE:$<$<BOOL:${RUTILE_EXPENSIVE_CHECKS}>:RUTILE_EXPENSIVE_CHECKS>>)
target_compile_options(rutile_options INTERFACE $<BUILD_INTERFACE:-fno-omit-frame-pointer>)
# Fused multiply-adds would make the coprocessor round reals differently from TiDB.
target_compile_options(rutile_options INTERFACE $<BUILD_INTERFACE:-ffp-contract=off>)
# By default, g++ spends up to a tenth of its time on garbage collection.
target_compile_options(rutile_options INTERFACE
  $<BUILD_INTERFACE:$<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=700000>>)
target_link_libraries(rutile_options INTERFACE Threads::Threads)
if(RUTILE_SANITIZE)
  target_compile_options(rutile_options INTERFACE -fsanitize=${RUTILE_SANITIZE} -fno-sanitize-recover=all)
  target_link_options(rutile_options INTERFACE -fsanitize=${RUTILE_SANITIZE})
endif()
if(RUTILE_SANITIZE STREQUAL "thread")
  # The usual macro, __SANITIZE_THREAD__, would give protobuf's maps another layout than its library expects.
  target_compile_definitions(rutile_options INTERFACE RUTILE_THREAD_SANITIZER)
endif()
add_library(rutile_warnings INTERFACE)
target_compile_options(rutile_warnings INTERFACE
  -Wall -Wextra -Wpedantic $<$<BOOL:${RUTILE_WERROR}>:-Werror> -Wshadow -Wconversion -Wsign-conversion -Wold-style-cast
  -Wnon-virtual-dtor -Woverloaded-virtual -Wcast-qual -Wimplicit-fallthrough -Wextra-semi
  $<$<CXX_COMPILER_ID:GNU>:-Wduplicated-cond -Wlogical-op -Wsuggest-override>
  $<$<CXX_COMPILER_ID:Clang>:-Wthread-safety>)
# In the large translation units of a unity build, g++ reports false positives in libstdc++.
if(CMAKE_UNITY_BUILD)
  target_compile_options(rutile_warnings INTERFACE
    $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage -Wno-maybe-uninitialized>)
endif()
# g++ 12 has false positives of these kinds in std::string. libstdc++ silences most of them with pragmas, which a
# precompiled header loses.
if(NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
  target_compile_options(rutile_warnings INTERFACE
    $<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds -Wno-restrict -Wno-stringop-overflow -Wno-stringop-overread>)
endif()
# Sets `variable` to the optimization flags of a module. A sanitized build optimizes only the CPU-intensive
# modules, because optimizing the rest would dominate the build time. A fuzzing build optimizes everything,
# because a fuzzer runs for a fixed time. The release build optimizes less in the modules that are off the data path.
function(rutile_optimization module variable)
  set(${variable} "" PARENT_SCOPE)
  if(RUTILE_SANITIZE AND NOT RUTILE_FUZZ AND NOT module MATCHES "^(base|codec|raft|wal|engine|mvcc|schedule)")
    set(${variable} -O0 PARENT_SCOPE)
  elseif(module MATCHES "^(${RUTILE_UNOPTIMIZED})(_|$)")
    set(${variable} -O0 PARENT_SCOPE)
  elseif(CMAKE_BUILD_TYPE STREQUAL "Release" AND
         module MATCHES "^(api_admin|cmd|config|console|external_storage|status_port|node)$|\
^(raft_testing|recovery|schedule|server|sim(_.*)?|transfer_formats)$")
    set(${variable} -O1 PARENT_SCOPE)
  endif()
endfunction()

function(rutile_library module)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS;LIBS" ${ARGN})
  list(TRANSFORM ARG_DEPS PREPEND rutile_ OUTPUT_VARIABLE deps)
  if(ARG_SOURCES)
    add_library(rutile_${module} STATIC ${ARG_SOURCES})
    rutile_optimization(${module} optimization)
    rutile_compile(rutile_${module} OPTIMIZATION ${optimization} USES ${ARG_DEPS})
    target_link_libraries(rutile_${module} PUBLIC rutile_options ${deps}
                          PRIVATE $<BUILD_INTERFACE:rutile_warnings> ${ARG_LIBS})
    # Every module may use fmt, except those that are installed or fetched: their users must not need it.
    if(NOT module MATCHES "^(base|codec|env|raft|transport|client)(_|$)")
      target_link_libraries(rutile_${module} PUBLIC fmt::fmt)
    endif()
  else()
    add_library(rutile_${module} INTERFACE)
    target_link_libraries(rutile_${module} INTERFACE rutile_options ${deps})
  endif()
endfunction()

# Adds a module to the installable package (cmake/package.cmake). Its library joins one of the export sets
# base, raft and client. Each listed header is installed with the component that it is listed under. The
# `base` set comes with every component.
#
#   rutile_install(<module> IN <set> [NAME <exported name>] [RAFT a.h ...] [CLIENT a.h ...])
function(rutile_install module)
  cmake_parse_arguments(ARG "" "IN;NAME" "RAFT;CLIENT" ${ARGN})
  if(NOT ARG_NAME)
    set(ARG_NAME ${module})
  endif()
  if(NOT PROJECT_IS_TOP_LEVEL)
    add_library(rutile::${ARG_NAME} ALIAS rutile_${module})
    return()
  endif()
  set_target_properties(rutile_${module} PROPERTIES EXPORT_NAME ${ARG_NAME})
  install(TARGETS rutile_${module} EXPORT rutile-${ARG_IN}
          ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT ${ARG_IN})
  foreach(component raft client)
    string(TOUPPER ${component} keyword)
    foreach(header IN LISTS ARG_${keyword})
      cmake_path(GET header PARENT_PATH directory)
      install(FILES ${header} DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/rutile/${module}/${directory}
              COMPONENT ${component})
    endforeach()
  endforeach()
endfunction()

# Registers a test binary under the label in RUTILE_TEST_LABEL: `module` for unit tests, or `world` for tests
# that need the simulator. The targets module_tests and world_tests build them. Tests without a label are
# black-box tests of the `rutile` binary.
#
# The target room_tests and the label `room` are former names of module_tests and `module`, kept for
# compatibility.
set(RUTILE_TEST_LABEL module)
add_custom_target(module_tests)
add_custom_target(room_tests)
add_dependencies(room_tests module_tests)
add_custom_target(world_tests)
function(rutile_labelled_test name program)
  add_dependencies(${RUTILE_TEST_LABEL}_tests ${program})
  add_test(NAME ${name} COMMAND ${program} ${ARGN})
  set(labels ${RUTILE_TEST_LABEL})
  if(RUTILE_TEST_LABEL STREQUAL "module")
    list(APPEND labels room)
  endif()
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" PROCESSORS 2)
endfunction()

# Declares the unit tests of a module.
function(rutile_test module)
  if(NOT PROJECT_IS_TOP_LEVEL)
    return()
  endif()
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS;LIBS" ${ARGN})
  list(TRANSFORM ARG_DEPS PREPEND rutile_ OUTPUT_VARIABLE deps)
  add_executable(${module}_test ${ARG_SOURCES})
  target_link_libraries(${module}_test PRIVATE ${deps} ${ARG_LIBS} rutile_env_sim rutile_options rutile_warnings
                        fmt::fmt GTest::gmock GTest::gtest_main)
  # Optimizing test code costs far more compile time than it saves when the tests run.
  rutile_compile(${module}_test OPTIMIZATION -O0 USES gtest ${ARG_DEPS})
  rutile_labelled_test(${module} ${module}_test)
endfunction()
