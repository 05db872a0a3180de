#include "transport/http/router.h"

#include <gtest/gtest.h>

#include <string>

namespace rutile::rpc {
namespace {

class HttpRouterTest : public ::testing::Test {
 protected:
  HttpRouterTest() {
    for (const char* pattern : {"/", "/store/{}", "/store/{}/state", "/key/{...}"}) {
      router_.Add({.method = "GET", .pattern = pattern});
    }
  }

  // Returns the pattern that matches and its captures.
  std::string Match(const std::string& target, const std::string& method = "GET") {
    request_ = {.method = method, .target = target};
    const Result<const HttpRoute*> route = router_.Match(&request_);
    if (!route.ok()) return "malformed";
    if (route.value() == nullptr) return "none";
    std::string match = route.value()->pattern;
    for (const std::string& capture : request_.captures) match += " " + capture;
    return match;
  }

  HttpRouter router_;
  HttpRequest request_;
};

TEST_F(HttpRouterTest, APlaceholderMatchesOneSegment) {
  EXPECT_EQ(Match("/"), "/");
  EXPECT_EQ(Match("/store/a%2Fb+c?x"), "/store/{} a/b+c");
  EXPECT_EQ(Match("/store/7/state"), "/store/{}/state 7");
  for (const char* target : {"/store", "/store/", "/store/7/", "//", "/key"}) {
    EXPECT_EQ(Match(target), "none") << target;
  }
}

TEST_F(HttpRouterTest, TheRestOfAPathIsCapturedAsSent) {
  EXPECT_EQ(Match("/key/a/%2B+"), "/key/{...} a/%2B+");
  EXPECT_EQ(Match("/key/"), "/key/{...} ");
}

TEST_F(HttpRouterTest, GetRoutesAlsoServeHead) {
  EXPECT_EQ(Match("/", "HEAD"), "/");
  EXPECT_EQ(Match("/", "POST"), "none");
}

TEST_F(HttpRouterTest, TheQueryIsDecoded) {
  ASSERT_EQ(Match("/?a=%00+%2b=&&flag&a=2"), "/");
  EXPECT_EQ(request_.Param("a"), std::string("\0 +=", 4));
  EXPECT_EQ(request_.query.count("a"), 2U);
  EXPECT_EQ(request_.Param("flag"), "");
  EXPECT_EQ(request_.Param("b"), std::nullopt);
}

TEST_F(HttpRouterTest, MalformedTargetsAreErrors) {
  for (const char* target : {"", "*", "/store/%", "/store/%1", "/store/%-1", "/?a=%zz"}) {
    EXPECT_EQ(Match(target), "malformed") << target;
  }
}

}  // namespace
}  // namespace rutile::rpc
