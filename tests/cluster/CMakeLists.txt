# Real processes on loopback. Each file is a test of its own, so that they run in parallel. It runs
# once with default settings and once with all features on.
#
# A test's label is its tier. scripts/test runs those without a label, CI also runs `extended`, and
# scripts/soak runs `soak`. The lists below only divide the cases, so each is in exactly one tier.

# With default settings, a case runs in scripts/test unless it is listed here. Each feature keeps a
# case there. A name that does not exist fails its tier.
set(extended_cases
    test_backup.Backups.test_a_backup_is_of_one_moment_while_clients_write
    test_br_log.Bank
    test_br_log.Restores
    test_chart.Validation
    test_client_panics.Responses.test_a_removed_store
    test_console.Views.test_regions_are_paged_and_found_while_the_view_refreshes
    test_copy_follow.Transactional.test_the_destination_has_whole_transactions_through_kills_of_everything
    test_damaged_ssts.DamagedSsts.test_replicas_that_are_all_damaged_combine_their_parts_and_apply_swaps_and_deletions
    test_earlier.Fixtures.test_the_data_of_older_releases_is_read
    test_encryption.Encryption.test_a_cluster_is_encrypted_by_a_node_that_takes_the_place_of_another
    test_encryption.Encryption.test_a_node_without_a_key_joins_only_when_allowed_and_can_decrypt_the_cluster
    test_from_tikv.Keyspaces.test_ttls_are_kept_through_a_restart_of_pd_and_a_tso_that_is_ahead
    test_identity.Copies.test_a_stale_copy_is_refused_until_it_is_emptied
    test_identity.EmptiedDisks.test_one_emptied_founder_returns_as_a_new_store
    test_identity.EmptiedDisks.test_two_emptied_nodes_wait_for_the_operator
    test_incidents
    test_ingestion.Restores.test_a_restore_outlives_a_killed_node_and_every_replica_has_its_keys
    test_job_contract.Faults
    test_job_contract.OtherCommands.test_none_succeeds_on_a_rebuilt_cluster_or_changes_it
    test_join.Join.test_a_node_on_its_own_becomes_a_cluster
    test_join.Join.test_a_rolling_restart_shows_clients_no_error
    test_join.Together.test_a_node_follows_a_placement_leader_that_joined_after_it
    test_juicefs.Mounts
    test_pd_ctl.Requests.test_no_merge_or_transfer_waits_for_a_silent_store
    test_pd_ctl.Requests.test_strict_labels_store_limits_and_tombstones
    test_kept.Kept.test_by_a_node_whose_disk_is_filled_while_it_starts
    test_large_rows.Large
    test_large_rows.Mixed
    test_memory_limit.MemoryLimit.test_half_a_gibibyte
    test_memory_limit.MemoryLimit.test_limited_data
    test_migrate.FromTikv
    test_migrate.RangeDeletions
    test_migrate.UnsafeFeeds
    test_recover.Recover.test_one_of_three_goes_on_and_gets_company
    test_replace.Replace.test_a_dead_node_is_replaced_by_one_with_another_name_and_address
    test_request_limits.Amplification.test_many_compressed_requests_that_never_end
    test_request_limits.Amplification.test_many_small_calls_with_large_responses_that_nobody_reads
    test_rollback.Fences
    test_rollback.JuiceFs
    test_scheduled_backup.Schedule.test_another_node_continues_after_the_runner_is_killed_or_frozen
    test_scheduled_backup.Schedule.test_backups_in_a_bucket_expire_by_age_and_no_credentials_are_stored
    test_scheduled_backup.Schedule.test_gaps_and_damage_cause_a_backup_and_a_vanished_location_is_an_error
    test_secure.ClusterState.test_gc_keeps_versions_for_the_longest_life_of_any_node
    test_secure.ClusterState.test_the_hold_of_a_flag_outlasts_its_node
    test_secure.ClusterState.test_the_last_release_keeps_the_records_of_its_jobs
    test_secure.Prepared.test_a_node_that_its_peers_would_no_longer_accept_makes_other_stops_unsafe
    test_secure.Prepared.test_juicefs_runs_on_a_secured_playground_with_rights_to_its_prefix
    test_settings.Ranges.test_settings_at_their_lower_bounds_work_and_can_be_unset
    test_sizes.Sizes.test_values_of_any_size_are_scanned
    test_splits.Splits.test_the_last_release_watches_raw_keys_beside_transactional_ones
    test_standby.Failover.test_a_promotion_without_the_primary_has_whole_transactions_up_to_the_time_that_it_names
    test_standby.Secured
    test_upgrade
    test_watch.Transactions.test_sums_hold_through_splits_merges_leader_transfers_and_kills
    test_whole_restore.Locations
    test_whole_restore.Replacement.test_a_juicefs_volume_recovers_from_a_deletion_and_takes_new_writes
    test_zones.Layouts.test_a_cluster_that_grows_zone_by_zone)
