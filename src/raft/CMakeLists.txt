rutile_library(raft
  SOURCES
    conf_change.cc
    core/core.cc
    core/raft_append.cc
    core/raft_backed.cc
    core/raft_configure.cc
    core/raft_heartbeat.cc
    core/raft_impaired.cc
    core/raft_limits.cc
    core/raft_priority.cc
    core/raft_quiet.cc
    core/raft_read.cc
    core/raft_replicate.cc
    core/raft_roles.cc
    core/raft_snapshot.cc
    core/raft_transfer.cc
    core/raft_vote.cc
    core/raft_witness.cc
    leader/progress.cc
    leader/read_rounds.cc
    log_tail.cc
    quorum.cc
    raft.cc
    state/promises.cc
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
    leader/progress_test.cc
    leader/read_rounds_test.cc
    log_tail_test.cc
    log_tail_twin_test.cc
    quorum_test.cc
    ring_queue_test.cc
    testing/etcd_differences.cc
    testing/etcd_node.cc
    testing/etcd_script.cc
    testing/etcd_text.cc
    testing/etcd_world.cc
    testing/log_twin.cc
    testing/log_twin_compare.cc
    testing/lone_server.cc
    tests/etcd_interaction_test.cc
    tests/etcd_suites_test.cc
    tests/raft_election_test.cc
    tests/raft_impaired_test.cc
    tests/raft_input_test.cc
    tests/raft_limits_test.cc
    tests/raft_membership_test.cc
    tests/raft_museum_test.cc
    tests/raft_paper_test.cc
    tests/raft_priority_test.cc
    tests/raft_quiet_test.cc
    tests/raft_random_test.cc
    tests/raft_read_test.cc
    tests/raft_replication_test.cc
    tests/raft_script_test.cc
    tests/raft_storage_test.cc
    tests/raft_takeover_test.cc
    tests/raft_witness_test.cc
    types_test.cc
  DEPS raft raft_testing testing)
