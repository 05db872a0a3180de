rutile_library(codec
  SOURCES
    api_version.cc
    crc32c.cc
    crc64.cc
    integers.cc
    keys.cc
    memcomparable.cc
  DEPS base)
rutile_install(codec IN client CLIENT api_version.h)

rutile_test(codec
  SOURCES
    api_version_test.cc
    crc_test.cc
    integers_test.cc
    keys_test.cc
    memcomparable_test.cc
  DEPS base codec)
