#include "external_storage/open_bucket.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "external_storage/cloud/testing/fake_system.h"

// These tests cover what the emulators in tests/cluster/test_buckets.py cannot be made to do.
namespace rutile::external {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

class OtherClouds : public ::testing::Test {
 protected:
  OtherClouds() {
    system_.variables = {{"AZURE_STORAGE_ACCOUNT", "account"},
                         {"AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=SECRET%2BSECRET"}};
  }
  std::unique_ptr<Storage> Open(const std::string& scheme, Role role = Role::kNone) {
    return OpenBucket(scheme + "://b/p", {.role = role}, system_).value();
  }

  FakeSystem system_;
};

TEST_F(OtherClouds, ListingsContinuePastEmptyPages) {
  system_.QueueResponse(200, R"({"kind": "storage#objects", "nextPageToken": "a+"})");
  system_.QueueResponse(200, R"({"kind": "storage#objects", "items": [{"name": "p/d/x"}]})");
  EXPECT_THAT(Open("gs")->List("d").value(), ElementsAre("x"));
  EXPECT_EQ(system_.sent.back().line,
            "GET https://storage.googleapis.com/storage/v1/b/b/o?pageToken=a%2B&prefix=p%2Fd%2F");

  for (const std::string page :
       {"<Blobs/><NextMarker>m</NextMarker>", "<Blobs><Blob><Name>p/d/x</Name></Blob></Blobs>"}) {
    system_.QueueResponse(200, "<EnumerationResults>" + page + "</EnumerationResults>");
  }
  EXPECT_THAT(Open("azblob")->List("d").value(), ElementsAre("x"));
  EXPECT_EQ(system_.sent.back().line,
            "GET https://account.blob.core.windows.net/b?comp=list&marker=m&prefix=p%2Fd%2F&"
            "restype=container&sv=1&sig=SECRET%2BSECRET");
}

TEST_F(OtherClouds, AWebPageIsNeitherAnAcknowledgementNorAnAbsence) {
  for (const char* scheme : {"gcs", "azure"}) {
    for (const char* body : {"", "{}", "<html>Sign in</html>"}) {
      const auto storage = Open(scheme);
      system_.responses.assign(100, {.status = 200, .body = body});
      EXPECT_EQ(storage->Put("d/a", "x").code(), Code::kUnavailable) << scheme << body;
      EXPECT_EQ(storage->List("d").status().code(), Code::kUnavailable);
      system_.responses.assign(1, {.status = 404, .body = body});
      EXPECT_EQ(storage->Get("d/a").status().code(), Code::kFailedPrecondition);
    }
  }
}

TEST_F(OtherClouds, ASpuriousRejectionByGcsIsRetriedAFewTimes) {
  const auto respond = [this](int rejections) {
    for (int i = 0; i < rejections; ++i) {
      system_.QueueResponse(401);
      system_.QueueResponse(200, R"({"access_token": "same"})");
    }
    system_.QueueResponse(200);
  };
  system_.QueueResponse(200, R"({"access_token": "same"})");
  const auto storage = Open("gcs", Role::kInstance);
  respond(3);
  EXPECT_TRUE(storage->Get("d/a").ok());
  respond(9);
  EXPECT_EQ(storage->Get("d/a").status().code(), Code::kFailedPrecondition);
}

TEST_F(OtherClouds, AnExternalAccountExchangesItsTokenAndImpersonates) {
  system_.variables["GOOGLE_APPLICATION_CREDENTIALS"] = "/account";
  system_.files["/token"] = R"({"id": "subject"})";
  system_.files["/account"] = R"({"type": "external_account", "audience": "pool",
      "subject_token_type": "jwt", "token_url": "https://sts.test/token",
      "service_account_impersonation_url": "https://iam.test/a",
      "credential_source": {"file": "/token",
          "format": {"type": "json", "subject_token_field_name": "id"}}})";
  system_.QueueResponse(200, R"({"access_token": "federated", "expires_in": 3600})");
  system_.QueueResponse(200, R"({"accessToken": "final"})");
  system_.QueueResponse(200);
  ASSERT_TRUE(Open("gcs")->Get("d/a").ok());
  ASSERT_EQ(system_.sent.size(), 3U);
  EXPECT_THAT(system_.sent[0].body,
              AllOf(HasSubstr("audience=pool"), HasSubstr("subject_token=subject")));
  EXPECT_EQ(system_.sent[1].headers["authorization"], "Bearer federated");
  EXPECT_EQ(system_.sent[2].headers["authorization"], "Bearer final");
}

TEST_F(OtherClouds, TokensOfRolesAreRenewedBeforeTheyExpire) {
  for (const char* scheme : {"gcs", "azure"}) {
    system_.sent.clear();
    system_.QueueResponse(200, R"({"access_token": "first", "expires_in": 3600})");
    const auto storage = Open(scheme, Role::kInstance);
    system_.QueueResponse(200);
    ASSERT_TRUE(storage->Get("d/a").ok());
    system_.now += 3500;
    system_.QueueResponse(200, R"({"access_token": "second", "expires_in": "3600"})");
    system_.QueueResponse(200);
    ASSERT_TRUE(storage->Get("d/a").ok());
    EXPECT_TRUE(system_.sent.at(0).is_metadata);
    EXPECT_EQ(system_.sent.at(1).headers["authorization"], "Bearer first");
    EXPECT_EQ(system_.sent.at(3).headers["authorization"], "Bearer second");
  }
}

TEST_F(OtherClouds, AWorkloadIdentityIsUsedOnlyOnRequest) {
  system_.variables.insert(
      {{"AZURE_CLIENT_ID", "c"}, {"AZURE_TENANT_ID", "t"}, {"AZURE_FEDERATED_TOKEN_FILE", "/jwt"}});
  system_.files["/jwt"] = "JWT\n";
  Open("azure");
  Open("gcs");
  EXPECT_TRUE(system_.sent.empty());
  Open("azure", Role::kWebIdentity);
  EXPECT_EQ(system_.sent.at(0).line, "POST https://login.microsoftonline.com/t/oauth2/v2.0/token");
  EXPECT_THAT(system_.sent.at(0).body, HasSubstr("client_assertion=JWT&"));
}

TEST_F(OtherClouds, NoErrorQuotesCredentials) {
  const auto says = [](const char* text) {
    return AllOf(HasSubstr(text), Not(HasSubstr("SECRET")));
  };
  const auto error_of = [&](const char* location) {
    return OpenBucket(location, {}, system_).status().ToString();
  };
  system_.responses.assign(6, {.status = 200, .body = "<Error><Code>SECRET+SECRET</Code></Error>"});
  EXPECT_THAT(Open("azure")->Put("d/a", "").ToString(), says("not a valid Azure response"));
  EXPECT_THAT(error_of("azure://b?account-key=SECRET"), says("cannot have options"));
  system_.variables["GOOGLE_APPLICATION_CREDENTIALS"] = "SECRET";
  EXPECT_THAT(error_of("gcs://b"), says("the path of"));
  system_.files["SECRET"] = R"({"type": "external_account", "client_email": "SECRET"})";
  EXPECT_THAT(error_of("gcs://b"), says("credential_source"));
  system_.files["SECRET"] = R"({"type": "authorized_user", "client_email": "SECRET"})";
  EXPECT_THAT(error_of("gcs://b"), says("service_account or external_account"));
  system_.files["SECRET"] =
      R"({"type": "service_account", "client_email": "e", "private_key": "SECRET"})";
  EXPECT_THAT(error_of("gcs://b"), says("not an RSA key"));
  system_.variables.insert(
      {{"AZURE_CLIENT_ID", "c"}, {"AZURE_TENANT_ID", "t"}, {"AZURE_CLIENT_SECRET", "SECRET"}});
  system_.responses.assign(
      2, {.status = 401, .body = R"({"error": "invalid_client", "error_description": "SECRET"})"});
  EXPECT_THAT(Open("azure")->Put("d/a", "").ToString(), says("invalid_client"));
}

}  // namespace
}  // namespace rutile::external
