# SQL statements through an unmodified TiDB, if TIDB_SERVER names one. scripts/soak runs the longer tests.
add_test(NAME tidb COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run $<TARGET_FILE:rutile> test_statements)
set_tests_properties(tidb PROPERTIES SKIP_RETURN_CODE 77 PROCESSORS 2 LABELS extended)
