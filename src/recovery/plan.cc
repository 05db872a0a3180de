#include "recovery/plan.h"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <tuple>
#include <utility>

#include "recovery/range_map.h"
#include "store/admin/merge.h"

namespace rutile::recovery {
namespace {

using store::Region;

// The survivors cannot know how far the lost nodes had advanced these counters. A version grows by
// one for each region that is split off, and a new region takes one id for itself and each peer.
constexpr std::uint64_t kVersionMargin = 1'000'000;
constexpr std::uint64_t kIdMargin = 100'000'000;
// Placement moves the cluster's clock forward when its timestamps are further ahead than this.
constexpr std::uint64_t kTimestampMarginMs = 30'000;

// A replica on a survivor.
struct Copy {
  StoreId store = {};
  const ReplicaState* state = nullptr;

  const Region& region() const { return state->region; }
  bool has_data() const { return !region().IsWaiting(); }
};

// Everything that the survivors have or know of one region.
struct Group {
  std::vector<Copy> copies = {};
  std::vector<const Region*> descriptors = {};  // From replicas, tombstones and routes.
  std::map<StoreId, PeerId> tombstones = {};
  // These two have data. They are null if no copy has.
  const Copy* newest = nullptr;
  const Copy* longest_log = nullptr;
  bool has_quorum = false;
  bool is_live = false;  // It serves, or will serve, without help.
};

auto AgeOf(const Region& region) {
  return std::pair(region.epoch.version, region.epoch.conf_version);
}

class Planner {
 public:
  Planner(const std::vector<NodeSurvey>& survivors, Patience patience)
      : is_patient_(patience == Patience::kWait) {
    for (const NodeSurvey& survey : survivors) Collect(survey);
  }

  Result<Plan> Run() {
    IndexVersions();
    for (auto& [id, group] : groups_) Assess(&group);
    RUTILE_RETURN_IF_ERROR(PlanPlacement());
    groups_.erase(store::kPlacementRegion);
    for (auto& [id, group] : groups_) {
      group.is_live = IsLive(group);
      if (group.is_live) owned_.Fill(RangeOf(group.newest->region()), true);
    }
    live_ = owned_;
    AssignRanges();
    FindLostRanges();
    FindLaggards();
    plan_.version += kVersionMargin;
    plan_.min_next_id += kIdMargin;
    plan_.min_timestamp_ms += kTimestampMarginMs;
    return std::move(plan_);
  }

 private:
  void Collect(const NodeSurvey& survey) {
    stores_[survey.store] = &survey;
    plan_.min_timestamp_ms = std::max(plan_.min_timestamp_ms, survey.clock_ms);
    NoteId(survey.next_id);
    for (const NodeRecord& node : survey.nodes) NoteId(node.store.value());
    for (const ReplicaState& replica : survey.replicas) {
      Note(replica.region).copies.push_back({.store = survey.store, .state = &replica});
      NoteId(replica.self.value());
    }
    for (const store::Tombstone& tombstone : survey.tombstones) {
      Note(tombstone.last).tombstones[survey.store] = tombstone.peer;
      NoteId(tombstone.peer.value());
    }
    for (const RouteState& route : survey.routes) Note(route.region);
  }

  void NoteId(std::uint64_t id) { plan_.min_next_id = std::max(plan_.min_next_id, id); }

  Group& Note(const Region& region) {
    NoteId(std::max(region.id.value(), region.LastPeer().value()));
    plan_.version = std::max(plan_.version, region.epoch.version);
    Group& group = groups_[region.id];
    if (!region.IsWaiting()) group.descriptors.push_back(&region);
    return group;
  }

  // If two regions share a key, the one with the higher version had it later.
  void IndexVersions() {
    std::vector<const Region*> all;
    for (const auto& [id, group] : groups_) {
      if (id == store::kPlacementRegion) continue;
      all.insert(all.end(), group.descriptors.begin(), group.descriptors.end());
    }
    std::ranges::stable_sort(all, std::greater(), [](const Region* one) { return AgeOf(*one); });
    for (const Region* region : all) latest_.Fill(RangeOf(*region), region);
  }

