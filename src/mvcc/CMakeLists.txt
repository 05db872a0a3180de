rutile_library(mvcc
  SOURCES
    backward_scanner.cc
    changed_keys.cc
    dead_run.cc
    duplicates.cc
    gc.cc
    gc_classifier.cc
    inspect.cc
    keys.cc
    last_change.cc
    lock_scan.cc
    ranges_reader.cc
    reader.cc
    records.cc
    scanner.cc
    value_cursor.cc
  DEPS base codec engine)

rutile_test(mvcc
  SOURCES
    backward_scanner_test.cc
    changed_keys_test.cc
    duplicates_test.cc
    gc_test.cc
    mvcc_test.cc
    ranges_reader_test.cc
    reader_test.cc
    records_test.cc
    value_cursor_test.cc
  DEPS mvcc engine_testing testing)