set(soak_cases
    test_buckets.Azure
    test_buckets.Gcs
    test_cold_reads
    test_copy_command.DeletedRanges
    test_divergence.Divergence.test_writes_and_splits_cause_no_difference_and_a_stopped_node_is_named
    test_earlier.Fixtures.test_the_archived_data_is_read
    test_from_tikv.BrokenPromise
    test_from_tikv.Keyspaces.test_transactional_keys_have_a_safe_feed
    test_from_tikv.Passes
    test_from_tikv.WithTtls
    test_job_contract.Replacement
    test_join.Together.test_eighteen_named_nodes_join_one
    test_join.Together.test_eighteen_nodes_join_three
    test_juicefs.Faults
    test_juicefs.Operations
    test_kept.Kept.test_on_a_disk_that_it_fills_by_itself
    test_large_rows.Largest
    test_links.AllFaults
    test_links.IsolatedLeader
    test_log_bound.LogBound.test_a_restart_under_load_catches_up_without_snapshots
    test_memory_limit.MemoryLimit.test_four_gibibytes
    test_memory_limit.MemoryLimit.test_limited_address_space
    test_migrate.Promises
    test_migrate.RangeDeletionsInTikv
    test_pods.Accidents
    test_pods.Adoption
    test_pods.Options
    test_pods.Scaling
    test_request_limits.LargestRequests.test_every_method_answers_its_largest_requests
    test_rules.Partitions
    test_scenarios.Scenarios.test_all_files_play
    test_slow_link.Clients
    test_slow_link.Nodes
    test_splits.Slow
    test_zones.Layouts.test_a_node_without_a_zone_is_reported_and_does_not_stop_the_spreading
    test_zones.Layouts.test_five_replicas_leave_no_majority_in_one_zone
    test_zones.Layouts.test_voters_return_to_a_zone_that_was_down)

# With all features on, a file runs in soak unless it is listed here.
set(default_with_features drill)
set(extended_with_features combined)
# Features change nothing for these. Manifests configure the pods, the load of the incidents supports
# no feature, nor does TiKV's facade,
# the scenarios and releases start no node, signals do not depend on features, and whole_restore and
# the earlier fixtures choose their own.
set(never_with_features chart config_import earlier from_tikv incidents pods releases scenarios signals
    whole_restore)

# These classes are tests of their own, because their files would take too long. None of their cases
# may be listed above.
set(separate_classes test_backup.Bucket test_copy_command.Clusters test_copy_command.Transactional
    test_copy_follow.Raw)
# These files take longest, so they start first.
set(long_files backup backup_safety change_feed combined console copy_command copy_follow earlier encryption health
    identity incidents job_contract job_safety join log_backup pd_ctl pitr pods regions replace statistics
    upgrade watch)
# These files open fixtures that record their ports, so two runs of one must not overlap.
set(files_with_fixed_ports earlier request_limits)

# Adds `test`, which runs cases of the file test_`name`.py. Further arguments go to run.py.
function(rutile_cluster_test test name tier)
  # The tests use only the standard library, and -S saves the time of importing site packages.
  add_test(NAME ${test}
           COMMAND Python3::Interpreter -S ${CMAKE_CURRENT_SOURCE_DIR}/run.py $<TARGET_FILE:rutile> ${ARGN})
  set_tests_properties(${test} PROPERTIES SKIP_RETURN_CODE 77 LABELS "${tier}")
  if(name IN_LIST long_files)
    set_tests_properties(${test} PROPERTIES COST 70)
  endif()
  if(name IN_LIST files_with_fixed_ports)
    set_tests_properties(${test} PROPERTIES RESOURCE_LOCK ports_of_${name})
  endif()
  if(name MATCHES "^(console|incidents)$") # A browser needs a CPU of its own.
    set_tests_properties(${test} PROPERTIES PROCESSORS 2)
  endif()
endfunction()

file(GLOB modules CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
foreach(file IN LISTS modules)
  string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" name ${file})
  set(elsewhere ${separate_classes})
  list(FILTER elsewhere INCLUDE REGEX "^test_${name}\\.")
  foreach(class IN LISTS elsewhere)
    string(REPLACE "test_${name}." "cluster_${name}_" test ${class})
    string(TOLOWER ${test} test)
    rutile_cluster_test(${test} ${name} "" ${class})
  endforeach()
  foreach(tier extended soak)
    set(cases ${${tier}_cases})
    list(FILTER cases INCLUDE REGEX "^test_${name}(\\.|$)")
    if(cases)
      rutile_cluster_test(cluster_${name}_${tier} ${name} ${tier} ${cases})
      list(APPEND elsewhere ${cases})
    endif()
  endforeach()
  if(NOT "test_${name}" IN_LIST elsewhere)
    rutile_cluster_test(cluster_${name} ${name} "" test_${name} --except ${elsewhere})
  endif()

  if(name IN_LIST never_with_features)
    continue()
  elseif(name IN_LIST default_with_features)
    set(tier "")
  elseif(name IN_LIST extended_with_features)
    set(tier extended)
  else()
    set(tier soak)
  endif()
  rutile_cluster_test(features_cluster_${name} ${name} "${tier}" test_${name})
  set_tests_properties(features_cluster_${name} PROPERTIES ENVIRONMENT RUTILE_TEST_FEATURES=all)
endforeach()

# These tests run 21 nodes, which need both CPUs of a small machine.
set_tests_properties(cluster_join_soak features_cluster_join PROPERTIES RUN_SERIAL ON)

# These keep both CPUs busy, which would starve their neighbors.
set_tests_properties(cluster_memory_limit_extended cluster_memory_limit_soak features_cluster_memory_limit
                     PROPERTIES RUN_SERIAL ON)

# Rows of 120 MiB take several GiB of memory. These tests also forbid elections, which their neighbors could cause.
set_tests_properties(cluster_large_rows_extended cluster_large_rows_soak features_cluster_large_rows
                     PROPERTIES RUN_SERIAL ON)

# scripts/test asan and tsan run these tests beside the unit tests.
set_property(TEST cluster_cold_reads_soak cluster_combined APPEND PROPERTY LABELS sanitized)

# The demo's cluster holds this repository on a JuiceFS volume while it loses a node.
add_test(NAME cluster_juicefs_demo COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/juicefs_demo.py $<TARGET_FILE:rutile>)
set_tests_properties(cluster_juicefs_demo PROPERTIES SKIP_RETURN_CODE 77 LABELS soak)
