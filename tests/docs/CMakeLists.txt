# Runs the commands of the pages in docs/start and of one in docs/migrate, and compares their output with the page.
foreach(page tutorial go tidb juicefs configuration)
  add_test(NAME docs_${page} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run $<TARGET_FILE:rutile> ${page})
  set_tests_properties(docs_${page} PROPERTIES SKIP_RETURN_CODE 77)
endforeach()
set_tests_properties(docs_tidb docs_juicefs PROPERTIES LABELS extended)

add_test(NAME docs_transcript COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/transcript_test.py)
