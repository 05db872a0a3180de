# Keeps the build short. Most compile time goes into parsing the same headers and instantiating the same templates
# for each file, so a target's files are compiled in a few large unity units, on top of a shared precompiled header.
#
#   rutile_compile(<target> [OPTIMIZATION -O<level>] [USES name ...])
#
# USES selects the precompiled header. It always has the standard library. `gtest` adds GoogleTest, `protobuf` adds
# protobuf's runtime, and `proto` adds TiKV's and PD's messages. With OPTIMIZATION, `sim` or `proto node` also adds
# JSON and the headers of a whole node. Other names add nothing.

# Larger units shorten a full build, and lengthen the build after an edit.
set(RUTILE_UNITY_BYTES 170000 CACHE STRING "The amount of source text in a unity unit")

# Divides the sources of `target` into the fewest units that have RUTILE_UNITY_BYTES on average.
function(rutile_size_unity_units target)
  get_target_property(sources ${target} SOURCES)
  list(LENGTH sources files)
  set(bytes 0)
  foreach(source IN LISTS sources)
    if(NOT IS_ABSOLUTE ${source})  # Generated files do not exist yet.
      file(SIZE ${CMAKE_CURRENT_SOURCE_DIR}/${source} size)
      math(EXPR bytes "${bytes} + ${size}")
    endif()
  endforeach()
  set(unit_bytes ${RUTILE_UNITY_BYTES})
  # Each unit of these targets spends many seconds on the headers of a whole node, of JSON or of CLI11.
  if(target MATCHES "^rutile_(${RUTILE_UNOPTIMIZED})(_|$)")
    set(unit_bytes 120000)
  elseif(CMAKE_BUILD_TYPE STREQUAL "Release" AND target MATCHES "^rutile_(cmd|sim|server|api|api_admin|transfer)$")
    math(EXPR unit_bytes "2 * ${unit_bytes}")
  endif()
  math(EXPR units "${bytes} / ${unit_bytes} + 1")
  math(EXPR files_per_unit "(${files} + ${units} - 1) / ${units}")
  set_target_properties(${target} PROPERTIES UNITY_BUILD_BATCH_SIZE ${files_per_unit})
endfunction()

# Sets `variable` to the target that precompiles the headers for `uses`, and defines it on the first call. Each
# optimization level has its own, because compilers require the levels to match.
function(rutile_precompiled_header variable optimization uses)
  set(whole_node "")
  if(optimization AND (sim IN_LIST uses OR (node IN_LIST uses AND proto IN_LIST uses)))
    set(whole_node proto node)
  endif()
  list(FILTER uses INCLUDE REGEX "^(gtest|protobuf|proto)$")
  list(APPEND uses ${whole_node})
  list(REMOVE_DUPLICATES uses)
  string(JOIN _ name rutile_pch${optimization} ${uses})
  set(${variable} ${name} PARENT_SCOPE)
  if(TARGET ${name})
    return()
  endif()
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/empty.cc CONTENT "")
  add_library(${name} OBJECT EXCLUDE_FROM_ALL ${PROJECT_BINARY_DIR}/empty.cc)
  set_target_properties(${name} PROPERTIES UNITY_BUILD OFF)
  set_property(TARGET ${name} PROPERTY CXX_COMPILER_LAUNCHER
               ${PROJECT_SOURCE_DIR}/cmake/precompile ${CMAKE_CXX_COMPILER_LAUNCHER})
  target_link_libraries(${name} PRIVATE rutile_options)
  target_compile_options(${name} PRIVATE ${optimization})
  target_precompile_headers(${name} PRIVATE
    <algorithm> <array> <atomic> <charconv> <chrono> <deque> <functional> <map> <memory> <mutex> <optional> <set>
    <span> <string> <variant> <vector>)
  if(gtest IN_LIST uses)
    target_link_libraries(${name} PRIVATE GTest::gmock)
    target_precompile_headers(${name} PRIVATE <gmock/gmock.h> <gtest/gtest.h>)
  endif()
  if(protobuf IN_LIST uses)
    target_link_libraries(${name} PRIVATE protobuf::libprotobuf)
    target_precompile_headers(${name} PRIVATE
      <google/protobuf/extension_set.h> <google/protobuf/message.h> <google/protobuf/wire_format.h>)
  else()
    # Generated code has no warning flags. The rest has -Wpedantic, which changes a predefined macro.
    target_link_libraries(${name} PRIVATE rutile_warnings)
  endif()
  if(proto IN_LIST uses)
    target_link_libraries(${name} PRIVATE rutile_proto)
    target_precompile_headers(${name} PRIVATE <proto/kvrpcpb.pb.h> <proto/pdpb.pb.h>)
  endif()
  if(whole_node)
    target_link_libraries(${name} PRIVATE fmt::fmt)
    target_precompile_headers(${name} PRIVATE <nlohmann/json.hpp> <node/node.h>)
  endif()
endfunction()

function(rutile_compile target)
  cmake_parse_arguments(ARG "" "OPTIMIZATION" "USES" ${ARGN})
  target_compile_options(${target} PRIVATE ${ARG_OPTIMIZATION})
  rutile_size_unity_units(${target})
  if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
    rutile_precompiled_header(header "${ARG_OPTIMIZATION}" "${ARG_USES}")
    target_precompile_headers(${target} REUSE_FROM ${header})
  endif()
endfunction()
