rutile_library(config
  SOURCES
    setting_range.cc
  DEPS base placement)
