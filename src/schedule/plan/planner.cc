#include "schedule/plan/planner.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <numeric>
#include <optional>
#include <span>
#include <tuple>
#include <utility>

namespace rutile::schedule {
namespace {

using Kind = Operator::Kind;
using ViewState = ClusterView::Store::State;

// A smaller region counts as this size, so that the number of regions is balanced too.
constexpr double kMinRegionMib = 16;
// Sizes and loads fluctuate, so an imbalance is tolerated up to this many regions or leaders, or
// this fraction of the mean, whichever is more.
constexpr double kToleranceRegions = 3;
constexpr double kToleranceRatio = 0.02;
constexpr double kToleranceLeaders = 2;
constexpr double kCapacityNoiseRatio = 0.01;
// This much CPU time, in milliseconds per second, weighs as much as leading one idle region.
constexpr double kCpuMillisPerLeader = 20;

// Once this many regions wait for quota, the remaining ones are left to a later pass.
constexpr std::size_t kMaxWaiting = 4096;
// Removals need no quota, but each is a record in placement's state until it has finished.
constexpr std::size_t kMaxRemovals = 256;
// One pass moves this many leaders off a store for the sake of their rules.
constexpr std::size_t kMaxRuleTransfers = 512;

// Remembers the layouts for which a search has found no operator. During an outage, most regions
// may share a few of them.
class FruitlessLayouts {
 public:
  template <class Search>
  std::optional<RuleChecker::Choice> SearchOnce(ClusterView::Region region, const Search& search) {
    std::sort(region.stores.begin(), region.stores.begin() + region.voters);
    const Layout layout(region.policy, region.spans_rules, region.voters, region.count,
                        region.stores);
    if (layouts_.contains(layout)) return std::nullopt;
    const std::optional<RuleChecker::Choice> choice = search();
    if (!choice) layouts_.insert(layout);
    return choice;
  }

