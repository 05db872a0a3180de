rutile_library(copy
  SOURCES
    cluster_side.cc
    comparison.cc
    copy.cc
    expiry.cc
    passes.cc
    raw_format.cc
    raw_side.cc
    safe_point.cc
    segments.cc
    state.cc
    txn_side.cc
  DEPS base codec env crypto client client_grpc backup proto)

# These tests need no cluster. Whole copies are tested in tests/cluster/test_copy_command.py.
rutile_test(copy
  SOURCES
    comparison_test.cc
    expiry_test.cc
    raw_format_test.cc
    segments_test.cc
    state_test.cc
  DEPS copy base codec client env)
