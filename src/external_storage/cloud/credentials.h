#pragma once

#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "external_storage/cloud/system.h"

namespace rutile::external {

struct Credentials {
  std::string access_key = {};
  std::string secret_key = {};               // In Azure, this is the account's shared key.
  std::string session_token = {};            // In GCS and Azure, this is an OAuth access token.
  std::string shared_access_signature = {};  // Only Azure has one. It is a query string.
  // In seconds since the Unix epoch, if the source says when they expire.
  std::optional<std::int64_t> expires_at = {};
  // Names the source in error messages, such as "the profile backup".
  std::string source = {};

  friend bool operator==(const Credentials&, const Credentials&) = default;
};

// Masks the credentials in `text`, because some servers quote them in an error.
void RemoveCredentials(const Credentials& credentials, std::string* text);

// Keeps credentials between requests, and loads new ones before they expire.
//
// Renewal starts five minutes before the expiry, or after half the lifetime if that is later. If
// it fails, the old credentials stay in use for as long as they are valid.
//
// Thread-safe. One thread loads while the others wait for its result.
class CredentialCache {
 public:
  using Loader = std::function<Result<Credentials>()>;

  // `system` must outlive the cache.
  CredentialCache(const System& system, Loader load) : system_(system), load_(std::move(load)) {}

  Result<Credentials> Get();
  // Reloads credentials that the server has rejected. Returns whether Get() now has different
  // ones.
  Result<bool> Replace(const Credentials& rejected);

 private:
  Status Load();  // Requires `mutex_`.

  const System& system_;
  const Loader load_;
  std::mutex mutex_;  // Guards the fields below.
  std::optional<Credentials> current_;
  std::int64_t renew_at_ = 0;  // When to renew `current_`, in seconds since the Unix epoch.
};

}  // namespace rutile::external
