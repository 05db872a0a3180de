# Builds rutile_proto, the generated messages of proto/. No service stubs are generated. src/rpc binds methods
# by name, so using a message requires no RPC library.
#
# Include "proto/<name>.pb.h". These are system headers, so Rutile's warning flags do not apply to them.

# From version 22 on, protobuf depends on Abseil, which only its own package file knows. Debian ships no such file.
find_package(Protobuf CONFIG QUIET)
if(Protobuf_FOUND)
  set(RUTILE_PROTOBUF_MODE CONFIG)
else()
  find_package(Protobuf 3.21 REQUIRED)
endif()

file(GLOB RUTILE_PROTOS CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR}
     ${PROJECT_SOURCE_DIR}/proto/*.proto ${PROJECT_SOURCE_DIR}/proto/rutile/*.proto)
set(RUTILE_GENERATED ${PROJECT_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${RUTILE_GENERATED})

set(generated_sources)
foreach(proto IN LISTS RUTILE_PROTOS)
  string(REGEX REPLACE "\\.proto$" "" stem ${proto})
  set(outputs ${RUTILE_GENERATED}/${stem}.pb.cc ${RUTILE_GENERATED}/${stem}.pb.h)
  add_custom_command(
    OUTPUT ${outputs}
    COMMAND protobuf::protoc -I ${PROJECT_SOURCE_DIR} --cpp_out=${RUTILE_GENERATED} ${proto}
    # Regenerate each file when any .proto changes. They import each other, and there are few.
    DEPENDS ${RUTILE_PROTOS}
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    VERBATIM)
  # Messages that are off the data path are optimized less. They come last, so that the linker prefers the others'
  # copies of shared templates.
  if(stem MATCHES "/(cdcpb|coprocessor|exec_details|feed|kvrpcpb|metapb|pdpb|tikvpb|tipb)$")
    list(PREPEND generated_sources ${outputs})
  else()
    list(APPEND generated_sources ${outputs})
    set_source_files_properties(${outputs} PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-Og>)
  endif()
endforeach()

add_library(rutile_proto STATIC ${generated_sources})
set_target_properties(rutile_proto PROPERTIES UNITY_BUILD OFF)  # Their internal names collide.
add_custom_target(rutile_proto_sources DEPENDS ${generated_sources})  # For tools that only parse the code.
if(RUTILE_SANITIZE)
  # The protobuf library is not instrumented either, and instrumenting the largest generated file takes
  # minutes of CPU time.
  set_source_files_properties(${generated_sources} PROPERTIES COMPILE_OPTIONS -fno-sanitize=all)
else()
  rutile_compile(rutile_proto USES protobuf)
endif()
target_include_directories(rutile_proto SYSTEM PUBLIC $<BUILD_INTERFACE:${RUTILE_GENERATED}>)
target_link_libraries(rutile_proto PUBLIC rutile_options protobuf::libprotobuf)
rutile_install(proto IN client)
if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()

option(RUTILE_GRPC_TESTS "Build the tests that need a gRPC library for this version of protobuf" ON)
if(RUTILE_GRPC_TESTS)
  find_package(gRPC CONFIG REQUIRED)
endif()
if(TARGET re2::re2)
  # re2 adds -pthread, which is incompatible with the tests' precompiled header.
  set_target_properties(re2::re2 PROPERTIES INTERFACE_COMPILE_OPTIONS "")
endif()

add_test(NAME proto_wire
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/proto/check_wire.py
                 --protoc $<TARGET_FILE:protobuf::protoc>
         WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
add_test(NAME proto_fields
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/proto/check_fields.py)
add_test(NAME proto_fields_checker
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/proto/test_check_fields.py)
