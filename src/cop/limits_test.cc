// Checks that a request that needs too much memory or time fails, and that one that can run in
// smaller batches does so.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/evp.h>

#include "cop/codec/request_parser.h"
#include "cop/memory_budget.h"
#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

using ::testing::HasSubstr;

constexpr std::size_t kMiB = std::size_t{1} << 20;
constexpr const char* kTooLarge = "MiB of coprocessor memory";

TEST(MemoryBudgets, DistinguishATooLargeQueryFromABusyNode) {
  const auto node = std::make_shared<MemoryQuota>(4 * kMiB);
  const auto request = std::make_shared<MemoryQuota>(8 * kMiB);
  MemoryBudget first(3 * kMiB, {node});
  MemoryBudget second(3 * kMiB, {request, node});
  Reservation held(first);
  ASSERT_TRUE(held.Grow(3 * kMiB));
  EXPECT_TRUE(second.IsTight());
  EXPECT_FALSE(Reservation(second).Grow(2 * kMiB));
  EXPECT_TRUE(second.is_busy());
  EXPECT_EQ(request->used_bytes(), 0U) << "a rejected reservation takes nothing from any quota";
  EXPECT_FALSE(held.Grow(1));
  EXPECT_FALSE(first.is_busy());
  EXPECT_THAT(first.status().ToString(), HasSubstr(kTooLarge));
  held.Shrink(2 * kMiB);
  first.Trim();
  EXPECT_EQ(node->used_bytes(), kMiB);
  EXPECT_FALSE(held.Grow(1)) << "a rejection is final";
}

TEST(MemoryBudgets, BorrowIdleMemoryBeyondTheirShare) {
  const auto node = std::make_shared<MemoryQuota>(4 * kMiB);
  IdleMemory idle(/*cache_bytes=*/8 * kMiB, [](std::size_t /*bytes*/) {});
  MemoryBudget first(3 * kMiB, /*max_bytes=*/100 * kMiB, node, &idle);
  MemoryBudget second(3 * kMiB, /*max_bytes=*/100 * kMiB, node, &idle);
  Reservation held(first);
  ASSERT_TRUE(held.Grow(kMiB));
  ASSERT_TRUE(held.Grow(6 * kMiB));
  Reservation rest(second);
  EXPECT_TRUE(rest.Grow(kMiB)) << "a large query leaves room for others";
  EXPECT_FALSE(rest.Grow(1));
  EXPECT_TRUE(second.is_busy());
  EXPECT_FALSE(held.Grow(1));
  EXPECT_THAT(first.status().ToString(), HasSubstr("more than 7 MiB"));
}

TEST(RequestParsers, ReserveAtLeastWhatTheMessageTakes) {
  // These are empty executors, packed numbers, and unknown fields of two wire types.
  for (const std::string& field : {std::string("\x12\0", 2), std::string("\x2a\3\1\1\1"),
                                   std::string("\x30\1"), std::string("\x32\0", 2)}) {
    for (const int count : {300, 5000}) {
      std::string bytes;
      for (int i = 0; i < count; ++i) bytes += field;
      MemoryBudget budget(16 * kMiB);
      tipb::DAGRequest plan;
      const Result<ParsedMemory> memory = ParseRequest(bytes, budget, &plan);
      ASSERT_TRUE(memory.ok());
      EXPECT_GE(memory.value().message.bytes(), plan.SpaceUsedLong());
      MemoryBudget small(bytes.size());
      plan.Clear();
      EXPECT_EQ(ParseRequest(bytes, small, &plan).status().code(), Code::kResourceExhausted);
      EXPECT_EQ(plan.ByteSizeLong(), 0U);
    }
  }
}

class QueryLimits : public ::testing::Test {
 protected:
  // A clock that advances by a second whenever it is read.
  class RacingClock final : public Clock {
   public:
    Instant Now() const override { return now_ += Seconds(1); }
    std::uint64_t WallMillis() const override { return 0; }

   private:
    mutable Instant now_ = {};
  };

