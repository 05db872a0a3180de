rutile_library(job
  SOURCES
    blocking_watch.cc
    cluster.cc
    expiry_clock.cc
    gc_barrier.cc
    ownership.cc
    posix/process_id.cc
    posix/progress_line.cc
    posix/signals.cc
    posix/this_process.cc
    process.cc
    records.cc
    stall_detector.cc
    state_file.cc
    work.cc
  DEPS base codec codec_crc env crypto client client_grpc proto)

rutile_test(job
  SOURCES
    stall_detector_test.cc
    work_test.cc
  DEPS job proto)
