// golden_test.cc compares each signature with TiDB's results. These tests check the rules that
// those cannot show.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "cop/expr/signatures.h"
#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

using ::testing::HasSubstr;

std::string ValueOf(const tipb::Expr& expr, std::uint64_t flags = kFlagsOfSelect) {
  tipb::DAGRequest plan = ScanOfRows(1);
  plan.set_flags(flags);
  *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() = expr;
  return Select(plan, {{RowKey(1), RowOf(0, "")}});
}

tipb::FieldType Collated(int collation) {
  tipb::FieldType type = TypeOf(SqlType::kBigInt);
  type.set_collate(collation);
  return type;
}

TEST(Functions, IntegersOverflowByTheSignOfTheirResult) {
  const tipb::Expr max_value = IntConstant(-1, UnsignedType());
  EXPECT_EQ(ValueOf(Apply(tipb::PlusInt, {IntConstant(INT64_MAX), IntConstant(1)})), "error 1690");
  EXPECT_EQ(ValueOf(Apply(tipb::PlusInt, {max_value, IntConstant(-1)}, UnsignedType())),
            "18446744073709551614 ");
  EXPECT_EQ(ValueOf(Apply(tipb::MinusInt, {IntConstant(0, UnsignedType()), IntConstant(1)},
                          UnsignedType())),
            "error 1690");
  EXPECT_EQ(ValueOf(Apply(tipb::MinusInt, {IntConstant(0), IntConstant(INT64_MIN)})), "error 1690");
  EXPECT_EQ(ValueOf(Apply(tipb::IntDivideInt, {IntConstant(INT64_MIN), IntConstant(-1)})),
            "error 1690");
  EXPECT_EQ(ValueOf(Apply(tipb::LTInt, {IntConstant(-1), max_value})), "1 ");
  EXPECT_EQ(ValueOf(Apply(tipb::InInt, {IntConstant(-1), max_value})), "0 ");
}

TEST(Functions, TruncationIsAWarningOrAnErrorDependingOnTheFlags) {
  const tipb::Expr cast = Apply(tipb::CastStringAsInt, {StringConstant("12 monkeys")});
  EXPECT_EQ(ValueOf(cast), "12 warning 1292 ");
  EXPECT_EQ(ValueOf(cast, 0), "error 1292");
  EXPECT_EQ(ValueOf(cast, 1), "12 ");
  EXPECT_EQ(ValueOf(Apply(tipb::CastDecimalAsDecimal, {DecimalConstant("-123.45")},
                          TypeOf(SqlType::kDecimal, 3, 1))),
            "-99.9 warning 1690 ");
}

TEST(Functions, ABranchThatIsNotTakenRaisesNoError) {
  const tipb::Expr failing = Apply(tipb::MinusInt, {ColumnAt(1), IntConstant(INT64_MIN)});
  EXPECT_EQ(ValueOf(Apply(tipb::IfInt, {ColumnAt(1), failing, IntConstant(5)}), 0), "5 ");
  EXPECT_EQ(ValueOf(Apply(tipb::LogicalAnd, {ColumnAt(1), failing}), 0), "0 ");
  EXPECT_EQ(ValueOf(Apply(tipb::CoalesceInt, {NullConstant(), ColumnAt(1), failing}), 0), "0 ");
}

TEST(Functions, AnyValueButZeroIsTrue) {
  const auto quotient = [](const char* dividend) {
    return Apply(tipb::DivideDecimal, {DecimalConstant(dividend), DecimalConstant("30000")},
                 TypeOf(SqlType::kDecimal, 15, 4));
  };
  const auto duration = [](std::int64_t nanos) {
    return Node(tipb::MysqlDuration, TypeOf(SqlType::kDuration), ComparableInt(nanos));
  };
  const auto date = [](std::int64_t packed) {
    return Node(tipb::MysqlTime, TypeOf(SqlType::kDateTime), ComparableInt(packed ^ INT64_MIN));
  };
  const std::vector<std::pair<tipb::Expr, bool>> cases = {{quotient("1"), true},
                                                          {quotient("-1"), true},
                                                          {quotient("0"), false},
                                                          {DecimalConstant("0.4"), true},
                                                          {StringConstant("0.4"), true},
                                                          {StringConstant("0.0"), false},
                                                          {duration(1000), true},
                                                          {duration(0), false},
                                                          {date(1), true},
                                                          {date(0), false}};
  for (const auto& [value, holds] : cases) {
    SCOPED_TRACE(value.DebugString());
    const std::string truth = holds ? "1 " : "0 ";
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeSelection)->mutable_selection()->add_conditions() = value;
    EXPECT_EQ(Select(plan, {{RowKey(1), RowOf(0, "")}}), holds ? "1 " : "");
    EXPECT_EQ(ValueOf(Apply(tipb::LogicalAnd, {IntConstant(1), value})), truth);
    EXPECT_EQ(ValueOf(Apply(tipb::LogicalOr, {value, IntConstant(0)})), truth);
    EXPECT_EQ(ValueOf(Apply(tipb::LogicalXor, {value, IntConstant(0)})), truth);
    EXPECT_EQ(ValueOf(Apply(tipb::IfInt, {value, IntConstant(1), IntConstant(0)})), truth);
    EXPECT_EQ(ValueOf(Apply(tipb::CaseWhenInt, {value, IntConstant(1), IntConstant(0)})), truth);
  }
}

