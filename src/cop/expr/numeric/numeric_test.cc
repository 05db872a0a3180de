// Tests of numeric functions, casts and aggregates for what golden files do not record: the texts
// of messages, and plans that no single expression leads TiDB to.
#include <gtest/gtest.h>

#include <string>

#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

tipb::DAGRequest ProjectionOf(const tipb::Expr& expr) {
  tipb::DAGRequest plan = ScanOfRows(1);
  *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() = expr;
  return plan;
}

// Returns the message with which `expr` fails in a strict statement.
std::string StrictErrorText(const tipb::Expr& expr) {
  tipb::DAGRequest plan = ProjectionOf(expr);
  plan.set_flags(0);
  tipb::SelectResponse response;
  EXPECT_TRUE(response.ParseFromString(RunDag(plan, {{RowKey(1), RowOf(0, "")}}).value()));
  return response.error().msg();
}

TEST(NumericErrors, HaveTheTextsOfTidb) {
  const tipb::Expr twelve = IntConstant(12);
  const tipb::Expr fifteen = IntConstant(15, UnsignedType());
  EXPECT_EQ(StrictErrorText(Apply(tipb::MinusInt, {twelve, fifteen}, UnsignedType())),
            "BIGINT UNSIGNED value is out of range in '(12 - 15)'");
  EXPECT_EQ(StrictErrorText(Apply(tipb::AbsInt, {IntConstant(INT64_MIN)})),
            "BIGINT value is out of range in 'abs(-9223372036854775808)'");
  EXPECT_EQ(StrictErrorText(Apply(tipb::Pow, {twelve, IntConstant(400)}, TypeOf(SqlType::kDouble))),
            "DOUBLE value is out of range in 'pow(12, 400)'");
  EXPECT_EQ(StrictErrorText(Apply(tipb::CastStringAsInt, {StringConstant("18446744073709551616")})),
            "BIGINT UNSIGNED value is out of range in '18446744073709551616'");
  EXPECT_EQ(StrictErrorText(Apply(tipb::CastRealAsInt, {StringConstant("1.5e30")})),
            "constant 1.5e+30 overflows bigint");
  EXPECT_EQ(StrictErrorText(Apply(tipb::CastStringAsString, {StringConstant("Straße")},
                                  TypeOf(SqlType::kVarString, 3))),
            "Data Too Long, field len 3, data len 6");
}

TEST(MathFunctions, ThatTidbFoldsOrNeverChoosesAreEvaluated) {
  const auto value_of = [](const tipb::Expr& expr) {
    return Select(ProjectionOf(expr), {{RowKey(1), RowOf(0, "")}});
  };
  EXPECT_EQ(value_of(Apply(tipb::PI, {}, TypeOf(SqlType::kDouble))), "3.141593 ");
  const tipb::FieldType decimal = TypeOf(SqlType::kDecimal);
  EXPECT_EQ(value_of(Apply(tipb::CeilIntToDec, {IntConstant(-1)}, decimal)), "-1 ");
  EXPECT_EQ(value_of(Apply(tipb::FloorIntToDec, {IntConstant(-1, UnsignedType())}, decimal)),
            "18446744073709551615 ");
}

TEST(NumericCasts, MakeANegativeNumberZeroInAnUnsignedUnion) {
  tipb::InUnionMetadata metadata;
  metadata.set_in_union(true);
  for (const int signature :
       {tipb::CastIntAsInt, tipb::CastRealAsInt, tipb::CastDecimalAsInt, tipb::CastStringAsInt}) {
    tipb::Expr cast = Apply(signature, {IntConstant(-7)}, UnsignedType());
    cast.set_val(metadata.SerializeAsString());
    EXPECT_EQ(Select(ProjectionOf(cast), {{RowKey(1), RowOf(0, "")}}), "0 ") << signature;
  }
}

TEST(Extrema, CompareSetsByTheirNamesInTheirCollation) {
  const auto extremum = [](tipb::ExprType function, int collation) {
    tipb::Expr set = ColumnAt(1, SqlType::kSet);
    set.mutable_field_type()->set_collate(collation);
    for (const char* name : {"b", "C", "a"}) set.mutable_field_type()->add_elems(name);
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeAggregation)->mutable_aggregation()->add_agg_func() =
        Node(function, set.field_type(), "", {set});
    // The rows are "C", "a" and "b,a".
    return Select(
        plan, {{RowKey(1), RowOf(2, "")}, {RowKey(2), RowOf(4, "")}, {RowKey(3), RowOf(5, "")}});
  };
  EXPECT_EQ(extremum(tipb::Min, kBinCollation), "2 ");
  EXPECT_EQ(extremum(tipb::Max, kBinCollation), "5 ");
  EXPECT_EQ(extremum(tipb::Min, kGeneralCollation), "4 ");
  EXPECT_EQ(extremum(tipb::Max, kGeneralCollation), "2 ");
}

}  // namespace
}  // namespace rutile::cop::testing
