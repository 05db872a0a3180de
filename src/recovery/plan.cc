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
// Timestamps that are further ahead of the cluster time than this get a placement::TimestampLead.
constexpr std::uint64_t kTimestampMarginMs = 30'000;

// A replica on a survivor.
struct SurvivingReplica {
  StoreId store = {};
  const ReplicaState* state = nullptr;

  const Region& region() const { return state->region; }
  bool has_data() const { return !region().IsUninitialized(); }
};

// Everything that the survivors store or know about one region.
struct Group {
  std::vector<SurvivingReplica> copies = {};
  std::vector<const Region*> descriptors = {};  // From replicas, tombstones and routes.
  std::map<StoreId, PeerId> tombstones = {};
  // The copy with the highest epoch, and the copy with the most up-to-date log. Only initialized
  // copies count, so both are null if there is none.
  const SurvivingReplica* newest = nullptr;
  const SurvivingReplica* longest_log = nullptr;
  bool has_quorum = false;
  bool is_live = false;  // It serves, or will serve, without help.
};

auto EpochOf(const Region& region) {
  return std::pair(region.epoch.version, region.epoch.conf_version);
}

// Computes one Plan. It groups the survivors' replicas by region, decides which regions are live,
// and assigns every other key to the best surviving copy or reports it as lost. It keeps pointers
// into the surveys. Single use and not thread-safe.
class Planner {
 public:
  Planner(const std::vector<NodeSurvey>& survivors, CatchUpPolicy policy)
      : waits_for_catch_up_(policy == CatchUpPolicy::kWait) {
    for (const NodeSurvey& survey : survivors) AddSurvey(survey);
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
    FindLaggingReplicas();
    plan_.version += kVersionMargin;
    plan_.min_next_id += kIdMargin;
    plan_.min_timestamp_ms += kTimestampMarginMs;
    return std::move(plan_);
  }

 private:
  void AddSurvey(const NodeSurvey& survey) {
    stores_[survey.store] = &survey;
    plan_.min_timestamp_ms = std::max(plan_.min_timestamp_ms, survey.clock_ms);
    RecordId(survey.next_id);
    for (const NodeRecord& node : survey.nodes) RecordId(node.store.value());
    for (const ReplicaState& replica : survey.replicas) {
      RecordRegion(replica.region).copies.push_back({.store = survey.store, .state = &replica});
      RecordId(replica.self.value());
    }
    for (const store::Tombstone& tombstone : survey.tombstones) {
      RecordRegion(tombstone.last).tombstones[survey.store] = tombstone.peer;
      RecordId(tombstone.peer.value());
    }
    for (const RouteState& route : survey.routes) RecordRegion(route.region);
  }

  void RecordId(std::uint64_t id) { plan_.min_next_id = std::max(plan_.min_next_id, id); }

  // Raises the plan's id and version bounds for `region`, stores its descriptor, and returns its
  // group.
  Group& RecordRegion(const Region& region) {
    RecordId(std::max(region.id.value(), region.LastPeer().value()));
    plan_.version = std::max(plan_.version, region.epoch.version);
    Group& group = groups_[region.id];
    if (!region.IsUninitialized()) group.descriptors.push_back(&region);
    return group;
  }

  // Fills `latest_`. If two descriptors share a key, the one with the higher version is newer.
  void IndexVersions() {
    std::vector<const Region*> all;
    for (const auto& [id, group] : groups_) {
      if (id == store::kPlacementRegion) continue;
      all.insert(all.end(), group.descriptors.begin(), group.descriptors.end());
    }
    std::ranges::stable_sort(all, std::greater(), [](const Region* one) { return EpochOf(*one); });
    for (const Region* region : all) latest_.Fill(RangeOf(*region), region);
  }

  // Returns whether a descriptor with a higher version is known for some of `keys`.
  bool IsOutdated(const Region& region, const KeyRange& keys) const {
    return std::ranges::any_of(latest_.Within(keys), [&](const auto& piece) {
      return piece.second->epoch.version > region.epoch.version;
    });
  }

