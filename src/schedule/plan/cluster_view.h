#pragma once

#include <algorithm>
#include <array>
#include <climits>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "placement/cluster/move.h"
#include "placement/rules/policy.h"

namespace rutile::schedule {

// The Planner's input: a compact snapshot of the cluster. Stores and regions are identified by
// their indexes, and a region's record is small, so a million regions can be scanned in
// milliseconds.
struct ClusterView {
  using StoreIndex = std::uint16_t;
  static constexpr StoreIndex kNoStore = 0xFFFF;

  struct Store {
    enum class State : std::uint8_t {
      kUp,
      kDraining,         // Its leaders are moved to other stores.
      kDecommissioning,  // Its replicas are moved to other stores.
      kDown,             // It has been disconnected for so long that its replicas are replaced.
    };
    State state = State::kUp;
    bool is_disconnected = false;  // Its heartbeats have stopped, but it may come back.
    bool is_slow = false;
    bool was_slow = false;  // It gets only the leaders that must leave another store.
    // True if the disk is stalled or its free space is below the reserve. The store must not lead,
    // receive a replica or merge.
    bool has_unhealthy_disk = false;
    placement::Labels labels = {};
    std::uint64_t capacity_mib = 0;
    std::uint64_t free_mib = 0;
    // PD's store weights, which multiply the store's share of the leaders and of the data.
    double leader_weight = 1;
    double region_weight = 1;
    // How many replicas its store limit lets this pass add and remove.
    int add_quota = INT_MAX;
    int remove_quota = INT_MAX;

    // Returns whether the store keeps its replicas.
    bool Stays() const { return state == State::kUp || state == State::kDraining; }
    bool IsLive() const { return state != State::kDown && !is_disconnected; }
    // Returns whether the store is too full to receive more replicas.
    bool IsFull() const {
      constexpr double kFullShare = 0.85;
      return static_cast<double>(free_mib) < (1 - kFullShare) * static_cast<double>(capacity_mib);
    }
  };

  struct Region {
    // A replica is added before the one that it replaces is removed.
    static constexpr std::size_t kMaxReplicas = placement::kMaxRuleReplicas + 1;

    std::uint32_t size_mib = 0;
    std::uint16_t load = 0;   // The leader's CPU time, in milliseconds per second.
    std::uint8_t count = 0;   // The number of replicas.
    std::uint8_t voters = 0;  // The number of voters, which come first in `stores`.
    std::uint8_t leader = 0;  // The leader's position in `stores`.
    // True if the planner must skip the region, for example during a membership change, a merge or
    // an election.
    bool is_changing = false;
    // The stores of the replicas. Only the first `count` elements are valid.
    std::array<StoreIndex, kMaxReplicas> stores = {};
    bool may_merge = false;     // True if the region was neither split nor hot recently.
    std::uint16_t scatter = 0;  // If it is not zero, the region is scattered with this seed.
    // True if the region has yet to be split at the boundary of a rule. It is only repaired.
    bool spans_rules = false;
    std::uint32_t policy = 0;  // The index of its start key's policy in `policies`.

    std::span<const StoreIndex> replicas() const { return std::span(stores).first(count); }
    std::span<const StoreIndex> voter_stores() const { return replicas().first(voters); }
    std::span<const StoreIndex> learner_stores() const { return replicas().subspan(voters); }
    StoreIndex leader_store() const { return stores[leader]; }
    bool IsOn(StoreIndex store) const { return std::ranges::count(replicas(), store) > 0; }
  };

  // The regions with the indexes [begin, end).
  struct Span {
    std::uint32_t begin = 0;
    std::uint32_t end = 0;

    friend bool operator==(const Span&, const Span&) = default;
  };

  std::vector<Store> stores = {};
  std::vector<Region> regions = {};  // The regions, in key order.
  std::size_t voters = 3;            // The replication factor.
  // See placement::PolicyMap.
  std::vector<placement::Policy> policies = {
      {{.count = voters, .location_labels = {placement::kZoneLabel}}}};
  // True if learners that no rule asks for are removed. Otherwise they are an administrator's.
  bool rules_own_learners = false;
  // The regions of each affinity group. The spans are sorted, disjoint and not empty.
  std::vector<Span> affinities = {};
};

// A scheduling decision for one region, like PD's operator. A replacement removes the old replica
// only when the new one has the data, so the region never has fewer replicas.
struct Operator {
  using Kind = placement::OperatorKind;
  Kind kind = Kind::kAdd;
  std::uint32_t region = 0;  // The index in ClusterView::regions.
  // The store that loses its replica or the leadership.
  ClusterView::StoreIndex from = ClusterView::kNoStore;
  // The store that gains a replica or the leadership.
  ClusterView::StoreIndex to = ClusterView::kNoStore;

  friend bool operator==(const Operator&, const Operator&) = default;
};

// Returns `region` as it is once `op` has finished. A replica that does not fit is left out.
ClusterView::Region After(ClusterView::Region region, const Operator& op);

}  // namespace rutile::schedule