  // Whether a descriptor with a higher version is known for some of the keys.
  bool IsOutdated(const Region& region, const KeyRange& keys) const {
    return std::ranges::any_of(latest_.Within(keys), [&](const auto& piece) {
      return piece.second->epoch.version > region.epoch.version;
    });
  }

  bool Supports(const Group& group, PeerId voter, const ReplicaState& candidate) const {
    for (const Copy& copy : group.copies) {
      const ReplicaState& state = *copy.state;
      if (state.self != voter) continue;
      if (state.is_poisoned) return false;
      return candidate.is_leader || (!state.is_impaired && state.last <= candidate.last);
    }
    // A voter that does not exist yet is created by a split or by the request for its vote, unless
    // its store has already had that peer or a later one.
    for (const Region* region : group.descriptors) {
      const store::Peer* peer = region->FindPeer(voter);
      if (peer == nullptr) continue;
      const auto survivor = stores_.find(peer->store);
      if (survivor == stores_.end()) return false;
      if (survivor->second->has_lost_tombstones && !candidate.is_leader) return false;
      const auto tombstone = group.tombstones.find(peer->store);
      const auto is_later = [&](const Copy& copy) {
        return copy.store == peer->store && copy.state->self > voter;
      };
      return std::ranges::none_of(group.copies, is_later) &&
             (tombstone == group.tombstones.end() || tombstone->second < voter);
    }
    return false;
  }

  // Applies Raft's election rules, with the configuration that the candidate itself uses.
  bool CanLead(const Group& group, const ReplicaState& candidate) const {
    const auto has_majority = [&](const std::vector<PeerId>& voters) {
      const auto votes = std::ranges::count_if(
          voters, [&](PeerId voter) { return Supports(group, voter, candidate); });
      return static_cast<std::size_t>(votes) * 2 > voters.size();
    };
    return !candidate.is_impaired && !candidate.is_poisoned && has_majority(candidate.voters) &&
           (candidate.outgoing.empty() || has_majority(candidate.outgoing));
  }

  void Assess(Group* group) const {
    const auto log_of = [](const Copy& copy) {
      return std::tuple(!copy.state->is_poisoned, copy.state->last, copy.state->applied);
    };
    for (const Copy& copy : group->copies) {
      if (!copy.has_data()) continue;
      if (group->newest == nullptr || AgeOf(copy.region()) > AgeOf(group->newest->region())) {
        group->newest = &copy;
      }
      if (group->longest_log == nullptr || log_of(copy) > log_of(*group->longest_log)) {
        group->longest_log = &copy;
      }
      group->has_quorum = group->has_quorum || CanLead(*group, *copy.state);
    }
  }

  Status PlanPlacement() {
    const Group& group = groups_[store::kPlacementRegion];
    if (group.has_quorum) return {};
    const Copy* best = group.longest_log;
    if (best == nullptr || best->state->is_poisoned) {
      return Status(Code::kFailedPrecondition,
                    "no surviving node has a working replica of placement, which holds the users, "
                    "keyspaces and settings; restart the surviving nodes and try again, or restore "
                    "a backup into a new cluster");
    }
    plan_.placement = {.region = store::kPlacementRegion,
                       .store = best->store,
                       .last = best->state->last,
                       .committed = best->state->committed};
    return {};
  }

  // A frozen merge source serves again only if its target can tell it how the merge ended.
  bool CanThaw(const Group& group) const {
    const Region& source = group.newest->region();
    const auto found = groups_.find(source.frozen->target);
    if (found == groups_.end()) return false;
    const Group& target = found->second;
    if (target.has_quorum) {
      const store::RegionEpoch& now = target.newest->region().epoch;
      const store::RegionEpoch& frozen_for = source.frozen->epoch;
      const bool is_undecided =
          now.version <= frozen_for.version && now.conf_version <= frozen_for.conf_version;
      if (is_undecided) return true;
    }
    return group.has_quorum && std::ranges::any_of(target.copies, [&](const Copy& copy) {
             return copy.has_data() && FateOf(source, copy.region()) == store::Fate::kSpared;
           });
  }

