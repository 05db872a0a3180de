rutile_library(codec
  SOURCES
    api_version.cc
    clock_errors.cc
    integers.cc
    keys.cc
    memcomparable.cc
    raw_history_keys.cc
  DEPS base)
rutile_install(codec IN client CLIENT api_version.h)

# The client uses no CRC, so neither the installed nor the fetched package needs ISA-L.
if(PROJECT_IS_TOP_LEVEL)
  find_library(ISAL isal REQUIRED)
  rutile_library(codec_crc
    SOURCES crc32c.cc crc64.cc
    LIBS ${ISAL})
  find_path(XXHASH_INCLUDE_DIR xxhash.h REQUIRED)
  rutile_library(codec_pairs
    SOURCES pair_list.cc
    DEPS base codec)
  find_library(LZ4 lz4 REQUIRED)
  find_library(SNAPPY snappy REQUIRED)
  find_library(ZSTD zstd REQUIRED)
  rutile_library(codec_sst
    SOURCES sst_block.cc zstd_frames.cc
    DEPS base codec codec_crc
    LIBS ${LZ4} ${SNAPPY} ${ZSTD})
endif()

rutile_test(codec
  SOURCES
    api_version_test.cc
    clock_errors_test.cc
    crc_test.cc
    fields_test.cc
    integers_test.cc
    keys_test.cc
    memcomparable_test.cc
    pair_list_test.cc
  DEPS base codec codec_crc codec_pairs)
