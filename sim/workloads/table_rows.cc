#include "sim/workloads/table_rows.h"

#include <sstream>
#include <string_view>

#include "codec/integers.h"
#include "cop/testing/plans.h"
#include "sim/workloads/transaction_records.h"

namespace rutile::sim {
namespace {

namespace plans = cop::testing;

// A row key is "t", eight bytes of table id, "_r" and eight bytes of handle. These ids are legible.
constexpr std::string_view kTransactionalRows = "txn-table_r";
constexpr std::string_view kImportedRows = "timported_r";
static_assert(kTransactionalRows.starts_with(kTransactionPrefix));

std::string_view RowPrefix(SqlTable table) {
  return table == SqlTable::kTransactional ? kTransactionalRows : kImportedRows;
}

Status UnexpectedResult(const std::string& text) {
  return Status(Code::kCorruption, "unexpected result: " + text.substr(0, 200));
}

}  // namespace

std::string TableRowKey(SqlTable table, std::uint64_t handle) {
  return std::string(RowPrefix(table)) + plans::ComparableInt(static_cast<std::int64_t>(handle));
}

std::string TableRowValue(std::uint64_t number, const std::string& text) {
  return plans::RowOf(static_cast<std::int64_t>(number), text);
}

KeyRange TableRange(SqlTable table) { return KeyRange::WithPrefix(RowPrefix(table)); }

std::string PlanOfAllRows(bool is_descending) {
  tipb::DAGRequest plan = plans::ScanOfRows();
  plan.mutable_executors(0)->mutable_tbl_scan()->set_desc(is_descending);
  return plan.SerializeAsString();
}

std::string PlanOfTotals() {
  tipb::DAGRequest plan = plans::ScanOfRows(/*outputs=*/2);
  tipb::Aggregation* totals = plans::AddExecutor(&plan, tipb::TypeStreamAgg)->mutable_aggregation();
  *totals->add_agg_func() =
      plans::Node(tipb::Count, plans::TypeOf(cop::SqlType::kBigInt), "", {plans::ColumnAt(1)});
  *totals->add_agg_func() =
      plans::Node(tipb::Sum, plans::TypeOf(cop::SqlType::kDecimal), "", {plans::ColumnAt(1)});
  return plan.SerializeAsString();
}

Status AddRows(const std::string& response, SqlTable table, bool is_descending, TableRows* rows) {
  const std::string shown = plans::FormatResponse(response);
  std::istringstream values(shown);
  while (!(values >> std::ws).eof()) {
    std::uint64_t handle = 0, number = 0;
    std::string quoted;
    if (!(values >> handle >> number >> quoted) || quoted.size() < 2)
      return UnexpectedResult(shown);
    const std::string key = TableRowKey(table, handle);
    const bool is_next =
        rows->empty() || (is_descending ? key < rows->begin()->first : key > rows->rbegin()->first);
    if (!is_next) return UnexpectedResult("a row is repeated or out of order in " + shown);
    rows->emplace(key, TableRowValue(number, quoted.substr(1, quoted.size() - 2)));
  }
  return {};
}

Status AddTotals(const std::string& response, RowTotals* totals) {
  const std::string shown = plans::FormatResponse(response);
  if (shown.empty()) return {};  // A range without rows has no partial result.
  RowTotals part;
  if (!(std::istringstream(shown) >> part.count >> part.sum)) return UnexpectedResult(shown);
  totals->count += part.count;
  totals->sum += part.sum;
  return {};
}

RowTotals TotalsOf(const TableRows& rows) {
  // The integer column is the last part of a row whose string is empty.
  const std::size_t offset = TableRowValue(0, "").size() - sizeof(std::uint64_t);
  RowTotals totals{.count = rows.size()};
  for (const auto& [key, value] : rows) totals.sum += codec::DecodeFixed64(&value[offset]);
  return totals;
}

}  // namespace rutile::sim
