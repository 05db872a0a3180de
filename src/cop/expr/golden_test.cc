// Compares the coprocessor with the results of TiDB that are recorded in tests/tidb/golden/, as
// amended by the rules there that say where TiKV differs.
#include <fmt/core.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <set>
#include <string>
#include <vector>

#include "cop/expr/signatures.h"
#include "cop/testing/golden_file.h"
#include "cop/testing/plans.h"
#include "cop/testing/tikv_rules.h"

namespace rutile::cop::testing {
namespace {

class RecordingTimeClock final : public Clock {
 public:
  explicit RecordingTimeClock(std::uint64_t seconds) : seconds_(seconds) {}
  Instant Now() const override { return {}; }
  std::uint64_t WallMillis() const override { return seconds_ * 1000; }

 private:
  const std::uint64_t seconds_;
};

// Runs one golden case as a DAG request, and compares its results with the recorded ones.
class CaseRunner {
 public:
  explicit CaseRunner(const GoldenCase& golden);

  // Returns a line for each difference from TiDB.
  std::vector<std::string> Differences() const;

 private:
  // The results of a request, in the notation of golden files.
  struct Results {
    std::string failure = {};
    std::vector<std::string> values = {};
    std::multiset<std::string> warnings = {};
  };

  Results Run(const std::vector<std::size_t>& rows) const;
  bool IsSameValue(const std::string& want, const std::string& got) const;
  // Returns the values and warnings that TiDB has computed for these outcomes, in total.
  Results Recorded(const std::vector<std::size_t>& outcomes) const;
  // Returns an empty string if the results are the same.
  std::string Compare(const Results& want, const Results& got) const;

