#include "transport/h2/protocol_detector.h"

#include <gtest/gtest.h>

namespace rutile::transport {
namespace {

using Protocol = ProtocolDetector::Protocol;

TEST(ProtocolDetector, APortWithoutHttp1NeedsNoDetection) {
  EXPECT_TRUE(ProtocolDetector(false).is_http2());
  EXPECT_EQ(ProtocolDetector(true).protocol(), Protocol::kUnknown);
}

TEST(ProtocolDetector, HttpMethodsMeanHttp1) {
  for (const char* method : {"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}) {
    EXPECT_EQ(ProtocolDetector(true).Feed(method), Protocol::kHttp1) << method;
  }
}

TEST(ProtocolDetector, ThePrefaceAndUnrecognizedBytesMeanHttp2) {
  EXPECT_EQ(ProtocolDetector(true).Feed("PRI * HTTP/2.0\r\n"), Protocol::kHttp2);
  EXPECT_EQ(ProtocolDetector(true).Feed("hello"), Protocol::kHttp2);
}

TEST(ProtocolDetector, ItWaitsForTheSecondByteAndLosesNone) {
  ProtocolDetector detector(true);
  EXPECT_EQ(detector.Feed(""), Protocol::kUnknown);
  EXPECT_EQ(detector.Feed("P"), Protocol::kUnknown);
  EXPECT_EQ(detector.Feed("UT /key"), Protocol::kHttp1);
  EXPECT_EQ(detector.TakeBuffered(), "PUT /key");
}

}  // namespace
}  // namespace rutile::transport
