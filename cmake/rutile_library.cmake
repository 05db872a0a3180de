# What every target is compiled with, and the two ways to declare one:
#
#   rutile_library(<room> [SOURCES a.cc ...] [DEPS room ...] [LIBS target ...])
#   rutile_test(<room> SOURCES a_test.cc ... [DEPS room ...] [LIBS target ...])
#
# A room is a static library (header-only without SOURCES) that sees its own headers, those of its
# DEPS and, privately, those of its LIBS: third-party headers stay in .cc files.

include(GNUInstallDirs)

add_library(rutile_options INTERFACE)
# Programs that use the installed package include <rutile/room/header.h>.
target_include_directories(rutile_options INTERFACE
  "$<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/src;${PROJECT_SOURCE_DIR}>"
  "$<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR};${CMAKE_INSTALL_INCLUDEDIR}/rutile>")
target_compile_features(rutile_options INTERFACE cxx_std_20)
target_compile_definitions(rutile_options INTERFACE
  $<BUILD_INTERFACE:_GLIBCXX_ASSERTIONS>
  $<BUILD_INTERFACE:$<$<BOOL:${RUTILE_EXPENSIVE_CHECKS}>:RUTILE_EXPENSIVE_CHECKS>>)
target_compile_options(rutile_options INTERFACE $<BUILD_INTERFACE:-fno-omit-frame-pointer>)
target_link_libraries(rutile_options INTERFACE Threads::Threads)
if(RUTILE_SANITIZE)
  target_compile_options(rutile_options INTERFACE -fsanitize=${RUTILE_SANITIZE} -fno-sanitize-recover=all)
  target_link_options(rutile_options INTERFACE -fsanitize=${RUTILE_SANITIZE})
endif()
add_library(rutile_warnings INTERFACE)
target_compile_options(rutile_warnings INTERFACE
  -Wall -Wextra -Wpedantic $<$<BOOL:${RUTILE_WERROR}>:-Werror> -Wshadow -Wconversion -Wsign-conversion -Wold-style-cast
  -Wnon-virtual-dtor -Woverloaded-virtual -Wcast-qual -Wimplicit-fallthrough -Wextra-semi
  $<$<CXX_COMPILER_ID:GNU>:-Wduplicated-cond -Wlogical-op -Wsuggest-override>
  $<$<CXX_COMPILER_ID:Clang>:-Wthread-safety>)
# The presets compile the files of a room eight at a time, which takes a third of the time. A name in
# two files' anonymous namespaces must mean the same for that. Where g++ 12 sees much at once it reports
# false positives from libstdc++ itself.
if(CMAKE_UNITY_BUILD)
  target_compile_options(rutile_warnings INTERFACE
    $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage -Wno-maybe-uninitialized>)
endif()
# Most of a sanitized build would go into making quick what takes no time: there only the rooms that
# compute most are optimised. A fuzzer runs for as long as it is given, so all of its tree is. Sets
# `variable` to the options for a room.
function(rutile_optimisation room variable)
  set(${variable} "" PARENT_SCOPE)
  if(RUTILE_SANITIZE AND NOT RUTILE_FUZZ AND NOT room MATCHES "^(base|codec|raft|wal|engine|mvcc)")
    set(${variable} -O0 PARENT_SCOPE)
  endif()
endfunction()

function(rutile_library room)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS;LIBS" ${ARGN})
  list(TRANSFORM ARG_DEPS PREPEND rutile_ OUTPUT_VARIABLE deps)
  if(ARG_SOURCES)
    add_library(rutile_${room} STATIC ${ARG_SOURCES})
    rutile_optimisation(${room} optimisation)
    target_compile_options(rutile_${room} PRIVATE ${optimisation})
    target_link_libraries(rutile_${room} PUBLIC rutile_options ${deps}
                          PRIVATE $<BUILD_INTERFACE:rutile_warnings> ${ARG_LIBS})
    # Every module may use fmt, except those that are installed or fetched: their users must not need it.
    if(NOT room MATCHES "^(base|codec|env|raft|transport|client)(_|$)")
      target_link_libraries(rutile_${room} PUBLIC fmt::fmt)
    endif()
  else()
    add_library(rutile_${room} INTERFACE)
    target_link_libraries(rutile_${room} INTERFACE rutile_options ${deps})
  endif()
