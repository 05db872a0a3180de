#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "schedule/plan/cluster_view.h"
#include "schedule/plan/fitter.h"
#include "schedule/plan/rule_checker.h"
#include "schedule/plan/schedule_limits.h"

namespace rutile::schedule {

// Decides which replicas and leaders move, like PD's checkers and schedulers.
//
// The plan is a pure function of a ClusterView and the operators in progress, which count as
// finished. It depends on no clock and no history, so a new placement leader continues where the
// last one stopped. Every balancing move lowers a potential, the sum of the stores' squared
// deviations from the mean, by some minimum amount. Balancing therefore terminates and cannot
// oscillate.
//
// The regions of an affinity group follow its first region, the anchor. Leader balancing treats
// them as one region that is where the anchor is. Replica balancing and scattering leave them
// alone, unless the group has only one.
//
// Not thread-safe. An object is used for one planning pass.
class Planner {
 public:
  // `view` must outlive the object.
  Planner(const ClusterView& view, const std::vector<Operator>& in_progress,
          const ScheduleLimits& limits = {});

  Planner(const Planner&) = delete;
  Planner& operator=(const Planner&) = delete;

  // Exempts a region from merging and from all balancing. It is still repaired, moved off stores
  // that are drained or decommissioned, and scattered on request.
  void Pause(std::uint32_t region) { is_paused_[region] = 1; }
  // Keeps the region from being merged with its right neighbor.
  void KeepEndKey(std::uint32_t region) { kept_end_keys_.insert(region); }

  // Each of the following methods returns new operators, and takes those of earlier calls into
  // account.
  //
  // Replaces the replicas on down and decommissioning stores, and makes each region follow
  // its rules. The regions that can tolerate the fewest further failures come first, and
  // among them the smallest. Regions without a quorum are skipped.
  std::vector<Operator> Repair();
  // Moves voters to better failure domains. No other move lowers a region's Fit, so this
  // terminates.
  std::vector<Operator> Spread();
  // Moves the replicas and then the leader of each region in an affinity group to the stores of the
  // group's anchor. No move goes to an unhealthy store or lowers a region's Fit.
  std::vector<Operator> Colocate();
  // Merges adjacent regions if one is small and together they have at most `max_mib`. If they are
  // on different stores, it first moves the replicas of the smaller one. No merge crosses the
  // boundary of an affinity group. REQUIRES: the view covers all keys.
  std::vector<Operator> Merge(std::uint32_t max_mib);
  // Moves the replicas of the regions that are to be scattered. Each region ranks the stores in its
  // own pseudorandom order and only moves to stores with a higher rank, so this terminates.
  std::vector<Operator> Scatter();
  // Moves replicas from fuller stores to emptier ones, relative to their capacity.
  std::vector<Operator> BalanceReplicas();
  // Evens out the stores' leaders, weighted by load, and evicts the leaders of stores that must not
  // lead. The roles in placement rules come before the balance.
  std::vector<Operator> BalanceLeaders();

  // The reason why a replica that should move has not moved yet.
  enum class Delay : std::uint8_t {
    kInProgress,
    kQueued,    // Other regions come first.
    kNoQuorum,  // The region cannot commit a membership change.
    kChanging,  // See ClusterView::Region::is_changing.
    kNoTarget,  // No store can take the replica.
  };
  Delay DelayOf(std::uint32_t region) const;
  // Returns whether some store can help the region to follow its rules better, now or after others.
  bool CanImprove(std::uint32_t region) const;
  const Fitter& fitter() const { return fitter_; }

  // These return the potentials that BalanceReplicas() and BalanceLeaders() lower.
  double ReplicaPotential() const;
  double LeaderPotential() const;
  // Returns the number of regions in which the live voters are not a majority.
  std::size_t without_quorum() const { return without_quorum_; }

 private:
  using StoreIndex = ClusterView::StoreIndex;
  // Limits the MiB in flight to a store, and also from a store. The next region is sent as soon as
  // one has arrived, so moves run as fast as disk and network allow. The last region may exceed it.
  static constexpr double kMaxMibInFlight = 2048;

  // The load of a store once all operators have finished.
  struct StoreLoad {
    double weight = 1;        // Its capacity times its region weight, relative to the mean.
    double leader_share = 1;  // Its leader weight relative to the mean.
    double mib = 0;
    double leaders = 0;  // The sum of LeaderWeightOf() over the regions that it leads.
    double mib_in = 0;   // These two are the data in flight to and from the store.
    double mib_out = 0;
    int added = 0;  // These two count the replicas that this pass has added and removed.
    int removed = 0;
    double level() const { return mib / weight; }
    double leader_level() const { return leaders / leader_share; }
  };

