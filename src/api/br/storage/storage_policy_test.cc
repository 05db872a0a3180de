#include "api/br/storage/storage_policy.h"

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "external_storage/cloud/testing/fake_system.h"

namespace rutile::br {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

// All HTTP requests go to a FakeSystem, which only records them.
class StoragePolicyTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(::mkdtemp(top_.data()), nullptr);
    listed_ = top_ + "/backups";
    std::filesystem::create_directories(listed_);
    std::filesystem::create_directories(top_ + "/outside");
  }
  void TearDown() override { std::filesystem::remove_all(top_); }

  StoragePolicy Policy(const std::string& setting) {
    return StoragePolicy::Parse(setting, system_).value();
  }
  static ::backup::StorageBackend Backend(const std::string& text) {
    ::backup::StorageBackend backend;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &backend));
    return backend;
  }
  Result<std::unique_ptr<external::Storage>> OpenPath(const std::string& path) {
    ::backup::StorageBackend backend;
    backend.mutable_local()->set_path(path);
    return Policy(listed_).Open(backend);
  }
  Result<std::unique_ptr<external::Storage>> OpenS3(const std::string& setting,
                                                    const std::string& fields) {
    return Policy(setting).Open(
        Backend("s3 { access_key: 'ACCESSKEY' secret_access_key: 'SECRETKEY' " + fields + "}"));
  }
  // Returns the request line of an upload, or the reason why nothing was sent.
  std::string Upload(const std::string& setting, const std::string& fields,
                     const std::string& name = "f") {
    system_.sent.clear();
    system_.responses = {{.status = 200}};
    const auto storage = OpenS3(setting, fields);
    const Status status = storage.ok() ? storage.value()->Put(name, "data") : storage.status();
    EXPECT_EQ(system_.sent.size(), status.ok() ? 1U : 0U);
    return status.ok() ? system_.sent.at(0).line : std::string(status.message());
  }
  static mode_t ModeOf(const std::string& path) {
    struct stat info {};
    EXPECT_EQ(::stat(path.c_str(), &info), 0);
    return info.st_mode & 0777;
  }

  std::string top_ = ::testing::TempDir() + "storage-policy-XXXXXX";
  std::string listed_;
  external::FakeSystem system_;
};

TEST_F(StoragePolicyTest, TheDefaultAllowsOnlyNoopAndNamesTheSetting) {
  for (const StoragePolicy& policy : {StoragePolicy(), Policy("")}) {
    for (const char* text : {"local {path: '/mnt/b'}", "s3 {bucket: 'b'}"}) {
      const Status status = policy.Open(Backend(text)).status();
      EXPECT_EQ(status.code(), Code::kFailedPrecondition);
      EXPECT_THAT(status.ToString(),
                  AllOf(HasSubstr("--external-storage"), HasSubstr("PermissionDenied")));
    }
    const auto noop = policy.Open(Backend("noop {}")).value();
    EXPECT_TRUE(noop->Put("1/a.sst", "data").ok());
    EXPECT_EQ(noop->Get("1/a.sst").status().code(), Code::kNotFound);
  }
}

TEST_F(StoragePolicyTest, OtherBackendsAreUnsupported) {
  for (const char* text : {"hdfs {}", "cloud_dynamic {}", ""}) {
    EXPECT_THAT(Policy(listed_).Open(Backend(text)).status().ToString(),
                HasSubstr("is not supported; use "));
  }
}

TEST_F(StoragePolicyTest, InvalidSettingsAreRejectedWithoutQuotingCredentials) {
  for (const char* setting :
       {"relative", "/a/../b", "/a, ,/b", "azure://b", "gcs+ftp://h", "local:///a", "s3://",
        "s3://b/../c", "http://", "http://h:99999", "http://h//p", "http://u:SECRET@h",
        "s3://u:SECRET@b", "ftp://u:SECRET@h", "s3://b/p?secret-access-key=SECRET"}) {
    const Status status = StoragePolicy::Parse(setting, system_).status();
    EXPECT_EQ(status.code(), Code::kInvalidArgument) << setting;
    EXPECT_THAT(status.ToString(), Not(HasSubstr("SECRET")));
  }
}

TEST_F(StoragePolicyTest, ADirectoryMustNotOverlapTheDataDirectory) {
  const std::string data = top_ + "/node/data";
  EXPECT_FALSE(Policy(data + "/backups").CheckOnNode(data).ok());
  std::filesystem::create_directories(data);
  std::filesystem::create_symlink(data, top_ + "/alias");
  std::filesystem::create_symlink(top_ + "/outside", data + "/wal.1");
  for (const std::string& listed :
       {std::string("/"), top_ + "/node", data + "/", top_ + "/alias/new", top_ + "/outside"}) {
    EXPECT_THAT(Policy(listed).CheckOnNode(data).ToString(), HasSubstr("overlaps")) << listed;
  }
  EXPECT_TRUE(Policy(data + "2, " + listed_).CheckOnNode(data).ok());
}

