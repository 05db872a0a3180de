// Measures in-process coprocessor queries on one core, against a bare RocksDB iterator over the
// same records.
//
//   rutile_query_bench DIRECTORY [--rows N] [--rounds R]
//
// A row has an integer, a decimal and a 20-byte string. All rows are in the block cache. The query
// and the iterator alternate.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <filesystem>
#include <string>
#include <vector>

#include "bench/engine_fill.h"
#include "bench/median.h"
#include "cop/query.h"
#include "cop/testing/plans.h"
#include "engine/rocks/rocks_engine.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::bench {
namespace {

namespace plans = cop::testing;
using cop::SqlType;

struct Flags {
  std::string directory = {};
  std::int64_t rows = 1'000'000;
  int rounds = 7;
};

constexpr std::int64_t kShops = 100;

std::string SaleRow(std::int64_t id) {
  std::string price;
  cop::PutDecimal(cop::Decimal(id % 5000, 2), 8, &price);
  // The row header declares three columns that end at offsets 1, 21 and 28.
  return std::string("\x80\0\3\0\0\0\1\2\3\1\0\x15\0\x1c\0", 15) + static_cast<char>(id % kShops) +
         fmt::format("{:020}", id * 7919) + price;
}

void Fill(engine::KvEngine& engine, std::int64_t rows) {
  EngineFill fill(engine);
  for (std::int64_t id = 0; id < rows; ++id) {
    fill.Put(engine::ColumnFamily::kWrite,
             mvcc::VersionKey(plans::RowKey(id), mvcc::Timestamp(1000)),
             mvcc::EncodeWrite({.start_ts = mvcc::Timestamp(900), .short_value = SaleRow(id)}));
  }
  fill.Finish();
}

// Returns a table scan of the columns `ids`: -1 is the handle, 1 the shop, 2 the note and 3 the
// price.
tipb::DAGRequest ScanOf(std::initializer_list<std::int64_t> ids, std::uint32_t outputs) {
  tipb::DAGRequest plan;
  plan.set_encode_type(tipb::TypeChunk);
  tipb::TableScan* scan = plan.add_executors()->mutable_tbl_scan();
  for (const std::int64_t id : ids) {
    *scan->add_columns() = plans::ColumnOf(id, id == 2   ? SqlType::kVarString
                                               : id == 3 ? SqlType::kDecimal
                                                         : SqlType::kBigInt);
  }
  for (std::uint32_t i = 0; i < outputs; ++i) plan.add_output_offsets(i);
  return plan;
}

std::vector<std::pair<std::string, tipb::DAGRequest>> Plans() {
  tipb::DAGRequest count = ScanOf({-1}, 1);
  *plans::AddExecutor(&count, tipb::TypeStreamAgg)->mutable_aggregation()->add_agg_func() =
      plans::Node(tipb::Count, plans::TypeOf(SqlType::kBigInt), "", {plans::IntConstant(1)});
  tipb::DAGRequest filter = ScanOf({-1, 1, 2}, 3);
  *plans::AddExecutor(&filter, tipb::TypeSelection)->mutable_selection()->add_conditions() =
      plans::Apply(tipb::EQInt, {plans::ColumnAt(1), plans::IntConstant(7)});
  tipb::DAGRequest sum = ScanOf({1, 3}, 2);
  tipb::Aggregation* groups =
      plans::AddExecutor(&sum, tipb::TypeAggregation)->mutable_aggregation();
  *groups->add_group_by() = plans::ColumnAt(0);
  *groups->add_agg_func() = plans::Node(tipb::Sum, plans::TypeOf(SqlType::kDecimal), "",
                                        {plans::ColumnAt(1, SqlType::kDecimal)});
  return {{"`count(*)`", count},
          {"filter that selects 1 row in 100", filter},
          {"a sum of decimals in 100 groups", sum},
          {"all rows, an integer and a string", ScanOf({1, 2}, 2)}};
}

// Iterates over the write CF and returns the number of bytes read.
std::size_t ReadBare(const engine::Snapshot& snapshot) {
  std::size_t bytes = 0;
  const auto iterator = snapshot.NewIterator(engine::ColumnFamily::kWrite, {});
  for (iterator->Seek({}); iterator->Valid(); iterator->Next()) {
    bytes += iterator->key().size() + iterator->value().size();
  }
  Must(iterator->status());
  return bytes;
}

// Runs `plan` with paging, as TiDB does, and returns the number of bytes read.
std::size_t RunQuery(const engine::Snapshot& snapshot, const tipb::DAGRequest& plan) {
  const plans::FrozenClock clock;
  const mvcc::View view{.at = mvcc::Timestamp(2000)};
  const mvcc::LockMap locks;
  cop::Request request{.data = std::make_shared<const std::string>(plan.SerializeAsString()),
                       .ranges = {{plans::RowKey(0), plans::RowKey(INT64_MAX)}},
                       .page_rows = 50'000};
  cop::MemoryBudget memory(std::size_t{1} << 30);
  for (std::size_t bytes = 0;;) {
    const auto query =
        cop::Query::Prepare(request, {.snapshot = snapshot,
                                      .view = view,
                                      .locks = locks,
                                      .within = {},
                                      .resources = {.memory = memory, .clock = clock}})
            .value();
    for (cop::Query::Progress progress; !progress.is_done; bytes += progress.read_bytes) {
      progress = query->Step().value();
    }
    const cop::Response response = query->Finish().value();
    if (!response.page) return bytes;
    request.ranges.front().lower = response.page->upper;
  }
}

template <class Read>
double RowsPerSecond(std::int64_t rows, Read read) {
  const auto begin = std::chrono::steady_clock::now();
  const std::size_t bytes = read();
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
  RUTILE_CHECK(bytes >= static_cast<std::size_t>(rows) * plans::RowKey(0).size(),
               "not all rows were read");
  return static_cast<double>(rows) / took.count();
}

void Measure(const Flags& flags, const std::string& directory) {
  const auto engine =
      engine::OpenRocksEngine({.directory = directory, .block_cache_bytes = std::size_t{2} << 30})
          .value();
  Fill(*engine, flags.rows);
  const auto snapshot = engine->GetSnapshot();
  ReadBare(*snapshot);  // Warms up the block cache.
  fmt::print("| query | iterator, rows/s | query, rows/s | ratio |\n|---|---|---|---|\n");
  for (const auto& named_plan : Plans()) {
    std::vector<double> iterators, queries, ratios;
    for (int round = 0; round < flags.rounds; ++round) {
      iterators.push_back(RowsPerSecond(flags.rows, [&] { return ReadBare(*snapshot); }));
      queries.push_back(
          RowsPerSecond(flags.rows, [&] { return RunQuery(*snapshot, named_plan.second); }));
      ratios.push_back(queries.back() / iterators.back());
    }
    fmt::print("| {} | {:.0f} | {:.0f} | **{:.2f}** |\n", named_plan.first, Median(iterators),
               Median(queries), Median(ratios));
  }
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  rutile::bench::Flags flags;
  CLI::App app("Compare coprocessor queries with a bare RocksDB iterator");
  app.add_option("directory", flags.directory, "Directory in which to create the engine")
      ->required();
  app.add_option("--rows", flags.rows)->check(CLI::PositiveNumber);
  app.add_option("--rounds", flags.rounds)->check(CLI::PositiveNumber);
  CLI11_PARSE(app, argc, argv);
  const std::string directory = flags.directory + "/query";
  std::filesystem::remove_all(directory);
  std::filesystem::create_directories(directory);
  rutile::bench::Measure(flags, directory);
  std::filesystem::remove_all(directory);
  return 0;
}
