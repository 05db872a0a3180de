#pragma once

// The keys in placement's key-value store that say where the history of a cluster begins.
namespace rutile::codec {

// The cluster has issued no timestamp below this one, which is in decimal. The key is missing if an
// earlier release founded the cluster.
inline constexpr char kHistoryStartKey[] = "/rutile/history/start";
// It is "1" once data of another cluster has been restored or copied into this one.
inline constexpr char kForeignDataKey[] = "/rutile/history/foreign_data";

// PD's GetAllStores dates the heartbeats by the cluster time for a caller that gives this as its
// component, even while timestamps follow the wall clock.
inline constexpr char kClusterTimeCaller[] = "rutile-expiry-clock";

}  // namespace rutile::codec
