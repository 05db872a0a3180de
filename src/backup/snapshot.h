#pragma once

#include <cstdint>
#include <string>

#include "backup/cluster.h"

// The moment of a backup: a timestamp for transactional keys, and for raw keys a snapshot on each
// node (kv::RawCuts). The timestamp is taken while raw writes wait, so both are the same moment.
namespace rutile::backup {

// The cluster keeps a cut for so long after it was last told to.
inline constexpr Duration kCutLife = Seconds(600);

// Sets the manifest's timestamp, cut and parts, for its scope. kUnavailable: some keys have had no
// leader for all of `patience`.
Status TakeCut(Cluster& cluster, Duration patience, BackupManifest* manifest);
// For another kCutLife. An error: it is lost.
Status KeepVersionsOf(Cluster& cluster, const BackupManifest& manifest);
Status KeepRawKeysOf(Cluster& cluster, const BackupManifest& manifest);
// What fails here ends by itself.
void ReleaseVersionsOf(Cluster& cluster, const BackupManifest& manifest);
void ReleaseRawKeysOf(Cluster& cluster, const BackupManifest& manifest);

// The part that has a raw key; null: none.
const CutPart* PartOf(const Cluster& cluster, const BackupManifest& manifest,
                      const std::string& key);
// About how much of the nodes' disks the ranges of `request` take, in one replica.
Result<std::uint64_t> Measure(Cluster& cluster, const CutRequest& request);

}  // namespace rutile::backup