  const GoldenCase& golden_;
  tipb::FieldType type_;
  std::string request_;
};

CaseRunner::CaseRunner(const GoldenCase& golden) : golden_(golden) {
  tipb::DAGRequest plan = golden.scan;
  plan.set_encode_type(tipb::TypeChunk);
  plan.set_max_warning_count(UINT16_MAX);
  plan.add_output_offsets(0);
  tipb::Expr result = golden.expressions.front();
  if (golden.kind == GoldenCase::Kind::kWhere) {
    tipb::Selection* selection = AddExecutor(&plan, tipb::TypeSelection)->mutable_selection();
    for (const tipb::Expr& condition : golden.expressions) *selection->add_conditions() = condition;
    result = ColumnAt(0);
  } else if (golden.kind == GoldenCase::Kind::kAggregate) {
    *AddExecutor(&plan, tipb::TypeAggregation)->mutable_aggregation()->add_agg_func() = result;
    result = Node(tipb::ColumnRef, result.field_type(), ComparableInt(0));
  }
  const auto sql_type = static_cast<SqlType>(result.field_type().tp());
  if (sql_type == SqlType::kJson || sql_type == SqlType::kVector) {
    result = Apply(sql_type == SqlType::kJson ? tipb::CastJsonAsString : tipb::VecAsTextSig,
                   {result}, TypeOf(SqlType::kVarString));
  }
  type_ = result.field_type();
  if (golden.kind != GoldenCase::Kind::kAggregate || result.tp() != tipb::ColumnRef) {
    *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() = result;
  }
  request_ = plan.SerializeAsString();
}

CaseRunner::Results CaseRunner::Run(const std::vector<std::size_t>& rows) const {
  Pairs pairs;
  for (const std::size_t row : rows) {
    pairs.emplace_back(RowKey(static_cast<std::int64_t>(pairs.size())),
                       (*golden_.rows)[row].stored);
  }
  const RecordingTimeClock clock(golden_.now_seconds);
  MemoryBudget memory(std::size_t{1} << 30);
  const Result<std::string> answer =
      RunHandler(MakeDagHandler(request_, {.memory = memory, .clock = clock}), pairs);
  if (!answer.ok()) return {.failure = answer.status().ToString()};
  tipb::SelectResponse response;
  if (!response.ParseFromString(answer.value())) return {.failure = "an invalid response"};
  if (response.has_error()) return {.failure = fmt::format("!{}", response.error().code())};
  Results results;
  for (const tipb::Error& warning : response.warnings()) {
    results.warnings.insert(std::to_string(warning.code()));
  }
  for (const tipb::Chunk& chunk : response.chunks()) {
    std::ranges::move(FormatChunk(chunk.rows_data(), type_), std::back_inserter(results.values));
  }
  if (golden_.kind == GoldenCase::Kind::kWhere) {
    std::vector<std::string> passes(rows.size(), "0");
    for (const std::string& handle : results.values) passes.at(std::stoul(handle)) = "1";
    results.values = std::move(passes);
  }
  return results;
}

bool CaseRunner::IsSameValue(const std::string& want, const std::string& got) const {
  const auto type = static_cast<SqlType>(type_.tp());
  const bool is_real = type == SqlType::kFloat || type == SqlType::kDouble;
  if (want == got || !is_real || want == GoldenCase::kNull || got == GoldenCase::kNull) {
    return want == got;
  }
  // TiDB prints only six digits of a FLOAT that needs an exponent.
  const bool is_rounded = type == SqlType::kFloat && want.find('e') != std::string::npos;
  const double wanted = std::strtod(want.c_str(), nullptr);
  const double computed = std::strtod(got.c_str(), nullptr);
  return std::signbit(wanted) == std::signbit(computed) &&
         std::abs(wanted - computed) <= (is_rounded ? 1e-5 : golden_.tolerance) * std::abs(wanted);
}

CaseRunner::Results CaseRunner::Recorded(const std::vector<std::size_t>& outcomes) const {
  Results results;
  for (const std::size_t index : outcomes) {
    std::string outcome = golden_.outcomes[index];
    if (outcome.starts_with('!')) return {.failure = outcome};
    for (std::size_t at = 0; (at = outcome.rfind('~')) != std::string::npos; outcome.resize(at)) {
      results.warnings.insert(outcome.substr(at + 1));
    }
    results.values.push_back(std::move(outcome));
  }
  return results;
}

std::string CaseRunner::Compare(const Results& want, const Results& got) const {
  const auto is_same = [&](const std::string& a, const std::string& b) {
    return IsSameValue(a, b);
  };
  if (want.failure == got.failure && want.warnings == got.warnings &&
      std::ranges::equal(want.values, got.values, is_same)) {
    return "";
  }
  const auto show = [](const Results& results) {
    std::string text = results.failure;
    for (const std::string& value : results.values) text += fmt::format("[{}]", value);
    for (const std::string& code : results.warnings) text += " warning " + code;
    return text.starts_with('!') ? "error " + text.substr(1) : text.substr(0, 400);
  };
  return fmt::format("want {}, got {}", show(want), show(got));
}

std::vector<std::string> CaseRunner::Differences() const {
  std::vector<std::string> differences;
  std::vector<std::size_t> succeeding;
  for (std::size_t i = 0; i < golden_.outcomes.size(); ++i) {
    // Even where TiDB is wrong, the coprocessor must not crash.
    const Results got = Run(golden_.RowsOf(i));
    if (golden_.outcomes[i] == GoldenCase::kUnknown) continue;
    if (got.failure.empty()) succeeding.push_back(i);
    const std::string difference = Compare(Recorded({i}), got);
    if (difference.empty()) continue;
    differences.push_back(fmt::format("{}: {}", golden_.Inputs(i), difference));
  }
  if (differences.empty() && golden_.kind != GoldenCase::Kind::kAggregate) {
    const std::string difference = Compare(Recorded(succeeding), Run(succeeding));
    if (!difference.empty()) differences.push_back("all rows in one request: " + difference);
  }
  return differences;
}

class Golden : public ::testing::TestWithParam<std::string> {};

TEST_P(Golden, ResultsErrorsAndWarningsAreThoseOfTidbExceptWhereTikvDiffers) {
  TikvRules rules;
  GoldenFile file = ReadGoldenFile(GetParam());
  EXPECT_TRUE(file.is_current) << "run tests/tidb/record " << GetParam();
  EXPECT_FALSE(file.cases.empty());
  std::string report;
  for (GoldenCase& golden : file.cases) {
    rules.Apply(&golden);
    const std::vector<std::string> differences = CaseRunner(golden).Differences();
    if (differences.empty()) continue;
    report += fmt::format("{}    ({} of {} differ; flags {}, zone {} {:+})\n", golden.Title(),
                          differences.size(), golden.outcomes.size(), golden.scan.flags(),
                          golden.scan.time_zone_name(), golden.scan.time_zone_offset());
    for (const std::string& line : differences) report += fmt::format("    {}\n", line);
  }
  EXPECT_TRUE(report.empty()) << report;
}

INSTANTIATE_TEST_SUITE_P(, Golden, ::testing::ValuesIn(GoldenGroups()), [](const auto& group) {
  std::string name = group.param;
  std::ranges::replace(name, '-', '_');
  return name;
});

TEST(GoldenCoverage, EveryTikvRuleIsUsed) {
  TikvRules rules;
  for (const std::string& group : GoldenGroups()) {
    for (GoldenCase& golden : ReadGoldenFile(group).cases) rules.Apply(&golden);
  }
  EXPECT_EQ(rules.Unused(), std::vector<std::string>());
}

TEST(GoldenCoverage, EverySignatureThatTidbPushesIsSupported) {
  const std::vector<std::string> pushed = PushedSignatures();
  ASSERT_FALSE(pushed.empty());
  for (const std::string& name : pushed) {
    tipb::ScalarFuncSig id = tipb::Unspecified;
    EXPECT_TRUE(tipb::ScalarFuncSig_Parse(name, &id) && Signatures::Supported().Find(id) != nullptr)
        << name;
  }
}

void CollectSignatures(const tipb::Expr& expr, std::set<int>* signatures) {
  if (expr.tp() == tipb::ScalarFunc) signatures->insert(expr.sig());
  for (const tipb::Expr& child : expr.children()) CollectSignatures(child, signatures);
}

TEST(GoldenCoverage, EverySupportedSignatureIsRecorded) {
  std::set<int> covered = {
      // No statement leads the recorded version of TiDB to these. They share their code with
      // signatures that are recorded.
      tipb::ModInt,
      tipb::IntIsFalseWithNull,
      tipb::RealIsFalseWithNull,
      tipb::DecimalIsFalseWithNull,
      // TiDB never sends these either. They have a test in time/time_test.cc.
      tipb::PeriodAdd,
      tipb::PeriodDiff,
      // The same goes for these, whose test is in numeric/numeric_test.cc.
      tipb::CeilIntToDec,
      tipb::FloorIntToDec,
      tipb::PI,
  };
  for (const std::string& group : GoldenGroups()) {
    for (const GoldenCase& golden : ReadGoldenFile(group).cases) {
      for (const tipb::Expr& expr : golden.expressions) CollectSignatures(expr, &covered);
    }
  }
  std::string missing;
  for (const auto& [id, signature] : Signatures::Supported().all()) {
    if (!covered.contains(id)) missing.append(" ").append(tipb::ScalarFuncSig_Name(id));
  }
  EXPECT_EQ(missing, "") << "add expressions with these signatures to tests/tidb/golden/";
}

}  // namespace
}  // namespace rutile::cop::testing
