find_package(nlohmann_json REQUIRED)

rutile_library(status_port
  SOURCES
    backup_metrics.cc
    feed_metrics.cc
    gc_reporter.cc
    http_status.cc
    node_metrics.cc
  DEPS api_admin node proto
  LIBS nlohmann_json::nlohmann_json)

rutile_test(status_port
  SOURCES
    gc_reporter_test.cc
    http_status_test.cc
  DEPS console node proto status_port)
