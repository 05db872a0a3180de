#include "external_storage/s3/config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "external_storage/cloud/testing/fake_system.h"

namespace rutile::external::s3 {
namespace {

using ::testing::HasSubstr;

class S3Config : public ::testing::Test {
 protected:
  Config Load() { return Config::Load(options_, system_).value(); }
  // Returns the bucket's URL or the error message.
  std::string UrlOf(const std::string& bucket) {
    const Result<Config> config = Config::Load(options_, system_);
    const Result<Url> url = config.ok() ? config.value().BucketUrl(bucket) : config.status();
    return url.ok() ? url.value().ToString() : std::string(url.status().message());
  }

  FakeSystem system_;
  Options options_;
};

TEST_F(S3Config, DefaultEndpointsFollowTheRegion) {
  EXPECT_EQ(UrlOf("bucket"), "https://bucket.s3.us-east-1.amazonaws.com/");
  EXPECT_EQ(UrlOf("with.dots"), "https://s3.us-east-1.amazonaws.com/with.dots");
  EXPECT_EQ(Load().StsUrl().value().ToString(), "https://sts.us-east-1.amazonaws.com/");
  options_.region = "cn-north-1";
  EXPECT_EQ(UrlOf("bucket"), "https://bucket.s3.cn-north-1.amazonaws.com.cn/");
  options_.region = "us-west-2";
  system_.variables["AWS_USE_FIPS_ENDPOINT"] = "True";
  system_.variables["AWS_USE_DUALSTACK_ENDPOINT"] = "true";
  EXPECT_EQ(UrlOf("bucket"), "https://bucket.s3-fips.dualstack.us-west-2.amazonaws.com/");
}

TEST_F(S3Config, EachSourceOfTheRegionOverridesTheOneBefore) {
  system_.SetConfigFile("[default]\nregion = a\n");
  EXPECT_EQ(Load().Region(), "a");
  system_.variables["AWS_DEFAULT_REGION"] = "b";
  EXPECT_EQ(Load().Region(), "b");
  system_.variables["AWS_REGION"] = "c";
  EXPECT_EQ(Load().Region(), "c");
  options_.region = "d";
  EXPECT_EQ(Load().Region(), "d");
}

TEST_F(S3Config, EachSourceOfTheEndpointOverridesTheOneBefore) {
  const std::string profile = "[default]\nendpoint_url = http://a\nservices = ours\n";
  system_.SetConfigFile(profile);
  EXPECT_EQ(UrlOf("bucket"), "http://a/bucket");
  system_.SetConfigFile(profile + "[services ours]\ns3 =\n  endpoint_url = http://b:9000/base/\n");
  EXPECT_EQ(UrlOf("bucket"), "http://b:9000/base/bucket");
  system_.variables["AWS_ENDPOINT_URL"] = "https://c:443";
  EXPECT_EQ(UrlOf("bucket"), "https://c/bucket");
  system_.variables["AWS_ENDPOINT_URL_S3"] = "http://[::1]:9000";
  EXPECT_EQ(UrlOf("bucket"), "http://[::1]:9000/bucket");
  EXPECT_EQ(Load().StsUrl().value().ToString(), "https://c/");
  system_.variables["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"] = "true";
  EXPECT_EQ(UrlOf("bucket"), "https://bucket.s3.us-east-1.amazonaws.com/");
  options_.endpoint = "http://e";
  EXPECT_EQ(UrlOf("bucket"), "http://e/bucket");
}

TEST_F(S3Config, TheProfileChoosesTheAddressingStyle) {
  system_.SetConfigFile("[default]\ns3 =\n  addressing_style = path\n");
  EXPECT_EQ(UrlOf("bucket"), "https://s3.us-east-1.amazonaws.com/bucket");
  system_.SetConfigFile("[default]\ns3 =\n  addressing_style = virtual\nendpoint_url = http://a");
  EXPECT_EQ(UrlOf("bucket"), "http://bucket.a/");
}

TEST_F(S3Config, ProfilesAreMergedFromBothFiles) {
  system_.variables["AWS_PROFILE"] = "ours";
  system_.variables["AWS_CONFIG_FILE"] = "~/config";
  system_.variables["AWS_SHARED_CREDENTIALS_FILE"] = "/keys";
  system_.files["/home/config"] =
      "\xEF\xBB\xBF# A comment.\r\n[default]\r\nd=0\r\n[ profile  ours ] ; Another.\r\n"
      "  A = 1 # And another.\r\n  b=x#y=z\r\n  c=config\r\n[ours]\r\ne=0\r\n";
  system_.files["/keys"] = "[ours]\nc = credentials";
  EXPECT_EQ(Load().profile().settings, (Fields{{"a", "1"}, {"b", "x#y=z"}, {"c", "credentials"}}));
}

TEST_F(S3Config, InvalidSettingsAreNamed) {
  EXPECT_THAT(UrlOf("name--use1-az4--x-s3"), HasSubstr("directory buckets"));
  options_ = {.endpoint = "host:9000"};
  EXPECT_THAT(UrlOf("bucket"), HasSubstr("begins with https://"));
  options_ = {.endpoint = "http://user:secret@host"};
  EXPECT_EQ(UrlOf("bucket"), "the endpoint of S3: the URL must not contain a user or password");
  options_ = {.region = "elsewhere/"};
  EXPECT_THAT(UrlOf("bucket"), HasSubstr("is not a region"));
  options_ = {.profile = "absent"};
  EXPECT_THAT(UrlOf("bucket"), HasSubstr("no AWS profile absent (/home/.aws/config"));
  options_ = {};
  system_.variables["AWS_MAX_ATTEMPTS"] = "0";
  EXPECT_EQ(Load().MaxAttempts().status().code(), Code::kInvalidArgument);
  system_.SetCredentialsFile("[default]\nsecret\n");
  EXPECT_EQ(UrlOf("bucket"),
            "/home/.aws/credentials, line 2: expected [SECTION], then NAME = VALUE");
}

}  // namespace
}  // namespace rutile::external::s3
