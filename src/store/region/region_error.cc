#include "store/region/region_error.h"

#include <fmt/core.h>

#include <utility>

#include "store/busy_backoff.h"

namespace rutile::store {
namespace {

struct Describe {
  std::string operator()(const NotLeader& e) const {
    std::string out = "peer is not the leader of region " + ToString(e.region);
    if (e.leader) out += ", which is on store " + ToString(e.leader->store);
    return out;
  }
  std::string operator()(const RegionNotFound& e) const {
    return "region " + ToString(e.region) + " is not on this store";
  }
  std::string operator()(const EpochNotMatch& e) const {
    std::string out = "region epoch does not match; the current regions are";
    for (const Region& region : e.current) out += " [" + ToString(region) + "]";
    return out;
  }
  std::string operator()(const KeyNotInRegion& e) const {
    return "key is not in region " + ToString(e.region);
  }
  std::string operator()(const StoreNotMatch& e) const {
    return "request is for store " + ToString(e.requested) + ", this is store " +
           ToString(e.actual);
  }
  std::string operator()(const MismatchPeerId& e) const {
    return "request is for peer " + ToString(e.requested) + ", this is peer " + ToString(e.actual);
  }
  std::string operator()(const ServerIsBusy& e) const { return "server is busy: " + e.reason; }
  std::string operator()(const StaleCommand&) const {
    return "stale command: the leader changed and the command was not executed";
  }
  std::string operator()(const RaftEntryTooLarge& e) const {
    return fmt::format(
        "raft entry of {} bytes is too large for region {}; the limit is {} (option "
        "max-entry-bytes)",
        e.entry_bytes, ToString(e.region), e.limit_bytes);
  }
  std::string operator()(const ResponseTooLarge& e) const {
    return fmt::format(
        "the response is too large: it exceeds {} bytes in region {}; request fewer keys at a time",
        e.limit_bytes, ToString(e.region));
  }
  std::string operator()(const DiskFull& e) const {
    return "store " + ToString(e.store) + " rejects writes that need disk space: " + e.reason;
  }
  std::string operator()(const FlashbackInProgress& e) const {
    return fmt::format("a flashback of region {} is in progress (start_ts {})", ToString(e.region),
                       e.start);
  }
  std::string operator()(const FlashbackNotPrepared& e) const {
    return "region " + ToString(e.region) + " is not prepared for this flashback";
  }
  std::string operator()(const Merging& e) const {
    return "region " + ToString(e.region) + " is being merged; try again";
  }
  std::string operator()(const Undetermined& e) const {
    return "the result is undetermined: " + e.reason;
  }
};

}  // namespace

KeyNotInRegion KeyNotInRegionError(const Region& region, std::string key) {
  return {.region = region.id,
          .key = std::move(key),
          .start_key = region.start_key,
          .end_key = region.end_key};
}

std::optional<RegionError> RetryableErrorForDamage(const Region& region, const Status& status) {
  const bool is_damage = status.code() == Code::kCorruption || status.code() == Code::kIoError;
  const bool is_deleted = status.code() == Code::kOutOfRange;
  if (!is_deleted && (!is_damage || region.peers.size() < 2)) return std::nullopt;
  return ServerIsBusy{.reason = status.ToString(), .backoff = kBusyBackoff};
}

ServerIsBusy BusyError(std::string reason) {
  return {.reason = std::move(reason), .backoff = kBusyBackoff};
}

ServerIsBusy DeadlineExceededError() { return {.reason = "deadline is exceeded"}; }

std::string ToString(const RegionError& error) { return std::visit(Describe{}, error); }

}  // namespace rutile::store
