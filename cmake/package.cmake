# What others build with, in components: find_package(rutile COMPONENTS raft) gives the Raft core as
# rutile::raft, find_package(rutile COMPONENTS client) the client as rutile::client.
#
#   cmake --install <tree> --component raft|client --prefix <folder>
#
# Which rooms and headers belong to them is said where the rooms are declared, by rutile_install.

include(CMakePackageConfigHelpers)

set(package_folder ${CMAKE_INSTALL_LIBDIR}/cmake/rutile)
set_target_properties(rutile_options PROPERTIES EXPORT_NAME options)
install(TARGETS rutile_options EXPORT rutile-base)
configure_package_config_file(cmake/rutile-config.cmake.in ${PROJECT_BINARY_DIR}/rutile-config.cmake
                              INSTALL_DESTINATION ${package_folder})
# What was written for one version works with every later one of the same major version.
write_basic_package_version_file(${PROJECT_BINARY_DIR}/rutile-config-version.cmake
                                 COMPATIBILITY SameMajorVersion)
install(FILES ${PROJECT_BINARY_DIR}/rutile-config.cmake ${PROJECT_BINARY_DIR}/rutile-config-version.cmake
        DESTINATION ${package_folder} COMPONENT base)
foreach(component base raft client)
  install(EXPORT rutile-${component} NAMESPACE rutile:: FILE rutile-${component}-targets.cmake
          DESTINATION ${package_folder} COMPONENT ${component})
endforeach()
# CMake exports a target once and installs one component at a time, so what the two share is a third,
# which each of them brings along.
foreach(component raft client)
  install(CODE "execute_process(
                  COMMAND \"${CMAKE_COMMAND}\" --install \"${PROJECT_BINARY_DIR}\" --component base
                          --prefix \"\${CMAKE_INSTALL_PREFIX}\"
                  OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)"
          COMPONENT ${component})
endforeach()
# The client's targets name libnghttp2, which has no package file of its own.
install(FILES ${PROJECT_SOURCE_DIR}/cmake/FindNghttp2.cmake
        DESTINATION ${package_folder} COMPONENT client)

# The archives of a sanitized tree cannot be linked without its flags, which the package leaves out.
if(NOT RUTILE_SANITIZE)
  add_test(NAME package COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run ${PROJECT_BINARY_DIR})
  add_test(NAME package_client COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run_client ${PROJECT_BINARY_DIR})
endif()
if(CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo")  # Once: it builds a tree of its own.
  add_test(NAME package_fetched COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run_fetched)
  set_tests_properties(package_fetched PROPERTIES RUN_SERIAL TRUE)  # It compiles on all CPUs.
endif()
