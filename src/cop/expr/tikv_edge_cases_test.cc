// Tests the numeric and time functions where TiKV differs from TiDB's own evaluation. The expected
// results are derived from TiKV's source. tests/tidb/golden/*.tikv have more cases.
#include <gtest/gtest.h>

#include <string>

#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

class AsInTikv : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kInsert = 1U << 3;
  // These are STRICT_TRANS_TABLES and ERROR_FOR_DIVISION_BY_ZERO.
  static constexpr std::uint64_t kStrictMode = 1U << 21 | 1U << 26;

  // Returns a call whose arguments are cast implicitly from strings.
  static tipb::Expr Of(int signature, SqlType result,
                       std::initializer_list<const char*> arguments) {
    tipb::Expr call = Apply(signature, {}, TypeOf(result));
    for (const char* argument : arguments) *call.add_children() = StringConstant(argument);
    return call;
  }

  // Returns the value as a string, and the warnings. The time zone is Berlin's.
  static std::string Shown(const tipb::Expr& expr, std::uint64_t flags = kFlagsOfSelect,
                           std::uint64_t sql_mode = 0) {
    tipb::DAGRequest plan = ScanOfRows(1);
    plan.set_flags(flags);
    plan.set_sql_mode(sql_mode);
    plan.set_time_zone_name("Europe/Berlin");
    *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() =
        Apply(tipb::CastStringAsString, {expr}, TypeOf(SqlType::kVarString));
    return Select(plan, {{RowKey(1), RowOf(0, "")}});
  }
};

TEST_F(AsInTikv, IntegerAndRealRemaindersByZeroAreSilent) {
  EXPECT_EQ(Shown(Of(tipb::ModInt, SqlType::kBigInt, {"1", "0"})), "NULL ");
  EXPECT_EQ(Shown(Of(tipb::IntDivideInt, SqlType::kBigInt, {"1", "0"})), "NULL ");
  EXPECT_EQ(Shown(Of(tipb::ModReal, SqlType::kDouble, {"1", "0"})), "NULL ");
}

TEST_F(AsInTikv, ADivisionByZeroInAWriteFollowsTheSqlMode) {
  EXPECT_EQ(Shown(Of(tipb::DivideDecimal, SqlType::kDecimal, {"1", "0"})), "NULL warning 1365 ");
  EXPECT_EQ(Shown(Of(tipb::DivideDecimal, SqlType::kDecimal, {"1", "0"}), kInsert), "NULL ");
  EXPECT_EQ(Shown(Of(tipb::DivideDecimal, SqlType::kDecimal, {"1", "0"}), kInsert, kStrictMode),
            "error 1365");
}

TEST_F(AsInTikv, ARealQuotientThatOverflowsIsNullInARead) {
  EXPECT_EQ(Shown(Of(tipb::DivideReal, SqlType::kDouble, {"1e300", "1e-300"})),
            "NULL warning 1690 ");
  EXPECT_EQ(Shown(Of(tipb::DivideReal, SqlType::kDouble, {"1e300", "1e-300"}), kInsert),
            "error 1690");
}

TEST_F(AsInTikv, AQuotientKeepsItsHiddenDigitsAsAReal) {
  EXPECT_EQ(
      Shown(Apply(tipb::CastDecimalAsReal, {Of(tipb::DivideDecimal, SqlType::kDecimal, {"1", "3"})},
                  TypeOf(SqlType::kDouble))),
      "'0.333333333' ");
}

TEST_F(AsInTikv, ADecimalZeroLosesItsScaleIfItCancelsOrWouldBeNegative) {
  EXPECT_EQ(Shown(Of(tipb::MinusDecimal, SqlType::kDecimal, {"1.50", "1.50"})), "'0' ");
  EXPECT_EQ(Shown(Of(tipb::PlusDecimal, SqlType::kDecimal, {"1.50", "-1.50"})), "'0' ");
  EXPECT_EQ(Shown(Of(tipb::PlusDecimal, SqlType::kDecimal, {"0.00", "0.00"})), "'0.00' ");
  EXPECT_EQ(Shown(Of(tipb::MultiplyDecimal, SqlType::kDecimal, {"0.00", "-1"})), "'0' ");
}

