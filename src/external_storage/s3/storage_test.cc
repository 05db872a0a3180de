#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <numeric>

#include "external_storage/cloud/testing/fake_system.h"
#include "external_storage/open_bucket.h"

namespace rutile::external::s3 {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class S3Storage : public ::testing::Test {
 protected:
  S3Storage() {
    SetKey("first");
    system_.variables["AWS_MAX_ATTEMPTS"] = "3";
    storage_ = OpenBucket("s3://bucket/p", {.endpoint = "http://s3"}, system_).value();
  }

  void SetKey(const std::string& key) {
    system_.SetCredentialsFile("[default]\naws_secret_access_key=s\naws_access_key_id=" + key);
  }
  void QueuePage(const std::vector<std::string>& keys, bool is_truncated,
                 const std::string& token = "") {
    std::string xml = R"(<?xml version="1.0"?><ListBucketResult xmlns="urn:s3"><IsTruncated>)";
    xml.append(is_truncated ? "true" : "false").append("</IsTruncated>");
    xml.append("<NextContinuationToken>").append(token).append("</NextContinuationToken>");
    for (const std::string& key : keys) {
      xml.append("<Contents><Key>").append(key).append("</Key></Contents>");
    }
    system_.QueueResponse(200, xml + "</ListBucketResult>");
  }

