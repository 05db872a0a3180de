# The build for a project that includes Rutile with FetchContent or add_subdirectory. It defines the same
# targets as the installed package, built from source, and no tests or binaries.
set(RUTILE_COMPONENTS raft client CACHE STRING "The components of Rutile that the including project needs")

set_property(DIRECTORY PROPERTY EXCLUDE_FROM_ALL TRUE)  # Only what the project links is built.
set(CMAKE_UNITY_BUILD ON)
set(modules base)
if("raft" IN_LIST RUTILE_COMPONENTS)
  list(APPEND modules raft)
endif()
if("client" IN_LIST RUTILE_COMPONENTS)
  list(APPEND modules codec env transport client)
endif()

include(cmake/rutile_library.cmake)
# Other compilers have other warnings, which must not break the including project's build.
set_target_properties(rutile_warnings PROPERTIES INTERFACE_COMPILE_OPTIONS "")
if("client" IN_LIST RUTILE_COMPONENTS)
  include(cmake/proto.cmake)
endif()
foreach(module IN LISTS modules)
  add_subdirectory(src/${module})
endforeach()

# Installed headers are <rutile/module/header.h>.
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/include)
file(CREATE_LINK ${PROJECT_SOURCE_DIR}/src ${PROJECT_BINARY_DIR}/include/rutile SYMBOLIC)
target_include_directories(rutile_options INTERFACE ${PROJECT_BINARY_DIR}/include)
