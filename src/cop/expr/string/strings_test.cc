// Checks what the golden files cannot show: limits, UUID(), and where TiKV differs from TiDB.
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
  for (const std::string& pattern : {std::string("a{100000}"), Repeated("a", 100'000)}) {
    EXPECT_THAT(Evaluate(Matches(Spaces(1), pattern)), HasSubstr("MiB of coprocessor memory"));
  }
}

TEST_F(StringFunctions, OneSlowRegexpSearchEndsAtTheTimeLimit) {
  EXPECT_THAT(Evaluate(Matches(Spaces(1'000'000), ".{100000}x")), HasSubstr("spent more than"));
}

TEST_F(StringFunctions, ARegexpThatCompilesSlowlyEndsAtTheTimeLimit) {
  EXPECT_THAT(Evaluate(Matches(Spaces(1), Repeated("(?i)\\p{Any}", 10'000))),
              HasSubstr("spent more than"));
}

TEST_F(StringFunctions, ARegexpThatRescansItsTextEndsAtTheTimeLimit) {
  // Each search reads all remaining spaces before it settles for the first.
  EXPECT_THAT(Evaluate(StringCall(tipb::RegexpReplaceSig,
                                  {Spaces(1'000'000), StringConstant(" *x| "), Spaces(0)})),
              HasSubstr("spent more than"));
}

TEST_F(StringFunctions, AReplacementCannotUseAGroupOutsideOfTheMatch) {
  EXPECT_EQ(
      Evaluate(StringCall(tipb::RegexpReplaceSig,
                          {StringConstant("ab"), StringConstant("(a)|b"), StringConstant("\\1")})),
      "error 1139");
}

TEST_F(StringFunctions, AnEmptyStringHasOnlyOneRegexpPosition) {
  EXPECT_EQ(Evaluate(Apply(tipb::RegexpInStrSig,
                           {StringConstant(""), StringConstant("x*"), IntConstant(1)})),
            "1 ");
  EXPECT_EQ(Evaluate(Apply(tipb::RegexpInStrSig,
                           {StringConstant(""), StringConstant("x*"), IntConstant(2)})),
            "error 1139");
}

TEST_F(StringFunctions, FunctionsOfCharactersRejectInvalidUtf8) {
  const tipb::Expr text = StringConstant("a\xFF");
  for (const tipb::Expr& expr :
       {Matches(text, "a"), Matches(Spaces(1), "\xFF"), Apply(tipb::CharLengthUTF8, {text}),
        StringCall(tipb::UpperUTF8, {text}), StringCall(tipb::ReverseUTF8, {text}),
        StringCall(tipb::RightUTF8, {text, IntConstant(1)}),
        StringCall(tipb::Substring3ArgsUTF8, {text, IntConstant(1), IntConstant(1)}),
        StringCall(tipb::JsonUnquoteSig, {text}), Apply(tipb::JsonValidStringSig, {text})}) {
    EXPECT_EQ(Evaluate(expr), "error 1105") << expr.sig();
  }
  EXPECT_EQ(Evaluate(StringCall(tipb::RightUTF8, {text, IntConstant(0)})), "'' ");
}

TEST_F(StringFunctions, ASubstringOfTheLargestLengthIsTheRest) {
  EXPECT_EQ(Evaluate(StringCall(tipb::Substring3Args,
                                {StringConstant("abc"), IntConstant(2), IntConstant(INT64_MAX)})),
            "'bc' ");
}

TEST_F(StringFunctions, MaxAllowedPacketDoesNotLimitResults) {
  const tipb::Expr x = StringConstant("x");
  EXPECT_EQ(
      Evaluate(Apply(tipb::Length, {StringCall(tipb::ConcatWS, {Spaces(1 << 24), x, x, x, x, x})})),
      "67108869 ");
  EXPECT_EQ(Evaluate(Spaces(1 << 30)), "NULL ");
}

TEST_F(StringFunctions, Sha2WarnsAboutAnUnknownSize) {
  EXPECT_EQ(Evaluate(StringCall(tipb::SHA2, {StringConstant("a"), IntConstant(1)})),
            "NULL warning 1583 ");
}

TEST_F(StringFunctions, ASignedResultOfConvHasTheSignOfItsText) {
  EXPECT_EQ(Evaluate(StringCall(tipb::Conv, {StringConstant("FFFFFFFFFFFFFFFF"), IntConstant(16),
                                             IntConstant(-10)})),
            "'18446744073709551615' ");
  EXPECT_EQ(
      Evaluate(StringCall(tipb::Conv, {StringConstant("-0"), IntConstant(10), IntConstant(-10)})),
      "'-0' ");
}

TEST_F(StringFunctions, AnInvalidUuidHasNoVersion) {
  EXPECT_EQ(Evaluate(Apply(tipb::UUIDVersion,
                           {StringConstant("{00000000-0000-4000-8000-000000000000}")})),
            "4 ");
  EXPECT_EQ(Evaluate(Apply(tipb::UUIDVersion,
                           {StringConstant("(00000000-0000-4000-8000-000000000000)")})),
            "NULL ");
}

}  // namespace
}  // namespace rutile::cop::testing
