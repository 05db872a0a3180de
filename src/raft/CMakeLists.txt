rutile_library(raft
  SOURCES
    conf_change.cc
    core/core.cc
    core/core_election.cc
    core/core_follower.cc
    core/election_timer.cc
    core/forwarded_reads.cc
    core/hibernation.cc
    core/vote_tracker.cc
    leader/leader_transfer.cc
    leader/leadership.cc
    leader/priority_handover.cc
    leader/progress.cc
    leader/progress_tracker.cc
    leader/read_rounds.cc
    leader/replicator.cc
    log_tail.cc
    quorum.cc
    raft.cc
    state/backpressure.cc
    state/configuration_history.cc
    state/durable_state.cc
    state/local_peer.cc
    state/promises.cc
    state/witness.cc
    types.cc
  DEPS base)
# In one large unit, g++ inlines less of the core, and a proposal takes more instructions.
set_target_properties(rutile_raft PROPERTIES UNITY_BUILD_BATCH_SIZE 8)
# The public API for hosts of the Raft core is described in docs/internals/raft-library.md.
rutile_install(raft IN raft
  RAFT conf_change.h log_tail.h observer.h peer_status.h options.h raft.h ring_queue.h types.h)

# An in-memory Raft group and its invariant checkers, used by this module's tests and by the simulator.
rutile_library(raft_testing
  SOURCES testing/cluster_checker.cc testing/test_cluster.cc
  DEPS base raft)

rutile_test(raft
  SOURCES
    conf_change_test.cc
    core/election_timer_test.cc
    core/forwarded_reads_test.cc
    core/hibernation_test.cc
    core/vote_tracker_test.cc
    leader/leader_transfer_test.cc
    leader/leadership_test.cc
    leader/priority_handover_test.cc
    leader/progress_test.cc
    leader/progress_tracker_test.cc
    leader/read_rounds_test.cc
    leader/replicator_test.cc
    log_tail_model_test.cc
    log_tail_test.cc
    quorum_test.cc
    ring_queue_test.cc
    state/backpressure_test.cc
    state/configuration_history_test.cc
    state/durable_state_test.cc
    state/local_peer_test.cc
    testing/etcd_differences.cc
    testing/etcd_node.cc
    testing/etcd_script.cc
    testing/etcd_text.cc
    testing/etcd_world.cc
    testing/log_tail_model.cc
    testing/log_tail_model_compare.cc
    testing/lone_server.cc
    tests/etcd_interaction_test.cc
    tests/etcd_suites_test.cc
    tests/raft_election_test.cc
    tests/raft_force_leader_test.cc
    tests/raft_hibernation_test.cc
    tests/raft_impaired_test.cc
    tests/raft_input_test.cc
    tests/raft_known_bugs_test.cc
    tests/raft_limits_test.cc
    tests/raft_membership_test.cc
    tests/raft_paper_test.cc
    tests/raft_priority_test.cc
    tests/raft_random_test.cc
    tests/raft_read_test.cc
    tests/raft_replication_test.cc
    tests/raft_script_test.cc
    tests/raft_storage_test.cc
    tests/raft_witness_test.cc
    types_test.cc
  DEPS raft raft_testing testing)
