#include "external_storage/cloud/credentials.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "external_storage/cloud/testing/fake_system.h"
#include "external_storage/s3/credential_chain.h"

namespace rutile::external::s3 {
namespace {

using ::testing::HasSubstr;

constexpr char kRoleJson[] = R"({"AccessKeyId": "role", "SecretAccessKey": "s", "Token": "t",
                                 "Expiration": "2026-01-01T03:00:00.250+02:00"})";

std::string StsResponse(const std::string& action) {
  return "<" + action + "Response><" + action +
         "Result><Credentials><AccessKeyId>sts</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
         "<SessionToken>t</SessionToken><Expiration>2026-01-01T01:00:00Z</Expiration>"
         "</Credentials></" +
         action + "Result></" + action + "Response>";
}

class S3Credentials : public ::testing::Test {
 protected:
  // Returns the access key or the error message.
  std::string Key() {
    const Result<Credentials> loaded = LoadCredentials(options_, system_);
    return loaded.ok() ? loaded.value().access_key : std::string(loaded.status().message());
  }

  FakeSystem system_;
  Options options_;
};

TEST_F(S3Credentials, TheEnvironmentOverridesTheProfileUnlessAFlagNamesIt) {
  system_.SetCredentialsFile("[ours]\naws_access_key_id=file\naws_secret_access_key=s\n");
  system_.variables["AWS_PROFILE"] = "ours";
  EXPECT_EQ(Key(), "file");
  system_.variables["AWS_ACCESS_KEY_ID"] = "variable";
  EXPECT_THAT(Key(), HasSubstr("together"));
  system_.variables["AWS_SECRET_ACCESS_KEY"] = "s";
  EXPECT_EQ(Key(), "variable");
  options_.profile = "ours";
  EXPECT_EQ(Key(), "file");
}

TEST_F(S3Credentials, NoRoleIsUsedWithoutTheFlag) {
  system_.variables.insert({{"AWS_ROLE_ARN", "arn"},
                            {"AWS_WEB_IDENTITY_TOKEN_FILE", "/token"},
                            {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/role"}});
  system_.files["/token"] = "jwt";
  EXPECT_THAT(Key(), HasSubstr("no credentials for S3"));
  const Fields flags = {{"credential_source = Ec2InstanceMetadata", "--s3-role instance"},
                        {"credential_source = EcsContainer", "--s3-role container"},
                        {"web_identity_token_file = /token", "--s3-role web-identity"}};
  for (const auto& [setting, flag] : flags) {
    system_.SetConfigFile("[default]\nrole_arn = arn\n" + setting);
    EXPECT_THAT(Key(), HasSubstr(flag));
  }
  EXPECT_TRUE(system_.sent.empty());
}

TEST_F(S3Credentials, AnInstanceRoleUsesASessionToken) {
  options_.role = Role::kInstance;
  system_.QueueResponse(200, "session");
  system_.QueueResponse(200, "name\n");
  system_.QueueResponse(200, kRoleJson);
  const Credentials loaded = LoadCredentials(options_, system_).value();
  EXPECT_EQ(loaded.session_token, "t");
  EXPECT_EQ(loaded.expires_at, system_.now + 3600);
  ASSERT_EQ(system_.sent.size(), 3u);
  EXPECT_EQ(system_.sent[0].line, "PUT http://169.254.169.254/latest/api/token");
  EXPECT_EQ(system_.sent[2].line,
            "GET http://169.254.169.254/latest/meta-data/iam/security-credentials/name");
  EXPECT_EQ(system_.sent[2].headers["x-aws-ec2-metadata-token"], "session");
  EXPECT_TRUE(system_.sent[2].is_metadata);

  system_.variables["AWS_EC2_METADATA_DISABLED"] = "true";
  EXPECT_THAT(Key(), HasSubstr("AWS_EC2_METADATA_DISABLED"));
  EXPECT_EQ(system_.sent.size(), 3u);
}

TEST_F(S3Credentials, TheContainerTokenIsNotSentToOtherHostsInTheClear) {
  options_.role = Role::kContainer;
  system_.variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = "http://127.0.0.1.example/role";
  EXPECT_THAT(Key(), HasSubstr("must use https"));
  EXPECT_TRUE(system_.sent.empty());

  system_.variables["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] = "/v2/role?id=1";
  system_.QueueResponse(200, kRoleJson);
  EXPECT_EQ(Key(), "role");
  EXPECT_EQ(system_.sent.at(0).line, "GET http://169.254.170.2/v2/role?id=1");
}

TEST_F(S3Credentials, AProfileAssumesItsRoleWithTheKeysOfItsSource) {
  system_.SetConfigFile(
      "[default]\nrole_arn = arn:1\nsource_profile = base\nexternal_id = x\n"
      "[profile base]\ncredential_process = fetch keys\n");
  system_.command_outputs["fetch keys"] =
      R"({"Version":1,"AccessKeyId":"a","SecretAccessKey":"s"})";
  system_.QueueResponse(200, StsResponse("AssumeRole"));
  EXPECT_EQ(Key(), "sts");
  EXPECT_EQ(system_.sent.at(0).body,
            "Action=AssumeRole&ExternalId=x&RoleArn=arn%3A1&RoleSessionName=rutile-backup&"
            "Version=2011-06-15");
  EXPECT_THAT(system_.sent.at(0).headers["authorization"],
              HasSubstr("Credential=a/20260101/us-east-1/sts/aws4_request"));

  system_.QueueResponse(403,
                        "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>");
  EXPECT_THAT(Key(), HasSubstr("AccessDenied; check the endpoint of STS and the role's trust"));
}

TEST_F(S3Credentials, UnusableProfilesSayWhy) {
  const Fields reasons = {
      {"role_arn=a\nsource_profile=b\n[profile b]\nrole_arn=b\nsource_profile=default", "loop"},
      {"role_arn=a", "needs a source_profile"},
      {"role_arn=a\nmfa_serial=1", "MFA"},
      {"sso_session=a", "single sign-on"},
      {"aws_access_key_id=a", "needs both"},
      {"credential_process=absent", "exited with code 127"},
      {"credential_process=garbage", "returned no AccessKeyId"}};
  system_.command_outputs["garbage"] = "[1";
  for (const auto& [settings, reason] : reasons) {
    system_.SetConfigFile("[default]\n" + settings);
    EXPECT_THAT(Key(), HasSubstr(reason));
  }
}

TEST_F(S3Credentials, TheCacheRenewsBeforeExpiryAndOutlastsAFailingSource) {
  int loads = 0;
  bool is_down = false;
  CredentialCache cache(system_, [&]() -> Result<Credentials> {
    if (is_down) return Status(Code::kUnavailable, "down");
    return Credentials{.access_key = std::to_string(++loads), .expires_at = system_.now + 3600};
  });
  EXPECT_EQ(cache.Get().value().access_key, "1");
  system_.now += 3299;
  EXPECT_EQ(cache.Get().value().access_key, "1");
  system_.now += 1;
  EXPECT_EQ(cache.Get().value().access_key, "2");

  is_down = true;
  system_.now += 3599;
  EXPECT_EQ(cache.Get().value().access_key, "2");
  system_.now += 1;
  EXPECT_EQ(cache.Get().status().code(), Code::kUnavailable);
  is_down = false;
  const Credentials rejected = cache.Get().value();

  // Two jobs that were rejected together cause one load.
  EXPECT_TRUE(cache.Replace(rejected).value());
  EXPECT_TRUE(cache.Replace(rejected).value());
  EXPECT_EQ(loads, 4);
}

}  // namespace
}  // namespace rutile::external::s3
