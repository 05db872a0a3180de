# End-to-end tests of the `rutile sim` command.
add_test(NAME sim_command
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/command_test.py $<TARGET_FILE:rutile>)
# Tests the page of `rutile sim --html` in a real browser. It reports a skip if none is installed.
add_test(NAME sim_page
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/page_test.py $<TARGET_FILE:rutile>)
set_tests_properties(sim_page PROPERTIES SKIP_RETURN_CODE 77)

# Runs simulated clusters with the seeds that have failed before, and with a fixed range of others.
add_test(NAME sim_seeds COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds --seeds 1..150)
add_test(NAME sim_seeds_disk_faults
         COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds-disk-faults --seeds 1..50
                 --set disk-faults=4)
add_test(NAME sim_seeds_sql
         COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds-sql --seeds 1..20
                 --set sql-clients=2)
add_test(NAME sim_seeds_apply
         COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds-apply --seeds 151..190
                 --set apply-threads=3 --set apply-delay-us=50000)
set_tests_properties(sim_seeds sim_seeds_apply sim_seeds_disk_faults sim_seeds_sql PROPERTIES PROCESSORS 2)
add_test(NAME sim_seeds_ingestion
         COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds-ingestion --seeds 1..20
                 --set sql-clients=1 --set ingest-ssts=1)
set_tests_properties(sim_seeds_ingestion PROPERTIES PROCESSORS 2)
add_test(NAME sim_seeds_feeds
         COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds-feeds --seeds 1..20
                 --set feed-clients=3 --set raw-history=1)
add_test(NAME sim_seeds_feeds_imports
         COMMAND rutile sim --seeds-file ${CMAKE_CURRENT_SOURCE_DIR}/seeds-feeds-imports --seeds 21..30
                 --set feed-clients=2 --set sql-clients=1)
set_tests_properties(sim_seeds_feeds sim_seeds_feeds_imports PROPERTIES PROCESSORS 2)
# Checks that the diagrams in the documentation match their scenarios.
add_test(NAME sim_pictures
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/scenarios/pictures --check
                 --build ${PROJECT_BINARY_DIR})
set_tests_properties(sim_pictures PROPERTIES PROCESSORS 2)