  FakeSystem system_;
  std::unique_ptr<Storage> storage_;
};

TEST_F(S3Storage, AListingContinuesPastEmptyPages) {
  QueuePage({}, true, "a+b/=&amp;");
  QueuePage({"p/d/", "p/d/b&amp;c"}, true, "2");
  QueuePage({}, true, "3");
  QueuePage({"p/d/a"}, false);
  EXPECT_THAT(storage_->List("d").value(), ElementsAre("a", "b&c"));
  EXPECT_EQ(system_.sent.at(1).line,
            "GET http://s3/bucket/?continuation-token=a%2Bb%2F%3D%26&list-type=2&prefix=p%2Fd%2F");
}

TEST_F(S3Storage, AListingWithoutTokensContinuesAfterItsLastKey) {
  QueuePage({"p/d/a"}, true);
  QueuePage({"p/d/b"}, false);
  EXPECT_THAT(storage_->List("d").value(), ElementsAre("a", "b"));
  EXPECT_THAT(system_.sent.at(1).line, HasSubstr("start-after=p%2Fd%2Fa"));
}

TEST_F(S3Storage, AListingThatCannotContinueFails) {
  QueuePage({}, true);
  EXPECT_THAT(storage_->List("d").status().ToString(), HasSubstr("is truncated"));
  QueuePage({"p/d/a"}, true, "same");
  QueuePage({"p/d/b"}, true, "same");
  EXPECT_THAT(storage_->List("d").status().ToString(), HasSubstr("is truncated"));
}

TEST_F(S3Storage, AnInvalidListingIsNeverAnEmptyOne) {
  for (const char* body :
       {"", "<html>Sign in</html>", "<ListBucketResult/>", "<Error><Code>X</Code></Error>",
        "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>p/d/a</Key>",
        "<ListBucketResult><IsTruncated>false</IsTruncated><Contents/></ListBucketResult>"}) {
    for (int attempt = 0; attempt < 3; ++attempt) system_.QueueResponse(200, body);
    EXPECT_THAT(storage_->List("d").status().ToString(), HasSubstr("not a valid S3")) << body;
  }
}

TEST_F(S3Storage, AWebPageDoesNotAcknowledgeAWrite) {
  for (int attempt = 0; attempt < 6; ++attempt) system_.QueueResponse(200, "<html>Sign in</html>");
  EXPECT_EQ(storage_->Put("d/a", "x").code(), Code::kUnavailable);
  EXPECT_EQ(storage_->Remove("d/a").code(), Code::kUnavailable);
}

TEST_F(S3Storage, TransientErrorsAreRetried) {
  const std::map<std::string, long> errors = {
      {"RequestTimeout", 400},   {"IncompleteBody", 400}, {"BadDigest", 400}, {"SlowDown", 503},
      {"OperationAborted", 409}, {"InternalError", 200},  {"Any", 429},       {"Other", 502}};
  for (const auto& [code, status] : errors) {
    system_.QueueError(status, code);
    system_.QueueResponse(200);
    EXPECT_TRUE(storage_->Put("d/a", "x").ok()) << code;
    EXPECT_TRUE(system_.responses.empty()) << code;
  }
}

TEST_F(S3Storage, RetriesAreLimitedAndRespectRetryAfter) {
  system_.QueueResponse(503, "", {{"retry-after", "7"}});
  EXPECT_EQ(storage_->Get("d/a").status().code(), Code::kUnavailable);
  EXPECT_EQ(system_.sent.size(), 3u);
  ASSERT_EQ(system_.sleeps.size(), 2u);
  EXPECT_GE(system_.sleeps[0], Seconds(7));
  EXPECT_LT(system_.sleeps[1], Seconds(1));
}

TEST_F(S3Storage, AnOutageIsOutlastedForMinutesButAMistypedEndpointIsNot) {
  system_.variables.erase("AWS_MAX_ATTEMPTS");
  bool is_stopping = false;
  const Patience patience{.keeps_waiting = [&](const Status&) { return !is_stopping; }};
  storage_ = OpenBucket("s3://b", {.endpoint = "http://s3", .patience = patience}, system_).value();
  const auto time_to_fail = [&] {
    system_.sleeps.clear();
    EXPECT_EQ(storage_->Put("d/a", "x").code(), Code::kUnavailable);
    return std::accumulate(system_.sleeps.begin(), system_.sleeps.end(), Duration());
  };
  EXPECT_LT(time_to_fail(), Seconds(10));
  system_.QueueResponse(503);
  EXPECT_GT(time_to_fail(), Seconds(240));
  is_stopping = true;
  EXPECT_LT(time_to_fail(), Seconds(10));
}

TEST_F(S3Storage, OnlyAMissingKeyIsNotFound) {
  system_.QueueError(404, "NoSuchKey");
  EXPECT_EQ(storage_->Get("d/a").status().code(), Code::kNotFound);
  system_.QueueError(404, "NoSuchKey");
  EXPECT_TRUE(storage_->Remove("d/a").ok());
  system_.QueueError(404, "NoSuchBucket");
  EXPECT_EQ(storage_->Remove("d/a").code(), Code::kFailedPrecondition);
  system_.QueueResponse(404, "404 page not found");
  EXPECT_EQ(storage_->Get("d/a").status().code(), Code::kFailedPrecondition);
  system_.QueueResponse(404);
  EXPECT_EQ(storage_->List("d").status().code(), Code::kFailedPrecondition);
}

TEST_F(S3Storage, PermanentErrorsFailImmediatelyWithTheirOwnAdvice) {
  const auto expect_advice = [&](const char* advice, Code code = Code::kFailedPrecondition) {
    const Status status = storage_->Put("d/a", "x");
    EXPECT_EQ(status.code(), code) << advice;
    EXPECT_THAT(status.ToString(), HasSubstr(advice));
  };
  system_.QueueError(404, "NoSuchBucket");
  expect_advice("create the bucket");
  system_.QueueError(403, "AccessDenied");
  expect_advice("from the profile default need s3:PutObject");
  system_.QueueError(403, "RequestTimeTooSkewed");
  expect_advice("clock");
  system_.QueueError(400, "ExpiredToken");
  expect_advice("have expired");
  system_.QueueResponse(301, "", {{"x-amz-bucket-region", "eu-west-1"}});
  expect_advice("--s3-region eu-west-1");
  system_.QueueResponse(
      400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>r</Region></Error>");
  expect_advice("--s3-region r");
  system_.QueueError(501, "NotImplemented");
  expect_advice("the server's log");
  system_.QueueError(403, "QuotaExceeded");
  expect_advice("free space", Code::kResourceExhausted);
  system_.QueueResponse(507);
  expect_advice("free space", Code::kResourceExhausted);
  EXPECT_TRUE(system_.sleeps.empty());
}

TEST_F(S3Storage, RejectedCredentialsAreReloaded) {
  SetKey("second");
  system_.QueueError(400, "ExpiredToken");
  system_.QueueResponse(200, "x");
  EXPECT_EQ(storage_->Get("d/a").value(), "x");
  EXPECT_THAT(system_.sent.at(0).headers["authorization"], HasSubstr("Credential=first/"));
  EXPECT_THAT(system_.sent.at(1).headers["authorization"], HasSubstr("Credential=second/"));
}

}  // namespace
}  // namespace rutile::external::s3
