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
    const Result<std::string> changed = Changed(bytes_, change, api);
    if (changed.ok()) bytes_ = changed.value();
    return changed.status().code();
  }
  bool May(Right right, const std::string& key) const {
    return Policy::Decode(bytes_).value().FindByName("u")->May(right, key);
  }
  void SetUp() override { ASSERT_EQ(Code::kOk, Change(R"(kind: ADD_USER user: "u")")); }

  std::string bytes_;
};

TEST_F(AccessPolicyTest, RightsComeAndGoWithRoles) {
  EXPECT_EQ(Code::kNotFound, Change(R"(kind: ASSIGN user: "u" role: "r")"));
  Change(R"(kind: GRANT role: "r" grant {right: WRITE prefix: "p"})");
  EXPECT_FALSE(May(Right::kRead, "p1"));
  Change(R"(kind: ASSIGN user: "u" role: "r")");
  EXPECT_TRUE(May(Right::kRead, "p1") && May(Right::kWrite, "p"));
  EXPECT_FALSE(May(Right::kAdmin, "p1") || May(Right::kRead, "q"));
  Change(R"(kind: GRANT role: "r" grant {right: READ prefix: "p"})");
  EXPECT_FALSE(May(Right::kWrite, "p1"));
  EXPECT_EQ(Code::kNotFound, Change(R"(kind: REVOKE role: "r" grant {prefix: "other"})"));
  // A new role of the same name is not the user's.
  Change(R"(kind: REMOVE_ROLE role: "r")");
  Change(R"(kind: GRANT role: "r" grant {right: ADMIN})");
  EXPECT_FALSE(May(Right::kRead, "p1"));
}

TEST_F(AccessPolicyTest, AKeyspaceHasKeysOfBothKinds) {
  constexpr auto kV2 = codec::ApiVersion::kV2;
  EXPECT_EQ(Code::kInvalidArgument, Change(R"(kind: GRANT role: "r" grant {keyspace: 0})"));
  EXPECT_EQ(Code::kInvalidArgument, Change(R"(kind: GRANT role: "r" grant {prefix: "x"})", kV2));
  Change(R"(kind: GRANT role: "r" grant {keyspace: 0})", kV2);
  Change(R"(kind: ASSIGN user: "u" role: "r")");
  EXPECT_TRUE(May(Right::kRead, "r\0\0\0k"s) && May(Right::kRead, "x\0\0\0k"s));
  EXPECT_FALSE(May(Right::kRead, "x\0\0\1k"s));
}

TEST_F(AccessPolicyTest, WhoHasATokenIsNotKnownByACertificate) {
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
