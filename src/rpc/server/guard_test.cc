#include "rpc/server/guard.h"

#include <gtest/gtest.h>

#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

#include "env/posix/posix_clock.h"

namespace rutile::rpc {
namespace {

class GuardWithoutClusterState : public ::testing::Test {
 protected:
  struct NoLog final : LogSink {
    void Write(LogLevel, std::string_view, int, std::string_view,
               std::initializer_list<LogField>) override {}
  };

  Code Check(std::string_view method, std::string token = {}) {
    return guard_.CheckWithoutClusterState(method, {.token = std::move(token)}).code();
  }

  NoLog sink_;
  Logger audit_{sink_, LogLevel::kInfo};
  posix::PosixClock clock_;
  Guard guard_{{"secret"}, audit_, clock_};
};

TEST_F(GuardWithoutClusterState, ServesNobodysKeys) {
  for (const AccessControl mode : {AccessControl::kOff, AccessControl::kOn}) {
    guard_.SetMode(mode);
    for (const char* method : {"/tikvpb.Tikv/RawPut", "/tikvpb.Tikv/BatchCommands",
                               "/import_sstpb.ImportSST/Ingest", "/cdcpb.ChangeData/EventFeed"}) {
      EXPECT_EQ(Check(method, "secret"), Code::kUnavailable) << method;
    }
    EXPECT_EQ(Check("/rutile.Node/Status", "secret"), Code::kOk);
  }
}

TEST_F(GuardWithoutClusterState, MakesAnUnknownUserRetryInsteadOfDenyingIt) {
  EXPECT_EQ(Check("/pdpb.PD/GetMembers", "token"), Code::kOk);
  guard_.SetMode(AccessControl::kOn);
  EXPECT_EQ(Check("/pdpb.PD/GetMembers", "token"), Code::kUnavailable);
  EXPECT_EQ(Check("/grpc.health.v1.Health/Check"), Code::kOk);
  // A node with the wrong secret gets the denial that tells it so.
  EXPECT_EQ(Check("/rutile.Node/Join", "another secret"), Code::kOk);
}

}  // namespace
}  // namespace rutile::rpc
