rutile_library(feed
  SOURCES
    consumer.cc
    errors.cc
    events.cc
    feeds.cc
    incremental_scan.cc
    leader_check.cc
    live_feed.cc
    lock_tracker.cc
    outbox.cc
    read_ahead.cc
    region_feed.cc
    registration.cc
    replica_view.cc
    row_reader.cc
    watched_regions.cc
  DEPS base codec env engine mvcc txn store kv)

rutile_test(feed
  SOURCES feeds_test.cc row_reader_test.cc
  DEPS feed engine_testing)
