#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/key_range.h"
#include "base/status.h"

// The rows and plans of the two SQL tables in a simulated cluster, encoded as TiDB encodes them. A
// row has an integer handle, an integer column and a string column.
namespace rutile::sim {

enum class SqlTable : std::uint8_t {
  kTransactional,  // TransactionWorkload writes it. Its keys start with kTransactionPrefix.
  kImported,       // SqlWorkload imports it.
};

// Maps the keys of rows to their encoded values.
using TableRows = std::map<std::string, std::string>;

std::string TableRowKey(SqlTable table, std::uint64_t handle);
// REQUIRES: `text` has no spaces.
std::string TableRowValue(std::uint64_t number, const std::string& text);
// Returns the range of all rows of a table.
KeyRange TableRange(SqlTable table);

// The result of SELECT COUNT(number), SUM(number).
struct RowTotals {
  std::uint64_t count = 0;
  std::uint64_t sum = 0;

  friend bool operator==(const RowTotals&, const RowTotals&) = default;
};

// These two functions return a serialized tipb::DAGRequest.
std::string PlanOfAllRows(bool is_descending);
std::string PlanOfTotals();

// These two functions add one partial result of the corresponding plan, a serialized
// tipb::SelectResponse. They fail if it is an error or is malformed, or if a row is repeated or out
// of order.
Status AddRows(const std::string& response, SqlTable table, bool is_descending, TableRows* rows);
Status AddTotals(const std::string& response, RowTotals* totals);

// Computes the totals without the coprocessor.
RowTotals TotalsOf(const TableRows& rows);

}  // namespace rutile::sim
