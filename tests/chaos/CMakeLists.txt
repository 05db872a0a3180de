# Real processes under real faults. These tests need root, and are skipped without it.
add_executable(chaos_client client.cc target.cc)
target_link_libraries(chaos_client PRIVATE rutile_rpc rutile_sim rutile_proto rutile_options
                      rutile_warnings)

# The nodes use short election timeouts, so these tests need the machine to themselves.
function(rutile_chaos_test name script)
  add_test(NAME ${name} COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/${script} ${ARGN} --seed 1
           --binary $<TARGET_FILE:rutile> --client $<TARGET_FILE:chaos_client>)
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 RUN_SERIAL TRUE)
endfunction()
rutile_chaos_test(chaos_story story --rounds 24)
rutile_chaos_test(features_chaos_story story --rounds 12 --features all)
rutile_chaos_test(features_chaos_run run --seconds 20 --features all)
# tests/cluster/CMakeLists.txt explains the tiers.
set_tests_properties(features_chaos_run PROPERTIES LABELS extended)
set_tests_properties(features_chaos_story PROPERTIES LABELS soak)

# Unit tests of the checks in tests/chaos/story and tests/release. They start no nodes.
add_test(NAME chaos_story_test
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/story_test.py)
add_test(NAME release_checks_test COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/release/checks_test.py)
