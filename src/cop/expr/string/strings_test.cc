// Checks what the golden files cannot show: limits, UUID(), and inputs on which TiDB itself fails.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <sstream>
#include <string>

#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

using ::testing::HasSubstr;
using ::testing::MatchesRegex;

// Every reading of this clock is a second later than the one before.
class TickingClock final : public Clock {
 public:
  Instant Now() const override { return now_ += Seconds(1); }
  std::uint64_t WallMillis() const override { return 1'800'000'000'123; }

 private:
  mutable Instant now_ = {};
};

class StringFunctions : public ::testing::Test {
 protected:
  static tipb::Expr StringCall(int signature, std::initializer_list<tipb::Expr> arguments) {
    return Apply(signature, arguments, TypeOf(SqlType::kVarString));
  }
  static tipb::Expr Spaces(std::int64_t count) {
    return StringCall(tipb::Space, {IntConstant(count)});
  }
  static tipb::Expr Matches(const tipb::Expr& text, const std::string& pattern) {
    return Apply(tipb::RegexpLikeSig, {text, StringConstant(pattern)});
  }
  static std::string Repeated(const std::string& part, int count) {
    std::string text;
    for (int i = 0; i < count; ++i) text += part;
    return text;
  }

  // Evaluates `expr` for `rows` rows, in a query that may use `memory_bytes_`.
  std::string Evaluate(const tipb::Expr& expr, int rows = 1) {
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() = expr;
    Pairs pairs;
    for (int row = 0; row < rows; ++row) pairs.emplace_back(RowKey(row), RowOf(row, ""));
    MemoryBudget memory(memory_bytes_);
    const Resources resources{.memory = memory, .clock = clock_, .seed = seed_};
    return FormatResponse(RunHandler(MakeDagHandler(plan.SerializeAsString(), resources), pairs));
  }

  TickingClock clock_;
  std::size_t memory_bytes_ = std::size_t{256} << 20;
  std::uint64_t seed_ = 0;
};

TEST_F(StringFunctions, UuidsHaveVersionOneAndTheCurrentTime) {
  const tipb::Expr uuid = StringCall(tipb::UUID, {});
  EXPECT_THAT(
      Evaluate(uuid),
      MatchesRegex("'[0-9a-f]{8}-[0-9a-f]{4}-1[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}' "));
  EXPECT_THAT(Evaluate(Apply(tipb::UUIDTimestamp, {uuid}, TypeOf(SqlType::kDecimal, 18, 6))),
              MatchesRegex("1800000000\\.123[0-9]{3} "));
}

TEST_F(StringFunctions, UuidsDifferBetweenRowsAndQueries) {
  std::set<std::string> distinct;
  for (seed_ = 0; seed_ < 3; ++seed_) {
    std::istringstream uuids(Evaluate(StringCall(tipb::UUID, {}), 100));
    for (std::string uuid; uuids >> uuid;) distinct.insert(uuid);
  }
  EXPECT_EQ(distinct.size(), 300U);
}

TEST_F(StringFunctions, ResultsThatExceedTheQueryMemoryFailIt) {
  memory_bytes_ = std::size_t{8} << 20;
  const tipb::Expr space = StringConstant(" ");
  for (const tipb::Expr& expr :
       {Spaces(10'000'000), StringCall(tipb::HexStrArg, {Spaces(3'000'000)}),
        StringCall(tipb::Concat, {Spaces(3'000'000), Spaces(3'000'000)}),
        StringCall(tipb::Replace, {Spaces(100'000), space, Spaces(1'000'000)}),
        StringCall(tipb::RegexpReplaceSig, {Spaces(100'000), space, Spaces(1'000'000)})}) {
    EXPECT_THAT(Evaluate(Apply(tipb::Length, {expr})), HasSubstr("MiB of coprocessor memory"));
  }
}

TEST_F(StringFunctions, RegexpsReserveMemoryByTheirSize) {
  memory_bytes_ = std::size_t{4} << 20;
  EXPECT_EQ(Evaluate(Matches(StringConstant("ab"), "^[a-z]{2}$")), "1 ");
  for (const std::string& pattern : {std::string("\\pL{50}"), Repeated("\\pL", 1000)}) {
    EXPECT_THAT(Evaluate(Matches(Spaces(1), pattern)), HasSubstr("MiB of coprocessor memory"));
  }
}

TEST_F(StringFunctions, RegexpsBeyondTheLimitsAreRejected) {
  EXPECT_THAT(Evaluate(Matches(Spaces(1), std::string(70'000, 'a'))), HasSubstr("longer than"));
  EXPECT_THAT(Evaluate(Matches(Spaces(1), "\\pL{1000}")), HasSubstr("compiles to more than"));
  EXPECT_THAT(Evaluate(Matches(Spaces(260'000), ".{1000}x")), HasSubstr("too complex"));
}

TEST_F(StringFunctions, RegexpsThatWouldCompileForMinutesAreRejected) {
  const std::string group = "(?:" + Repeated("a?", 300) + ")";
  for (const std::string& pattern : {Repeated("a{0,1000}", 300), group + "{1000}",
                                     group + "?(?i)\\Q\\E{1000,}", "(" + group + "{30}){2,30}"}) {
    EXPECT_THAT(Evaluate(Matches(Spaces(1), pattern)), HasSubstr("expands to more than"));
  }
  EXPECT_EQ(Evaluate(Matches(Spaces(1), Repeated("\\x{1000}[a{999}]", 100))), "0 ");
  EXPECT_EQ(Evaluate(Matches(Spaces(1), Repeated("[[:^xdigit:]{999}]", 100))), "0 ");
}

TEST_F(StringFunctions, ARegexpThatRescansItsTextEndsAtTheTimeLimit) {
  // Each search reads all remaining spaces before it settles for the first.
  EXPECT_THAT(Evaluate(StringCall(tipb::RegexpReplaceSig,
                                  {Spaces(1'000'000), StringConstant(" *x| "), Spaces(0)})),
              HasSubstr("spent more than"));
}

TEST_F(StringFunctions, AGroupOutsideOfTheMatchIsReplacedByNothing) {
  EXPECT_EQ(
      Evaluate(StringCall(tipb::RegexpReplaceSig, {StringConstant("ab"), StringConstant("(a)|(b)"),
                                                   StringConstant("[\\1,\\2]")})),
      "'[a,][,b]' ");
}

TEST_F(StringFunctions, RegexpErrorsHaveTheMessagesOfGo) {
  const auto message = [](const std::string& pattern) {
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() =
        Matches(Spaces(1), pattern);
    tipb::SelectResponse response;
    EXPECT_TRUE(response.ParseFromString(RunDag(plan, {{RowKey(1), RowOf(0, "")}}).value()));
    return response.error().msg();
  };
  EXPECT_EQ(message("(?<n>a"),
            "Got error 'error parsing regexp: missing closing ): `(?<n>a`' from regexp");
  EXPECT_EQ(message("a\\1"),
            "Got error 'error parsing regexp: invalid escape sequence: `\\1`' from regexp");
}

}  // namespace
}  // namespace rutile::cop::testing
