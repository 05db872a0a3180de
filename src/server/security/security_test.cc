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
  EXPECT_EQ(security.value()->channel_options().token, "new-secret-0123456789");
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