TEST_F(AsInTikv, APowerThatIsNotRealIsNull) {
  EXPECT_EQ(Shown(Of(tipb::Pow, SqlType::kDouble, {"-0.5", "0.5"})), "NULL ");
}

TEST_F(AsInTikv, AnUndefinedLogarithmIsSilent) {
  EXPECT_EQ(Shown(Of(tipb::Log1Arg, SqlType::kDouble, {"-1"})), "NULL ");
  EXPECT_EQ(Shown(Of(tipb::Log2Args, SqlType::kDouble, {"1", "2"})), "NULL ");
}

TEST_F(AsInTikv, MathRoundsLikeTheCLibrary) {
  EXPECT_EQ(Shown(Of(tipb::Log10, SqlType::kDouble, {"0.1"})), "'-1' ");
}

TEST_F(AsInTikv, DegreesOverflow) {
  EXPECT_EQ(Shown(Of(tipb::Degrees, SqlType::kDouble, {"1e308"})), "error 1690");
}

TEST_F(AsInTikv, ARealRoundsHalfUpToAnUnsignedInteger) {
  EXPECT_EQ(Shown(Apply(tipb::CastRealAsInt, {StringConstant("2.5")}, UnsignedType())), "'3' ");
  EXPECT_EQ(Shown(Of(tipb::CastRealAsInt, SqlType::kBigInt, {"2.5"})), "'2' ");
}

TEST_F(AsInTikv, AnEmptyExponentOrABlankTruncatesAReal) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsReal, SqlType::kDouble, {"1e"})), "'1' warning 1292 ");
  EXPECT_EQ(Shown(Of(tipb::CastStringAsReal, SqlType::kDouble, {" "})), "'0' warning 1292 ");
}

TEST_F(AsInTikv, AnEmptyConditionIsSilent) {
  EXPECT_EQ(Shown(Of(tipb::LogicalOr, SqlType::kBigInt, {"", ""}), kInsert), "'0' ");
}

TEST_F(AsInTikv, AStringWithoutANumberIsSilentlyADecimalZero) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsDecimal, SqlType::kDecimal, {"x"}), kInsert), "'0' ");
  EXPECT_EQ(Shown(Of(tipb::CastStringAsDecimal, SqlType::kDecimal, {"1x"})), "'1' warning 1265 ");
}

TEST_F(AsInTikv, ADecimalIsCheckedBeforeItIsRounded) {
  EXPECT_EQ(Shown(Apply(tipb::CastStringAsDecimal, {StringConstant("9.96")},
                        TypeOf(SqlType::kDecimal, 2, 1)),
                  kInsert),
            "'10.0' warning 1265 ");
}

TEST_F(AsInTikv, AnInvalidDateFailsAWriteOnlyInStrictMode) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsTime, SqlType::kDate, {"soon"}), kInsert),
            "NULL warning 1292 ");
  EXPECT_EQ(Shown(Of(tipb::CastStringAsTime, SqlType::kDate, {"soon"}), kInsert, kStrictMode),
            "error 1292");
}

TEST_F(AsInTikv, ADateTakesNoTrailingText) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsTime, SqlType::kDate, {"2026-12-26 05:30:00.5x"})),
            "NULL warning 1292 ");
}

TEST_F(AsInTikv, OnlyATwoDigitYearGetsACentury) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsTime, SqlType::kDate, {"6-1-2"})), "'0006-01-02' ");
}

TEST_F(AsInTikv, RoundingDoesNotRepairADate) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsTime, SqlType::kDateTime, {"2023-02-30 23:59:59.7"})),
            "NULL warning 1292 ");
}

TEST_F(AsInTikv, BlanksMayPrecedeTheExponentOfADecimal) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsDecimal, SqlType::kDecimal, {"1e 5"})), "'100000' ");
}

