rutile_library(base
  SOURCES
    check.cc
    diagnostics/buggify.cc
    diagnostics/event.cc
    diagnostics/log.cc
    diagnostics/metrics.cc
    diagnostics/probe.cc
    diagnostics/problem.cc
    diagnostics/request_trace.cc
    exceptions.cc
    hex.cc
    host_port.cc
    idle_memory.cc
    log_slice.cc
    printable.cc
    status.cc
    units.cc
    utf8.cc)

rutile_test(base
  SOURCES
    backoff_test.cc
    bytes_test.cc
    diagnostics/log_test.cc
    diagnostics/metrics_test.cc
    diagnostics/probe_test.cc
    diagnostics/problem_test.cc
    diagnostics/request_trace_test.cc
    exceptions_test.cc
    hex_test.cc
    host_port_test.cc
    id_index_test.cc
    idle_memory_test.cc
    json_test.cc
    key_range_test.cc
    printable_test.cc
    quota_test.cc
    range_gaps_test.cc
    rare_test.cc
    small_mutex_test.cc
    small_vector_test.cc
    status_test.cc
    task_test.cc
    text_test.cc
    time_test.cc
    token_bucket_test.cc
    units_test.cc
  DEPS base)

rutile_install(base IN base
  RAFT bytes.h check.h ids.h log_slice.h random.h rare.h small_vector.h status.h strong_id.h time.h
  CLIENT check.h ids.h key_range.h random.h status.h strong_id.h task.h time.h)
