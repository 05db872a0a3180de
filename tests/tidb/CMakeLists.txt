# SQL statements through an unmodified TiDB, if one is installed. scripts/soak runs the longer tests.
add_test(NAME tidb COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --no-build $<TARGET_FILE:rutile> test_statements)
set_tests_properties(tidb PROPERTIES SKIP_RETURN_CODE 77 PROCESSORS 2)
