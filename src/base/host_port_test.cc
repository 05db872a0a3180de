#include "base/host_port.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace rutile {
namespace {

using testing::HasSubstr;

std::string ParseToString(std::string_view address) {
  const Result<HostPort> parsed = ParseHostPort(address);
  if (!parsed.ok()) return std::string(parsed.status().message());
  return parsed.value().host + " " + std::to_string(parsed.value().port);
}

TEST(HostPort, ParsesValidAddresses) {
  EXPECT_EQ(ParseToString("store-0.stores.example:20160"), "store-0.stores.example 20160");
  EXPECT_EQ(ParseToString("localhost:0"), "localhost 0");
  EXPECT_EQ(ParseToString("10.0.0.255:65535"), "10.0.0.255 65535");
  EXPECT_EQ(ParseToString("[fd00::11]:20160"), "fd00::11 20160");
  EXPECT_EQ(ParseToString("[::]:1"), ":: 1");
  EXPECT_EQ(ParseToString("[fe80::1%eth0]:1"), "fe80::1%eth0 1");
  EXPECT_EQ(ParseToString("[::ffff:10.0.0.1]:1"), "::ffff:10.0.0.1 1");
}

TEST(HostPort, ExplainsWhyAnAddressIsInvalid) {
  for (const auto& [address, why] : {
           std::pair("fd00::11:20160", "brackets, as in [fd00::11]:20160"),
           std::pair("fd00::11", "IPv6"),
           std::pair("http://127.0.0.1:20160", "leave out 'http://'"),
           std::pair("127.0.0.1", "no port"),
           std::pair("[::1]", "no port"),
           std::pair("[::1]20160", "no port"),
           std::pair("[::1:20160", "bracket"),
           std::pair("[host]:1", "only an IPv6 address has brackets"),
           std::pair(":1", "no host"),
           std::pair("h:", "port"),
           std::pair("h:x", "port"),
           std::pair("h:-1", "port"),
           std::pair("h:1 ", "port"),
           std::pair("h:65536", "1 to 65535"),
           std::pair("my host:1", "character"),
           std::pair("h/x:1", "character"),
           std::pair("10.0.0.256:1", "four numbers"),
           std::pair("10.0.0:1", "four numbers"),
           std::pair("10.0.0.1.2:1", "four numbers"),
       }) {
    EXPECT_THAT(ParseToString(address), HasSubstr(why)) << address;
    EXPECT_THAT(ParseToString(address), HasSubstr("want host:port")) << address;
  }
}

TEST(HostPort, SplitKeepsBothHalvesAsWritten) {
  const auto split = [](std::string_view address) {
    const auto [host, port] = SplitHostPort(address);
    return std::string(host) + "|" + std::string(port);
  };
  EXPECT_EQ(split("example:020160"), "example|020160");
  EXPECT_EQ(split("[::1]:80"), "[::1]|80");
  EXPECT_EQ(split("fd00::11:80"), "fd00::11|80");
  EXPECT_EQ(split("no port"), "no port|");
  EXPECT_EQ(split(":"), "|");
}

TEST(HostPort, JoinPutsBracketsAroundIpv6Only) {
  EXPECT_EQ(JoinHostPort("example", 80), "example:80");
  EXPECT_EQ(JoinHostPort("10.0.0.1", "80"), "10.0.0.1:80");
  EXPECT_EQ(JoinHostPort("fe80::1%eth0", 80), "[fe80::1%eth0]:80");
}

}  // namespace
}  // namespace rutile
