#include "backup/snapshot.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <thread>

#include "backup/ranges.h"

namespace rutile::backup {
namespace {

constexpr Duration kStepTime = Seconds(2);
// Clients of the other nodes wait for so long if one does not answer.
constexpr Duration kHoldTime = Milliseconds(400);
constexpr Duration kBetweenCuts = Milliseconds(500);

CutRequest StepOf(CutRequest::Step step, const BackupManifest& manifest) {
  CutRequest request;
  request.set_step(step);
  request.set_cut(manifest.cut());
  return request;
}

bool HasKeys(const BackupManifest& manifest, bool is_raw) {
  return std::ranges::any_of(manifest.scope(),
                             [&](const BackupRange& range) { return range.is_raw() == is_raw; });
}

std::string ServiceOf(const BackupManifest& manifest) {
  return fmt::format("backup-{}", manifest.timestamp());
}

std::vector<std::string> AddressesOf(const BackupManifest& manifest) {
  std::set<std::string> addresses;
  for (const CutPart& part : manifest.parts()) addresses.insert(part.address());
  return {addresses.begin(), addresses.end()};
}

// Those of the nodes that have taken the step. `why` becomes the error of one that has not.
std::vector<std::string> TakeStep(Cluster& cluster, const std::vector<std::string>& addresses,
                                  const CutRequest& request, Duration timeout, Status* why) {
  const std::vector<Result<CutResponse>> answers = cluster.Cut(addresses, request, timeout);
  std::vector<std::string> willing;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (answers[i].ok()) {
      willing.push_back(addresses[i]);
    } else {
      *why = answers[i].status();
    }
  }
  return willing;
}

// The first raw key of the scope that no part has.
std::optional<std::string> FirstUncovered(const Cluster& cluster, const BackupManifest& manifest) {
  for (const BackupRange& range : manifest.scope()) {
    for (KeyRange rest = KeysOf(range); range.is_raw() && !rest.empty();) {
      const CutPart* const part = PartOf(cluster, manifest, rest.lower);
      if (part == nullptr) return rest.lower;
      if (part->range().upper().empty()) break;
      rest.lower = cluster.KeyAt(true, part->range().upper());
    }
  }
  return std::nullopt;
}

Status CutRawKeys(Cluster& cluster, BackupManifest* manifest) {
  manifest->set_cut(posix::RandomSeed());
  manifest->clear_parts();
  Status why;
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::string> nodes, cluster.Addresses());
  // Connections are made, and the dead are found, before anybody waits.
  nodes = TakeStep(cluster, nodes, CutRequest(), kStepTime, &why);
  RUTILE_RETURN_IF_ERROR(cluster.Now().status());
  nodes = TakeStep(cluster, nodes, StepOf(CutRequest::HOLD, *manifest), kHoldTime, &why);
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.Now());
  const auto pinned = cluster.Cut(nodes, StepOf(CutRequest::PIN, *manifest), kStepTime);
  manifest->set_timestamp(now);
  std::vector<std::string> idle;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!pinned[i].ok()) why = pinned[i].status();
    if (!pinned[i].ok() || pinned[i].value().regions().empty()) idle.push_back(nodes[i]);
    if (!pinned[i].ok()) continue;
    for (const BackupRange& region : pinned[i].value().regions()) {
      CutPart& part = *manifest->add_parts();
      part.set_address(nodes[i]);
      *part.mutable_range() = region;
    }
  }
  cluster.Cut(idle, StepOf(CutRequest::RELEASE, *manifest), kStepTime);
  std::sort(
      manifest->mutable_parts()->pointer_begin(), manifest->mutable_parts()->pointer_end(),
      [](const CutPart* a, const CutPart* b) { return a->range().lower() < b->range().lower(); });
  const std::optional<std::string> uncovered = FirstUncovered(cluster, *manifest);
  if (!uncovered) return {};
  ReleaseRawKeysOf(cluster, *manifest);
  return Status(Code::kUnavailable, "no node that answers leads the raw keys from \"" +
                                        client::ShownKey(*uncovered) + "\" on" +
                                        (why.ok() ? "" : " (" + std::string(why.message()) + ")") +
                                        "; `rutile status` tells more");
}

}  // namespace

Status TakeCut(Cluster& cluster, Duration patience, BackupManifest* manifest) {
  if (!HasKeys(*manifest, /*is_raw=*/true)) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.Now());
    manifest->set_timestamp(now);
    return KeepVersionsOf(cluster, *manifest);
  }
  const posix::PosixClock clock;
  const Instant deadline = clock.Now() + patience;
  while (true) {
    // It fails where a region splits or changes its leader just then.
    Status status = CutRawKeys(cluster, manifest);
    if (status.ok()) return KeepVersionsOf(cluster, *manifest);
    if (status.code() != Code::kUnavailable || clock.Now() >= deadline) return status;
    std::this_thread::sleep_for(kBetweenCuts);
  }
}

Status KeepVersionsOf(Cluster& cluster, const BackupManifest& manifest) {
  if (!HasKeys(manifest, /*is_raw=*/false)) return {};
  return cluster.KeepVersions(ServiceOf(manifest), manifest.timestamp(), kCutLife);
}

Status KeepRawKeysOf(Cluster& cluster, const BackupManifest& manifest) {
  Status why;
  TakeStep(cluster, AddressesOf(manifest), StepOf(CutRequest::KEEP, manifest), kStepTime, &why);
  return why;
}

void ReleaseVersionsOf(Cluster& cluster, const BackupManifest& manifest) {
  static_cast<void>(cluster.KeepVersions(ServiceOf(manifest), manifest.timestamp(), Duration()));
}

void ReleaseRawKeysOf(Cluster& cluster, const BackupManifest& manifest) {
  cluster.Cut(AddressesOf(manifest), StepOf(CutRequest::RELEASE, manifest), kStepTime);
}

const CutPart* PartOf(const Cluster& cluster, const BackupManifest& manifest,
                      const std::string& key) {
  const std::string place = cluster.PlaceOf(true, key);
  const auto behind =
      std::partition_point(manifest.parts().begin(), manifest.parts().end(),
                           [&](const CutPart& part) { return part.range().lower() <= place; });
  if (behind == manifest.parts().begin()) return nullptr;
  const CutPart& part = *std::prev(behind);
  return KeysOf(part.range()).Contains(place) ? &part : nullptr;
}

Result<std::uint64_t> Measure(Cluster& cluster, const CutRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> nodes, cluster.Addresses());
  std::uint64_t bytes = 0;
  for (const Result<CutResponse>& answer : cluster.Cut(nodes, request, kStepTime)) {
    if (answer.ok()) bytes += answer.value().disk_bytes();
  }
  return bytes;
}

}  // namespace rutile::backup
