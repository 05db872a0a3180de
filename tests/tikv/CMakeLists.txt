# Compares a real node's answers with TiKV's recorded ones.
add_test(NAME tikv_answers COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/replay $<TARGET_FILE:rutile>)
set_tests_properties(tikv_answers PROPERTIES LABELS extended COST 70)

add_test(NAME tikv_query_answers COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/replay_queries $<TARGET_FILE:rutile>)
set_tests_properties(tikv_query_answers PROPERTIES LABELS extended COST 20)

# CI replays only the sample of the queries that is in this repository.
add_test(NAME tikv_query_answers_complete
         COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/replay_queries $<TARGET_FILE:rutile> --complete)
set_tests_properties(tikv_query_answers_complete PROPERTIES SKIP_RETURN_CODE 77 LABELS soak COST 90)
