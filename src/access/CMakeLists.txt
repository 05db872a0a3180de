rutile_library(access
  SOURCES
    audit_text.cc
    log_task_rights.cc
    policy.cc
    policy_change.cc
    requirements.cc
  DEPS base codec proto transport)

rutile_test(access
  SOURCES audit_text_test.cc policy_test.cc requirements_test.cc
  DEPS access base proto)
