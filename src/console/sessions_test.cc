#include "console/sessions.h"

#include <gtest/gtest.h>

namespace rutile::rpc {
namespace {

TEST(ConsoleSessions, ASessionEndsWhenItExpiresOrIsClosed) {
  ConsoleSessions sessions;
  const Instant start = {};
  const std::string first = sessions.Open("token", start);
  const std::string second = sessions.Open("token", start);
  EXPECT_EQ(sessions.Find("", start), std::nullopt);
  EXPECT_EQ(sessions.Find("token", start), std::nullopt);
  sessions.Close(second);
  EXPECT_EQ(sessions.Find(second, start), std::nullopt);
  EXPECT_EQ(sessions.Find(first, start + ConsoleSessions::kLifetime - Seconds(1)), "token");
  EXPECT_EQ(sessions.Find(first, start + ConsoleSessions::kLifetime), std::nullopt);
}

TEST(ConsoleSessions, RepeatedLoginsEvictOnlyTheSameTokensSessions) {
  ConsoleSessions sessions;
  const std::string other = sessions.Open("other", {});
  const std::string oldest = sessions.Open("busy", {});
  for (std::size_t i = 0; i < ConsoleSessions::kMaxSessions; ++i) sessions.Open("busy", {});
  EXPECT_EQ(sessions.Find(oldest, {}), std::nullopt);
  EXPECT_EQ(sessions.Find(other, {}), "other");
}

TEST(ConsoleSessions, AFullTableEvictsTheOldestSession) {
  ConsoleSessions sessions;
  const std::string oldest = sessions.Open("oldest", {});
  const std::string next = sessions.Open("next", {});
  for (std::size_t i = 1; i < ConsoleSessions::kMaxSessions; ++i) {
    sessions.Open(std::to_string(i), {});
  }
  EXPECT_EQ(sessions.Find(oldest, {}), std::nullopt);
  EXPECT_EQ(sessions.Find(next, {}), "next");
}

}  // namespace
}  // namespace rutile::rpc
