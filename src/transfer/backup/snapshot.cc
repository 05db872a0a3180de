#include "transfer/backup/snapshot.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <thread>

#include "job/ranges.h"

namespace rutile::backup {
namespace {

constexpr Duration kStepTimeout = Seconds(2);
// If one node does not respond to HOLD, raw writes on the other nodes are paused for this long.
constexpr Duration kHoldTimeout = Milliseconds(400);
constexpr Duration kSnapshotRetryDelay = Milliseconds(500);

CutRequest MakeStepRequest(CutRequest::Step step, const BackupManifest& manifest) {
  CutRequest request;
  request.set_step(step);
  request.set_cut(manifest.cut());
  return request;
}

bool HasKeys(const BackupManifest& manifest, bool is_raw) {
  return std::ranges::any_of(manifest.scope(),
                             [&](const BackupRange& range) { return range.is_raw() == is_raw; });
}

std::string BarrierServiceOf(const BackupManifest& manifest) {
  return fmt::format("{}{}", kBackupBarrierPrefix, manifest.timestamp());
}

std::vector<std::string> AddressesOf(const BackupManifest& manifest) {
  std::set<std::string> addresses;
  for (const CutPart& part : manifest.parts()) addresses.insert(part.address());
  return {addresses.begin(), addresses.end()};
}

// Sends `request` to `addresses` and returns those on which it succeeded. If any fails, stores its
// error in `last_error`.
std::vector<std::string> BroadcastStep(Cluster& cluster, const std::vector<std::string>& addresses,
                                       const CutRequest& request, Duration timeout,
                                       Status* last_error) {
  const std::vector<Result<CutResponse>> responses =
      cluster.BroadcastCut(addresses, request, timeout);
  std::vector<std::string> succeeded;
  for (std::size_t i = 0; i < responses.size(); ++i) {
    if (responses[i].ok()) {
      succeeded.push_back(addresses[i]);
    } else {
      *last_error = responses[i].status();
    }
  }
  return succeeded;
}

// Returns the first raw key of the scope that is in no pinned region.
std::optional<std::string> FirstUncovered(const Cluster& cluster, const BackupManifest& manifest) {
  for (const BackupRange& range : manifest.scope()) {
    for (KeyRange rest = KeysOf(range); range.is_raw() && !rest.empty();) {
      const CutPart* const part = FindPinnedRegion(cluster, manifest, rest.lower);
      if (part == nullptr) return rest.lower;
      if (part->range().upper().empty()) break;
      rest.lower = cluster.KeyAtBoundary(true, part->range().upper());
    }
  }
  return std::nullopt;
}

// Makes one attempt: pauses raw writes on all nodes (HOLD), takes the timestamp, and has each node
// pin the regions that it leads (PIN), which also resumes the writes.
Status TakeRawSnapshots(Cluster& cluster, BackupManifest* manifest) {
  manifest->set_cut(posix::RandomSeed());
  manifest->clear_parts();
  Status last_error;
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::string> nodes, cluster.StoreAddresses());
  // Open the connections and skip unreachable nodes before any write is paused.
  nodes = BroadcastStep(cluster, nodes, CutRequest(), kStepTimeout, &last_error);
  RUTILE_RETURN_IF_ERROR(cluster.GetTimestamp().status());
  nodes = BroadcastStep(cluster, nodes, MakeStepRequest(CutRequest::HOLD, *manifest), kHoldTimeout,
                        &last_error);
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  const auto pinned =
      cluster.BroadcastCut(nodes, MakeStepRequest(CutRequest::PIN, *manifest), kStepTimeout);
  manifest->set_timestamp(now);
  // A write that had passed the hold may be in the snapshot with a timestamp above `now`.
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t after_pin, cluster.GetTimestamp());
  manifest->set_raw_upper_ts(after_pin);
  std::vector<std::string> idle;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!pinned[i].ok()) last_error = pinned[i].status();
    if (!pinned[i].ok() || pinned[i].value().regions().empty()) idle.push_back(nodes[i]);
    if (!pinned[i].ok()) continue;
    for (const BackupRange& region : pinned[i].value().regions()) {
      CutPart& part = *manifest->add_parts();
      part.set_address(nodes[i]);
      *part.mutable_range() = region;
    }
  }
  cluster.BroadcastCut(idle, MakeStepRequest(CutRequest::RELEASE, *manifest), kStepTimeout);
  std::sort(
      manifest->mutable_parts()->pointer_begin(), manifest->mutable_parts()->pointer_end(),
      [](const CutPart* a, const CutPart* b) { return a->range().lower() < b->range().lower(); });
  const std::optional<std::string> uncovered = FirstUncovered(cluster, *manifest);
  if (!uncovered) return {};
  ReleaseRawSnapshots(cluster, *manifest);
  return Status(Code::kUnavailable,
                "no reachable node leads the raw keys from \"" + client::DisplayKey(*uncovered) +
                    "\" on" +
                    (last_error.ok() ? "" : " (" + std::string(last_error.message()) + ")") +
                    "; see `rutile status` for details");
}

}  // namespace

