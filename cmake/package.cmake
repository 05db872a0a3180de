# The installable CMake package. find_package(rutile COMPONENTS raft) provides the Raft core as rutile::raft,
# and find_package(rutile COMPONENTS client) provides the client as rutile::client.
#
#   cmake --install <tree> --component raft|client --prefix <directory>
#
# Each module declares its libraries and headers for these components with rutile_install.

include(CMakePackageConfigHelpers)

set(package_directory ${CMAKE_INSTALL_LIBDIR}/cmake/rutile)
set_target_properties(rutile_options PROPERTIES EXPORT_NAME options)
install(TARGETS rutile_options EXPORT rutile-base)
configure_package_config_file(cmake/rutile-config.cmake.in ${PROJECT_BINARY_DIR}/rutile-config.cmake
                              INSTALL_DESTINATION ${package_directory})
# Later releases with the same major version are source-compatible.
write_basic_package_version_file(${PROJECT_BINARY_DIR}/rutile-config-version.cmake
                                 COMPATIBILITY SameMajorVersion)
install(FILES ${PROJECT_BINARY_DIR}/rutile-config.cmake ${PROJECT_BINARY_DIR}/rutile-config-version.cmake
        DESTINATION ${package_directory} COMPONENT base)
foreach(component base raft client)
  install(EXPORT rutile-${component} NAMESPACE rutile:: FILE rutile-${component}-targets.cmake
          DESTINATION ${package_directory} COMPONENT ${component})
endforeach()
# CMake exports a target only once and installs one component at a time. The shared targets are therefore in a
# third component, `base`, which the other two install.
foreach(component raft client)
  install(CODE "execute_process(
                  COMMAND \"${CMAKE_COMMAND}\" --install \"${PROJECT_BINARY_DIR}\" --component base
                          --prefix \"\${CMAKE_INSTALL_PREFIX}\"
                  OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)"
          COMPONENT ${component})
endforeach()
# The client's targets refer to libnghttp2, which has no package file of its own.
install(FILES ${PROJECT_SOURCE_DIR}/cmake/FindNghttp2.cmake
        DESTINATION ${package_directory} COMPONENT client)

# The libraries of a sanitized build cannot be linked without sanitizer flags, which the package omits.
if(NOT RUTILE_SANITIZE)
  add_test(NAME package COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run ${PROJECT_BINARY_DIR})
  add_test(NAME package_client COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run_client ${PROJECT_BINARY_DIR})
  set_tests_properties(package package_client PROPERTIES LABELS extended PROCESSORS 2)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release")  # Only in one preset: it builds a separate tree.
  add_test(NAME package_fetched COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run_fetched)
  set_tests_properties(package_fetched PROPERTIES LABELS soak RUN_SERIAL TRUE)  # It compiles on all CPUs.
endif()

# The package tests compile these against the installed headers. The target gives clang-tidy their flags.
add_library(rutile_old_names OBJECT EXCLUDE_FROM_ALL tests/package/old_names_client.cc tests/package/old_names_raft.cc)
target_link_libraries(rutile_old_names PRIVATE rutile_options)
# Likewise for this example. It includes <rutile/...>, which a link to src/ provides.
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/example_include)
file(CREATE_LINK ${PROJECT_SOURCE_DIR}/src ${PROJECT_BINARY_DIR}/example_include/rutile SYMBOLIC)
add_library(rutile_mirror_example OBJECT EXCLUDE_FROM_ALL examples/client/mirror.cc)
target_include_directories(rutile_mirror_example PRIVATE ${PROJECT_BINARY_DIR}/example_include)
target_link_libraries(rutile_mirror_example PRIVATE rutile_options)
