#include "transfer/copy/follow/source_keeper.h"

#include <algorithm>
#include <utility>

#include "client/txn_error.h"
#include "transfer/copy/follow/periodic_thread.h"
#include "transfer/copy/safe_point.h"

namespace rutile::copy {
namespace {

constexpr Duration kMaxRenewalInterval = Seconds(10);

}  // namespace

SourceKeeper::SourceKeeper(backup::Cluster& source, std::string service, Duration ttl,
                           std::function<void(const std::string&)> on_warning)
    : source_(source),
      service_(std::move(service)),
      ttl_(ttl),
      on_warning_(std::move(on_warning)) {}

std::uint64_t SourceKeeper::WallMillis() const {
  return clock_.WallMillis() + static_cast<std::uint64_t>(offset_ms_.load());
}

Result<std::uint64_t> SourceKeeper::GetTimestamp() {
  Result<std::uint64_t> now = source_.GetTimestamp();
  RUTILE_RETURN_IF_ERROR(now.status().WithContext("the source"));
  offset_ms_ = static_cast<std::int64_t>(client::PhysicalMillis(client::Timestamp(now.value())) -
                                         clock_.WallMillis());
  return now;
}

Status SourceKeeper::Hold(std::uint64_t timestamp) {
  held_ = timestamp;
  if (!renewer_.joinable()) {
    renewer_ = StartPeriodicThread(std::min(ttl_ / 4, kMaxRenewalInterval), [this] {
      const Status renewed = Renew();
      if (!renewed.ok()) on_warning_("warning: " + std::string(renewed.message()));
    });
  }
  return Renew();
}

void SourceKeeper::Release() {
  if (!renewer_.joinable()) return;
  renewer_ = {};
  SafePoint(source_, service_, held_, ttl_).Remove();
}

Status SourceKeeper::Renew() {
  RUTILE_RETURN_IF_ERROR(SafePoint(source_, service_, held_, ttl_)
                             .Renew()
                             .WithContext("the source's service safe point"));
  return GetTimestamp().status();
}

}  // namespace rutile::copy
