# The program, installed and packed.
#
#   cmake --install <tree> --component program --prefix <folder>     <folder>/bin/rutile
#   scripts/package                                                  a .deb and a tar archive

# The archive brings libraries along, and theirs: a RUNPATH would not be for these.
set_target_properties(rutile PROPERTIES INSTALL_RPATH "$ORIGIN/../lib/rutile")
target_link_options(rutile PRIVATE -Wl,--disable-new-dtags)
install(TARGETS rutile RUNTIME COMPONENT program)
install(FILES ${PROJECT_SOURCE_DIR}/LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT program)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs/operations DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT program)
# Of Debian's package only: its places are not below a prefix.
install(FILES ${PROJECT_SOURCE_DIR}/packaging/rutile.service DESTINATION /lib/systemd/system
        COMPONENT service EXCLUDE_FROM_ALL)
install(FILES ${PROJECT_SOURCE_DIR}/packaging/rutile.toml DESTINATION /etc/rutile
        COMPONENT service EXCLUDE_FROM_ALL)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME rutile)
set(CPACK_PACKAGE_CONTACT "The Rutile developers <rutile@localhost>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "distributed, transactional, ordered key-value store")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_COMPONENTS_ALL program service)
set(CPACK_COMPONENTS_GROUPING ALL_COMPONENTS_IN_ONE)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, tzdata")
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(packaging ${PROJECT_SOURCE_DIR}/packaging)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    ${packaging}/postinst ${packaging}/prerm ${packaging}/postrm ${packaging}/conffiles)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)

# Of the optimised program, which people install. Alone, since it configures the tree again.
if(CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo")
  add_test(NAME package_program COMMAND ${PROJECT_SOURCE_DIR}/tests/package/run_program)
  set_tests_properties(package_program PROPERTIES SKIP_RETURN_CODE 77 RUN_SERIAL TRUE)
endif()
