#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "placement/cluster/store_tracker.h"
#include "placement/state.h"

namespace rutile::placement {

// How many replicas per minute the scheduler may add to a store and remove from it.
struct StoreLimit {
  static constexpr double kUnlimited = 1e8;  // PD shows this number for no limit.

  // Zero means that the rate is not set.
  double add_peer = 0;
  double remove_peer = 0;

  friend bool operator==(const StoreLimit&, const StoreLimit&) = default;
};

// What administrators have set through PD's HTTP API and no setting of a node stands for. It is one
// value in Settings, from cluster_version::kPdSettings on. docs/internals/formats/placement.md
// gives the encoding.
struct PdSettings {
  static constexpr char kSettingName[] = "pd";

  struct Store {
    double leader_weight = 1;
    double region_weight = 1;
    StoreLimit limit = {};
    // True for a tombstone that PD's API no longer shows. Its record stays, because that keeps the
    // node from rejoining.
    bool is_unlisted = false;

    friend bool operator==(const Store&, const Store&) = default;
  };

  static PdSettings Of(const Settings& settings);
  std::string Encode() const;

  Store StoreOf(StoreId store) const;
  // Returns the rates in force. `default_limit` does not slow the removal of a store.
  StoreLimit LimitOf(StoreId store, StoreState state) const;

  std::map<std::string, std::uint64_t, std::less<>> schedule = {};  // See schedule::ScheduleLimits.
  bool has_strict_labels = false;                                   // See CheckStrictLabels().
  bool allows_rules = true;  // If it is false, no placement rule can be added to the default one.
  StoreLimit default_limit = {};
  std::map<StoreId, Store> stores = {};

  friend bool operator==(const PdSettings&, const PdSettings&) = default;
};

// Returns those of `stores` that PD's API shows.
std::vector<StoreStatus> ListedStores(const State& state, std::vector<StoreStatus> stores);

// Under strictly-match-label, returns kInvalidArgument unless the keys of `labels` are exactly the
// location labels of the default rule.
Status CheckStrictLabels(const State& state, const Labels& labels);

}  // namespace rutile::placement
