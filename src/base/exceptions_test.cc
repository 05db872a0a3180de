#include "base/exceptions.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <new>
#include <stdexcept>

namespace rutile {
namespace {

using ::testing::HasSubstr;

TEST(Exceptions, ACaughtExceptionIsReturnedCountedAndReportedOnce) {
  const std::uint64_t before = CaughtExceptionCount();
  EXPECT_TRUE(CatchExceptions("resting", [] {}).ok());
  const Status status = CatchExceptions("testing", [] { throw std::length_error("too long"); });
  EXPECT_EQ(status.code(), Code::kInternal);
  EXPECT_EQ(status.message(), "an exception was thrown while testing: too long");
  EXPECT_EQ(CaughtExceptionCount(), before + 1);
  EXPECT_EQ(TakeLastCaughtException(), status.message());
  EXPECT_EQ(TakeLastCaughtException(), std::nullopt);
  EXPECT_THAT(CatchExceptions("testing", [] { throw 7; }).ToString(), HasSubstr("unknown type"));
}

void ThrowInGuardedScope() {
  const AbortOnException guard("appending");
  throw std::bad_alloc();
}

TEST(ExceptionsDeathTest, AnExceptionInAGuardedScopeIsNotCaught) {
  EXPECT_DEATH(static_cast<void>(CatchExceptions("testing", ThrowInGuardedScope)),
               "an exception was thrown while appending");
}

}  // namespace
}  // namespace rutile