endfunction()

# Makes a room a part of the package that others build with (cmake/package.cmake): its library, in
# one of the sets of targets base, raft and client, and headers of it with the components that offer
# them. What is in `base` comes with every component.
#
#   rutile_install(<room> IN <set> [NAME <as others call it>] [RAFT a.h ...] [CLIENT a.h ...])
function(rutile_install room)
  cmake_parse_arguments(ARG "" "IN;NAME" "RAFT;CLIENT" ${ARGN})
  if(NOT ARG_NAME)
    set(ARG_NAME ${room})
  endif()
  if(NOT PROJECT_IS_TOP_LEVEL)
    add_library(rutile::${ARG_NAME} ALIAS rutile_${room})
    return()
  endif()
  set_target_properties(rutile_${room} PROPERTIES EXPORT_NAME ${ARG_NAME})
  install(TARGETS rutile_${room} EXPORT rutile-${ARG_IN}
          ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT ${ARG_IN})
  foreach(component raft client)
    string(TOUPPER ${component} keyword)
    foreach(header IN LISTS ARG_${keyword})
      cmake_path(GET header PARENT_PATH folder)
      install(FILES ${header} DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/rutile/${room}/${folder}
              COMPONENT ${component})
    endforeach()
  endforeach()
endfunction()

# A test program of its own, under a label: `room`, or in the folder of the simulation `world`. The tests
# without one are of the program, from outside. The targets room_tests and world_tests build them.
set(RUTILE_TEST_LABEL room)
add_custom_target(room_tests)
add_custom_target(world_tests)
function(rutile_labelled_test name program)
  add_dependencies(${RUTILE_TEST_LABEL}_tests ${program})
  add_test(NAME ${name} COMMAND ${program} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS ${RUTILE_TEST_LABEL} PROCESSORS 2)
endfunction()

# Tests share a precompiled header: gtest costs more to parse than most of our files. clang uses it only
# for what is optimised as it was.
function(rutile_test room)
  if(NOT PROJECT_IS_TOP_LEVEL)
    return()
  endif()
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS;LIBS" ${ARGN})
  list(TRANSFORM ARG_DEPS PREPEND rutile_ OUTPUT_VARIABLE deps)
  rutile_optimisation(${room} optimisation)
  if(NOT RUTILE_SANITIZE)
    # Optimizing test code costs far more compile time than it saves when the tests run.
    set(optimisation -O0)
  endif()
  set(pch rutile_test_pch${optimisation})
  if(NOT TARGET ${pch})
    file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/test_pch.cc CONTENT "")
    add_library(${pch} OBJECT ${PROJECT_BINARY_DIR}/test_pch.cc)
    target_link_libraries(${pch} PUBLIC rutile_options rutile_warnings GTest::gmock)
    target_precompile_headers(${pch} PRIVATE
      <gtest/gtest.h> <gmock/gmock.h> <functional> <map> <memory> <string> <vector>)
    target_compile_options(${pch} PRIVATE ${optimisation})
  endif()
  add_executable(${room}_test ${ARG_SOURCES})
  target_link_libraries(${room}_test PRIVATE ${deps} ${ARG_LIBS} rutile_options rutile_warnings
                        fmt::fmt GTest::gmock GTest::gtest_main)
  target_compile_options(${room}_test PRIVATE ${optimisation})
  target_precompile_headers(${room}_test REUSE_FROM ${pch})
  rutile_labelled_test(${room} ${room}_test)
endfunction()