TEST_F(StoragePolicyTest, AnInvalidAwsConfigurationMattersOnlyWithS3) {
  system_.variables["AWS_PROFILE"] = "missing";
  EXPECT_TRUE(Policy(listed_).CheckOnNode(top_ + "/data").ok());
  EXPECT_THAT(Policy("s3://b").CheckOnNode(top_ + "/data").ToString(), HasSubstr("missing"));
}

TEST_F(StoragePolicyTest, PutCreatesReadableFilesAndDirectories) {
  std::filesystem::remove(listed_);
  const auto storage = OpenPath(listed_ + "//./monday/").value();
  const mode_t umask = ::umask(0077);
  EXPECT_TRUE(storage->Put("1/a.sst", "old").ok());
  EXPECT_TRUE(storage->Put("1/a.sst", "new").ok());
  EXPECT_TRUE(storage->Put("b.sst", "").ok());
  ::umask(umask);
  EXPECT_EQ(ModeOf(listed_ + "/monday/1"), 0755U);
  EXPECT_EQ(ModeOf(listed_ + "/monday/1/a.sst"), 0644U);
  EXPECT_EQ(storage->Get("1/a.sst").value(), "new");
  EXPECT_EQ(storage->Get("b.sst").value(), "");
  EXPECT_THAT(storage->List("1").value(), ElementsAre("a.sst"));
  EXPECT_TRUE(storage->Remove("1/a.sst").ok());
  EXPECT_EQ(storage->Get("1/a.sst").status().code(), Code::kNotFound);
  EXPECT_THAT(storage->List("2").value(), IsEmpty());
}

TEST_F(StoragePolicyTest, PathsAndNamesCannotLeaveTheDirectory) {
  const std::string nul(1, '\0');
  for (const std::string& path : {listed_ + "2", listed_ + "/../outside", top_, listed_.substr(1),
                                  listed_ + "/a" + nul, std::string()}) {
    EXPECT_FALSE(OpenPath(path).ok()) << path;
  }
  const auto storage = OpenPath(listed_).value();
  for (const std::string& name : std::vector<std::string>{
           "", "..", "../outside/f", "a/../../outside/f", top_ + "/outside/f", "a" + nul, "a/"}) {
    EXPECT_EQ(storage->Put(name, "x").code(), Code::kInvalidArgument) << name;
    EXPECT_EQ(storage->Get(name).status().code(), Code::kInvalidArgument) << name;
  }
  EXPECT_TRUE(std::filesystem::is_empty(listed_));
}

TEST_F(StoragePolicyTest, OnlyListedSymbolicLinksAreFollowed) {
  // The storage is opened before the links exist.
  const auto storage = OpenPath(listed_).value();
  const auto below_link = OpenPath(listed_ + "/link").value();
  std::filesystem::create_symlink(top_ + "/outside", listed_ + "/link");
  std::filesystem::create_symlink(top_ + "/outside/f", listed_ + "/file");
  const auto listed_link = Policy(listed_ + "," + listed_ + "/link")
                               .Open(Backend("local {path: '" + listed_ + "/link'}"))
                               .value();
  ASSERT_TRUE(listed_link->Put("f", "kept").ok());
  for (const Status& status :
       {storage->Get("link/f").status(), storage->Get("file").status(), storage->Put("link/f", "x"),
        storage->Put("file", "x"), storage->Remove("link/f"), below_link->Put("f", "x")}) {
    EXPECT_THAT(status.ToString(), HasSubstr("is a symbolic link"));
  }
  EXPECT_EQ(listed_link->Get("f").value(), "kept");
}

TEST_F(StoragePolicyTest, OnlyRegularFilesWithinTheLimitAreRead) {
  const auto storage = OpenPath(listed_).value();
  ASSERT_EQ(::mkfifo((listed_ + "/fifo").c_str(), 0600), 0);
  ASSERT_TRUE(storage->Put("directory/large", "").ok());
  for (const char* name : {"fifo", "directory"}) {
    EXPECT_THAT(storage->Get(name).status().ToString(), HasSubstr("not a regular file"));
    EXPECT_THAT(storage->Put(name, "x").ToString(), HasSubstr("not a regular file"));
  }
  EXPECT_FALSE(storage->Get("fifo/f").ok());
  std::filesystem::resize_file(listed_ + "/directory/large", (1U << 30) + 1);
  EXPECT_THAT(storage->Get("directory/large").status().ToString(), HasSubstr("too large"));
}

