#include "rpc/dispatch/unsupported_calls.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

namespace rutile::rpc {
namespace {

class UnsupportedCallsTest : public ::testing::Test, public LogSink {
 protected:
  using Protocol = UnsupportedCalls::Protocol;

  void Write(LogLevel /*level*/, std::string_view /*file*/, int /*line*/,
             std::string_view /*message*/, std::initializer_list<LogField> fields) override {
    for (const LogField& field : fields) {
      if (field.key == "call") logged_.push_back(field.value);
    }
  }

  std::vector<std::string> logged_;
  Logger logger_{*this, LogLevel::kWarn};
  UnsupportedCalls calls_{logger_};
};

TEST_F(UnsupportedCallsTest, LogsEachNameOnceAndCountsEveryCall) {
  for (int i = 0; i < 3; ++i) calls_.Record(Protocol::kGrpc, "/a.B/C");
  calls_.Record(Protocol::kHttp, "GET /d");
  EXPECT_THAT(logged_, ::testing::ElementsAre("/a.B/C", "GET /d"));
  EXPECT_THAT(calls_.List(), ::testing::ElementsAre(::testing::FieldsAre("grpc", "/a.B/C", 3U),
                                                    ::testing::FieldsAre("http", "GET /d", 1U)));
  EXPECT_THAT(calls_.registry().Render(),
              ::testing::HasSubstr(
                  "rutile_unsupported_calls_total{protocol=\"grpc\",call=\"/a.B/C\"} 3\n"));
}

TEST_F(UnsupportedCallsTest, EscapesAndTruncatesNames) {
  calls_.Record(Protocol::kGrpc, "/\xFF\n" + std::string(10'000, 'x'));
  const std::string name = calls_.List().at(0).name;
  EXPECT_THAT(name, ::testing::StartsWith("/\\xff\\x0axxx"));
  EXPECT_EQ(name.size(), UnsupportedCalls::kMaxNameBytes);
}

TEST_F(UnsupportedCallsTest, KeepsALimitedNumberOfNamesForEachProtocol) {
  for (std::size_t i = 0; i < UnsupportedCalls::kMaxNames + 10; ++i) {
    calls_.Record(Protocol::kHttp, "GET /" + std::to_string(i));
  }
  calls_.Record(Protocol::kHttp, "GET /0");
  calls_.Record(Protocol::kGrpc, "/a.B/C");
  EXPECT_EQ(logged_.size(), UnsupportedCalls::kMaxNames + 2);
  EXPECT_THAT(calls_.List(), ::testing::Contains(::testing::FieldsAre("http", "(other)", 10U)));
  EXPECT_THAT(calls_.List(), ::testing::Contains(::testing::FieldsAre("http", "GET /0", 2U)));
  EXPECT_THAT(calls_.List(), ::testing::Contains(::testing::FieldsAre("grpc", "/a.B/C", 1U)));
}

}  // namespace
}  // namespace rutile::rpc