  // Returns whether `voter` survives, or can be created, and would vote for `candidate`.
  bool WouldVoteFor(const Group& group, PeerId voter, const ReplicaState& candidate) const {
    for (const SurvivingReplica& copy : group.copies) {
      const ReplicaState& state = *copy.state;
      if (state.self != voter) continue;
      if (state.is_poisoned) return false;
      const bool covers_loss = state.impaired_until && *state.impaired_until <= candidate.last;
      return candidate.is_leader ||
             (state.last <= candidate.last && (!state.is_impaired || covers_loss));
    }
    // A voter that does not exist yet is created by a split or by the vote request, unless its
    // store has already had that peer or a later one.
    for (const Region* region : group.descriptors) {
      const store::Peer* peer = region->FindPeer(voter);
      if (peer == nullptr) continue;
      const auto survivor = stores_.find(peer->store);
      if (survivor == stores_.end()) return false;
      if (survivor->second->has_lost_tombstones && !candidate.is_leader) return false;
      const auto tombstone = group.tombstones.find(peer->store);
      const auto is_later = [&](const SurvivingReplica& copy) {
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
          voters, [&](PeerId voter) { return WouldVoteFor(group, voter, candidate); });
      return static_cast<std::size_t>(votes) * 2 > voters.size();
    };
    return !candidate.is_impaired && !candidate.is_poisoned && has_majority(candidate.voters) &&
           (candidate.outgoing.empty() || has_majority(candidate.outgoing));
  }

