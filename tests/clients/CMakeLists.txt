# The short forms of the main client suites. tests/cluster/CMakeLists.txt explains the tiers.
function(rutile_client_test name tier suite)
  add_test(NAME ${name}
           COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --binary $<TARGET_FILE:rutile> --short ${ARGN} ${suite})
  # The runs of one suite share its executable and its log.
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 RESOURCE_LOCK clients_${suite} COST 50
                       LABELS "${tier}")
endfunction()

foreach(suite wire raw feed etcd-3.5)
  rutile_client_test(clients_${suite} "" ${suite})
endforeach()
rutile_client_test(clients_txn "" txn --except TestMoneyIsNeitherMadeNorLostWhileLeadersDie)
rutile_client_test(clients_txn_extended extended txn --only TestMoneyIsNeitherMadeNorLostWhileLeadersDie)
rutile_client_test(clients_settings extended settings)
rutile_client_test(clients_playground extended playground)
rutile_client_test(clients_failover "" kill --only TestLeaderIsKilledUnderLoad)
rutile_client_test(clients_kill extended kill --except TestLeaderIsKilledUnderLoad)
# This client needs other versions of most Go packages, which take minutes to compile.
rutile_client_test(clients_etcd soak etcd)

rutile_client_test(features_clients_wire extended wire --features all)
rutile_client_test(features_clients_access extended txn --features all --only TestAUserWorksWithinAPrefix)
foreach(suite raw txn settings feed etcd kill)
  rutile_client_test(features_clients_${suite} soak ${suite} --features all)
endforeach()
# These check how soon writes resume after a failover, so they need the machine to themselves.
set_tests_properties(clients_failover features_clients_kill PROPERTIES RUN_SERIAL TRUE COST 0)