TEST_F(AsInTikv, RoundingIgnoresDaylightSavingTime) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsTime, SqlType::kDateTime, {"2026-03-29 01:59:59.5"})),
            "'2026-03-29 02:00:00' ");
}

TEST_F(AsInTikv, ARepeatedLocalTimeIsTheEarlierInstant) {
  EXPECT_EQ(Shown(Of(tipb::UnixTimestampInt, SqlType::kBigInt, {"2026-10-25 02:30:00"})),
            "'1792888200' ");
}

TEST_F(AsInTikv, ASkippedLocalTimeIsTheTransition) {
  EXPECT_EQ(Shown(Of(tipb::UnixTimestampDec, SqlType::kDecimal, {"2026-03-29 02:30:00"})),
            "'1774746000.000000' ");
}

TEST_F(AsInTikv, ANegativeTimeRoundsAwayFromZero) {
  EXPECT_EQ(Shown(Of(tipb::CastDurationAsDuration, SqlType::kDuration, {"-00:00:00.5"})),
            "'-00:00:01' ");
}

TEST_F(AsInTikv, TextAfterATimeNeverFailsAWrite) {
  EXPECT_EQ(Shown(Of(tipb::CastStringAsDuration, SqlType::kDuration, {"1:2x"}), kInsert),
            "'01:02:00' ");
}

TEST_F(AsInTikv, DateFunctionsRejectAZeroDay) {
  EXPECT_EQ(Shown(Of(tipb::Date, SqlType::kDate, {"2026-04-00"})), "NULL warning 1292 ");
  EXPECT_EQ(Shown(Of(tipb::MonthName, SqlType::kVarString, {"2026-04-00"})), "NULL warning 1292 ");
  EXPECT_EQ(Shown(Of(tipb::WeekOfYear, SqlType::kBigInt, {"2026-04-00"})), "NULL warning 1292 ");
  EXPECT_EQ(Shown(Of(tipb::DateFormatSig, SqlType::kVarString, {"2026-04-00", "0"})),
            "NULL warning 1292 ");
}

TEST_F(AsInTikv, DateDiffOfAZeroDayIsSilent) {
  EXPECT_EQ(Shown(Of(tipb::DateDiff, SqlType::kBigInt, {"2026-04-00", "2026-04-01"})), "NULL ");
}

TEST_F(AsInTikv, AWeekInANullModeIsNull) {
  EXPECT_EQ(Shown(Apply(tipb::WeekWithMode, {StringConstant("2026-04-01"), NullConstant()})),
            "NULL ");
}

TEST_F(AsInTikv, FromDaysTakes32BitsAndEndsWithTheYear9999) {
  EXPECT_EQ(Shown(Of(tipb::FromDays, SqlType::kDate, {"3652425"})), "'0000-00-00' ");
  EXPECT_EQ(Shown(Of(tipb::FromDays, SqlType::kDate, {"4294967662"})), "'0001-01-01' ");
}

TEST_F(AsInTikv, AShiftedTimeMustStayInRange) {
  EXPECT_EQ(Shown(Of(tipb::AddDateDurationInt, SqlType::kDuration, {"838:00:00", "1", "HOUR"})),
            "NULL warning 1690 ");
}

TEST_F(AsInTikv, AnIntervalBeyond64BitsIsZero) {
  EXPECT_EQ(Shown(Of(tipb::AddDateStringString, SqlType::kVarString,
                     {"2026-04-01", "99999999999999999999", "DAY"})),
            "'2026-04-01' warning 1292 ");
}

TEST_F(AsInTikv, CoalesceKeepsThePrecisionOfItsArgument) {
  EXPECT_EQ(Shown(Apply(tipb::CoalesceTime,
                        {Of(tipb::CastStringAsTime, SqlType::kDateTime, {"2026-04-01"})},
                        TypeOf(SqlType::kDateTime, -1, 3))),
            "'2026-04-01 00:00:00' ");
}

}  // namespace
}  // namespace rutile::cop::testing
