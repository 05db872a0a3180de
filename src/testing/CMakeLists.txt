rutile_library(testing SOURCES datadriven.cc source_path.cc)
set_source_files_properties(source_path.cc PROPERTIES
  COMPILE_DEFINITIONS RUTILE_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
