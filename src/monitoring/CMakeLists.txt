find_package(nlohmann_json REQUIRED)

rutile_library(monitoring
  SOURCES
    events/cursor.cc
    events/journal.cc
    events/journal_file.cc
    events/query.cc
    events/recorder.cc
  DEPS base codec codec_crc32c env proto
  LIBS nlohmann_json::nlohmann_json)

rutile_test(monitoring
  SOURCES
    events/journal_test.cc
    events/recorder_test.cc
  DEPS monitoring)