  // A region in an affinity group.
  struct AffinityMember {
    std::uint32_t anchor = 0;
    // The anchor has the sum of WeightOf() over the group, and the other regions have zero.
    double leader_weight = 0;
  };

  static double SizeOf(const ClusterView::Region& region);
  static double WeightOf(const ClusterView::Region& region);
  // Returns how much the region adds to StoreLoad::leaders.
  double LeaderWeightOf(std::uint32_t region) const;
  // Returns the anchor of the region's affinity group, or nullopt if it is in none.
  std::optional<std::uint32_t> AnchorOf(std::uint32_t region) const;
  bool IsLive(StoreIndex store) const { return view_.stores[store].IsLive(); }
  bool CanTakeReplica(StoreIndex store) const;  // Ignores the quotas.
  bool HasAddQuota(StoreIndex store) const;
  bool HasRemoveQuota(StoreIndex store) const;
  // Returns the level by which stores are chosen as targets.
  double RankingLevelOf(StoreIndex store) const;
  // Returns by how much two stores' levels must differ for each MiB that moves between them.
  double CostPerMib(StoreIndex from, StoreIndex to) const;
  bool CanLead(StoreIndex store) const;
  std::size_t LiveVoters(const ClusterView::Region& region) const;
  // Returns the voter that should lead instead of the current leader, or kNoStore.
  StoreIndex FindNextLeader(const ClusterView::Region& region, bool is_evicted) const;
  // Returns a store that is so much emptier than `from` that the move lowers the potential, or
  // kNoStore.
  StoreIndex FindEmptierStore(const ClusterView::Region& region, StoreIndex from,
                              double threshold) const;
  // Returns, for each store, a move of the largest region that it could give to an emptier store.
  // The fullest store comes first, and the targets are not set yet.
  std::vector<Operator> PickSourceRegions(double threshold) const;
  // Returns whether the region has no operator and only the learners of its rules, and all its
  // stores are healthy.
  bool IsIdle(std::uint32_t region) const;
  // Returns a move that brings one replica of `region` to a store of `neighbor`, if one is possible
  // now.
  std::optional<Operator> MoveToward(std::uint32_t region, std::uint32_t neighbor) const;
  // Returns a transfer of the leadership of `region` to the store that leads `neighbor`, if one is
  // needed and possible now.
  std::optional<Operator> TransferToward(std::uint32_t region, std::uint32_t neighbor) const;
  void WeighStores();
  void ScanAffinities();
  void ScanRegions();
  void SortTargets();
  // Appends the chosen operator to `ops`, or returns false if it has to wait.
  bool Start(const RuleChecker::Choice& choice, std::vector<Operator>* ops);
  // Updates the stores' loads as if `op` had finished.
  void RecordInfluence(const Operator& op);
  double MeanLevel() const;
  double MeanLeaders() const;

  const ClusterView& view_;
  const ScheduleLimits limits_;
  const Fitter fitter_{view_};
  std::vector<StoreLoad> loads_;
  std::vector<char> has_operator_;  // These three are indexed by region.
  std::vector<char> is_pinned_;     // Balancing would undo a merge, scatter or affinity move.
  std::vector<char> is_paused_;     // See Pause().
  std::set<std::uint32_t> kept_end_keys_;                     // See KeepEndKey().
  std::map<std::uint32_t, AffinityMember> affinity_members_;  // The key is the region.
  // The regions that may need a repair, and those that may be spread better.
  std::vector<std::uint32_t> repair_candidates_;
  std::vector<std::uint32_t> spread_candidates_;
  std::vector<StoreIndex> targets_;   // The stores that can take replicas.
  std::vector<TargetClass> classes_;  // The class with the emptiest open store is first.
  double mean_size_ = 0;              // The mean size of a replica, in MiB.
  std::size_t without_quorum_ = 0;
  std::size_t removals_ = 0;  // The number of operators that have no target.
  std::size_t moves_ = 0;     // These two count the operators against the limits of the same names.
  std::size_t repairs_ = 0;
  bool has_weights_ = false;  // Some store has a weight other than 1.
  const RuleChecker::Deps checker_{
      .view = view_, .fitter = fitter_, .targets = classes_, .level_of = [this](StoreIndex store) {
        return RankingLevelOf(store);
      }};
};

}  // namespace rutile::schedule
