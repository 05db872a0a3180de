# The short forms of the main client suites. They share build/clients, so they run one at a time.
function(rutile_client_test name)
  add_test(NAME ${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --binary $<TARGET_FILE:rutile> --short ${ARGN})
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 RESOURCE_LOCK clients PROCESSORS 2)
endfunction()

foreach(suite wire raw txn feed etcd kill)
  rutile_client_test(clients_${suite} ${suite})
  rutile_client_test(features_clients_${suite} --features all ${suite})
endforeach()
# This suite checks how soon writes resume after a failover, so it needs the machine to itself.
set_tests_properties(clients_kill features_clients_kill PROPERTIES RUN_SERIAL TRUE)
