# End-to-end tests of the `rutile sim` command.
add_test(NAME sim_command
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/command_test.py $<TARGET_FILE:rutile>)
# Tests the page of `rutile sim --html` in a real browser. It reports a skip if none is installed.
add_test(NAME sim_page
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/page_test.py $<TARGET_FILE:rutile>)
set_tests_properties(sim_page PROPERTIES SKIP_RETURN_CODE 77 LABELS extended)

add_test(NAME sim_scenarios COMMAND rutile sim --scenario ${PROJECT_SOURCE_DIR}/tests/scenarios)
# Each seed chooses its own features.
add_test(NAME sim_seeds COMMAND rutile sim --seeds 1..6)
add_test(NAME sim_seeds_regression COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds)
set_tests_properties(sim_seeds_regression PROPERTIES LABELS extended COST 100)

# Checks that the diagrams in the documentation match their scenarios.
add_test(NAME sim_pictures
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/scenarios/pictures --check
                 --build ${PROJECT_BINARY_DIR})
set_tests_properties(sim_pictures PROPERTIES LABELS extended)
