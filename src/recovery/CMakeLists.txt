rutile_library(recovery
  SOURCES
    plan.cc
    recovery.cc
    report.cc
    roster.cc
    service.cc
    steps.cc
    survey.cc
    survivors.cc
  DEPS base codec raft store placement client node proto api)

rutile_test(recovery
  SOURCES
    plan_test.cc
    range_map_test.cc
    report_test.cc
    roster_test.cc
  DEPS base codec store recovery)