  // Sets the group's `newest`, `longest_log` and `has_quorum`.
  void Assess(Group* group) const {
    const auto log_of = [](const SurvivingReplica& copy) {
      return std::tuple(!copy.state->is_poisoned, copy.state->last, copy.state->applied);
    };
    for (const SurvivingReplica& copy : group->copies) {
      if (!copy.has_data()) continue;
      if (group->newest == nullptr || EpochOf(copy.region()) > EpochOf(group->newest->region())) {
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
    const SurvivingReplica* best = group.longest_log;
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

  // A merge source that has prepared the merge serves again only if its target can commit or roll
  // back the merge.
  bool CanResolveMerge(const Group& group) const {
    const Region& source = group.newest->region();
    const auto found = groups_.find(source.pending_merge->target);
    if (found == groups_.end()) return false;
    const Group& target = found->second;
    if (target.has_quorum) {
      const store::RegionEpoch& now = target.newest->region().epoch;
      const store::RegionEpoch& frozen_for = source.pending_merge->epoch;
      const bool is_undecided =
          now.version <= frozen_for.version && now.conf_version <= frozen_for.conf_version;
      if (is_undecided) return true;
    }
    return group.has_quorum &&
           std::ranges::any_of(target.copies, [&](const SurvivingReplica& copy) {
             return copy.has_data() &&
                    InferMergeOutcome(source, copy.region()) == store::MergeOutcome::kAborted;
           });
  }

  bool IsLive(const Group& group) const {
    if (group.newest == nullptr) return false;
    const ReplicaState& newest = *group.newest->state;
    if (newest.region.pending_merge ? !CanResolveMerge(group) : !group.has_quorum) return false;
    if (!IsOutdated(newest.region, RangeOf(newest.region))) return true;
    // An outdated region normally catches up. One that an earlier release's recovery reduced to a
    // single voter never does, and clients never find it.
    const bool is_alone = newest.voters == std::vector{newest.self} && newest.outgoing.empty();
    if (is_alone && newest.applied == newest.last.index) return false;
    return waits_for_catch_up_ ||
           std::ranges::any_of(group.copies,
                               [](const SurvivingReplica& copy) { return copy.state->is_leader; });
  }

  // Only the most up-to-date log is replayed, because the end of any other log may have been
  // overwritten. Applying such entries could split off regions that never existed.
  bool ShouldReplay(const Group& group, const SurvivingReplica& copy) const {
    const ReplicaState& state = *copy.state;
    return waits_for_catch_up_ && &copy == group.longest_log && state.is_member &&
           !state.is_poisoned && state.applied < state.last.index &&
           live_.Within(RangeOf(state.region)).empty();
  }

  // Returns whether a live merge target on the same store is about to take over the copy's data.
  bool AwaitsTarget(const SurvivingReplica& copy) const {
    if (!copy.region().pending_merge) return false;
    const store::PendingMerge& freeze = *copy.region().pending_merge;
    const auto target = groups_.find(freeze.target);
    return target != groups_.end() && target->second.is_live &&
           std::ranges::any_of(target->second.copies, [&](const SurvivingReplica& other) {
             return other.store == copy.store && other.region().epoch == freeze.epoch;
           });
  }

  // Assigns each key outside the live regions to the copy that has its newest data.
  void AssignRanges() {
    struct Candidate {
      const SurvivingReplica* copy = nullptr;
      bool replays = false;
    };
    std::vector<Candidate> candidates;
    for (const auto& [id, group] : groups_) {
      if (group.is_live) continue;
      for (const SurvivingReplica& copy : group.copies)
        candidates.push_back({&copy, ShouldReplay(group, copy)});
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
        // Once the live region has caught up, this copy may be the best remaining source of the
        // keys.
        if (live->epoch.version >= one.copy->region().epoch.version) continue;
        plan_.blocked = "region " + ToString(live->id) + " has not applied a split or merge yet";
      }
    }
    std::ranges::sort(plan_.recovered, {},
                      [](const RecoveredRange& one) { return one.keys.lower; });
  }

  void Assign(const SurvivingReplica& copy, bool replays) {
    const ReplicaState& state = *copy.state;
    const RegionId id = state.region.id;
    Replacement replacement{
        .store = copy.store, .region = id, .peer = state.self, .epoch = state.region.epoch};
    if (copy.has_data()) replacement.kept = owned_.Fill(RangeOf(state.region), true);
    if (replacement.kept.empty() && AwaitsTarget(copy)) return;
    const Index end = replays ? state.last.index : state.applied;
    for (const KeyRange& keys : replacement.kept) {
      plan_.recovered.push_back({.region = id,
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

  // Reports the keys that no replica covers as lost, with the region that last had them if known.
  void FindLostRanges() {
    for (const KeyRange& gap : owned_.Gaps({})) {
      RangeMap<RegionId> names;
      for (const auto& [keys, region] : latest_.Within(gap)) {
        // A superseded descriptor does not show which region had the keys last.
        const auto is_newer = [version = region->epoch.version](const Region* other) {
          return other->epoch.version > version;
        };
        const bool is_current = !region->IsMergedAway() &&
                                std::ranges::none_of(groups_.at(region->id).descriptors, is_newer);
        if (is_current) names.Fill(keys, region->id);
      }
      names.Fill(gap, RegionId());
      for (const auto& [keys, region] : names.Within(gap)) plan_.lost.push_back({region, keys});
    }
  }

  // A lagging replica of a live region may still have keys that were split off. Applying the split
  // turns them into a replica that can be recovered.
  void FindLaggingReplicas() {
    for (const auto& [id, group] : groups_) {
      if (!group.is_live) continue;
      for (const SurvivingReplica& copy : group.copies) {
        if (!copy.has_data() || live_.Gaps(RangeOf(copy.region())).empty()) continue;
        plan_.unsettled = "a replica of region " + ToString(id) + " is catching up";
      }
      const Region& region = group.newest->region();
      if (IsOutdated(region, RangeOf(region)) && !plan_.empty()) {
        plan_.unsettled = "region " + ToString(id) + " is catching up";
      }
    }
  }

  const bool waits_for_catch_up_;
  std::map<StoreId, const NodeSurvey*> stores_;
  std::map<RegionId, Group> groups_;
  RangeMap<const Region*> latest_;  // The newest known descriptor for each key.
  RangeMap<bool> live_;             // The keys of live regions.
  RangeMap<bool> owned_;            // The keys of live regions and of the chosen copies.
  Plan plan_;
};

}  // namespace

Result<Plan> MakePlan(const std::vector<NodeSurvey>& survivors, CatchUpPolicy policy) {
  return Planner(survivors, policy).Run();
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
      if (!replica.serves || region.pending_merge || region.id == store::kPlacementRegion) continue;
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
