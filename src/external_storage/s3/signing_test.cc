#include "external_storage/s3/signing.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::external::s3 {
namespace {

// The keys, the time and the signatures are those of the examples in S3's API reference.
std::string AuthorizationOfExample(HttpRequest request) {
  request.url.host = "examplebucket.s3.amazonaws.com";
  Sign({.access_key = "AKIAIOSFODNN7EXAMPLE",
        .secret_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"},
       {.region = "us-east-1", .service = "s3", .unix_seconds = 1'369'353'600}, &request);
  return request.headers["authorization"];
}

TEST(S3Signing, MatchesTheExamplesOfTheApiReference) {
  EXPECT_EQ(
      AuthorizationOfExample({.url = {.path = "/test.txt"}, .headers = {{"range", "bytes=0-9"}}}),
      "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
      "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, "
      "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
  const std::string query = EncodeQuery({{"prefix", "J"}, {"max-keys", "2"}});
  EXPECT_THAT(
      AuthorizationOfExample({.url = {.path = "/", .query = query}}),
      ::testing::EndsWith("34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"));
}

TEST(S3Signing, QueriesEncodeAllButUnreservedCharacters) {
  EXPECT_EQ(EncodeQuery({{"b", "a/+= ~-_.\xc3\xa9"}, {"a", ""}}), "a=&b=a%2F%2B%3D%20~-_.%C3%A9");
}

TEST(S3Signing, TheChecksumIsTheMd5InBase64) {
  HttpRequest request;
  AddChecksum(&request);
  EXPECT_EQ(request.headers["content-md5"], "1B2M2Y8AsgTpgAmY7PhCfg==");
}

}  // namespace
}  // namespace rutile::external::s3
