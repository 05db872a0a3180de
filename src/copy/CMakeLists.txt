rutile_library(copy
  SOURCES
    cluster_side.cc
    comparison.cc
    copy.cc
    expiry.cc
    follow/blocking_watch.cc
    follow/follow.cc
    follow/follow_status.cc
    follow/replicator.cc
    follow/source_keeper.cc
    passes.cc
    raw_format.cc
    raw_side.cc
    safe_point.cc
    segments.cc
    session.cc
    state.cc
    txn_side.cc
  DEPS base codec env crypto client client_grpc backup proto transport)

# These tests need no cluster. Whole copies are tested in tests/cluster/test_copy_command.py
# and test_copy_follow.py.
rutile_test(copy
  SOURCES
    comparison_test.cc
    expiry_test.cc
    follow/follow_status_test.cc
    follow/replicator_test.cc
    raw_format_test.cc
    segments_test.cc
    state_test.cc
  DEPS copy base codec client env)
