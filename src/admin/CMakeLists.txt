rutile_library(admin
  SOURCES
    cluster_health.cc
    earlier_health.cc
    members.cc
    node_admin.cc
    node_versions.cc
    region_admin.cc
    stop_check.cc
  DEPS base client job node placement proto store)