Status TakeBackupSnapshot(Cluster& cluster, Duration leader_timeout, BackupManifest* manifest) {
  if (!HasKeys(*manifest, /*is_raw=*/true)) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
    manifest->set_timestamp(now);
    return RenewGcBarrier(cluster, *manifest);
  }
  const posix::PosixClock clock;
  const Instant deadline = clock.Now() + leader_timeout;
  while (true) {
    // An attempt fails if a region splits or changes its leader concurrently.
    Status status = TakeRawSnapshots(cluster, manifest);
    if (status.ok()) return RenewGcBarrier(cluster, *manifest);
    if (status.code() != Code::kUnavailable || clock.Now() >= deadline) return status;
    std::this_thread::sleep_for(kSnapshotRetryDelay);
  }
}

Status RenewGcBarrier(Cluster& cluster, const BackupManifest& manifest) {
  if (!HasKeys(manifest, /*is_raw=*/false)) return {};
  return cluster.SetGcBarrier(BarrierServiceOf(manifest), manifest.timestamp(), kSnapshotTtl);
}

Status RenewRawSnapshots(Cluster& cluster, const BackupManifest& manifest) {
  Status last_error;
  BroadcastStep(cluster, AddressesOf(manifest), MakeStepRequest(CutRequest::KEEP, manifest),
                kStepTimeout, &last_error);
  return last_error;
}

void RemoveGcBarrier(Cluster& cluster, const BackupManifest& manifest) {
  static_cast<void>(
      cluster.SetGcBarrier(BarrierServiceOf(manifest), manifest.timestamp(), Duration()));
}

void ReleaseRawSnapshots(Cluster& cluster, const BackupManifest& manifest) {
  cluster.BroadcastCut(AddressesOf(manifest), MakeStepRequest(CutRequest::RELEASE, manifest),
                       kStepTimeout);
}

const CutPart* FindPinnedRegion(const Cluster& cluster, const BackupManifest& manifest,
                                const std::string& key) {
  const std::string region_key = cluster.ToRegionKey(true, key);
  const auto after =
      std::partition_point(manifest.parts().begin(), manifest.parts().end(),
                           [&](const CutPart& part) { return part.range().lower() <= region_key; });
  if (after == manifest.parts().begin()) return nullptr;
  const CutPart& part = *std::prev(after);
  return KeysOf(part.range()).Contains(region_key) ? &part : nullptr;
}

Result<std::uint64_t> EstimateDiskBytes(Cluster& cluster, const CutRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> nodes, cluster.StoreAddresses());
  std::uint64_t bytes = 0;
  for (const Result<CutResponse>& response : cluster.BroadcastCut(nodes, request, kStepTimeout)) {
    if (response.ok()) bytes += response.value().disk_bytes();
  }
  return bytes;
}

}  // namespace rutile::backup
