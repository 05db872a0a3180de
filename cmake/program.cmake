# Installs and packages the `rutile` binary and its simulator.
#
#   cmake --install <tree> --component program --prefix <directory>  <directory>/bin/rutile
#   scripts/package                                                  all files of a release

# The tar archive bundles libraries and their dependencies. Use RPATH, because RUNPATH does not apply to
# indirect dependencies. The build uses the same path: CMake would otherwise reserve its space with empty entries,
# which make the binary load libraries from the current directory.
set_target_properties(rutile rutile-sim PROPERTIES BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH_USE_LINK_PATH ON)
set_property(TARGET rutile PROPERTY INSTALL_RPATH "$ORIGIN/../lib/rutile" ${CMAKE_BUILD_RPATH})
set_property(TARGET rutile-sim PROPERTY INSTALL_RPATH "$ORIGIN" ${CMAKE_BUILD_RPATH})
set_property(TARGET rutile rutile-sim APPEND PROPERTY LINK_OPTIONS -Wl,--disable-new-dtags)
install(TARGETS rutile RUNTIME COMPONENT program)
# It is optional because the demo does not build it. scripts/package does.
install(TARGETS rutile-sim RUNTIME DESTINATION lib/rutile COMPONENT program OPTIONAL)
set(packaging ${PROJECT_SOURCE_DIR}/packaging)
install(DIRECTORY ${packaging}/monitoring DESTINATION ${CMAKE_INSTALL_DATADIR}/rutile COMPONENT program)
install(PROGRAMS ${packaging}/scheduled-backup DESTINATION ${CMAKE_INSTALL_DATADIR}/rutile COMPONENT program)
install(FILES ${packaging}/copyright DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT program)
# scripts/package generates the man pages and the completion scripts.
install(DIRECTORY ${PROJECT_BINARY_DIR}/generated-share/ DESTINATION ${CMAKE_INSTALL_DATADIR} OPTIONAL COMPONENT program)

# The manual and what it links to keep the layout of the repository, so that the links work.
install(DIRECTORY docs examples DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT program)
foreach(file LICENSE README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md
        bench/README.md proto/rutile/feed.proto tests/clients/README.md tests/tidb/README.md
        tests/tikv/README.md)
  cmake_path(GET file PARENT_PATH directory)
  install(FILES ${file} DESTINATION ${CMAKE_INSTALL_DOCDIR}/${directory} COMPONENT program)
endforeach()

# Only the Debian package has these. scripts/package generates the notices and the changelog.
install(FILES ${packaging}/rutile.service ${packaging}/rutile-backup.service ${packaging}/rutile-backup.timer
              ${packaging}/rutile-log-backup.service
        DESTINATION /lib/systemd/system COMPONENT service EXCLUDE_FROM_ALL)
install(FILES ${packaging}/rutile.toml DESTINATION /etc/rutile COMPONENT service EXCLUDE_FROM_ALL)
install(FILES ${packaging}/backup.env DESTINATION /etc/rutile PERMISSIONS OWNER_READ OWNER_WRITE
        COMPONENT service EXCLUDE_FROM_ALL)  # It may hold credentials.
install(DIRECTORY ${PROJECT_BINARY_DIR}/debian-doc/ DESTINATION ${CMAKE_INSTALL_DOCDIR} OPTIONAL
        COMPONENT service EXCLUDE_FROM_ALL)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME rutile)
set(CPACK_PACKAGE_CONTACT "The Rutile developers <rutile@example.org>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "distributed, transactional, ordered key-value store")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "Rutile replaces TiKV and PD with one binary and speaks their protocols, so
TiDB, JuiceFS and other TiKV clients run on it unmodified.")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_COMPONENTS_ALL program service)
set(CPACK_COMPONENTS_GROUPING ALL_COMPONENTS_IN_ONE)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, tzdata")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    ${packaging}/postinst ${packaging}/prerm ${packaging}/postrm ${packaging}/conffiles)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)

# Tests the packages of the release preset. It runs alone, because it reconfigures the build tree.
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  add_test(NAME package_program COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run_program)
  set_tests_properties(package_program PROPERTIES SKIP_RETURN_CODE 77 LABELS extended RUN_SERIAL TRUE)
endif()
