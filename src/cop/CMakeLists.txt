find_library(GMP gmp REQUIRED)
find_library(CCTZ cctz REQUIRED)
find_library(FARMHASH farmhash REQUIRED)
find_package(ZLIB REQUIRED)

rutile_library(cop
  SOURCES aggregate.cc aggregation.cc analyze_index.cc analyze_rows.cc answer_writer.cc arithmetic.cc casts.cc
          checksum.cc collation.cc column.cc comparisons.cc context.cc control.cc date_parser.cc date_time.cc
          datum.cc decimal.cc decimal_formats.cc expression.cc field_type.cc fm_sketch.cc general_weights.cc
          index_scan.cc logic.cc operators.cc pushdown.cc query.cc row.cc scan.cc select.cc signatures.cc
          strings.cc table_scan.cc time_zone.cc top_n.cc memory_budget.cc request_parser.cc
  DEPS base codec env crypto engine mvcc proto
  LIBS ${CCTZ} ${FARMHASH} ${GMP} ZLIB::ZLIB)

rutile_test(cop
  SOURCES analyze_test.cc any_input_test.cc date_time_test.cc decimal_test.cc functions_test.cc select_test.cc
          limits_test.cc
  DEPS base codec crypto cop proto)
