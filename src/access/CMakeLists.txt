rutile_library(access
  SOURCES
    needs.cc
    policy.cc
    policy_change.cc
  DEPS base codec proto)

rutile_test(access
  SOURCES needs_test.cc policy_test.cc
  DEPS access base proto)
