rutile_library(admission
  SOURCES
    background_pacer.cc
    controller.cc
    group_bucket.cc
    rate_split.cc
    tenant.cc
    tenants.cc
    write_pacer.cc
  DEPS base env)

rutile_test(admission
  SOURCES background_pacer_test.cc controller_test.cc group_bucket_test.cc sharing_test.cc
  DEPS admission)
