rutile_library(base SOURCES buggify.cc check.cc host_port.cc log.cc log_slice.cc metrics.cc probe.cc request_trace.cc
                    status.cc printable.cc exceptions.cc
                    problem.cc)

rutile_test(base
  SOURCES bytes_test.cc host_port_test.cc log_test.cc metrics_test.cc probe_test.cc quota_test.cc rare_test.cc small_vector_test.cc
          key_range_test.cc request_trace_test.cc status_test.cc task_test.cc printable_test.cc exceptions_test.cc
          json_test.cc
          problem_test.cc
  DEPS base)

rutile_install(base IN base
  RAFT bytes.h check.h ids.h log_slice.h random.h rare.h small_vector.h status.h strong_id.h time.h
  CLIENT check.h ids.h random.h status.h strong_id.h task.h time.h)
