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

rutile_test(monitoring
  SOURCES
    events/journal_test.cc
    events/recorder_test.cc
    history/heat_map_test.cc
    history/history_test.cc
  DEPS console monitoring node proto)
