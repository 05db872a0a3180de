cmake_minimum_required(VERSION 3.25)
project(rutile VERSION 0.1.0 LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

# Make __FILE__ independent of the checkout's path, so that checkouts share ccache entries.
add_compile_options(-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=)

option(RUTILE_EXPENSIVE_CHECKS "Enable RUTILE_DCHECK: checks too slow for production" OFF)
option(RUTILE_WERROR "Treat compiler warnings as errors" OFF)
option(RUTILE_FUZZ "Link the targets of fuzz/ with libFuzzer; needs clang" OFF)
set(RUTILE_UNOPTIMIZED none CACHE STRING "Modules to compile quickly and without optimization, such as 'cmd|server'")
set(RUTILE_SANITIZE "" CACHE STRING "Sanitizers of this tree: 'address,undefined' or 'thread'")

find_program(CCACHE ccache)
if(CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CCACHE})
endif()
find_program(MOLD mold)
if(MOLD)
  add_link_options(-fuse-ld=mold)
  # The first copy of a template instantiation wins. mold accepts libraries before objects, which keeps the
  # unoptimized copies in a test from slowing down the optimized code that it tests.
  string(REGEX REPLACE "<OBJECTS>(.*)<LINK_LIBRARIES>" "<LINK_LIBRARIES> <OBJECTS>\\1"
         CMAKE_CXX_LINK_EXECUTABLE "${CMAKE_CXX_LINK_EXECUTABLE}")
endif()

list(APPEND CMAKE_MODULE_PATH ${PROJECT_SOURCE_DIR}/cmake)
find_package(Threads REQUIRED)
if(NOT PROJECT_IS_TOP_LEVEL)
  include(cmake/fetched.cmake)
  return()
endif()

enable_testing()
find_package(GTest REQUIRED)
find_package(fmt REQUIRED)
# The system's Python starts ten times as fast as the shim of a version manager.
find_program(Python3_EXECUTABLE python3 HINTS /usr/bin)
find_package(Python3 3.11 REQUIRED COMPONENTS Interpreter)

include(cmake/rutile_library.cmake)
include(cmake/allocator.cmake)
include(cmake/commit.cmake)
include(cmake/embed.cmake)
include(cmake/proto.cmake)

# The modules are in dependency order: each may use only earlier ones. A module's own CMakeLists.txt lists its
# dependencies, and tools/tidy.py checks them against its includes.
foreach(module base codec env crypto raft wal engine mvcc txn cop admission store kv feed placement schedule
        transport client external_storage job transfer access node admin rpc config monitoring api status_port
        console recovery server cmd)
  add_subdirectory(src/${module})
endforeach()
add_subdirectory(src/testing)
add_subdirectory(sim)
add_subdirectory(bench)
add_subdirectory(fuzz)
add_subdirectory(tests/cluster)
add_subdirectory(tests/chaos)
add_subdirectory(tests/clients)
add_subdirectory(tests/docs)
add_subdirectory(tests/sim)
add_subdirectory(tests/tidb)
add_subdirectory(tests/tikv)
include(cmake/package.cmake)
include(cmake/program.cmake)

foreach(tool tidy tidy_test clang_tidy_test compile_alone_test limits_test script_arguments_test soak_test
             test_report_test)
  add_test(NAME ${tool} COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tools/${tool}.py
           WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
endforeach()
set_tests_properties(clang_tidy_test compile_alone_test PROPERTIES SKIP_RETURN_CODE 77 LABELS extended)
add_test(NAME install_deps COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/portability/install_deps_test.py)
add_test(NAME fan_out COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tools/fan_out.py ${PROJECT_BINARY_DIR})
add_test(NAME reference
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tools/reference.py $<TARGET_FILE:rutile>)