  // Returns rows whose strings all differ.
  static Pairs RowsOf(int count, std::size_t bytes) {
    Pairs pairs;
    for (int i = 0; i < count; ++i)
      pairs.emplace_back(RowKey(i), RowOf(i, std::to_string(i) + std::string(bytes, 'a')));
    return pairs;
  }
  static tipb::Expr StringColumn() { return ColumnAt(2, SqlType::kVarString); }
  static tipb::DAGRequest CountWhere(const tipb::Expr& condition) {
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeSelection)->mutable_selection()->add_conditions() = condition;
    *AddExecutor(&plan, tipb::TypeStreamAgg)->mutable_aggregation()->add_agg_func() =
        Node(tipb::Count, TypeOf(SqlType::kBigInt), "", {ColumnAt(0)});
    return plan;
  }
  static tipb::Expr Copies(int count) {
    tipb::Expr joined = Apply(tipb::ConcatWS, {StringConstant(",")}, TypeOf(SqlType::kVarString));
    for (int i = 0; i < count; ++i) *joined.add_children() = StringColumn();
    return Apply(tipb::CRC32, {joined});
  }
  static tipb::Expr Padded(int length) {
    tipb::FieldType type = TypeOf(SqlType::kChar, length);
    type.set_charset("binary");
    return Apply(tipb::CRC32, {Apply(tipb::CastStringAsString, {StringColumn()}, type)});
  }

  // Runs a handler with a budget of 8 MiB, and checks that it releases all of it.
  template <class Make>
  static Result<std::string> RunLimited(const Make& make, const Pairs& pairs) {
    MemoryBudget budget(8 * kMiB);
    const FrozenClock clock;
    Result<std::string> response =
        RunHandler(make(Resources{.memory = budget, .clock = clock}), pairs);
    EXPECT_EQ(budget.used_bytes(), 0U);
    return response;
  }
  static std::string Limited(const tipb::DAGRequest& plan, const Pairs& pairs) {
    return FormatResponse(RunLimited(
        [&](const Resources& resources) {
          return MakeDagHandler(plan.SerializeAsString(), resources);
        },
        pairs));
  }
  static std::string Limited(const tipb::AnalyzeReq& request, const Pairs& pairs) {
    return RunLimited(
               [&](const Resources& resources) {
                 return MakeAnalyzeHandler(request.SerializeAsString(), 1, resources);
               },
               pairs)
        .status()
        .ToString();
  }

  const Pairs large_rows_ = RowsOf(20, 50'000);
};

TEST_F(QueryLimits, CoverProjectionsKeysAndAggregates) {
  tipb::DAGRequest projection = ScanOfRows(0), top = ScanOfRows(1), groups = ScanOfRows(1),
                   states = ScanOfRows(1);
  AddExecutor(&projection, tipb::TypeProjection);
  AddExecutor(&top, tipb::TypeTopN)->mutable_topn()->set_limit(10);
  AddExecutor(&groups, tipb::TypeAggregation);
  AddExecutor(&states, tipb::TypeStreamAgg);
  for (std::uint32_t i = 0; i < 200; ++i) {
    *projection.mutable_executors(1)->mutable_projection()->add_exprs() = StringColumn();
    projection.add_output_offsets(i);
    *top.mutable_executors(1)->mutable_topn()->add_order_by()->mutable_expr() = StringColumn();
    *groups.mutable_executors(1)->mutable_aggregation()->add_group_by() = StringColumn();
    *states.mutable_executors(1)->mutable_aggregation()->add_agg_func() = Node(
        i % 2 == 0 ? tipb::Max : tipb::First, TypeOf(SqlType::kVarString), "", {StringColumn()});
  }
  for (const tipb::DAGRequest& plan : {projection, top, groups, states}) {
    EXPECT_THAT(Limited(plan, large_rows_), HasSubstr(kTooLarge));
    EXPECT_EQ(Limited(plan, RowsOf(3, 5)), Select(plan, RowsOf(3, 5)));
  }
}

TEST_F(QueryLimits, CoverScansAndPlans) {
  tipb::DAGRequest repeated = ScanOfRows(1);
  for (int i = 0; i < 200; ++i) {
    *repeated.mutable_executors(0)->mutable_tbl_scan()->add_columns() =
        ColumnOf(2, SqlType::kVarString);
  }
  EXPECT_THAT(Limited(repeated, large_rows_), HasSubstr(kTooLarge));
  tipb::DAGRequest tall = ScanOfRows(1);
  tipb::Projection* wide = AddExecutor(&tall, tipb::TypeProjection)->mutable_projection();
  for (int i = 0; i < 1000; ++i) *wide->add_exprs() = ColumnAt(0);
  EXPECT_EQ(Limited(tall, RowsOf(1, 1)), "0 ");
  for (int i = 0; i < 60; ++i) AddExecutor(&tall, tipb::TypeSelection);
  EXPECT_THAT(Limited(tall, {}), HasSubstr(kTooLarge));
}

