find_library(GMP gmp REQUIRED)
find_library(CCTZ cctz REQUIRED)
find_library(FARMHASH farmhash REQUIRED)
find_library(RE2 re2 REQUIRED)
find_package(ICU REQUIRED COMPONENTS uc data)
find_package(ZLIB REQUIRED)

rutile_library(cop
  SOURCES
    analyze/analyze.cc
    analyze/analyze_columns.cc
    analyze/analyze_rows.cc
    analyze/checksum.cc
    analyze/cm_sketch.cc
    analyze/fm_sketch.cc
    analyze/histogram.cc
    analyze/index_statistics.cc
    codec/datum.cc
    codec/decimal_formats.cc
    codec/request_parser.cc
    codec/response_writer.cc
    codec/row.cc
    collation/charset.cc
    collation/collation.cc
    collation/gb18030.cc
    collation/weight_table.cc
    collation/weights.cc
    context.cc
    exec/aggregate.cc
    exec/aggregation.cc
    exec/dag_handler.cc
    exec/index_lookup.cc
    exec/index_scan.cc
    exec/key_runs.cc
    exec/output_channel.cc
    exec/pipeline.cc
    exec/scan.cc
    exec/streaming_executors.cc
    exec/table_scan.cc
    exec/top_n.cc
    expr/builder.cc
    expr/cast/casts.cc
    expr/cast/number_text.cc
    expr/cast/time_casts.cc
    expr/implicit_casts.cc
    expr/json/edit.cc
    expr/json/json_casts.cc
    expr/json/json_function.cc
    expr/json/json_functions.cc
    expr/json/parser.cc
    expr/json/path.cc
    expr/json/printer.cc
    expr/json/writer.cc
    expr/logic/comparisons.cc
    expr/logic/control.cc
    expr/logic/logic.cc
    expr/node_factory.cc
    expr/numeric/arithmetic.cc
    expr/numeric/math.cc
    expr/regexp/alphabet.cc
    expr/regexp/classes.cc
    expr/regexp/dfa.cc
    expr/regexp/nfa.cc
    expr/regexp/pattern_parser.cc
    expr/regexp/regexp.cc
    expr/regexp/regexp_functions.cc
    expr/regexp/scanner.cc
    expr/regexp/set_parser.cc
    expr/regexp/tree.cc
    expr/signatures.cc
    expr/string/charsets.cc
    expr/string/concatenation.cc
    expr/string/hashes.cc
    expr/string/matching.cc
    expr/string/radix.cc
    expr/string/results.cc
    expr/string/substrings.cc
    expr/string/transforms.cc
    expr/string/uuids.cc
    expr/time/conversions.cc
    expr/time/date_add.cc
    expr/time/date_constructors.cc
    expr/time/date_differences.cc
    expr/time/date_fields.cc
    expr/time/date_format.cc
    expr/time/interval.cc
    expr/vector/vectors.cc
    memory_budget.cc
    query.cc
    types/calendar.cc
    types/column.cc
    types/date_parser.cc
    types/date_time.cc
    types/decimal.cc
    types/duration_parser.cc
    types/field_type.cc
    types/json.cc
    types/time_zone.cc
    types/vector.cc
  DEPS base codec codec_crc env crypto engine mvcc proto
  LIBS ${CCTZ} ${FARMHASH} ${GMP} ICU::uc ICU::data ZLIB::ZLIB)

rutile_test(cop
  SOURCES
    analyze/analyze_test.cc
    any_input_test.cc
    collation/collation_test.cc
    exec/dag_handler_test.cc
    expr/functions_test.cc
    expr/golden_test.cc
    expr/json/json_test.cc
    expr/numeric/numeric_test.cc
    expr/regexp/regexp_test.cc
    expr/string/strings_test.cc
    expr/tikv_edge_cases_test.cc
    expr/time/time_test.cc
    limits_test.cc
    testing/golden_file.cc
    testing/tikv_rules.cc
    types/date_time_test.cc
    types/decimal_test.cc
  DEPS base codec crypto cop proto testing
  LIBS ${RE2})
