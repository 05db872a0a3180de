find_package(OpenSSL REQUIRED)
find_library(LZ4 lz4 REQUIRED)
find_library(RE2 re2 REQUIRED)
find_library(SNAPPY snappy REQUIRED)
find_library(ZSTD zstd REQUIRED)
find_package(RocksDB REQUIRED CONFIG)
find_package(nlohmann_json REQUIRED)

# These handlers use only the transport, threads and clock that they are given, so simulated nodes run them too.
rutile_library(api
  SOURCES
    cdc/change_data_service.cc
    cdc/event_encoder.cc
    cdc/feed_stream.cc
    cdc/registration_table.cc
    cdc/request_conversion.cc
    common/admission_gate.cc
    common/convert.cc
    common/exec_details.cc
    common/request_exit.cc
    common/request_validation.cc
    common/rounded_regions.cc
    etcd/etcd_convert.cc
    etcd/etcd_lease.cc
    etcd/etcd_service.cc
    etcd/etcd_watch.cc
    etcd/reserved_keys.cc
    etcd/secret_values.cc
    etcd/watch_sender.cc
    pd/global_config_calls.cc
    pd/keyspace_calls.cc
    pd/keyspace_gc_update.cc
    pd/meta_storage_calls.cc
    pd/placement_service.cc
    pd/resource_group_store.cc
    pd/resource_groups.cc
    pd/route_lookup.cc
    pd/safe_point_calls.cc
    pd/token_server.cc
    pd/tso_stream.cc
    tikv/batch_dispatcher.cc
    tikv/batch_responses.cc
    tikv/batch_service.cc
    tikv/coprocessor_calls.cc
    tikv/coprocessor_metrics.cc
    tikv/coprocessor_stream.cc
    tikv/coprocessor_task.cc
    tikv/duplicate_stream.cc
    tikv/import_service.cc
    tikv/pair_sinks.cc
    tikv/raw_service.cc
    tikv/store_service.cc
    txn/read_responses.cc
    txn/txn_errors.cc
    txn/txn_requests.cc
    txn/txn_safe_point.cc
    txn/txn_service.cc
  DEPS access base codec env engine mvcc txn cop admission store kv feed placement proto rpc_dispatch
    transport)

# Rutile's own administrative calls, and PD's HTTP API.
rutile_library(api_admin
  SOURCES
    admin/access_calls.cc
    admin/backup_calls.cc
    admin/consistency_calls.cc
    admin/job_calls.cc
    admin/job_status.cc
    admin/limit_calls.cc
    admin/membership_calls.cc
    admin/node_changes.cc
    admin/node_service.cc
    admin/replacement_guard.cc
    admin/split_calls.cc
    admin/state_calls.cc
    admin/state_export.cc
    admin/state_import.cc
    admin/state_mirror.cc
    pd_http/config_change.cc
    pd_http/config_update.cc
    pd_http/pd_affinity_routes.cc
    pd_http/pd_api.cc
    pd_http/pd_body.cc
    pd_http/pd_config_routes.cc
    pd_http/pd_controller_routes.cc
    pd_http/pd_hot_routes.cc
    pd_http/pd_json.cc
    pd_http/pd_keyspace_routes.cc
    pd_http/pd_label_routes.cc
    pd_http/pd_layout.cc
    pd_http/pd_node_routes.cc
    pd_http/pd_operator_routes.cc
    pd_http/pd_pause_routes.cc
    pd_http/pd_region_check_routes.cc
    pd_http/pd_region_json.cc
    pd_http/pd_region_routes.cc
    pd_http/pd_requests.cc
    pd_http/pd_resolved_ts_routes.cc
    pd_http/pd_routes.cc
    pd_http/pd_rule_json.cc
    pd_http/pd_rule_routes.cc
    pd_http/pd_safe_point_routes.cc
    pd_http/pd_store_setting_routes.cc
    pd_http/pd_timestamp_routes.cc
    pd_http/region_operators.cc
    pd_http/region_statistics.cc
    pd_http/route_advice.cc
    pd_http/rule_update.cc
    pd_http/statistics_calls.cc
    pd_http/store_caller.cc
    pd_http/store_progress.cc
  DEPS api access client codec_pairs config monitoring node proto rpc transport_http
  LIBS nlohmann_json::nlohmann_json ${RE2})

