# Real processes on loopback. Each file is a test of its own, so that they run in parallel. It runs
# once with default settings and once with all features on.
file(GLOB modules CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
foreach(file IN LISTS modules)
  string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" name ${file})
  set(tests cluster_${name})
  # Features change nothing for these: manifests configure the pods, and the load of the incidents supports none.
  if(NOT name MATCHES "^(pods|incidents)$")
    list(APPEND tests features_cluster_${name})
  endif()
  foreach(test IN LISTS tests)
    add_test(NAME ${test}
             COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/run.py $<TARGET_FILE:rutile> test_${name})
    # Some files use fixed ports, so the two runs of a file must not overlap.
    set_tests_properties(${test} PROPERTIES SKIP_RETURN_CODE 77 RESOURCE_LOCK ${file})
    if(test MATCHES "^features_")
      set_tests_properties(${test} PROPERTIES ENVIRONMENT RUTILE_TEST_FEATURES=all)
    endif()
  endforeach()
endforeach()
# A browser needs a CPU of its own, and other tests' disk writes would be an incident that nobody staged.
set_tests_properties(cluster_console features_cluster_console PROPERTIES PROCESSORS 2)
set_tests_properties(cluster_incidents PROPERTIES RUN_SERIAL ON)

# Data directories that earlier releases wrote.
add_test(NAME earlier_versions
         COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/earlier_versions $<TARGET_FILE:rutile>)
set_tests_properties(earlier_versions PROPERTIES SKIP_RETURN_CODE 77)
