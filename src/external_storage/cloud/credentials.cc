#include "external_storage/cloud/credentials.h"

#include <algorithm>
#include <limits>

#include "base/percent_decode.h"
#include "base/text.h"

namespace rutile::external {
namespace {

constexpr std::int64_t kRenewAheadSeconds = 300;
constexpr std::int64_t kRenewRetrySeconds = 30;

}  // namespace

void RemoveCredentials(const Credentials& credentials, std::string* text) {
  constexpr std::size_t kMinSecretBytes = 8;  // Masking shorter ones would garble the text.
  std::string_view signature;
  for (std::string_view query = credentials.shared_access_signature; !query.empty();) {
    const std::string_view field = TakeField(&query, '&');
    if (field.starts_with("sig=")) signature = field.substr(4);
  }
  const std::string decoded = PercentDecode(signature);
  for (const std::string_view secret :
       std::initializer_list<std::string_view>{credentials.session_token, credentials.secret_key,
                                               credentials.access_key, signature, decoded}) {
    if (secret.size() < kMinSecretBytes) continue;
    for (auto at = text->find(secret); at != std::string::npos; at = text->find(secret, at + 1)) {
      text->replace(at, secret.size(), secret.size(), '*');
    }
  }
}

Result<Credentials> CredentialCache::Get() {
  const std::lock_guard lock(mutex_);
  if (current_ && system_.UnixSeconds() < renew_at_) return *current_;
  if (Status loaded = Load(); !loaded.ok()) {
    const std::int64_t now = system_.UnixSeconds();
    if (!current_ || now >= current_->expires_at.value_or(now)) return loaded;
    renew_at_ = std::min(now + kRenewRetrySeconds, *current_->expires_at);
  }
  return *current_;
}

Result<bool> CredentialCache::Replace(const Credentials& rejected) {
  const std::lock_guard lock(mutex_);
  if (current_ == rejected) RUTILE_RETURN_IF_ERROR(Load());
  return current_ != rejected;
}

Status CredentialCache::Load() {
  RUTILE_ASSIGN_OR_RETURN(current_, load_());
  renew_at_ = std::numeric_limits<std::int64_t>::max();
  if (const std::optional<std::int64_t> expiry = current_->expires_at) {
    renew_at_ = *expiry - std::min(kRenewAheadSeconds, (*expiry - system_.UnixSeconds()) / 2);
  }
  return {};
}

}  // namespace rutile::external
