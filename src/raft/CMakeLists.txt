rutile_library(raft
  SOURCES
    conf_change.cc
    log_tail.cc
    progress.cc
    promises.cc
    quorum.cc
    raft.cc
    raft_append.cc
    raft_backed.cc
    raft_configure.cc
    raft_core.cc
    raft_heartbeat.cc
    raft_impaired.cc
    raft_limits.cc
    raft_priority.cc
    raft_quiet.cc
    raft_read.cc
    raft_replicate.cc
    raft_roles.cc
    raft_snapshot.cc
    raft_transfer.cc
    raft_vote.cc
    raft_witness.cc
    read_index.cc
    types.cc
  DEPS base)
# What a host of the core needs: docs/raft-library.md.
rutile_install(raft IN raft
  RAFT conf_change.h log_tail.h observer.h peer_status.h options.h raft.h ring_queue.h types.h)

# A group of cores in memory, and what judges it: for the tests here and for the simulated world.
rutile_library(raft_testing
  SOURCES testing/cluster_checker.cc testing/test_cluster.cc
  DEPS base raft)

rutile_test(raft
  SOURCES
    conf_change_test.cc
    etcd_interaction_test.cc
    etcd_suites_test.cc
    log_tail_test.cc
    log_tail_twin_test.cc
    progress_test.cc
    quorum_test.cc
    raft_election_test.cc
    raft_impaired_test.cc
    raft_input_test.cc
    raft_limits_test.cc
    raft_membership_test.cc
    raft_museum_test.cc
    raft_paper_test.cc
    raft_priority_test.cc
    raft_quiet_test.cc
    raft_random_test.cc
    raft_read_test.cc
    raft_replication_test.cc
    raft_script_test.cc
    raft_storage_test.cc
    raft_takeover_test.cc
    raft_witness_test.cc
    read_index_test.cc
    ring_queue_test.cc
    testing/etcd_differences.cc
    testing/etcd_node.cc
    testing/etcd_script.cc
    testing/etcd_text.cc
    testing/etcd_world.cc
    testing/log_twin.cc
    testing/log_twin_compare.cc
    testing/lone_server.cc
    types_test.cc
  DEPS raft raft_testing testing)