# The only service that calls other nodes as a client.
rutile_library(api_txn_status
  SOURCES txn/status_source.cc
  DEPS client kv)

rutile_library(api_br
  SOURCES
    br/storage/allowed_storage.cc
    br/backup/backup_call.cc
    br/backup/backup_job.cc
    br/backup/backup_reporter.cc
    br/backup/backup_spec.cc
    br/backup/backup_stream.cc
    br/backup/piece_writer.cc
    br/backup/range_planner.cc
    br/backup/range_scanner.cc
    br/format/cipher.cc
    br/format/log_part.cc
    br/format/raw_record.cc
    br/format/sst_reader.cc
    br/format/sst_writer.cc
    br/format/tikv_properties.cc
    br/format/write_record.cc
    br/log/leader_feed.cc
    br/log/log_backup.cc
    br/log/log_calls.cc
    br/log/log_task.cc
    br/log/log_uploader.cc
    br/restore/download.cc
    br/restore/download_limiter.cc
    br/restore/download_queue.cc
    br/restore/file_contents.cc
    br/restore/file_converter.cc
    br/restore/key_rewriter.cc
    br/restore/log_apply.cc
    br/restore/log_records.cc
    br/restore/restore_calls.cc
    br/storage/bucket_credentials.cc
    br/storage/storage_policy.cc
  DEPS api codec_pairs codec_sst crypto engine external_storage node proto
  LIBS ${RUTILE_ROCKSDB} OpenSSL::Crypto ${LZ4} ${SNAPPY} ${ZSTD})

rutile_test(api
  SOURCES
    cdc/conversion_test.cc
    common/matched_errors_test.cc
    common/request_exit_test.cc
    etcd/etcd_service_test.cc
    etcd/etcd_watch_test.cc
    pd/keyspace_calls_test.cc
    pd/meta_storage_calls_test.cc
    pd/placement_service_test.cc
    pd/route_lookup_test.cc
    pd/safe_point_calls_test.cc
    pd/tso_stream_test.cc
    pd_http/pd_layout_test.cc
    pd_http/pd_region_json_test.cc
    pd_http/pd_requests_test.cc
    pd_http/pd_routes_test.cc
    tikv/api_version_test.cc
    tikv/batch_service_test.cc
    tikv/pair_sinks_test.cc
    tikv/raw_service_test.cc
    tikv/store_service_test.cc
    txn/client_requests_test.cc
    txn/dead_transaction_test.cc
    txn/read_responses_test.cc
    txn/shared_lock_test.cc
    txn/status_source_test.cc
    txn/txn_assertion_test.cc
    txn/txn_context_test.cc
    txn/txn_errors_test.cc
    txn/txn_flashback_test.cc
    txn/txn_flush_test.cc
    txn/txn_old_reads_test.cc
    txn/txn_service_test.cc
    txn/txn_store_calls_test.cc
  DEPS api_admin api_txn_status status_port node proto)

# Coprocessor queries, run in the simulator.
rutile_test(queries
  SOURCES tikv/coprocessor_calls_test.cc tikv/duplicate_detect_test.cc
  DEPS api cop engine_testing kv proto)

rutile_test(br
  SOURCES
    br/backup/backup_stream_test.cc
    br/backup/range_planner_test.cc
    br/backup/range_scanner_test.cc
    br/format/cipher_test.cc
    br/format/records_test.cc
    br/format/sst_test.cc
    br/restore/download_queue_test.cc
    br/restore/file_converter_test.cc
    br/storage/storage_policy_test.cc
  DEPS api_br engine_testing proto
  LIBS ${RUTILE_ROCKSDB})

if(TARGET wire_test)
  target_sources(wire_test PRIVATE admin/split_calls_test.cc)
  set_target_properties(wire_test PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
endif()
