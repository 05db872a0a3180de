#include "server/security/security.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"
#include "server/testing/recorded_log.h"

namespace rutile::server {
namespace {

class SecurityTest : public ::testing::Test {
 protected:
  Result<std::unique_ptr<Security>> LoadWithSecrets(const std::string& secrets) {
    posix::PosixFileSystem files(root_.path());
    RUTILE_RETURN_IF_ERROR(WriteFileAtomically(files, ".", "secrets", secrets));
    return Security::Load({.secret_file = root_.path() + "/secrets"}, log_.logger(), log_.logger(),
                          clock_);
  }

  const testing::TemporaryDirectory root_;
  const posix::PosixClock clock_;
  RecordedLog log_;
};

TEST_F(SecurityTest, NodePresentsTheFirstSecretOfTheFile) {
  const auto security =
      LoadWithSecrets("# rotated\nnew-secret-0123456789\nold-secret-0123456789\n");
  EXPECT_EQ(security.value()->channel_options().metadata(),
            transport::MakeAuthMetadata("new-secret-0123456789"));
}

TEST_F(SecurityTest, AChangedSecretIsAdoptedAndABrokenOneIsAProblem) {
  const auto security = LoadWithSecrets("old-secret-0123456789\n");
  posix::PosixFileSystem files(root_.path());
  ProblemRegistry problems;
  for (const char* text : {"new-secret-0123456789\n", "short\n"}) {
    EXPECT_TRUE(problems.All().empty());
    ASSERT_TRUE(WriteFileAtomically(files, ".", "secrets", text).ok());
    for (int i = 0; i < 3; ++i) security.value()->Reload({.name = "n1"}, false, problems);
    EXPECT_EQ(security.value()->guard().own_secret(), "new-secret-0123456789");
  }
  EXPECT_EQ(problems.All().size(), 1u);
}

TEST_F(SecurityTest, ASecretThatPeersMayNotKnowIsRefused) {
  const auto security = LoadWithSecrets("old-secret-0123456789\n");
  posix::PosixFileSystem files(root_.path());
  ASSERT_TRUE(WriteFileAtomically(files, ".", "secrets", "new-secret-0123456789\n").ok());
  ProblemRegistry problems;
  for (int i = 0; i < 3; ++i)
    security.value()->Reload({.name = "n1"}, /*has_peers=*/true, problems);
  EXPECT_EQ(security.value()->guard().own_secret(), "old-secret-0123456789");
  EXPECT_EQ(problems.All().size(), 1u);
}

TEST_F(SecurityTest, ItEnforcesLikeItsPeersUntilItsSettingsChange) {
  const auto security = LoadWithSecrets("old-secret-0123456789\n");
  security.value()->FollowEnforcingPeers();
  security.value()->SetAccessControl(rpc::AccessControl::kOff);
  EXPECT_TRUE(security.value()->is_access_control_on());
  security.value()->SetAccessControl(rpc::AccessControl::kOn);
  security.value()->SetAccessControl(rpc::AccessControl::kOff);
  EXPECT_FALSE(security.value()->is_access_control_on());
}

TEST_F(SecurityTest, ShortSecretIsRejected) {
  EXPECT_EQ(LoadWithSecrets("short\n").status().code(), Code::kInvalidArgument);
}

TEST_F(SecurityTest, PlaintextBeyondLoopbackIsLoggedAtAnyLevel) {
  log_.logger().SetLevel(LogLevel::kError);
  const auto security = Security::Load({}, log_.logger(), log_.logger(), clock_);
  security.value()->WarnIfExposed("127.0.0.1:20160");
  EXPECT_TRUE(log_.messages().empty());
  security.value()->WarnIfExposed("0.0.0.0:20160");
  EXPECT_THAT(log_.messages(), ::testing::ElementsAre(::testing::HasSubstr("without TLS")));
}

}  // namespace

}  // namespace rutile::server
