#include "access/policy.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "access/policy_change.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::access {
namespace {

using namespace std::string_literals;

class AccessPolicyTest : public ::testing::Test {
 protected:
  Code Change(const std::string& text, codec::ApiVersion api = codec::ApiVersion::kV1) {
    ChangeAccessRequest change;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &change));
    const Result<std::string> changed = ApplyPolicyChange(bytes_, change, api);
    if (changed.ok()) bytes_ = changed.value();
    return changed.status().code();
  }
  bool HasRight(Right right, const std::string& key) const {
    return Policy::Decode(bytes_).value().FindByName("u")->HasRight(right, key);
  }
  void SetUp() override { ASSERT_EQ(Code::kOk, Change(R"(kind: ADD_USER user: "u")")); }

  std::string bytes_;
};

TEST_F(AccessPolicyTest, RolesGrantAndRevokeRights) {
  EXPECT_EQ(Code::kNotFound, Change(R"(kind: ASSIGN user: "u" role: "r")"));
  Change(R"(kind: GRANT role: "r" grant {right: WRITE prefix: "p"})");
  EXPECT_FALSE(HasRight(Right::kRead, "p1"));
  Change(R"(kind: ASSIGN user: "u" role: "r")");
  EXPECT_TRUE(HasRight(Right::kRead, "p1") && HasRight(Right::kWrite, "p"));
  EXPECT_FALSE(HasRight(Right::kAdmin, "p1") || HasRight(Right::kRead, "q"));
  Change(R"(kind: GRANT role: "r" grant {right: READ prefix: "p"})");
  EXPECT_FALSE(HasRight(Right::kWrite, "p1"));
  EXPECT_EQ(Code::kNotFound, Change(R"(kind: REVOKE role: "r" grant {prefix: "other"})"));
  // A role that is re-created under the same name is not assigned to the user.
  Change(R"(kind: REMOVE_ROLE role: "r")");
  Change(R"(kind: GRANT role: "r" grant {right: ADMIN})");
  EXPECT_FALSE(HasRight(Right::kRead, "p1"));
}

TEST_F(AccessPolicyTest, AKeyspaceGrantCoversRawAndTransactionalKeys) {
  constexpr auto kV2 = codec::ApiVersion::kV2;
  EXPECT_EQ(Code::kInvalidArgument, Change(R"(kind: GRANT role: "r" grant {keyspace: 0})"));
  EXPECT_EQ(Code::kInvalidArgument, Change(R"(kind: GRANT role: "r" grant {prefix: "x"})", kV2));
  Change(R"(kind: GRANT role: "r" grant {keyspace: 0})", kV2);
  Change(R"(kind: ASSIGN user: "u" role: "r")");
  EXPECT_TRUE(HasRight(Right::kRead, "r\0\0\0k"s) && HasRight(Right::kRead, "x\0\0\0k"s));
  EXPECT_FALSE(HasRight(Right::kRead, "x\0\0\1k"s));
}

TEST_F(AccessPolicyTest, AUserWithATokenCannotAuthenticateWithACertificate) {
  EXPECT_NE(nullptr, Policy::Decode(bytes_).value().FindByCertificate("u"));
  Change(R"(kind: ADD_USER user: "u" token_sha256: "abc")");
  const Policy policy = Policy::Decode(bytes_).value();
  EXPECT_EQ(nullptr, policy.FindByCertificate("u"));
  EXPECT_EQ("u", policy.FindByToken("abc")->name);
  EXPECT_EQ(nullptr, policy.FindByToken(""));
  EXPECT_EQ(Code::kInvalidArgument, Change(R"(kind: ADD_USER user: "two\nlines")"));
}

}  // namespace
}  // namespace rutile::access
