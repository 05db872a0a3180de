rutile_library(client
  SOURCES
    gc/gc_barrier.cc
    gc/gc_coordinator.cc
    gc/gc_rounds.cc
    raw/raw_batch.cc
    raw/raw_format.cc
    raw/raw_scan.cc
    raw_client.cc
    routing/key_codec.cc
    routing/placement_client.cc
    routing/region_admin_client.cc
    routing/region_cache.cc
    routing/region_cursor.cc
    routing/region_request_sender.cc
    txn/held_locks.cc
    txn/lock_resolver.cc
    txn/own_txn_status.cc
    txn/secondaries.cc
    txn/status_lookup.cc
    txn/txn_commit.cc
    txn/txn_core.cc
    txn/txn_heartbeat.cc
    txn/txn_reads.cc
    txn_client.cc
    txn_error.cc
    watch/change_buffer.cc
    watch/feed_connection.cc
    watch/feed_hazard.cc
    watch/feed_messages.cc
    watch/lock_sweeper.cc
    watch/new_watch.cc
    watch/range_feed.cc
    watch/region_locator.cc
    watch/snapshot_reader.cc
    watch/span_table.cc
    watch/spill_file.cc
    watch/txn_matcher.cc
    watch/watch_keys.cc
    write_buffer.cc
  DEPS base codec env proto transport)

# The raw and transactional clients with a real clock and a gRPC transport. Applications link this.
rutile_library(client_grpc
  SOURCES client.cc grpc/network.cc grpc/proxy_finder.cc
  DEPS base client env transport_h2)
# The public API is described in docs/develop/cpp.md. Applications cannot use the core library on its own.
rutile_install(client IN client NAME client_core
  CLIENT await.h channel.h client.h raw_client.h tls_files.h txn_client.h txn_error.h watch.h
    write_buffer.h)
rutile_install(client_grpc IN client NAME client)

rutile_test(client
  SOURCES
    gc/gc_rounds_test.cc
    raw/raw_format_test.cc
    raw/raw_pages_test.cc
    raw_client_test.cc
    routing/key_codec_test.cc
    routing/placement_client_test.cc
    routing/region_cache_test.cc
    routing/region_cursor_test.cc
    txn/held_locks_test.cc
    txn/txn_commit_test.cc
    txn_client_test.cc
    watch/change_buffer_test.cc
    watch/watch_test.cc
    write_buffer_test.cc
  DEPS base client codec env proto transport)

rutile_test(client_grpc
  SOURCES await_test.cc client_test.cc grpc/proxy_finder_test.cc
  DEPS base client_grpc engine env node api_admin)
