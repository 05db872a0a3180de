# Real processes on loopback. Each file is a test of its own, so that they run in parallel.
file(GLOB modules CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
foreach(file IN LISTS modules)
  string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" name ${file})
  add_test(NAME cluster_${name}
           COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/run.py $<TARGET_FILE:rutile> test_${name})
  set_tests_properties(cluster_${name} PROPERTIES SKIP_RETURN_CODE 77)
endforeach()

# Data directories that earlier releases wrote.
add_test(NAME earlier_versions
         COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/earlier_versions $<TARGET_FILE:rutile>)
set_tests_properties(earlier_versions PROPERTIES SKIP_RETURN_CODE 77)