TEST_F(StoragePolicyTest, EndpointsAreComparedAfterNormalization) {
  const auto upload = [this](const std::string& endpoint) {
    return Upload("HTTPS://S3.test:443/", "bucket: 'b' endpoint: '" + endpoint + "'");
  };
  EXPECT_EQ(upload("https://s3.TEST/"), "PUT https://s3.test/b/f");
  EXPECT_EQ(upload("https://s3.test:443"), "PUT https://s3.test/b/f");
  for (const char* other : {"", "http://s3.test", "https://s3.test:444", "https://s3.test.test"}) {
    EXPECT_THAT(upload(other), HasSubstr("does not allow")) << other;
  }
  for (const char* invalid : {"s3.test", "https://s3.test:SECRET@other.test", "https://s3.test/b",
                              "https://s3.test?SECRET", "https://s3.test#", "ftp://s3.test"}) {
    EXPECT_THAT(upload(invalid), AllOf(HasSubstr("an endpoint must"), Not(HasSubstr("SECRET"))));
  }
}

TEST_F(StoragePolicyTest, ARequestStaysWithinItsBucketAndPrefix) {
  const auto upload = [this](const std::string& fields, const std::string& name = "f") {
    return Upload("http://s3.test/b/p", "endpoint: 'http://s3.test' " + fields, name);
  };
  EXPECT_EQ(upload("bucket: 'b' prefix: '/p/'"), "PUT http://s3.test/b/p/f");
  EXPECT_EQ(upload("bucket: 'b' prefix: 'p/a b+ü?#'", "%2e%2e/x..y"),
            "PUT http://s3.test/b/p/a%20b%2B%C3%BC%3F%23/%252e%252e/x..y");
  for (const char* fields :
       {"bucket: 'b'", "bucket: 'b' prefix: 'p2'", "bucket: 'c' prefix: 'p'"}) {
    EXPECT_THAT(upload(fields), HasSubstr("does not allow"));
  }
  EXPECT_THAT(upload("bucket: 'b' prefix: 'p/../q'"), HasSubstr("must not contain"));
  for (const char* name : {"../q/f", "..\\q", "./f"}) {
    EXPECT_THAT(upload("bucket: 'b' prefix: 'p'", name), HasSubstr("must not contain"));
  }
}

TEST_F(StoragePolicyTest, NeitherBucketNorRegionCanSelectAnotherHost) {
  const std::string at = "endpoint: 'http://s3.test' ";
  for (const std::string bucket : {"other.test/", "other.test#", "a@other.test", ".."}) {
    EXPECT_THAT(Upload("http://s3.test", fmt::format("{}bucket: '{}'", at, bucket)),
                HasSubstr("the name of a bucket"));
  }
  EXPECT_THAT(Upload("http://s3.test", at + "bucket: 'data'"), HasSubstr("virtual-hosted"));
  EXPECT_EQ(Upload("http://s3.test,http://s3.test/data", at + "bucket: 'data' region: 'auto'"),
            "PUT http://data.s3.test/f");
  EXPECT_EQ(Upload("http://s3.test", at + "bucket: 'data' force_path_style: true"),
            "PUT http://s3.test/data/f");
  EXPECT_EQ(Upload("http://127.0.0.1:9", "endpoint: 'http://127.0.0.1:9' bucket: 'data'"),
            "PUT http://127.0.0.1:9/data/f");
  EXPECT_EQ(Upload("s3://data", "bucket: 'data' region: 'us-gov-west-1'"),
            "PUT https://data.s3.us-gov-west-1.amazonaws.com/f");
  for (const std::string region :
       {"other.test/", "a.us-east-1", "s3", "s3-us-west-1", "compute-1"}) {
    EXPECT_THAT(Upload("s3://data", "bucket: 'data' region: '" + region + "'"),
                HasSubstr("is not a region"));
  }
}

TEST_F(StoragePolicyTest, AnUploadCarriesTheRequestsOptions) {
  Upload("s3://b",
         "bucket: 'b' region: 'eu-west-1' session_token: 'T' storage_class: 'C' "
         "sse: 'aws:kms' sse_kms_key_id: 'K' acl: 'A'");
  const external::Fields headers = system_.sent.at(0).headers;
  EXPECT_THAT(headers.at("authorization"), HasSubstr("=ACCESSKEY/20260101/eu-west-1/s3/"));
  EXPECT_EQ(headers.at("x-amz-security-token"), "T");
  EXPECT_EQ(headers.at("x-amz-storage-class"), "C");
  EXPECT_EQ(headers.at("x-amz-server-side-encryption"), "aws:kms");
  EXPECT_EQ(headers.at("x-amz-server-side-encryption-aws-kms-key-id"), "K");
  EXPECT_EQ(headers.at("x-amz-acl"), "A");
  EXPECT_THAT(Upload("s3://b", R"(bucket: 'b' acl: 'a\r\nhost: b')"), HasSubstr("control"));
  EXPECT_THAT(Upload("s3://b", "bucket: 'b' profile: 'p'"), HasSubstr("not supported"));
}

