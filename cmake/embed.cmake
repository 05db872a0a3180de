# Embeds text files in a binary. Both functions set <variable> to a generated source file, whose definitions are in
# <namespace>. Their declarations are written by hand.
#
#   rutile_embed(<variable> <namespace> kName=file ...)
#
# This defines `extern const char* const kName;` for each file.
#
#   rutile_embed_table(<variable> <namespace> <table> key=file ...)
#
# This defines `extern const std::span<const std::pair<std::string_view, std::string_view>> <table>;`, which has the
# key and the content of each file.
#
# When this file runs as a script (cmake -P), it generates that source file.

if(CMAKE_SCRIPT_MODE_FILE)
  set(text "")
  foreach(part IN LISTS PARTS)
    string(REGEX MATCH "^([^=]+)=(.*)$" unused "${part}")
    set(name "${CMAKE_MATCH_1}")
    file(READ "${CMAKE_MATCH_2}" content)
    if(TABLE)
      string(APPEND text "{\"${name}\"sv, R\"embedded(${content})embedded\"sv},\n")
    else()
      string(APPEND text "extern const char* const ${name};\n"
             "const char* const ${name} = R\"embedded(${content})embedded\";\n\n")
    endif()
  endforeach()
  if(TABLE)
    set(row "std::pair<std::string_view, std::string_view>")
    string(CONCAT text "using namespace std::string_view_literals;\n\n"
           "constexpr ${row} ${TABLE}Rows[] = {\n" "${text}" "};\n"
           "extern const std::span<const ${row}> ${TABLE};\n"
           "constinit const std::span<const ${row}> ${TABLE} = ${TABLE}Rows;\n\n")
  endif()
  file(WRITE "${OUTPUT}" "// Made by cmake/embed.cmake.\n\n"
       "#include <span>\n#include <string_view>\n#include <utility>\n\n"
       "#pragma GCC diagnostic ignored \"-Woverlength-strings\"\n\n"
       "namespace ${NAMESPACE} {\n\n" "${text}" "}  // namespace ${NAMESPACE}\n")
  return()
endif()

function(rutile_embed_table variable namespace table)
  set(output "${CMAKE_CURRENT_BINARY_DIR}/embedded.cc")
  foreach(part IN LISTS ARGN)
    string(REPLACE "=" ";" pair "${part}")
    list(GET pair 0 name)
    list(GET pair 1 file)
    get_filename_component(file "${file}" ABSOLUTE)
    list(APPEND files "${file}")
    list(APPEND parts "${name}=${file}")
  endforeach()
  add_custom_command(
    OUTPUT "${output}"
    COMMAND "${CMAKE_COMMAND}" "-DOUTPUT=${output}" "-DNAMESPACE=${namespace}" "-DTABLE=${table}" "-DPARTS=${parts}"
            -P "${PROJECT_SOURCE_DIR}/cmake/embed.cmake"
    DEPENDS ${files} "${PROJECT_SOURCE_DIR}/cmake/embed.cmake"
    VERBATIM)
  # Editing an embedded file then recompiles no other code.
  set_source_files_properties("${output}" PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
  set(${variable} "${output}" PARENT_SCOPE)
endfunction()

macro(rutile_embed variable namespace)
  rutile_embed_table(${variable} ${namespace} "" ${ARGN})
endmacro()
