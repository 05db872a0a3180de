#pragma once

#include <cstdint>
#include <string>

#include "job/cluster.h"
#include "proto/rutile/backup.pb.h"

// Takes and holds the consistent snapshot that a backup copies. For transactional keys, it is a
// timestamp protected by a GC barrier. Raw keys have no versions, so each node pins an engine
// snapshot of the regions that it leads (kv::RawSnapshots). The timestamp is taken while raw writes
// are paused, so both show the same point in time.
//
// With raw history, the snapshot has every raw write up to `timestamp` and none above
// `raw_upper_ts`. Replaying the writes above the first therefore gives the exact state at any time
// from the second on, because a write that is replayed again changes nothing.
//
// The protocol calls the set of raw snapshots a "cut", and a pinned region with the address of its
// node a CutPart.
namespace rutile::backup {

// The cluster keeps a backup's snapshot for this long after its last renewal.
inline constexpr Duration kSnapshotTtl = Seconds(600);

// Takes a snapshot of the manifest's scope, and stores it in the fields `timestamp`,
// `raw_upper_ts`, `cut` and `parts`. Returns kUnavailable if some raw keys had no leader for all of
// the timeout. The caller must protect the timestamp from GC. The nodes drop the earlier raw
// snapshots of `owner`.
Status TakeBackupSnapshot(job::Cluster& cluster, const std::string& owner,
                          BackupManifest* manifest);
// Keeps the raw part of the snapshot for another kSnapshotTtl. After an error, it may be lost.
Status RenewRawSnapshots(job::Cluster& cluster, const BackupManifest& manifest);
// Ignores errors, because whatever it fails to release expires on its own.
void ReleaseRawSnapshots(job::Cluster& cluster, const BackupManifest& manifest);

// Returns the pinned region that contains the raw key `key`, or null if there is none.
const CutPart* FindPinnedRegion(const job::Cluster& cluster, const BackupManifest& manifest,
                                const std::string& key);
// Combines the nodes' answers to MEASURE, so `disk_bytes` is that of one replica of the ranges.
Result<CutResponse> MeasureRanges(job::Cluster& cluster, const CutRequest& request);

}  // namespace rutile::backup
