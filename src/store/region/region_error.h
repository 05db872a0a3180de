#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/time.h"
#include "store/region/region.h"

namespace rutile::store {

// The reasons why a store does not serve a request, like TiKV's errorpb::Error. Each tells the
// client what to do next. Only Undetermined leaves open whether the request took effect; after any
// other error, it was not executed.

// The client should retry at `leader`. If that is unset, it should back off and ask placement.
struct NotLeader {
  RegionId region = {};
  std::optional<Peer> leader = {};
};
// The client should ask placement where the region is.
struct RegionNotFound {
  RegionId region = {};
};
// The client should update its routes from `current` and retry.
struct EpochNotMatch {
  std::vector<Region> current = {};
};
struct KeyNotInRegion {
  RegionId region = {};
  std::string key = {};
  std::string start_key = {};
  std::string end_key = {};
};
struct StoreNotMatch {
  StoreId requested = {};
  StoreId actual = {};
};
struct MismatchPeerId {
  PeerId requested = {};
  PeerId actual = {};
};
// The client should retry after `backoff`.
struct ServerIsBusy {
  std::string reason = {};
  Duration backoff = {};
  Duration estimated_wait = {};  // How long the request would have had to wait, if that is known.
};
// A leader change discarded the request. The client should retry.
struct StaleCommand {};
// This error is final: the request can never succeed.
struct RaftEntryTooLarge {
  RegionId region = {};
  std::uint64_t entry_bytes = 0;
  std::uint64_t limit_bytes = 0;
};
// This error is final for the request. The client should request fewer keys at a time.
struct ResponseTooLarge {
  RegionId region = {};
  std::uint64_t limit_bytes = 0;
};
// The client should wait until space is freed. Deletions are still accepted.
struct DiskFull {
  StoreId store = {};
  std::string reason = {};
};
// A flashback is reverting the region to an earlier version. The client should retry when it has
// finished.
struct FlashbackInProgress {
  RegionId region = {};
  std::uint64_t start = 0;  // The flashback's start_ts. Reads below it are served.
};
// The region must be prepared for this flashback first.
struct FlashbackNotPrepared {
  RegionId region = {};
};
// The region is the source of a pending merge. The client should retry shortly.
struct Merging {
  RegionId region = {};
};
// The request may or may not take effect.
struct Undetermined {
  std::string reason = {};
};

using RegionError =
    std::variant<NotLeader, RegionNotFound, EpochNotMatch, KeyNotInRegion, StoreNotMatch,
                 MismatchPeerId, ServerIsBusy, StaleCommand, RaftEntryTooLarge, ResponseTooLarge,
                 DiskFull, FlashbackInProgress, FlashbackNotPrepared, Undetermined, Merging>;

// Returns ServerIsBusy with the usual backoff.
ServerIsBusy BusyError(std::string reason);
// Returns the error for a request that exceeded its time limit and was not executed. Clients
// recognize it by its reason, and then retry without a backoff.
ServerIsBusy DeadlineExceededError();

// Returns a retryable error if `status` reports damaged or unreadable data and the region has other
// replicas, because one of them will soon lead. So it does if a range deletion has made the data
// unreadable for the snapshot. Otherwise it returns nothing, and the client should get `status`
// itself.
std::optional<RegionError> RetryableErrorForDamage(const Region& region, const Status& status);
// Applies RetryableErrorForDamage() to a reply, which is a variant of a Status, a RegionError and a
// result.
template <class Reply>
Reply MakeDamageRetryable(const Region& region, Reply reply) {
  const auto* status = std::get_if<Status>(&reply);
  std::optional<RegionError> error;
  if (status != nullptr) error = RetryableErrorForDamage(region, *status);
  return error ? Reply(*std::move(error)) : std::move(reply);
}

// Returns the error for a `key` outside `region`. The key may be a user key or be encoded like a
// region boundary.
KeyNotInRegion KeyNotInRegionError(const Region& region, std::string key);

// Returns a one-line, human-readable description of the error.
std::string ToString(const RegionError& error);

}  // namespace rutile::store