TEST(Functions, ASumTakesAnEnumsNumberAndAnUnroundedFloat) {
  const auto sum = [](const tipb::Expr& argument) {
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeAggregation)->mutable_aggregation()->add_agg_func() =
        Node(tipb::Sum, TypeOf(SqlType::kDouble), "", {argument});
    return Select(plan, {{RowKey(0), RowOf(2, "")}, {RowKey(1), RowOf(2, "")}});
  };
  tipb::Expr size = ColumnAt(1, SqlType::kEnum);
  for (const char* name : {"10", "20"}) size.mutable_field_type()->add_elems(name);
  for (const int choice : {tipb::IfString, tipb::CaseWhenString}) {
    EXPECT_EQ(
        sum(Apply(choice, {ColumnAt(0), size, StringConstant("0.5")}, TypeOf(SqlType::kVarString))),
        "2.500000 ");
  }
  EXPECT_EQ(sum(Apply(tipb::CastIntAsReal, {IntConstant(20'261'227)}, TypeOf(SqlType::kFloat))),
            "40522454.000000 ");
}

TEST(Functions, NullIsUnknown) {
  EXPECT_EQ(ValueOf(Apply(tipb::LogicalOr, {NullConstant(), IntConstant(2)})), "1 ");
  EXPECT_EQ(ValueOf(Apply(tipb::LogicalOr, {NullConstant(), IntConstant(0)})), "NULL ");
  EXPECT_EQ(ValueOf(Apply(tipb::InInt, {IntConstant(1), IntConstant(2), NullConstant()})), "NULL ");
  EXPECT_EQ(ValueOf(Apply(tipb::InInt, {IntConstant(0), NullConstant(), ColumnAt(1)})), "1 ");
  EXPECT_EQ(ValueOf(Apply(tipb::NullEQString, {NullConstant(), NullConstant()})), "1 ");
}

TEST(Functions, StringsCompareByTheCollationOfTheCall) {
  const auto equal = [](const char* a, const char* b, int collation) {
    return ValueOf(
        Apply(tipb::EQString, {StringConstant(a), StringConstant(b)}, Collated(collation)));
  };
  EXPECT_EQ(equal("a", "a ", -63), "0 ");
  EXPECT_EQ(equal("a", "a ", kBinCollation), "1 ");
  EXPECT_EQ(equal("a", "A", kBinCollation), "0 ");
  EXPECT_EQ(equal("Straße ", "STRÁSE", kGeneralCollation), "1 ");
  EXPECT_THAT(equal("a", "A", -8), HasSubstr("collation 8"));
}

TEST(Functions, LikeCountsCharactersOrBytes) {
  EXPECT_TRUE(Collation(kBinCollation).Matches("añb", "a_b", '\\'));
  EXPECT_FALSE(Collation(-63).Matches("añb", "a_b", '\\'));
  EXPECT_TRUE(Collation(kGeneralCollation).Matches("xÑbnb", "%n%b", '\\'));
  EXPECT_TRUE(Collation(kBinCollation).Matches("50%", "50\\%", '\\'));
  EXPECT_FALSE(Collation(kBinCollation).Matches("500", "50\\%", '\\'));
  EXPECT_FALSE(Collation(kBinCollation).Matches("a ", "a", '\\'));
}

TEST(Functions, ErrorsNameTheUnsupportedFunction) {
  EXPECT_THAT(ValueOf(Apply(tipb::JsonDepthSig, {StringConstant("a")})),
              HasSubstr("JsonDepthSig is not supported"));
  EXPECT_THAT(ValueOf(Apply(987654, {})), HasSubstr("987654 is not supported"));
  EXPECT_THAT(ValueOf(Apply(tipb::PlusInt, {IntConstant(1)})),
              HasSubstr("does not take 1 arguments"));
  EXPECT_THAT(ValueOf(ColumnAt(3)), HasSubstr("beyond the 3"));
}

// This also covers the signatures whose ids are computed from an offset.
TEST(Signatures, HaveTheEvalTypesInTheirNames) {
  constexpr std::array kNames = {"Int",  "Real",     "Decimal", "String",
                                 "Time", "Duration", "Json",    "VectorFloat32"};
  const auto name_of = [&](EvalType eval_type) {
    return std::string(kNames[static_cast<std::size_t>(eval_type)]);
  };
  const std::set<std::string_view> of_several_types = {
      "lt",     "le", "gt",   "ge",     "eq",       "ne",     "nulleq",
      "in",     "if", "case", "ifnull", "coalesce", "istrue", "istrue_with_null",
      "isfalse"};
  EXPECT_GE(Signatures::Supported().all().size(), 155U);
  for (const auto& [id, signature] : Signatures::Supported().all()) {
    const std::string& name = tipb::ScalarFuncSig_Name(id);
    if (signature.function == "cast") {
      EXPECT_EQ(name,
                "Cast" + name_of(*signature.argument(0, 1)) + "As" + name_of(signature.result));
    } else if (of_several_types.contains(signature.function)) {
      const std::optional<EvalType> last =
          signature.argument(1, 2) ? signature.argument(1, 2) : signature.argument(0, 1);
      EXPECT_THAT(name, HasSubstr(name_of(last.value())));
    }
  }
}

}  // namespace
}  // namespace rutile::cop::testing
