rutile_library(env
  SOURCES
    disk_wait.cc
    env.cc
    handoff_batch.cc
    pool_share.cc
    posix/cgroups.cc
    posix/allocator.cc
    posix/cpu_limit.cc
    posix/descriptor.cc
    posix/event_loop.cc
    posix/file_limit.cc
    posix/memory_limit.cc
    posix/posix_clock.cc
    posix/posix_files.cc
    posix/read_file.cc
    posix/text_lines.cc
    posix/thread_executor.cc
    posix/thread_pool.cc
    posix/thread_priority.cc
  DEPS base)
rutile_install(env IN client CLIENT env.h)

# The simulated machine. Only tests and the simulator link it.
rutile_library(env_sim
  SOURCES
    sim/disk_faults.cc
    sim/machine.cc
    sim/sim_clock.cc
    sim/sim_executor.cc
    sim/sim_files.cc
    sim/sim_inode.cc
    sim/sim_log.cc
    sim/sim_network.cc
    sim/world.cc
  DEPS base env)

rutile_test(env
  SOURCES
    executor_contract_test.cc
    file_contract_test.cc
    handoff_batch_test.cc
    pool_share_test.cc
    posix/cpu_limit_test.cc
    posix/event_loop_test.cc
    posix/file_limit_test.cc
    posix/memory_limit_test.cc
    posix/posix_clock_test.cc
    posix/posix_files_test.cc
    posix/text_lines_test.cc
    posix/thread_pool_test.cc
    posix/threads_test.cc
    sim/disk_faults_test.cc
    sim/sim_files_test.cc
    sim/world_test.cc
  DEPS base env)
