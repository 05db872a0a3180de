// The golden files compare the date and time functions with TiDB. These tests check what they
// cannot: the current time, what TiDB does not send, and malformed plans.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cop/testing/plans.h"
#include "proto/tipb_functions.pb.h"

namespace rutile::cop::testing {
namespace {

// A clock that stands at 2026-12-31 22:30:59.678 UTC.
class NewYearsEveClock final : public Clock {
 public:
  Instant Now() const override { return {}; }
  std::uint64_t WallMillis() const override { return 1'798'756'259'678; }
};

struct TimeSettings {
  std::string zone = "UTC";
  std::uint64_t sql_mode = 0;
  std::size_t memory_bytes = std::size_t{1} << 30;
};

std::string EvaluateOnNewYearsEve(const tipb::Expr& expr, const TimeSettings& settings = {}) {
  tipb::DAGRequest plan = ScanOfRows(1);
  plan.set_time_zone_name(settings.zone);
  plan.set_sql_mode(settings.sql_mode);
  *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() = expr;
  MemoryBudget memory(settings.memory_bytes);
  const NewYearsEveClock clock;
  return FormatResponse(
      RunHandler(MakeDagHandler(plan.SerializeAsString(), {.memory = memory, .clock = clock}),
                 {{RowKey(1), RowOf(0, "DAY")}}));
}

tipb::Expr DateAsString(const tipb::Expr& date) {
  return Apply(tipb::CastTimeAsString, {date}, TypeOf(SqlType::kVarString));
}

tipb::Expr DateOfString(const std::string& text) {
  return Apply(tipb::CastStringAsTime, {StringConstant(text)}, TypeOf(SqlType::kDate));
}

tipb::Expr TimeOfHours(std::int64_t hours) {
  return Node(tipb::MysqlDuration, TypeOf(SqlType::kDuration),
              ComparableInt(Seconds(hours * 3600).count()));
}

TEST(DateFunctions, SysDateReadsTheNodesClockInTheSessionsZone) {
  const tipb::FieldType type = TypeOf(SqlType::kDateTime);
  EXPECT_EQ(EvaluateOnNewYearsEve(DateAsString(Apply(tipb::SysDateWithoutFsp, {}, type))),
            "'2026-12-31 22:30:59' ");
  EXPECT_EQ(EvaluateOnNewYearsEve(DateAsString(Apply(tipb::SysDateWithFsp, {IntConstant(2)}, type)),
                                  {.zone = "Asia/Tokyo"}),
            "'2027-01-01 07:30:59.67' ");
}

TEST(DateFunctions, ATimeCountsFromTheStartOfTheCurrentDayInUtc) {
  const tipb::FieldType type = TypeOf(SqlType::kDateTime);
  const tipb::Expr cast = DateAsString(Apply(tipb::CastDurationAsTime, {TimeOfHours(-1)}, type));
  EXPECT_EQ(EvaluateOnNewYearsEve(cast), "'2026-12-30 23:00:00' ");
  EXPECT_EQ(EvaluateOnNewYearsEve(cast, {.zone = "Asia/Tokyo"}), "'2026-12-30 23:00:00' ");
  EXPECT_EQ(EvaluateOnNewYearsEve(DateAsString(
                Apply(tipb::SubDateDurationIntDatetime,
                      {TimeOfHours(5), IntConstant(1), StringConstant("MONTH")}, type))),
            "'2026-11-30 05:00:00' ");
  EXPECT_EQ(EvaluateOnNewYearsEve(
                Apply(tipb::CastDurationAsInt, {TimeOfHours(24)}, TypeOf(SqlType::kYear))),
            "240000 ");
}

TEST(DateFunctions, FollowTheSqlModeOfARequestThatHasOne) {
  constexpr std::uint64_t kNoZeroInDate = 1U << 23;
  constexpr std::uint64_t kNoZeroDate = 1U << 24;
  constexpr std::uint64_t kInvalidDates = 1U << 25;
  constexpr std::uint64_t kAllowInvalidDates = std::uint64_t{1} << 32;
  const auto date_of = [](const std::string& text, std::uint64_t sql_mode) {
    return EvaluateOnNewYearsEve(DateAsString(DateOfString(text)), {.sql_mode = sql_mode});
  };
  EXPECT_EQ(date_of("0000-00-00", 0), "'0000-00-00' ");
  EXPECT_EQ(date_of("0000-00-00", kNoZeroDate), "NULL warning 1292 ");
  EXPECT_EQ(date_of("2026-00-10", kNoZeroDate), "'2026-00-10' ");
  EXPECT_EQ(date_of("2026-00-10", kNoZeroInDate), "NULL warning 1292 ");
  EXPECT_EQ(date_of("2026-02-31", 0), "NULL warning 1292 ");
  EXPECT_EQ(date_of("2026-02-31", kAllowInvalidDates), "NULL warning 1292 ");
  EXPECT_EQ(date_of("2026-02-31", kInvalidDates), "'2026-02-31' ");
}

TEST(DateFunctions, ATimestampMustBeInRangeAndOnTheClock) {
  const auto timestamp_of = [](const std::string& text) {
    return EvaluateOnNewYearsEve(DateAsString(Apply(tipb::CastStringAsTime, {StringConstant(text)},
                                                    TypeOf(SqlType::kTimestamp))),
                                 {.zone = "Europe/Berlin"});
  };
  EXPECT_EQ(timestamp_of("1970-01-01 00:59:59"), "NULL warning 1292 ");
  EXPECT_EQ(timestamp_of("2038-01-19 04:14:07"), "'2038-01-19 04:14:07' ");
  EXPECT_EQ(timestamp_of("2038-01-19 04:14:08"), "NULL warning 1292 ");
  EXPECT_EQ(timestamp_of("2026-03-29 02:30:00"), "NULL warning 1292 ");
}

// TiDB lists the functions on periods as pushed down, but has no signature to send for them.
TEST(DateFunctions, PeriodsHaveTwoOrFourDigitYearsAndValidMonths) {
  const auto result_of = [](int signature, std::int64_t a, std::int64_t b) {
    return EvaluateOnNewYearsEve(Apply(signature, {IntConstant(a), IntConstant(b)}));
  };
  EXPECT_EQ(result_of(tipb::PeriodAdd, 6912, 1), "207001 ");
  EXPECT_EQ(result_of(tipb::PeriodAdd, 7001, -1), "196912 ");
  EXPECT_EQ(result_of(tipb::PeriodAdd, 1, -24000), "0 ");
  EXPECT_EQ(result_of(tipb::PeriodAdd, 202613, 0), "error 1210");
  EXPECT_EQ(result_of(tipb::PeriodDiff, 9912, 202601), "-313 ");
  EXPECT_EQ(result_of(tipb::PeriodDiff, 202601, 202600), "error 1210");
}

TEST(DateFunctions, RejectAUnitThatIsUnknownOrNotConstant) {
  for (const tipb::Expr& unit :
       {StringConstant("FORTNIGHT"), NullConstant(), ColumnAt(2, SqlType::kVarString)}) {
    const tipb::Expr date = DateOfString("2026-12-26");
    for (const tipb::Expr& call :
         {Apply(tipb::TimestampDiff, {unit, date, date}),
          Apply(tipb::AddDateDatetimeInt, {date, IntConstant(1), unit}, TypeOf(SqlType::kDate))}) {
      EXPECT_THAT(EvaluateOnNewYearsEve(call), ::testing::HasSubstr("must be a constant"));
    }
  }
}

TEST(DateFunctions, AFormatThatExpandsBeyondTheMemoryLimitFailsTheQuery) {
  const auto is_null_for = [](const std::string& specifier) {
    std::string format;
    for (int i = 0; i < 1 << 18; ++i) format += specifier;
    const tipb::Expr formatted =
        Apply(tipb::DateFormatSig, {DateOfString("2026-12-26"), StringConstant(format)},
              TypeOf(SqlType::kVarString));
    return EvaluateOnNewYearsEve(Apply(tipb::StringIsNull, {formatted}), {.memory_bytes = 3 << 20});
  };
  EXPECT_EQ(is_null_for("%w"), "0 ");
  EXPECT_THAT(is_null_for("%r"), ::testing::HasSubstr("memory"));
}

}  // namespace
}  // namespace rutile::cop::testing
