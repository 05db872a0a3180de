#include "external_storage/s3/credentials.h"

#include <algorithm>
#include <limits>

namespace rutile::external::s3 {
namespace {

constexpr std::int64_t kRenewAheadSeconds = 300;
constexpr std::int64_t kRenewRetrySeconds = 30;

}  // namespace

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

}  // namespace rutile::external::s3
