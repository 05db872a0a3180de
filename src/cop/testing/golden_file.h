#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/tipb.pb.h"

// The golden files in tests/tidb/golden/ hold expressions as TiDB sends them, and the results that
// TiDB computes for them itself. tests/tidb/record writes them, with these lines:
//
//   cases FINGERPRINT                   identifies the .cases file, without its comments
//   type ID TP FLAG FLEN DECIMAL COLLATE 'CHARSET 'MEMBER...
//   column TYPE NAME...                 columns with the same values, one on each following line:
//       'STORED_BYTES or \N, SQL
//   session FLAGS SQL_MODE DIV_PRECISION NOW ZONE_OFFSET 'ZONE
//   rows ID NAME,NAME... ROW...         a row has one character for each column: '0' + value index
//   value|where|aggregate ROWS TOLERANCE SQL
//       EXPRESSION...                   NAME:TYPE[=VAL][( CHILD... )] or @COLUMN:TYPE
//       OUTCOME[*REPEATS]|...           VALUE[~WARNING...], !ERROR, or \? where TiDB is wrong
//
// Bytes that would be ambiguous are written as %XX.
namespace rutile::cop::testing {

// One SQL expression, its input rows and TiDB's results.
struct GoldenCase {
  enum class Kind : std::uint8_t { kValue, kWhere, kAggregate };
  struct Row {
    std::string stored = {};  // The row in format v2.
    std::string sql = {};     // Its values, for failure messages.
  };

  static constexpr std::string_view kNull = "\\N";
  static constexpr std::string_view kUnknown = "\\?";
  static constexpr std::size_t kAggregatedRows = 3;

  // Returns the SQL, after "strict", "where" and "aggregate" where they apply.
  std::string Title() const;
  // Return the rows that the outcome with this index covers, and their values as SQL.
  std::vector<std::size_t> RowsOf(std::size_t outcome) const;
  std::string Inputs(std::size_t outcome) const;

  Kind kind = Kind::kValue;
  std::string sql = {};
  double tolerance = 0;  // The relative difference that is allowed between reals.
  std::uint64_t now_seconds = 0;
  // The session settings and a table scan of the handle, followed by the case's columns.
  tipb::DAGRequest scan = {};
  std::vector<tipb::Expr> expressions = {};  // Only a filter can have more than one.
  std::shared_ptr<const std::vector<Row>> rows = {};
  // There is one outcome for each row. That of an aggregate covers up to kAggregatedRows rows from
  // there on, and an additional last one covers all rows.
  std::vector<std::string> outcomes = {};
};

struct GoldenFile {
  bool is_current = false;  // Whether it was recorded from the present .cases file.
  std::vector<GoldenCase> cases = {};
};

// Returns the names of all .cases files, without the suffix.
std::vector<std::string> GoldenGroups();
// Returns the names of the signatures that TiDB pushes down by default, from pushed.txt.
std::vector<std::string> PushedSignatures();
// A missing file has no cases. REQUIRES: the file is well formed.
GoldenFile ReadGoldenFile(const std::string& group);

// Returns the values of a chunk that has a single column of `type`, as a golden file shows them. It
// shares no code with the coprocessor's own formatting.
std::vector<std::string> FormatChunk(std::string_view chunk, const tipb::FieldType& type);

}  // namespace rutile::cop::testing
