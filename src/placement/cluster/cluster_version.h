#pragma once

#include <cstdint>

// The cluster version is a feature gate: it says which data formats every node can read. A cluster
// starts at kFirst, and placement raises the version as soon as all nodes support a higher one and
// none is pinned with --cluster-version. Until then nothing is written in a newer format, so each
// node can be downgraded to its previous binary.
namespace rutile::placement::cluster_version {

inline constexpr std::uint64_t kFirst = 1;
// Adds region splits, etcd revisions, and shared pessimistic locks.
inline constexpr std::uint64_t kSplits = 2;
// Adds replica moves by placement, and adding and decommissioning nodes.
inline constexpr std::uint64_t kMoves = 3;
// Adds leases based on store liveness, and region merges.
inline constexpr std::uint64_t kManyRegions = 4;
// Adds cluster-wide settings and users.
inline constexpr std::uint64_t kSettings = 5;
// Adds the ingestion of SSTs through the Raft log.
inline constexpr std::uint64_t kIngestion = 6;
// The same version adds what change feeds need: transaction sources and commands with timestamps.
inline constexpr std::uint64_t kChangeFeeds = 6;
// Records the cluster version in forms that binaries of lower versions refuse to read.
inline constexpr std::uint64_t kVersionGuard = 7;
// The same version adds placement rules and label rules.
inline constexpr std::uint64_t kPlacementRules = 7;
// The same version stores the labels of stores.
inline constexpr std::uint64_t kStoreLabels = 7;
// The same version adds the record of clock errors.
inline constexpr std::uint64_t kClockErrors = 7;
// The same version adds Raft entries above kLargeEntryBytes.
inline constexpr std::uint64_t kLargeEntries = 7;
// The same version adds raw keys in the column families `lock` and `write`.
inline constexpr std::uint64_t kRawColumnFamilies = 7;
// The same version adds schedule limits, store limits and store weights.
inline constexpr std::uint64_t kPdSettings = 7;
// The same version reports the holders of a lock to the deadlock detector once per key.
inline constexpr std::uint64_t kWaitsPerKey = 7;
// The same version adds last-change hints to lock and rollback records.
inline constexpr std::uint64_t kLastChangeHints = 7;
// The same version stores large values in blob files.
inline constexpr std::uint64_t kBlobFiles = 7;
// The same version removes expired raw keys.
inline constexpr std::uint64_t kExpiredKeyRemoval = 7;
// The same version enforces the limits of users and keyspaces.
inline constexpr std::uint64_t kTenantLimits = 7;
// The same version adds BR's log backup, and the pause of GC that its restore needs.
inline constexpr std::uint64_t kBrLog = 7;
// Adds the record of a single node's downtime, which lets its timestamps follow its clock.
inline constexpr std::uint64_t kDowntimeRecord = 8;
// The same version rounds raw region boundaries for transactional clients.
inline constexpr std::uint64_t kRoundedBoundaries = 8;
// Engines remember which replicas are copies and which regions have diverged.
inline constexpr std::uint64_t kCheckRecords = 8;
// Regions remember their scans for obsolete versions and expired keys.
inline constexpr std::uint64_t kScanRecords = 8;
// Large snapshots are sent as SSTs.
inline constexpr std::uint64_t kSstSnapshots = 8;
// The cluster runs jobs, enforces write fences, and has a minimum retention of versions.
inline constexpr std::uint64_t kClusterJobs = 8;
// A prepared merge records which peers its target had.
inline constexpr std::uint64_t kMergeTargetPeers = 8;
inline constexpr std::uint64_t kNewest = kDowntimeRecord;

}  // namespace rutile::placement::cluster_version
