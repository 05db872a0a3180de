# What a project gets that fetches this one (FetchContent, add_subdirectory): the targets of the installed
# package, built with its own sources, and none of our tests and programs.
set(RUTILE_COMPONENTS raft client CACHE STRING "What the project that fetches Rutile needs of it")

set_property(DIRECTORY PROPERTY EXCLUDE_FROM_ALL TRUE)  # Only what the project links is built.
set(CMAKE_UNITY_BUILD ON)
set(rooms base)
if("raft" IN_LIST RUTILE_COMPONENTS)
  list(APPEND rooms raft)
endif()
if("client" IN_LIST RUTILE_COMPONENTS)
  list(APPEND rooms codec env transport client)
endif()

include(cmake/rutile_library.cmake)
# Another compiler warns of other things, and must not stop somebody else's build for them.
set_target_properties(rutile_warnings PROPERTIES INTERFACE_COMPILE_OPTIONS "")
if("client" IN_LIST RUTILE_COMPONENTS)
  include(cmake/proto.cmake)
endif()
foreach(room IN LISTS rooms)
  add_subdirectory(src/${room})
endforeach()

# Installed headers are <rutile/room/header.h>.
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/include)
file(CREATE_LINK ${PROJECT_SOURCE_DIR}/src ${PROJECT_BINARY_DIR}/include/rutile SYMBOLIC)
target_include_directories(rutile_options INTERFACE ${PROJECT_BINARY_DIR}/include)
