find_package(nlohmann_json REQUIRED)

rutile_library(monitoring
  SOURCES
    events/cursor.cc
    events/journal.cc
    events/journal_file.cc
    events/query.cc
    events/recorder.cc
    history/heat_map.cc
    history/history.cc
    history/key_load.cc
    history/measure.cc
    history/sample.cc
    history/segment_log.cc
  DEPS base codec codec_crc env proto
  LIBS nlohmann_json::nlohmann_json)

# The status port.
rutile_library(monitoring_status
  SOURCES
    status/backup_metrics.cc
    status/feed_metrics.cc
    status/gc_reporter.cc
    status/http_status.cc
    status/node_metrics.cc
  DEPS api_admin node proto
  LIBS nlohmann_json::nlohmann_json)

rutile_test(monitoring
  SOURCES
    events/journal_test.cc
    events/recorder_test.cc
    history/heat_map_test.cc
    history/history_test.cc
    status/gc_reporter_test.cc
    status/http_status_test.cc
  DEPS console monitoring monitoring_status node proto)
