#include "kv/txn/txn_validator.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::kv {
namespace {

using ::testing::HasSubstr;

class TxnValidatorTest : public ::testing::Test {
 protected:
  TxnValidator validator_{{.max_key_bytes = 3, .max_value_bytes = 5, .max_scan_limit = 7}};
};

TEST_F(TxnValidatorTest, LimitsAreInclusiveAndErrorsNameTheOption) {
  EXPECT_TRUE(validator_.CheckKey("abc").ok());
  EXPECT_THAT(validator_.CheckKey("abcd").ToString(), HasSubstr("max-key-bytes"));
  EXPECT_TRUE(validator_.CheckValue("12345").ok());
  EXPECT_THAT(validator_.CheckValue("123456").ToString(), HasSubstr("max-value-bytes"));
  EXPECT_TRUE(validator_.CheckScanLimit(7).ok());
  EXPECT_THAT(validator_.CheckScanLimit(8).ToString(), HasSubstr("max-scan-limit"));
}

TEST_F(TxnValidatorTest, ValuesMayBeEmptyButKeysMayNot) {
  EXPECT_TRUE(validator_.CheckValue("").ok());
  EXPECT_EQ(validator_.CheckKey("").code(), Code::kInvalidArgument);
  EXPECT_EQ(validator_.CheckKeys({"a", "b", ""}).code(), Code::kInvalidArgument);
}

TEST_F(TxnValidatorTest, RangesMayBeUnboundedButNotEmptyOrReversed) {
  EXPECT_TRUE(validator_.CheckRange("", "").ok());
  EXPECT_TRUE(validator_.CheckRange("b", "").ok());
  EXPECT_THAT(validator_.CheckRange("b", "b").ToString(), HasSubstr("empty"));
  EXPECT_THAT(validator_.CheckRange("b", "a").ToString(), HasSubstr("reversed"));
  EXPECT_THAT(validator_.CheckRange("a", "long").ToString(), HasSubstr("max-key-bytes"));
}

TEST_F(TxnValidatorTest, NewLimitsApplyToTheNextCheck) {
  validator_.SetLimits({.max_key_bytes = 4, .max_value_bytes = 1, .max_scan_limit = 9});
  EXPECT_TRUE(validator_.CheckKey("abcd").ok());
  EXPECT_FALSE(validator_.CheckValue("12").ok());
  EXPECT_TRUE(validator_.CheckScanLimit(9).ok());
}

}  // namespace

}  // namespace rutile::kv
