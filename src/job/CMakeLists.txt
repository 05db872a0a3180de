rutile_library(job
  SOURCES
    cluster.cc
    ranges.cc
    work.cc
  DEPS base codec codec_pairs env crypto client client_grpc proto)

rutile_test(job
  SOURCES
    ranges_test.cc
  DEPS job proto)
