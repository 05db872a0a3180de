find_path(XXHASH_INCLUDE_DIR xxhash.h REQUIRED)

rutile_library(pairs
  SOURCES pair_list.cc
  DEPS base codec)

rutile_test(pairs
  SOURCES pair_list_test.cc
  DEPS base pairs)
