#include "access/audit_text.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <google/protobuf/unknown_field_set.h>
#include <gtest/gtest.h>

#include <string>

#include "proto/brpb.pb.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::access {
namespace {

template <class Request>
std::string AuditTextOf(const std::string& text) {
  Request request;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request));
  return AuditText(request);
}

TEST(AuditText, KeepsTheLocationButNoSecret) {
  const std::string text = R"(
      storage_backend { s3 { endpoint: "http://user:SECRET@host" bucket: "b" access_key: "SECRET"
                             secret_access_key: "SECRET" session_token: "SECRET" } }
      cipher_info { cipher_type: AES128_CTR cipher_key: "SECRET" })";
  const std::string expected = R"x(storage_backend { s3 { endpoint: "(hidden)" bucket: "b" } } )x"
                               "cipher_info { cipher_type: AES128_CTR }";
  EXPECT_EQ(expected, AuditTextOf<::backup::BackupRequest>(text));
  EXPECT_EQ(expected, AuditTextOf<import_sstpb::DownloadRequest>(text));
}

TEST(AuditText, LeavesOutTheFieldsOfUnsupportedStorage) {
  ::backup::BackupRequest request;
  ::backup::GCS* const gcs = request.mutable_storage_backend()->mutable_gcs();
  ::backup::GCS::GetReflection()->MutableUnknownFields(gcs)->AddLengthDelimited(6, "SECRET");
  ASSERT_THAT(request.SerializeAsString(), ::testing::HasSubstr("SECRET"));
  EXPECT_EQ("storage_backend { gcs { } }", AuditText(request));
}

}  // namespace
}  // namespace rutile::access