  bool IsLive(const Group& group) const {
    if (group.newest == nullptr) return false;
    const ReplicaState& newest = *group.newest->state;
    if (newest.region.frozen ? !CanThaw(group) : !group.has_quorum) return false;
    if (!IsOutdated(newest.region, RangeOf(newest.region))) return true;
    // An outdated region normally catches up. One that an earlier release has forced to continue
    // alone never does, and clients never find it.
    const bool is_alone = newest.voters == std::vector{newest.self} && newest.outgoing.empty();
    if (is_alone && newest.applied == newest.last.index) return false;
    return is_patient_ || std::ranges::any_of(
                              group.copies, [](const Copy& copy) { return copy.state->is_leader; });
  }

  // The end of any other log may have been overwritten. Applying it could split off regions that
  // never existed.
  bool Replays(const Group& group, const Copy& copy) const {
    const ReplicaState& state = *copy.state;
    return is_patient_ && &copy == group.longest_log && state.is_member && !state.is_poisoned &&
           state.applied < state.last.index && live_.Within(RangeOf(state.region)).empty();
  }

  // Whether a live merge target on the same store is about to take over the copy's data.
  bool AwaitsTarget(const Copy& copy) const {
    if (!copy.region().frozen) return false;
    const store::Freeze& freeze = *copy.region().frozen;
    const auto target = groups_.find(freeze.target);
    return target != groups_.end() && target->second.is_live &&
           std::ranges::any_of(target->second.copies, [&](const Copy& other) {
             return other.store == copy.store && other.region().epoch == freeze.epoch;
           });
  }

  // Gives each key outside the live regions to the copy that has its newest data.
  void AssignRanges() {
    struct Candidate {
      const Copy* copy = nullptr;
      bool replays = false;
    };
    std::vector<Candidate> candidates;
    for (const auto& [id, group] : groups_) {
      if (group.is_live) continue;
      for (const Copy& copy : group.copies) candidates.push_back({&copy, Replays(group, copy)});
    }
    std::ranges::stable_sort(candidates, std::greater(), [](const Candidate& one) {
      const ReplicaState& state = *one.copy->state;
      return std::tuple(state.region.epoch.version, one.replays, state.applied, state.last);
    });
    RangeMap<const Region*> live_regions;
    for (const auto& [id, group] : groups_) {
      if (!group.is_live) continue;
      live_regions.Fill(RangeOf(group.newest->region()), &group.newest->region());
    }
    for (const Candidate& one : candidates) {
      Assign(*one.copy, one.replays);
      if (!one.copy->has_data()) continue;
      for (const auto& [keys, live] : live_regions.Within(RangeOf(one.copy->region()))) {
        // Once the live region has caught up, this copy may be the best that is left of the keys.
        if (live->epoch.version >= one.copy->region().epoch.version) continue;
        plan_.blocked = "region " + ToString(live->id) + " has not applied a split or merge yet";
      }
    }
    std::ranges::sort(plan_.salvaged, {}, [](const SalvagedRange& one) { return one.keys.lower; });
  }

