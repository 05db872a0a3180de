#include "server/ports/status_port.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::server {
namespace {

TEST(StatusPort, PublishesItsOwnHostAndTheBoundPort) {
  EXPECT_EQ(ReachableAddress("monitor:0", 4711, "node:20160"), "monitor:4711");
}

TEST(StatusPort, PublishesTheHostOfTheNodeInsteadOfAWildcard) {
  EXPECT_EQ(ReachableAddress("0.0.0.0:80", 80, "node:20160"), "node:80");
  EXPECT_EQ(ReachableAddress("[::]:80", 80, "[::1]:20160"), "[::1]:80");
}

}  // namespace

}  // namespace rutile::server
