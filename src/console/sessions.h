#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "base/mutex.h"
#include "base/time.h"

namespace rutile::rpc {

// The console's login sessions, each of which maps a random id to the token that opened it.
//
// A session carries no permissions. Its token is authorized again on every request, so removing the
// user or rotating the token takes effect at once. Sessions are kept only in memory.
//
// Thread-safe.
class ConsoleSessions {
 public:
  static constexpr Duration kLifetime = Seconds(std::int64_t{12} * 3600);
  static constexpr std::size_t kMaxSessions = 1024;
  // This keeps one user's logins from evicting those of everyone else.
  static constexpr std::size_t kMaxSessionsPerToken = 32;

  // Returns the id of a new session. At either limit, it replaces the oldest one.
  std::string Open(std::string token, Instant now);
  // Returns the session's token, or nullopt if the session is unknown or has expired.
  std::optional<std::string> Find(std::string_view id, Instant now);
  void Close(std::string_view id);

 private:
  struct Session {
    // Hashes are compared, so that timing reveals nothing about a valid id.
    std::string id_hash = {};
    std::string token = {};
    Instant expiry = {};
  };

  Mutex mutex_;
  std::deque<Session> sessions_ GUARDED_BY(mutex_);  // The oldest comes first.
};

}  // namespace rutile::rpc
