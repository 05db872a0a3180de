#include "sim/workloads/sql_workload.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "api/testing/coprocessor_cache.h"
#include "client/txn/txn_core.h"
#include "sim/cluster/random_delay.h"
#include "sim/workloads/coprocessor_read.h"
#include "sim/workloads/table_import.h"

namespace rutile::sim {
namespace {

using PartialResults = Result<std::vector<std::string>>;

constexpr Duration kRelaxedSqlTimeout = Seconds(5);
// The imported table stays small, because some simulated disks are.
constexpr std::size_t kMaxImportedRows = 120;
constexpr std::uint64_t kMaxRowsPerImport = 6;
// Distinguishes queries from the clients of TransactionWorkload in the checker's messages.
constexpr std::uint64_t kQueryClient = 100;

// Returns whether a query may end with this error in a cluster that works correctly.
bool IsExpectedQueryFailure(const Status& status) {
  if (status.code() != Code::kInvalidArgument && status.code() != Code::kCorruption) return true;
  // A slow query may outlive the GC life time, and a leader fails reads of damaged data until it
  // has transferred leadership.
  return status.message().find("safe point") != std::string::npos ||
         status.message().find("damaged SST") != std::string::npos;
}

}  // namespace

struct SqlWorkload::Query {
  SqlTable table = SqlTable::kTransactional;
  CoprocessorRead read = {};
  Duration invoked = {};
  std::size_t imported_rows = 0;  // The rows that had been imported when it began.
  TableRows rows = {};
  bool has_read_totals = false;
};

SqlWorkload::SqlWorkload(World& world, Cluster& cluster, std::size_t clients,
                         const TransactionWorkload::Options& like)
    : world_(world),
      clients_(clients),
      options_(like),
      random_(world.NewRandom()),
      network_(world, cluster, like.max_one_way),
      cache_(std::make_shared<rpc::CoprocessorCacheModel>()) {
  Connect(options_.timeout);
}

void SqlWorkload::Connect(Duration timeout) {
  core_ = std::make_shared<client::TxnCore>(
      client::TxnClientOptions{.endpoints = network_.Endpoints(0),
                               .timeout = 5 * timeout,
                               .attempt_timeout = timeout,
                               .follower_reads = options_.follower_reads},
      network_.Connector([](StoreId) {}), network_.clock(), random_, network_.executor());
}

void SqlWorkload::StartQueries() {
  for (std::size_t i = 0; i < clients_; ++i) Schedule(&SqlWorkload::BeginQuery);
}

void SqlWorkload::StartImports() { Schedule(&SqlWorkload::BeginImport); }

void SqlWorkload::RelaxTimeouts() { Connect(kRelaxedSqlTimeout); }

void SqlWorkload::Schedule(void (SqlWorkload::*operation)()) {
  // Imports are rarer, so that they go on for the whole run.
  const Duration max = operation == &SqlWorkload::BeginImport ? Seconds(2) : options_.max_think;
  world_.After(RandomDelay(random_, max), [this, operation] {
    if (stopped_) return;
    ++in_flight_;
    (this->*operation)();
  });
}

// --- Queries.

void SqlWorkload::BeginQuery() {
  auto query = std::make_shared<Query>();
  query->invoked = world_.Now();
  if (!imported_.empty() && random_.OneIn(3)) query->table = SqlTable::kImported;
  query->read.range = TableRange(query->table);
  query->read.is_descending = random_.OneIn(2);
  query->read.page_rows = random_.Below(4);
  if (query->table == SqlTable::kImported) query->read.page_rows *= 10;
  query->read.cache = cache_;
  query->imported_rows = imported_.size();
  core_->GetTimestamp(core_->NewDeadline(), [this, query](const Result<client::Timestamp>& at) {
    if (!at.ok()) return EndQuery(*query, at.status());
    query->read.at = at.value();
    if (random_.OneIn(2)) return ReadRows(query);
    world_.After(RandomDelay(random_, options_.max_think), [this, query] { ReadRows(query); });
  });
}

void SqlWorkload::ReadRows(const std::shared_ptr<Query>& query) {
  query->read.plan = PlanOfAllRows(query->read.is_descending);
  RunCoprocessorRead(core_, query->read, [this, query](const PartialResults& results) {
    Status status = results.status();
    for (std::size_t i = 0; status.ok() && i < results.value().size(); ++i) {
      status = AddRows(results.value()[i], query->table, query->read.is_descending, &query->rows);
    }
    if (status.ok()) status = CheckRows(*query);
    status.ok() ? ReadTotals(query) : EndQuery(*query, status);
  });
}

Status SqlWorkload::CheckRows(Query& query) {
  KeyRange& range = query.read.range;
  if (query.table == SqlTable::kImported) {
    // The rows of later imports may appear at any time, so this check and the totals leave them
    // out.
    range.upper = TableRowKey(SqlTable::kImported, query.imported_rows);
    query.rows.erase(query.rows.lower_bound(range.upper), query.rows.end());
    const TableRows expected(imported_.begin(), imported_.lower_bound(range.upper));
    if (query.rows == expected) return {};
    return Status(Code::kCorruption, fmt::format("its {} rows are not the {} that were imported",
                                                 query.rows.size(), expected.size()));
  }
  history_.push_back({.client = kQueryClient,
                      .start = query.read.at.value(),
                      .outcome = TransactionRecord::TxnOutcome::kCommitted,
                      .scans = {{.from = range.lower, .to = range.upper, .seen = query.rows}},
                      .invoked = query.invoked,
                      .returned = world_.Now()});
  return {};
}

void SqlWorkload::ReadTotals(const std::shared_ptr<Query>& query) {
  query->read.plan = PlanOfTotals();
  query->read.is_descending = false;
  // Some queries try the timestamp of an earlier one first. If RCCheckTS lets that succeed, it must
  // see the rows that were just read.
  CoprocessorRead read = query->read;
  if (!std::exchange(query->has_read_totals, true) && query->table == SqlTable::kTransactional &&
      history_.size() % 3 == 0) {
    read.at = std::min(read.at, client::Timestamp(history_[history_.size() - 2].start));
    read.must_be_latest = true;
  }
  RunCoprocessorRead(
      core_, read,
      [this, query, may_conflict = read.must_be_latest](const PartialResults& results) {
        Status status = results.status();
        if (may_conflict && status.message().starts_with("write conflict"))
          return ReadTotals(query);
        RowTotals totals;
        for (std::size_t i = 0; status.ok() && i < results.value().size(); ++i) {
          status = AddTotals(results.value()[i], &totals);
        }
        if (const RowTotals expected = TotalsOf(query->rows); status.ok() && totals != expected) {
          status = Status(Code::kCorruption,
                          fmt::format("COUNT and SUM are {} and {} instead of {} and {}",
                                      totals.count, totals.sum, expected.count, expected.sum));
        }
        EndQuery(*query, status);
      });
}

void SqlWorkload::EndQuery(const Query& query, const Status& status) {
  if (status.ok()) {
    ++counts_.queries;
  } else if (!IsExpectedQueryFailure(status)) {
    problems_.push_back(
        fmt::format("the query at {}: {}", query.read.at.value(), status.message()));
  }
  counts_.cache_hits = cache_->hits();
  if (status.ok() && !stopped_ && random_.OneIn(2)) return BeginQuery();
  --in_flight_;
  Schedule(&SqlWorkload::BeginQuery);
}

// --- Imports.

void SqlWorkload::BeginImport() {
  if (!importing_.empty()) return SendImport();
  core_->GetTimestamp(core_->NewDeadline(), [this](const Result<client::Timestamp>& commit) {
    if (!commit.ok()) return EndImport(commit.status());
    import_commit_ = commit.value();
    for (std::uint64_t left = 1 + random_.Below(kMaxRowsPerImport); left > 0; --left) {
      // Some values are too long to be inlined in the write record.
      const std::string text(random_.OneIn(8) ? 300 : 3, 'i');
      const std::string key =
          TableRowKey(SqlTable::kImported, imported_.size() + importing_.size());
      importing_.emplace(key, TableRowValue(random_.Below(1'000'000), text));
    }
    SendImport();
  });
}

void SqlWorkload::SendImport() {
  RunTableImport(core_, network_, std::to_string(++import_attempts_), importing_, import_commit_,
                 [this](const Status& status) { EndImport(status); });
}

void SqlWorkload::EndImport(const Status& status) {
  if (status.ok()) {
    ++counts_.imports;
    imported_.merge(importing_);
  }
  --in_flight_;
  if (imported_.size() < kMaxImportedRows) Schedule(&SqlWorkload::BeginImport);
}

}  // namespace rutile::sim
