rutile_library(access
  SOURCES
    policy.cc
    policy_change.cc
    requirements.cc
  DEPS base codec proto)

rutile_test(access
  SOURCES requirements_test.cc policy_test.cc
  DEPS access base proto)
