#include "console/sessions.h"

#include <algorithm>
#include <utility>

#include "base/hex.h"
#include "crypto/digest.h"

namespace rutile::rpc {

std::string ConsoleSessions::Open(std::string token, Instant now) {
  constexpr std::size_t kIdBytes = 32;
  std::string id = ToHex(crypto::SecureRandomBytes(kIdBytes));
  MutexLock lock(mutex_);
  if (std::cmp_greater_equal(std::ranges::count(sessions_, token, &Session::token),
                             kMaxSessionsPerToken)) {
    sessions_.erase(std::ranges::find(sessions_, token, &Session::token));
  }
  if (sessions_.size() >= kMaxSessions) sessions_.pop_front();
  sessions_.push_back(
      {.id_hash = crypto::Sha256(id), .token = std::move(token), .expiry = now + kLifetime});
  return id;
}

std::optional<std::string> ConsoleSessions::Find(std::string_view id, Instant now) {
  const std::string hash = crypto::Sha256(id);
  MutexLock lock(mutex_);
  std::erase_if(sessions_, [now](const Session& session) { return session.expiry <= now; });
  const auto found = std::ranges::find(sessions_, hash, &Session::id_hash);
  if (found == sessions_.end()) return std::nullopt;
  return found->token;
}

void ConsoleSessions::Close(std::string_view id) {
  const std::string hash = crypto::Sha256(id);
  MutexLock lock(mutex_);
  std::erase_if(sessions_, [&hash](const Session& session) { return session.id_hash == hash; });
}

}  // namespace rutile::rpc
