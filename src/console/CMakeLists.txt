find_package(nlohmann_json REQUIRED)

# The static files of the web console, with its chart library from Debian's libjs-dygraphs.
find_file(RUTILE_DYGRAPHS dygraph.min.js PATHS /usr/share/javascript/dygraphs REQUIRED)
file(GLOB_RECURSE console_files CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/page
     page/*.css page/*.html page/*.js page/*.svg)
list(TRANSFORM console_files REPLACE "^(.+)$" "\\1=page/\\1")
rutile_embed_table(page_files rutile::rpc kConsoleFiles ${console_files} dygraph.min.js=${RUTILE_DYGRAPHS})

rutile_library(console
  SOURCES
    api/activity_views.cc
    api/api.cc
    api/catalog_views.cc
    api/cluster_views.cc
    api/findings.cc
    api/gatherer.cc
    api/history_views.cc
    api/keys.cc
    api/local_parts.cc
    api/region_views.cc
    api/views.cc
    assets.cc
    login.cc
    sessions.cc
    ${page_files}
  DEPS api_admin status_port node proto
  LIBS nlohmann_json::nlohmann_json)

rutile_test(console
  SOURCES
    api/findings_test.cc
    sessions_test.cc
  DEPS console node proto)