 private:
  using Layout = std::tuple<std::uint32_t, bool, int, int, decltype(ClusterView::Region::stores)>;
  std::set<Layout> layouts_;
};

// Returns the stores' capacities, each moved toward the median by up to the noise. They are derived
// from the free space, so they drift with the Raft log. Balancing stops right at its tolerance,
// where the smallest drift between equal disks would start another move.
std::vector<double> DenoisedCapacities(const std::vector<ClusterView::Store>& stores) {
  if (stores.empty()) return {};
  std::vector<double> capacities;
  capacities.reserve(stores.size());
  for (const auto& store : stores) capacities.push_back(static_cast<double>(store.capacity_mib));
  std::vector<double> sorted = capacities;
  std::ranges::sort(sorted);
  const double median = sorted[sorted.size() / 2];
  for (double& own : capacities) {
    own = std::clamp(median, own * (1 - kCapacityNoiseRatio), own * (1 + kCapacityNoiseRatio));
  }
  return capacities;
}

double SumOfSquares(const std::vector<double>& values) {
  double sum = 0;
  for (const double value : values) sum += value * value;
  return sum;
}

}  // namespace

double Planner::SizeOf(const ClusterView::Region& region) {
  return std::max(kMinRegionMib, static_cast<double>(region.size_mib));
}

double Planner::WeightOf(const ClusterView::Region& region) {
  return 1 + static_cast<double>(region.load) / kCpuMillisPerLeader;
}

double Planner::LeaderWeightOf(std::uint32_t region) const {
  const auto member = affinity_members_.find(region);
  return member == affinity_members_.end() ? WeightOf(view_.regions[region])
                                           : member->second.leader_weight;
}

bool Planner::CanTakeReplica(StoreIndex store) const {
  return CanLead(store) && !view_.stores[store].IsFull();
}

bool Planner::CanLead(StoreIndex store) const {
  const ClusterView::Store& one = view_.stores[store];
  return one.state == ViewState::kUp && !one.is_disconnected && !one.is_slow &&
         !one.has_unhealthy_disk;
}

bool Planner::HasAddQuota(StoreIndex store) const {
  return loads_[store].mib_in < kMaxMibInFlight &&
         loads_[store].added < view_.stores[store].add_quota;
}

bool Planner::HasRemoveQuota(StoreIndex store) const {
  return store == ClusterView::kNoStore || loads_[store].removed < view_.stores[store].remove_quota;
}

double Planner::CostPerMib(StoreIndex from, StoreIndex to) const {
  // Any factor above a half lowers the potential. At 1, a store would keep its last replica.
  const double factor = view_.stores[from].region_weight == 0 ? 0.75 : 1;
  return factor / loads_[from].weight + 1 / loads_[to].weight;
}

void Planner::WeighStores() {
  // The bounds keep all levels finite.
  const auto bounded = [](double weight) { return std::clamp(weight, 1e-6, 1e6); };
  const auto count = static_cast<double>(loads_.size());
  const std::vector<double> capacities = DenoisedCapacities(view_.stores);
  const double capacity = std::accumulate(capacities.begin(), capacities.end(), 0.0);
  double leader_weights = 0, region_weights = 0;
  for (const ClusterView::Store& store : view_.stores) {
    leader_weights += bounded(store.leader_weight);
    region_weights += bounded(store.region_weight);
    has_weights_ |= store.leader_weight != 1 || store.region_weight != 1;
  }
  for (std::size_t i = 0; i < loads_.size(); ++i) {
    const ClusterView::Store& store = view_.stores[i];
    loads_[i].weight = capacities[i] > 0 ? capacities[i] / (capacity / count) : 1;
    loads_[i].weight *= bounded(store.region_weight) * count / region_weights;
    loads_[i].leader_share = bounded(store.leader_weight) * count / leader_weights;
  }
}

Planner::Planner(const ClusterView& view, const std::vector<Operator>& in_progress,
                 const ScheduleLimits& limits)
    : view_(view),
      limits_(limits),
      loads_(view.stores.size()),
      has_operator_(view.regions.size()),
      is_pinned_(view.regions.size()),
      is_paused_(view.regions.size()) {
  WeighStores();
  for (std::size_t i = 0; i < loads_.size(); ++i) {
    if (CanTakeReplica(static_cast<StoreIndex>(i))) targets_.push_back(static_cast<StoreIndex>(i));
  }
  ScanAffinities();
  ScanRegions();
  for (const Operator& op : in_progress) RecordInfluence(op);
  for (StoreLoad& load : loads_) load.added = load.removed = 0;  // Earlier passes were charged.
  std::map<std::uint64_t, std::vector<StoreIndex>> by_class;
  for (const StoreIndex store : targets_) by_class[fitter_.ClassOf(store)].push_back(store);
  for (const auto& [id, stores] : by_class) classes_.push_back({.stores = stores, .open = stores});
  SortTargets();
}

// Computes the loads and collects candidates in one pass over all regions, so that Repair() and
// Spread() only need to examine a few.
void Planner::ScanRegions() {
  double mib = 0, replicas = 0;
  for (std::uint32_t i = 0; i < view_.regions.size(); ++i) {
    const ClusterView::Region& region = view_.regions[i];
    const double size = SizeOf(region);
    const Demand& demand = fitter_.DemandOf(region.policy);
    const Fit fit = fitter_.Score(region);
    bool is_healthy = fit.voters >= demand.wanted_voters && fit.learners == demand.learners &&
                      region.count == fit.voters + fit.learners;
    for (const StoreIndex index : region.replicas()) {
      const ClusterView::Store& store = view_.stores[index];
      loads_[index].mib += size;
      is_healthy &= store.state == ViewState::kUp && !store.is_disconnected;
    }
    if (region.count > 0) loads_[region.leader_store()].leaders += LeaderWeightOf(i);
    mib += size * region.count;
    replicas += region.count;
    if (fit.isolation < demand.best_isolation || fit.learners < demand.learners ||
        fitter_.PolicyAt(region.policy).MayBeTrapped(region.voter_stores()))
      spread_candidates_.push_back(i);
    if (region.spans_rules || fit.voters < demand.wanted_voters) is_pinned_[i] = 1;
    if (is_healthy) continue;
    repair_candidates_.push_back(i);
    if (LiveVoters(region) * 2 <= region.voters) ++without_quorum_;
  }
  mean_size_ = replicas > 0 ? mib / replicas : kMinRegionMib;
}

double Planner::RankingLevelOf(StoreIndex store) const {
  // An empty store with a tiny weight has the lowest level, but would not after one more replica.
  return (loads_[store].mib + (has_weights_ ? mean_size_ : 0)) / loads_[store].weight;
}

void Planner::SortTargets() {
  const auto rank = [this](StoreIndex store) { return std::pair(RankingLevelOf(store), store); };
  for (TargetClass& targets : classes_) {
    std::erase_if(targets.open, [this](StoreIndex store) { return !HasAddQuota(store); });
    if (!std::ranges::is_sorted(targets.open, {}, rank)) std::ranges::sort(targets.open, {}, rank);
  }
  std::ranges::sort(classes_, {}, [&](const TargetClass& targets) {
    return std::pair(targets.open.empty(),
                     rank((targets.open.empty() ? targets.stores : targets.open).front()));
  });
}

std::size_t Planner::LiveVoters(const ClusterView::Region& region) const {
  const auto voters = region.voter_stores();
  return static_cast<std::size_t>(
      std::ranges::count_if(voters, [this](StoreIndex store) { return IsLive(store); }));
}

void Planner::RecordInfluence(const Operator& op) {
  const ClusterView::Region& region = view_.regions[op.region];
  has_operator_[op.region] = 1;
  if (op.kind == Kind::kLead) {
    loads_[op.from].leaders -= LeaderWeightOf(op.region);
    loads_[op.to].leaders += LeaderWeightOf(op.region);
    return;
  }
  // An operator does not record why it was started.
  const bool is_repair =
      op.kind != Kind::kReplace || op.from == ClusterView::kNoStore ||
      !view_.stores[op.from].Stays() ||
      fitter_.Score(region).voters < fitter_.DemandOf(region.policy).wanted_voters;
  ++(is_repair ? repairs_ : moves_);
  // ScanRegions() has already counted the steps that have finished, such as adding the learner.
  if (op.from != ClusterView::kNoStore) {
    ++loads_[op.from].removed;
    if (op.to == ClusterView::kNoStore) ++removals_;
    if (op.kind != Kind::kDemote && region.IsOn(op.from)) loads_[op.from].mib -= SizeOf(region);
    if (op.kind == Kind::kReplace) loads_[op.from].mib_out += SizeOf(region);
  }
  if (op.to != ClusterView::kNoStore) {
    ++loads_[op.to].added;
    if (!region.IsOn(op.to)) loads_[op.to].mib += SizeOf(region);
    loads_[op.to].mib_in += SizeOf(region);
  }
  SortTargets();
}

// --- Repair.

std::vector<Operator> Planner::Repair() {
  // Each entry has the spare voters, the size and the index of a region.
  std::vector<std::tuple<std::size_t, std::uint32_t, std::uint32_t>> repairs;
  for (const std::uint32_t i : repair_candidates_) {
    const ClusterView::Region& region = view_.regions[i];
    const std::size_t live = LiveVoters(region);
    // Without a quorum, no membership change can commit.
    if (has_operator_[i] != 0 || region.is_changing || live * 2 <= region.voters) continue;
    repairs.emplace_back(live - region.voters / 2 - 1, region.size_mib, i);
  }
  // A heap is cheaper than sorting: after the loss of a rack, one pass gets to about a thousandth
  // of the repairs.
  std::ranges::make_heap(repairs, std::greater());
  std::vector<Operator> ops;
  FruitlessLayouts fruitless;
  for (std::size_t waiting = 0; !repairs.empty() && waiting < kMaxWaiting; repairs.pop_back()) {
    if (std::max(repairs_, ops.size()) >= limits_.repairs) break;
    std::ranges::pop_heap(repairs, std::greater());
    const std::uint32_t i = std::get<2>(repairs.back());
    const auto choice =
        fruitless.SearchOnce(view_.regions[i], [&] { return RuleChecker(checker_, i).Repair(); });
    if (choice && !Start(*choice, &ops)) ++waiting;
  }
  return ops;
}

bool Planner::Start(const RuleChecker::Choice& choice, std::vector<Operator>* ops) {
  is_pinned_[choice.op.region] = 1;
  if (choice.must_wait || (choice.op.to == ClusterView::kNoStore && removals_ >= kMaxRemovals))
    return false;
  if (!HasRemoveQuota(choice.op.from)) return false;
  RecordInfluence(choice.op);
  ops->push_back(choice.op);
  return true;
}

bool Planner::CanImprove(std::uint32_t index) const {
  const RuleChecker checker(checker_, index);
  if (checker.Repair()) return true;
  const ClusterView::Region& region = view_.regions[index];
  const StoreIndex next = FindNextLeader(region, /*is_evicted=*/true);
  if (next != ClusterView::kNoStore &&
      fitter_.LeaderRank(region, next) > fitter_.LeaderRank(region, region.leader_store()))
    return true;
  return checker.Spread().has_value();
}

Planner::Delay Planner::DelayOf(std::uint32_t region_index) const {
  const ClusterView::Region& region = view_.regions[region_index];
  if (LiveVoters(region) * 2 <= region.voters) return Delay::kNoQuorum;
  if (has_operator_[region_index] != 0) return Delay::kInProgress;
  if (region.is_changing) return Delay::kChanging;
  return RuleChecker(checker_, region_index).Repair() ? Delay::kQueued : Delay::kNoTarget;
}

// --- Balancing.

double Planner::MeanLevel() const {
  double mib = 0, weight = 0;
  for (const StoreIndex store : targets_) {
    mib += loads_[store].mib;
    weight += loads_[store].weight;
  }
  return weight > 0 ? mib / weight : 0;
}

double Planner::MeanLeaders() const {
  double leaders = 0;
  for (const StoreLoad& load : loads_) leaders += load.leaders;
  return loads_.empty() ? 0 : leaders / static_cast<double>(loads_.size());
}

std::vector<Operator> Planner::Spread() {
  std::vector<Operator> ops;
  std::size_t waiting = 0;
  FruitlessLayouts fruitless;
  for (const std::uint32_t i : spread_candidates_) {
    if (waiting == kMaxWaiting || moves_ >= limits_.moves) break;
    if (is_paused_[i] != 0 || has_operator_[i] != 0 || view_.regions[i].is_changing) continue;
    const auto choice =
        fruitless.SearchOnce(view_.regions[i], [&] { return RuleChecker(checker_, i).Spread(); });
    if (choice && !Start(*choice, &ops)) ++waiting;
  }
  return ops;
}

ClusterView::StoreIndex Planner::FindEmptierStore(const ClusterView::Region& region,
                                                  StoreIndex from, double threshold) const {
  const auto is_worth_it = [&](StoreIndex to) {
    const double cost = SizeOf(region) * CostPerMib(from, to);
    return loads_[from].level() - loads_[to].level() > cost + threshold;
  };
  for (const TargetClass& targets : classes_) {
    if (targets.open.empty()) break;
    if (!is_worth_it(targets.open.front())) break;  // Those that follow are fuller.
    if (!fitter_.AllowsMove(region, from, targets.open.front())) continue;
    for (const StoreIndex to : targets.open) {
      if (!is_worth_it(to)) break;
      if (!region.IsOn(to)) return to;
    }
  }
  return ClusterView::kNoStore;
}

std::vector<Operator> Planner::PickSourceRegions(double threshold) const {
  if (classes_.empty() || classes_.front().open.empty()) return {};
  const StoreIndex emptiest = classes_.front().open.front();
  struct Candidate {
    double size = 0;
    // A region of this size or more is too large to move to any store. For most stores this rules
    // out all regions.
    double too_large = 0;
    Operator op = {};
  };
  std::vector<Candidate> best(loads_.size());
  for (std::size_t from = 0; from < best.size(); ++from) {
    const StoreLoad& load = loads_[from];
    const auto store = static_cast<StoreIndex>(from);
    if (load.mib_out >= kMaxMibInFlight || !IsLive(store) || !HasRemoveQuota(store)) continue;
    best[from].too_large =
        (load.level() - loads_[emptiest].level() - threshold) / CostPerMib(store, emptiest);
  }
  for (std::size_t i = 0; i < view_.regions.size(); ++i) {
    const ClusterView::Region& region = view_.regions[i];
    if (has_operator_[i] != 0 || is_pinned_[i] != 0 || region.is_changing) continue;
    if (is_paused_[i] != 0) continue;
    const double size = SizeOf(region);
    for (const StoreIndex from : region.voter_stores()) {
      if (size <= best[from].size || size >= best[from].too_large) continue;
      // Leader balancing usually frees such a replica, but a rule or weight may keep it the leader.
      if (from == region.leader_store() && region.voters > 1 && !has_weights_ &&
          !fitter_.DemandOf(region.policy).prefers_leaders)
        continue;
      if (FindEmptierStore(region, from, threshold) == ClusterView::kNoStore) continue;
      best[from].size = size;
      best[from].op = {
          .kind = Kind::kReplace, .region = static_cast<std::uint32_t>(i), .from = from};
    }
  }
  std::vector<Operator> ops;
  for (const Candidate& candidate : best) {
    if (candidate.size > 0) ops.push_back(candidate.op);
  }
  std::ranges::stable_sort(ops, std::greater(),
                           [this](const Operator& op) { return loads_[op.from].level(); });
  return ops;
}

std::vector<Operator> Planner::BalanceReplicas() {
  const double threshold = std::max(kToleranceRegions * mean_size_, kToleranceRatio * MeanLevel());
  std::vector<Operator> ops;
  for (Operator& op : PickSourceRegions(threshold)) {
    if (moves_ >= limits_.moves) break;
    if (has_operator_[op.region] != 0) continue;
    // Earlier moves may have filled the store that was the emptiest.
    op.to = FindEmptierStore(view_.regions[op.region], op.from, threshold);
    if (op.to == ClusterView::kNoStore) continue;
    RecordInfluence(op);
    ops.push_back(op);
  }
  return ops;
}

ClusterView::StoreIndex Planner::FindNextLeader(const ClusterView::Region& region,
                                                bool is_evicted) const {
  StoreIndex best = ClusterView::kNoStore;
  std::pair<int, double> best_rank = {-1, 0};
  for (const StoreIndex store : region.voter_stores()) {
    if (store == region.leader_store() || !CanLead(store)) continue;
    if (view_.stores[store].was_slow && !is_evicted) continue;
    const std::pair rank(fitter_.LeaderRank(region, store),
                         -(loads_[store].leaders + 1) / loads_[store].leader_share);
    if (rank <= best_rank) continue;
    best = store;
    best_rank = rank;
  }
  return best;
}

std::vector<Operator> Planner::BalanceLeaders() {
  const double tolerance = std::max(kToleranceLeaders, kToleranceRatio * MeanLeaders());
  // A restarted store regains its share of leaders within this many passes, for any number of
  // regions.
  constexpr std::size_t kPasses = 16;
  constexpr std::size_t kDefault = ScheduleLimits().transfers;
  const std::size_t scaled =
      std::max(kDefault, view_.regions.size() / std::max<std::size_t>(loads_.size(), 1) / kPasses);
  const std::size_t max_balanced =
      std::min<std::size_t>(limits_.transfers, view_.regions.size()) * scaled / kDefault;
  // A low limit does not slow evictions.
  const std::size_t max_transfers = std::max(scaled, max_balanced);
  std::vector<std::size_t> moved(loads_.size());
  std::vector<Operator> ops;
  for (std::uint32_t i = 0; i < view_.regions.size(); ++i) {
    const ClusterView::Region& region = view_.regions[i];
    if (region.count == 0 || has_operator_[i] != 0 || region.is_changing) continue;
    const StoreIndex from = region.leader_store();
    const bool prefers = !region.spans_rules && fitter_.DemandOf(region.policy).prefers_leaders;
    if ((moved[from] >= max_transfers && !prefers) || !IsLive(from)) continue;
    // A store that is only slow keeps its leaders.
    const ViewState state = view_.stores[from].state;
    const bool must_go = state == ViewState::kDraining || state == ViewState::kDecommissioning;
    const bool is_evicted = must_go || view_.stores[from].has_unhealthy_disk;
    const double weight = LeaderWeightOf(i);
    const StoreIndex to = FindNextLeader(region, is_evicted);
    if (to == ClusterView::kNoStore) continue;
    const int gain =
        prefers ? fitter_.LeaderRank(region, to) - fitter_.LeaderRank(region, from) : 0;
    if (moved[from] >= (gain > 0 ? std::max(max_transfers, kMaxRuleTransfers) : max_transfers))
      continue;
    // The difference must exceed the region's weight, or the two stores would only swap roles. The
    // margin allows for measurement noise.
    const double cost = weight * (1 / loads_[from].leader_share + 1 / loads_[to].leader_share) / 2;
    const bool is_worth_it =
        loads_[from].leader_level() - loads_[to].leader_level() > 1.25 * cost + tolerance;
    const bool follows_anchor = AnchorOf(i).value_or(i) != i;
    const bool balances = gain == 0 && is_worth_it && is_paused_[i] == 0 && !follows_anchor &&
                          moved[from] < max_balanced;
    if (!is_evicted && gain <= 0 && !balances) continue;
    const Operator op{.kind = Kind::kLead, .region = i, .from = from, .to = to};
    RecordInfluence(op);
    ++moved[from];
    ops.push_back(op);
  }
  return ops;
}

double Planner::ReplicaPotential() const {
  const double mean = MeanLevel();
  std::vector<double> deviations;
  deviations.reserve(targets_.size());
  for (const StoreIndex store : targets_) {
    deviations.push_back(std::sqrt(loads_[store].weight) * (loads_[store].level() - mean));
  }
  return SumOfSquares(deviations);
}

double Planner::LeaderPotential() const {
  const double mean = MeanLeaders();
  std::vector<double> deviations;
  deviations.reserve(loads_.size());
  for (const StoreLoad& load : loads_)
    deviations.push_back(std::sqrt(load.leader_share) * (load.leader_level() - mean));
  return SumOfSquares(deviations);
}

}  // namespace rutile::schedule
