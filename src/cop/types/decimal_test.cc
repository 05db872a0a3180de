#include "cop/types/decimal.h"

#include <gtest/gtest.h>

#include "base/hex.h"
#include "base/random.h"
#include "cop/codec/decimal_formats.h"

namespace rutile::cop {
namespace {

Decimal Dec(std::string_view text) { return Decimal::Parse(text).value; }

Decimal AnyDecimal(Random& random) {
  std::string text = random.OneIn(2) ? "-0" : "0";
  for (std::uint64_t left = random.Below(random.OneIn(2) ? 12 : 36); left > 0; --left) {
    text += static_cast<char>('0' + random.Below(10));
  }
  text += '.';
  for (std::uint64_t left = random.Below(random.OneIn(2) ? 4 : 31); left > 0; --left) {
    text += static_cast<char>('0' + random.Below(10));
  }
  return Dec(text);
}

TEST(Decimals, AreParsedFromTheLongestNumericPrefix) {
  EXPECT_EQ(Dec("-012.340").ToString(), "-12.340");
  EXPECT_EQ(Dec("+.5e2").ToString(), "50");
  EXPECT_EQ(Dec("15e-3").ToString(), "0.015");
  EXPECT_EQ(Dec("-0.0").ToString(), "0.0");
  EXPECT_EQ(Dec("7.5 apples").ToString(), "7.5");
  EXPECT_EQ(Decimal::Parse("7.5 apples").loss, Decimal::Loss::kTruncated);
  EXPECT_EQ(Decimal::Parse("").loss, Decimal::Loss::kTruncated);
  EXPECT_EQ(Decimal::Parse("1e99999999999").loss, Decimal::Loss::kOverflow);
  EXPECT_EQ(Dec("-1e81").ToString(), "-" + std::string(81, '9'));
}

TEST(Decimals, RoundHalvesAwayFromZero) {
  EXPECT_EQ(Dec("2.5").Rounded(0).ToString(), "3");
  EXPECT_EQ(Dec("-99.995").Rounded(2).ToString(), "-100.00");
  EXPECT_EQ(Dec("-0.4").Rounded(0).ToString(), "0");
  EXPECT_EQ(Dec("-123456789012345678901234567890.5").Rounded(0).ToString(),
            "-123456789012345678901234567891");
  EXPECT_EQ(Dec("1.5").Rounded(4).ToString(), "1.5000");
}

TEST(Decimals, AQuotientKeepsMoreDigitsThanItsResultScale) {
  const Decimal third = Decimal::Divide(Dec("1"), Dec("3"), 4).value;
  EXPECT_EQ(third.ToString(), "0.333333333");
  EXPECT_EQ(third.result_scale(), 4);
  EXPECT_EQ(Decimal::Divide(Dec("1.0"), Dec("-3.0"), 4).value.ToString(), "-0.333333333333333333");
  EXPECT_EQ(Decimal::Remainder(Dec("-7.5"), Dec("2")).ToString(), "-1.5");
}

// TiDB drops digits of the operands here, and returns zero.
TEST(Decimals, AResultOfMoreThan81DigitsLosesOnlyItsLastDigits) {
  const Decimal large = Dec("1" + std::string(44, '0') + "." + std::string(20, '0'));
  const Decimal::Outcome product = Decimal::Multiply(large, Dec("0.00000000000000000001"));
  EXPECT_EQ(product.value, Dec("1e24"));
  EXPECT_EQ(Decimal::Divide(large, Dec("4.00000000000000000000"), 4).value, Dec("25e42"));
  EXPECT_EQ(Decimal::Multiply(large, large).loss, Decimal::Loss::kOverflow);
}

TEST(Decimals, SmallAndLargeOnesObeyTheSameLaws) {
  SeededRandom random(1);
  for (int i = 0; i < 3000; ++i) {
    const Decimal a = AnyDecimal(random), b = AnyDecimal(random);
    SCOPED_TRACE(a.ToString() + " " + b.ToString());
    const Decimal difference = Decimal::Add(a, -b).value;
    EXPECT_EQ(Decimal::Add(difference, b).value, a);
    Decimal twice = a;
    EXPECT_EQ(twice.AddInPlace(a), Decimal::Loss::kNone);
    EXPECT_EQ(twice, Decimal::Multiply(a, Decimal(2)).value);
    EXPECT_EQ(a < b, difference.is_negative());
    EXPECT_EQ(Dec(a.ToString()).ToString(), a.ToString());
    if (b.is_zero() || a.scale() + b.scale() > 9) continue;
    const Decimal whole = Decimal::Divide(a, b, 4).value.Truncated(0);
    EXPECT_EQ(Decimal::Add(Decimal::Multiply(whole, b).value, Decimal::Remainder(a, b)).value, a);
  }
}

TEST(DecimalFormats, HaveGoldenBytes) {
  std::string stored, chunk;
  PutDecimal(Dec("1234567890.1234"), 10, &stored);
  PutDecimal(Dec("-1234567890.1234"), 10, &stored);
  EXPECT_EQ(ToHex(stored),
            "0e04810dfb38d204d2"
            "0e047ef204c72dfb2d");
  PutChunkDecimal(Dec("-12.5"), &chunk);
  EXPECT_EQ(ToHex(chunk),
            "02010101"
            "0c000000"
            "0065cd1d" +
                std::string(56, '0'));
}

TEST(DecimalFormats, BinaryFormatRoundTripsAndIsMemcomparable) {
  SeededRandom random(2);
  for (int i = 0; i < 2000; ++i) {
    const Decimal a = AnyDecimal(random).Rounded(20), b = AnyDecimal(random).Rounded(20);
    std::string of_a, of_b;
    PutDecimal(a, 40, &of_a);
    PutDecimal(b, 40, &of_b);
    EXPECT_EQ(a < b, of_a < of_b);
    std::string_view whole = of_a, truncated = whole.substr(0, whole.size() - 1);
    EXPECT_EQ(ConsumeDecimal(&whole)->ToString(), a.ToString());
    EXPECT_FALSE(ConsumeDecimal(&truncated));
    const Decimal any = AnyDecimal(random);
    std::string narrow;
    PutDecimal(any, 0, &narrow);
    whole = narrow;
    EXPECT_EQ(ConsumeDecimal(&whole)->ToString(), any.ToString());
    EXPECT_EQ(whole, "");
  }
}

}  // namespace
}  // namespace rutile::cop
