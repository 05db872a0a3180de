# Runs the commands of the pages in docs/start, and compares their output with the page.
foreach(page tutorial go tidb juicefs)
  add_test(NAME docs_${page} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run $<TARGET_FILE:rutile> ${page})
  set_tests_properties(docs_${page} PROPERTIES SKIP_RETURN_CODE 77)
endforeach()
set_tests_properties(docs_tidb docs_juicefs PROPERTIES LABELS extended)

# rutile_page_test(PAGE [TIER]) does the same for a procedure, such as operate/nodes.
function(rutile_page_test page)
  string(MAKE_C_IDENTIFIER docs_${page} name)
  add_test(NAME ${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run $<TARGET_FILE:rutile> ${page})
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 LABELS "${ARGN}")
endfunction()
rutile_page_test(migrate/configuration)
rutile_page_test(operate/secure extended)
foreach(page access certificates clocks configuration disaster-recovery encryption log-tools nodes overload
             placement regions running status upgrade)
  rutile_page_test(operate/${page} soak)
endforeach()
rutile_page_test(operate/rollback extended)
foreach(page operate/backup operate/backup-commands operate/backup-encryption operate/buckets
             operate/failover operate/fences operate/jobs operate/log-backup operate/raw-history
             operate/recover-keys operate/restore operate/standby
             migrate/copy migrate/follow migrate/keys)
  rutile_page_test(${page} soak)
endforeach()

add_test(NAME docs_transcript COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/transcript_test.py)