TEST_F(StoragePolicyTest, WithoutKeysTheNodesAreUsedButNoMetadataService) {
  system_.SetConfigFile("[default]\nrole_arn=r\ncredential_source=Ec2InstanceMetadata");
  const auto storage = Policy("s3://b").Open(Backend("s3 {bucket: 'b'}")).value();
  EXPECT_THAT(storage->Put("f", "").ToString(), HasSubstr("the request has no S3 keys"));
  EXPECT_THAT(system_.sent, IsEmpty());
  system_.SetConfigFile("[default]\naws_access_key_id=NODE\naws_secret_access_key=s");
  system_.QueueResponse(200);
  EXPECT_TRUE(storage->Put("f", "").ok());
  EXPECT_THAT(system_.sent.at(0).headers.at("authorization"), HasSubstr("=NODE/"));
}

TEST_F(StoragePolicyTest, TheNodesRoleAssumesThatOfTheRequestOnce) {
  system_.variables["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] = "/keys";
  const StoragePolicy policy = StoragePolicy::Parse("s3://b", system_, "container").value();
  system_.QueueResponse(200, R"({"AccessKeyId": "NODE", "SecretAccessKey": "s"})");
  system_.QueueResponse(
      200,
      "<R><AssumeRoleResult><Credentials><AccessKeyId>ROLE</AccessKeyId>"
      "<SecretAccessKey>s</SecretAccessKey></Credentials></AssumeRoleResult></R>");
  for (int i = 0; i < 2; ++i) {
    system_.QueueResponse(200);
    const auto storage = policy.Open(Backend("s3 {bucket: 'b' role_arn: 'r' external_id: 'x'}"));
    ASSERT_TRUE(storage.value()->Put("f", "").ok());
  }
  ASSERT_EQ(system_.sent.size(), 4U);
  EXPECT_THAT(system_.sent[1].headers["authorization"], HasSubstr("=NODE/"));
  EXPECT_THAT(system_.sent[1].body, HasSubstr("ExternalId=x&RoleArn=r"));
  EXPECT_THAT(system_.sent[3].headers["authorization"], HasSubstr("=ROLE/"));
  EXPECT_FALSE(StoragePolicy::Parse("", system_, "admin").ok());
}

TEST_F(StoragePolicyTest, AnEntryAllowsOneServiceAccountAndPrefix) {
  const StoragePolicy policy = Policy(
      "http://s3.test, gs://b/p, gcs+http://g.test, azure+http://z.test/a/c/p,"
      "azure+https://a.blob.core.windows.net/c");
  const auto gcs = [&](const std::string& fields) {
    return policy.Open(Backend("gcs {bucket: 'b' " + fields + "}")).status().ToString();
  };
  const auto azure = [&](const std::string& fields) {
    return policy.Open(Backend("azure_blob_storage {bucket: 'c' " + fields + "}"))
        .status()
        .ToString();
  };
  EXPECT_THAT((std::vector{gcs("prefix: 'p/q'"), gcs("endpoint: 'http://g.test/storage/v1/'"),
                           azure("account_name: 'a'"),
                           azure("account_name: 'a' endpoint: 'http://z.test/a/' prefix: 'p'")}),
              ::testing::Each(Status().ToString()));
  EXPECT_THAT((std::vector{gcs("prefix: 'q'"), gcs("endpoint: 'http://s3.test'"),
                           azure("account_name: 'other'"),
                           azure("account_name: 'a' endpoint: 'http://s3.test'"),
                           azure("account_name: 'a' endpoint: 'http://z.test/a'")}),
              ::testing::Each(HasSubstr("does not allow")));
  EXPECT_THAT(azure("account_name: 'other.test/'"), HasSubstr("letters and digits"));
  EXPECT_THAT(gcs(R"(prefix: 'p' credentials_blob: '{"type": "service_account", )"
                  R"("client_email": "e", "token_uri": "http://other.test/token"}')"),
              HasSubstr("token_uri"));
  EXPECT_THAT(system_.sent, IsEmpty());
}

TEST_F(StoragePolicyTest, ErrorsOfS3NameBrsFlagsAndNoCredentials) {
  const auto storage = OpenS3("s3://b", "bucket: 'b' session_token: 'SESSIONKEY'").value();
  system_.QueueResponse(
      403, "<Error><Code>InvalidToken</Code><Message>ACCESSKEY SESSIONKEY</Message></Error>");
  EXPECT_THAT(storage->Get("f").status().ToString(),
              AllOf(HasSubstr("InvalidToken"), Not(HasSubstr("KEY"))));
  system_.QueueResponse(301, "", {{"x-amz-bucket-region", "eu-west-1"}});
  EXPECT_THAT(storage->Get("f").status().ToString(), HasSubstr("--s3.region eu-west-1"));
}

}  // namespace
}  // namespace rutile::br