TEST_F(QueryLimits, MakeBatchesSmallerUntilOneRowIsTooLarge) {
  EXPECT_EQ(Limited(CountWhere(Copies(20)), large_rows_), "20 ");
  EXPECT_THAT(Limited(CountWhere(Copies(200)), large_rows_), HasSubstr(kTooLarge));
  EXPECT_EQ(Limited(CountWhere(Padded(1'000'000)), RowsOf(20, 1)), "20 ");
  EXPECT_THAT(Limited(CountWhere(Padded(60'000'000)), RowsOf(20, 1)), HasSubstr(kTooLarge));

  tipb::DAGRequest defaults = CountWhere(IntConstant(1));
  tipb::ColumnInfo* added = defaults.mutable_executors(0)->mutable_tbl_scan()->add_columns();
  *added = ColumnOf(9, SqlType::kVarString);
  added->set_default_val("\2");
  codec::PutVarint(added->mutable_default_val(), 400'000);
  added->mutable_default_val()->append(200'000, 'd');
  EXPECT_EQ(Limited(defaults, RowsOf(100, 1)), "100 ");
}

TEST_F(QueryLimits, CoverSamplesSketchesAndBuckets) {
  tipb::AnalyzeReq rows;
  rows.set_tp(tipb::TypeFullSampling);
  tipb::AnalyzeColumnsReq* columns = rows.mutable_col_req();
  *columns->mutable_columns_info() = ScanOfRows().executors(0).tbl_scan().columns();
  columns->set_sample_size(10);
  const Pairs many = RowsOf(100, 50'000);
  EXPECT_EQ(Limited(rows, many), "OK");
  columns->set_sample_size(INT64_MAX);
  EXPECT_THAT(Limited(rows, many), HasSubstr(kTooLarge));

  columns->set_sample_size(1);
  columns->set_sketch_size(INT64_MAX);
  for (int i = 0; i < 500; ++i) columns->add_column_groups()->add_column_offsets(0);
  EXPECT_THAT(Limited(rows, RowsOf(300, 1)), HasSubstr(kTooLarge));
  for (int i = 0; i < 200; ++i) columns->mutable_column_groups(0)->add_column_offsets(2);
  EXPECT_THAT(Limited(rows, RowsOf(1, 50'000)), HasSubstr(kTooLarge));

  Pairs entries;
  for (int i = 0; i < 1000; ++i) {
    entries.emplace_back(
        std::string(19, 't') + "\2\x80\x40" + ComparableInt(i) + std::string(4088, 'k'), "0");
  }
  tipb::AnalyzeReq index;
  index.mutable_idx_req()->set_version(2);
  index.mutable_idx_req()->set_num_columns(1);
  index.mutable_idx_req()->set_bucket_size(64);
  EXPECT_EQ(Limited(index, entries), "OK");
  index.mutable_idx_req()->set_bucket_size(INT64_MAX);
  EXPECT_THAT(Limited(index, entries), HasSubstr(kTooLarge));
}

TEST_F(QueryLimits, EndAStepThatTakesTooLong) {
  const RacingClock clock;
  const auto run = [&](const tipb::Expr& condition) {
    return FormatResponse(
        RunHandler(MakeDagHandler(CountWhere(condition).SerializeAsString(),
                                  {.memory = AmpleResources().memory, .clock = clock}),
                   RowsOf(1, 50'000)));
  };
  const auto like = [](const std::string& pattern) {
    return Apply(tipb::LikeSig, {StringColumn(), StringConstant(pattern), IntConstant('\\')});
  };
  EXPECT_EQ(run(like("%a")), "1 ");
  EXPECT_THAT(run(like(std::string("%").append(20'000, 'a').append("b"))),
              HasSubstr("on one batch of rows"));
  tipb::Expr many = Apply(tipb::InInt, {IntConstant(0)});
  for (int i = 0; i < 100; ++i) *many.add_children() = Copies(1);
  EXPECT_THAT(run(many), HasSubstr("on one batch of rows"));
}

TEST_F(QueryLimits, AllowDeepExpressionsUpToALimit) {
  for (const int depth : {900, 1100}) {
    tipb::DAGRequest plan = CountWhere(IntConstant(1));
    tipb::Expr* inner = plan.mutable_executors(1)->mutable_selection()->mutable_conditions(0);
    for (int i = 0; i < depth; ++i) {
      *inner = Apply(tipb::AbsInt, {IntConstant(1)});
      inner = inner->mutable_children(0);
    }
    EXPECT_THAT(Limited(plan, RowsOf(2, 1)), HasSubstr(depth < 1000 ? "2 " : "nested more than"));
  }
}

TEST(Md5, FailsWhereOpenSslDoesNotOfferIt) {
  tipb::DAGRequest plan = ScanOfRows(1);
  *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() =
      Apply(tipb::MD5, {StringConstant("abc")}, TypeOf(SqlType::kVarString));
  const Pairs row = {{RowKey(1), RowOf(0, "")}};
  ASSERT_EQ(::EVP_set_default_properties(nullptr, "fips=yes"), 1);
  EXPECT_THAT(Select(plan, row), HasSubstr("cannot compute MD5"));
  ASSERT_EQ(::EVP_set_default_properties(nullptr, ""), 1);
  EXPECT_EQ(Select(plan, row), "'900150983cd24fb0d6963f7d28e17f72' ");
}

}  // namespace
}  // namespace rutile::cop::testing