  void Assign(const Copy& copy, bool replays) {
    const ReplicaState& state = *copy.state;
    const RegionId id = state.region.id;
    Replacement replacement{
        .store = copy.store, .region = id, .peer = state.self, .epoch = state.region.epoch};
    if (copy.has_data()) replacement.kept = owned_.Fill(RangeOf(state.region), true);
    if (replacement.kept.empty() && AwaitsTarget(copy)) return;
    const Index end = replays ? state.last.index : state.applied;
    for (const KeyRange& keys : replacement.kept) {
      plan_.salvaged.push_back({.region = id,
                                .keys = keys,
                                .store = copy.store,
                                .last = {state.last.term, end},
                                .committed = std::min(state.committed, end),
                                .is_stale = IsOutdated(state.region, keys)});
    }
    plan_.replacements.push_back(std::move(replacement));
    if (replays) plan_.replays.push_back({.store = copy.store, .region = id});
    const Index goal = std::max(end, state.committed);
    if (!state.is_poisoned && (state.applied < goal || state.installs_snapshot)) {
      plan_.backlog += goal.value() - std::min(goal, state.applied).value();
      if (state.applied >= state.committed && !state.installs_snapshot) return;
      plan_.unsettled = "region " + ToString(id) + " is applying its log";
    }
  }

  void FindLostRanges() {
    for (const KeyRange& gap : owned_.Gaps({})) {
      RangeMap<RegionId> names;
      for (const auto& [keys, region] : latest_.Within(gap)) {
        // An old descriptor of a region that has moved on does not tell who had the keys last.
        const auto is_newer = [version = region->epoch.version](const Region* other) {
          return other->epoch.version > version;
        };
        const bool is_current = !region->IsAbsorbed() &&
                                std::ranges::none_of(groups_.at(region->id).descriptors, is_newer);
        if (is_current) names.Fill(keys, region->id);
      }
      names.Fill(gap, RegionId());
      for (const auto& [keys, region] : names.Within(gap)) plan_.lost.push_back({region, keys});
    }
  }

  // A lagging replica of a live region may still have keys that were split off. Applying the split
  // turns them into a replica that can be saved.
  void FindLaggards() {
    for (const auto& [id, group] : groups_) {
      if (!group.is_live) continue;
      for (const Copy& copy : group.copies) {
        if (!copy.has_data() || live_.Gaps(RangeOf(copy.region())).empty()) continue;
        plan_.unsettled = "a replica of region " + ToString(id) + " is catching up";
      }
      const Region& region = group.newest->region();
      if (IsOutdated(region, RangeOf(region)) && !plan_.empty()) {
        plan_.unsettled = "region " + ToString(id) + " is catching up";
      }
    }
  }

  const bool is_patient_;
  std::map<StoreId, const NodeSurvey*> stores_;
  std::map<RegionId, Group> groups_;
  RangeMap<const Region*> latest_;  // The newest known descriptor for each key.
  RangeMap<bool> live_;             // The keys of live regions.
  RangeMap<bool> owned_;            // The keys of live regions and of the chosen copies.
  Plan plan_;
};

}  // namespace

Result<Plan> MakePlan(const std::vector<NodeSurvey>& survivors, Patience patience) {
  return Planner(survivors, patience).Run();
}

std::vector<KeyRange> FindServedRanges(const std::vector<NodeSurvey>& survivors) {
  std::vector<RangeMap<const RouteState*>> tables(survivors.size());
  for (std::size_t i = 0; i < survivors.size(); ++i) {
    for (const RouteState& route : survivors[i].routes) {
      tables[i].Fill(RangeOf(route.region), &route);
    }
  }
  std::vector<KeyRange> served;
  for (const NodeSurvey& survey : survivors) {
    for (const ReplicaState& replica : survey.replicas) {
      const Region& region = replica.region;
      if (!replica.serves || region.frozen || region.id == store::kPlacementRegion) continue;
      const KeyRange keys = RangeOf(region);
      const auto leads_here = [&](const RangeMap<const RouteState*>& table) {
        const auto pieces = table.Within(keys);
        if (pieces.size() != 1 || pieces[0].first != keys) return false;
        const RouteState& route = *pieces[0].second;
        return route.region.id == region.id && route.region.epoch == region.epoch &&
               route.leader == survey.store;
      };
      if (std::ranges::all_of(tables, leads_here)) served.push_back(keys);
    }
  }
  return served;
}

}  // namespace rutile::recovery
