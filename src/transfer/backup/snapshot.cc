#include "transfer/backup/snapshot.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "job/retry.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

constexpr Duration kStepTimeout = Seconds(2);
// If one node does not respond to HOLD, raw writes on the other nodes are paused for this long.
constexpr Duration kHoldTimeout = Milliseconds(400);

CutRequest MakeStepRequest(CutRequest::Step step, const BackupManifest& manifest) {
  CutRequest request;
  request.set_step(step);
  request.set_cut(manifest.cut());
  return request;
}

std::vector<std::string> AddressesOf(const BackupManifest& manifest) {
  std::set<std::string> addresses;
  for (const CutPart& part : manifest.parts()) addresses.insert(part.address());
  return {addresses.begin(), addresses.end()};
}

Result<std::vector<std::string>> ConnectedAddresses(job::Cluster& cluster) {
  RUTILE_ASSIGN_OR_RETURN(const auto stores, ConnectedStores(cluster));
  std::vector<std::string> addresses;
  addresses.reserve(stores.size());
  for (const auto& [store, address] : stores) addresses.push_back(address);
  return addresses;
}

// Sends `request` to `addresses` and returns those on which it succeeded. If any fails, stores its
// error in `last_error`.
std::vector<std::string> BroadcastStep(job::Cluster& cluster,
                                       const std::vector<std::string>& addresses,
                                       const CutRequest& request, Duration timeout,
                                       Status* last_error) {
  const std::vector<Result<CutResponse>> responses =
      cluster.CallNodes<CutResponse>(addresses, kCutCall, request, timeout);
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
std::optional<std::string> FirstUncovered(const job::Cluster& cluster,
                                          const BackupManifest& manifest) {
  for (const BackupRange& range : manifest.scope()) {
    for (auto cursor = cluster.Walk(true, KeysOf(range)); range.is_raw() && !cursor.is_done();) {
      const CutPart* const part = FindPinnedRegion(cluster, manifest, cursor.start());
      if (part == nullptr) return cursor.start();
      cursor.SkipRegion({.end_key = part->range().upper()});
    }
  }
  return std::nullopt;
}

// Makes one attempt: pauses raw writes on all nodes (HOLD), takes the timestamp, and has each node
// pin the regions that it leads (PIN), which also resumes the writes. Only a retry waits for nodes
// that placement does not hear, because they rarely lead a region.
Status TakeRawSnapshots(job::Cluster& cluster, const std::string& owner, bool is_retry,
                        BackupManifest* manifest) {
  manifest->set_cut(cluster.process().NewSeed());
  manifest->clear_parts();
  Status last_error;
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::string> nodes,
                          is_retry ? StoreAddresses(cluster) : ConnectedAddresses(cluster));
  // Open the connections and skip unreachable nodes before any write is paused.
  nodes = BroadcastStep(cluster, nodes, CutRequest(), kStepTimeout, &last_error);
  RUTILE_RETURN_IF_ERROR(cluster.GetTimestamp().status());
  CutRequest hold = MakeStepRequest(CutRequest::HOLD, *manifest);
  hold.set_owner(owner);
  nodes = BroadcastStep(cluster, nodes, hold, kHoldTimeout, &last_error);
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  const auto pinned = cluster.CallNodes<CutResponse>(
      nodes, kCutCall, MakeStepRequest(CutRequest::PIN, *manifest), kStepTimeout);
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
  cluster.CallNodes<CutResponse>(idle, kCutCall, MakeStepRequest(CutRequest::RELEASE, *manifest),
                                 kStepTimeout);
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

Status TakeBackupSnapshot(job::Cluster& cluster, const std::string& owner,
                          BackupManifest* manifest) {
  if (std::ranges::any_of(manifest->scope(), &BackupRange::is_raw)) {
    // An attempt fails if a region splits or changes its leader concurrently. Each one pauses raw
    // writes.
    int attempts = 0;
    return job::Retry(cluster.process(), cluster.timeout(),
                      [&] { return TakeRawSnapshots(cluster, owner, ++attempts > 1, manifest); },
                      {Milliseconds(500), Seconds(1)});
  }
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  manifest->set_timestamp(now);
  return {};
}

Status RenewRawSnapshots(job::Cluster& cluster, const BackupManifest& manifest) {
  Status last_error;
  BroadcastStep(cluster, AddressesOf(manifest), MakeStepRequest(CutRequest::KEEP, manifest),
                kStepTimeout, &last_error);
  return last_error;
}

void ReleaseRawSnapshots(job::Cluster& cluster, const BackupManifest& manifest) {
  cluster.CallNodes<CutResponse>(AddressesOf(manifest), kCutCall,
                                 MakeStepRequest(CutRequest::RELEASE, manifest), kStepTimeout);
}

const CutPart* FindPinnedRegion(const job::Cluster& cluster, const BackupManifest& manifest,
                                const std::string& key) {
  const std::string region_key = cluster.ToRegionKey(true, key);
  const auto after =
      std::partition_point(manifest.parts().begin(), manifest.parts().end(),
                           [&](const CutPart& part) { return part.range().lower() <= region_key; });
  if (after == manifest.parts().begin()) return nullptr;
  const CutPart& part = *std::prev(after);
  return KeysOf(part.range()).Contains(region_key) ? &part : nullptr;
}

Result<CutResponse> MeasureRanges(job::Cluster& cluster, const CutRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> nodes, ConnectedAddresses(cluster));
  CutResponse total;
  for (const Result<CutResponse>& response :
       cluster.CallNodes<CutResponse>(nodes, kCutCall, request, kStepTimeout)) {
    if (!response.ok()) continue;
    total.set_disk_bytes(total.disk_bytes() + response.value().disk_bytes());
    if (response.value().has_extra_raw_cfs()) total.set_has_extra_raw_cfs(true);
  }
  return total;
}

}  // namespace rutile::backup
