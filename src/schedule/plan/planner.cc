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
// This much CPU time, in milliseconds per second, weighs as much as leading one idle region.
constexpr double kCpuMillisPerLeader = 20;

// Once this many regions wait for quota, the remaining ones are left to a later pass.
constexpr std::size_t kMaxWaiting = 4096;

bool Has(std::span<const ClusterView::StoreIndex> stores, ClusterView::StoreIndex store) {
  return std::ranges::find(stores, store) != stores.end();
}

double SumOfSquares(const std::vector<double>& values) {
  double sum = 0;
  for (const double value : values) sum += value * value;
  return sum;
}

}  // namespace

std::size_t Planner::WantedVoters(std::size_t replicas, std::size_t stores) {
  return replicas <= stores ? replicas : (std::max<std::size_t>(stores, 1) - 1) | 1;
}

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

bool Planner::IsLive(StoreIndex store) const {
  const ClusterView::Store& one = view_.stores[store];
  return one.state != ViewState::kDown && !one.is_disconnected;
}

bool Planner::CanTakeReplica(StoreIndex store) const {
  return CanLead(store) && !view_.stores[store].IsFull();
}

bool Planner::CanLead(StoreIndex store) const {
  const ClusterView::Store& one = view_.stores[store];
  return one.state == ViewState::kUp && !one.is_disconnected && !one.is_slow &&
         !one.has_unhealthy_disk;
}

Planner::Planner(const ClusterView& view, const std::vector<Operator>& in_progress, Limits limits)
    : view_(view),
      limits_(limits),
      loads_(view.stores.size()),
      has_operator_(view.regions.size()),
      is_pinned_(view.regions.size()),
      is_paused_(view.regions.size()) {
  const auto staying =
      static_cast<std::size_t>(std::ranges::count_if(view.stores, [](const auto& store) {
        return store.state == ViewState::kUp || store.state == ViewState::kDraining;
      }));
  wanted_voters_ = WantedVoters(view.voters, staying);
  double capacity = 0;
  for (const ClusterView::Store& store : view.stores) {
    capacity += static_cast<double>(store.capacity_mib);
  }
  for (std::size_t i = 0; i < loads_.size(); ++i) {
    const double mean = capacity / static_cast<double>(loads_.size());
    const auto own = static_cast<double>(view.stores[i].capacity_mib);
    loads_[i].weight = mean > 0 && own > 0 ? own / mean : 1;
    if (CanTakeReplica(static_cast<StoreIndex>(i))) targets_.push_back(static_cast<StoreIndex>(i));
  }
  ScanAffinities();
  ScanRegions();
  for (const Operator& op : in_progress) RecordInfluence(op);
  std::map<std::uint16_t, std::vector<StoreIndex>> by_zone;
  for (const StoreIndex store : targets_) by_zone[view.stores[store].zone].push_back(store);
  for (const auto& [zone, stores] : by_zone) zones_.push_back({.stores = stores, .open = stores});
  SortZones();
}

// Computes the loads and collects candidates in one pass over all regions, so that Repair() and
// BalanceZones() only need to examine a few.
void Planner::ScanRegions() {
  double mib = 0, replicas = 0;
  for (std::uint32_t i = 0; i < view_.regions.size(); ++i) {
    const ClusterView::Region& region = view_.regions[i];
    const double size = SizeOf(region);
    bool is_healthy = region.voters == view_.voters;
    bool may_share_zone = false;
    std::uint64_t zones = 0;  // A bitmask. Collisions above 64 zones only add candidates.
    for (const StoreIndex index : region.replicas()) {
      const ClusterView::Store& store = view_.stores[index];
      loads_[index].mib += size;
      is_healthy &= store.state == ViewState::kUp && !store.is_disconnected;
      const std::uint64_t zone = std::uint64_t{1} << (store.zone % 64);
      may_share_zone |= (zones & zone) != 0;
      zones |= zone;
    }
    if (region.count > 0) loads_[region.leader_store()].leaders += LeaderWeightOf(i);
    mib += size * region.count;
    replicas += region.count;
    if (may_share_zone && view_.has_zones) zone_candidates_.push_back(i);
    if (is_healthy) continue;
    repair_candidates_.push_back(i);
    if (LiveVoters(region) * 2 <= region.voters) ++without_quorum_;
  }
  mean_size_ = replicas > 0 ? mib / replicas : kMinRegionMib;
}

void Planner::SortZones() {
  const auto rank = [this](StoreIndex store) { return std::pair(loads_[store].level(), store); };
  for (Zone& zone : zones_) {
    std::erase_if(zone.open,
                  [this](StoreIndex store) { return loads_[store].mib_in >= limits_.mib; });
    if (!std::ranges::is_sorted(zone.open, {}, rank)) std::ranges::sort(zone.open, {}, rank);
  }
  std::ranges::sort(zones_, {}, [&](const Zone& zone) {
    return std::pair(zone.open.empty(),
                     rank((zone.open.empty() ? zone.stores : zone.open).front()));
  });
}

std::size_t Planner::LiveVoters(const ClusterView::Region& region) const {
  const auto voters = region.replicas().first(region.voters);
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
  if (op.from != ClusterView::kNoStore) {
    loads_[op.from].mib -= SizeOf(region);
    if (op.kind == Kind::kReplace) loads_[op.from].mib_out += SizeOf(region);
  }
  if (op.to != ClusterView::kNoStore) {
    loads_[op.to].mib += SizeOf(region);
    loads_[op.to].mib_in += SizeOf(region);
  }
  SortZones();
}

std::size_t Planner::CountZones(const ClusterView::Region& region, StoreIndex without,
                                StoreIndex with) const {
  std::array<std::uint16_t, ClusterView::Region::kMaxReplicas + 1> zones = {};
  std::size_t count = 0;
  const auto add = [&](StoreIndex store) {
    const std::uint16_t zone = view_.stores[store].zone;
    const auto end = zones.begin() + static_cast<std::ptrdiff_t>(count);
    if (std::find(zones.begin(), end, zone) == end) zones[count++] = zone;
  };
  for (const StoreIndex store : region.replicas().first(region.voters)) {
    if (store != without) add(store);
  }
  if (with != ClusterView::kNoStore) add(with);
  return count;
}

bool Planner::LosesZone(const ClusterView::Region& region, StoreIndex from, StoreIndex to) const {
  const std::uint16_t old_zone = view_.stores[from].zone;
  const std::uint16_t new_zone = view_.stores[to].zone;
  if (old_zone == new_zone) return false;
  bool is_old_kept = false, is_new_there = false;
  for (const StoreIndex store : region.replicas().first(region.voters)) {
    if (store == from) continue;
    is_old_kept |= view_.stores[store].zone == old_zone;
    is_new_there |= view_.stores[store].zone == new_zone;
  }
  return is_new_there && !is_old_kept;
}

Planner::Target Planner::TargetFor(const ClusterView::Region& region, StoreIndex from) const {
  const auto voters = region.replicas().first(region.voters);
  const auto is_new = [&](StoreIndex store) { return !Has(voters, store); };
  Target best;
  for (const Zone& zone : zones_) {
    const std::size_t zones = CountZones(region, from, zone.stores.front());
    if (zones < best.zones || std::ranges::none_of(zone.stores, is_new)) continue;
    if (zones > best.zones) best = {.zones = zones};
    const auto open = std::ranges::find_if(zone.open, is_new);
    if (open == zone.open.end()) continue;
    if (best.store == ClusterView::kNoStore || loads_[*open].level() < loads_[best.store].level()) {
      best.store = *open;
    }
  }
  // A store with a learner is preferred, because it already has the data.
  for (const StoreIndex learner : region.replicas().subspan(region.voters)) {
    const bool has_quota = CanTakeReplica(learner) && loads_[learner].mib_in < limits_.mib;
    if (has_quota && CountZones(region, from, learner) == best.zones) best.store = learner;
  }
  return best;
}

// --- Repair.

bool Planner::NeedsRepair(const ClusterView::Region& region, Operator* op) const {
  const std::size_t live = LiveVoters(region);
  // Without a quorum, no membership change can commit.
  if (live * 2 <= region.voters) return false;
  const auto voters = region.replicas().first(region.voters);
  const auto lost_of = [this](std::span<const StoreIndex> stores) {
    std::optional<StoreIndex> lost;
    for (const StoreIndex store : stores) {
      const ViewState state = view_.stores[store].state;
      if (state == ViewState::kDown || (state == ViewState::kDecommissioning && !lost))
        lost = store;
    }
    return lost;
  };
  const std::optional<StoreIndex> lost = lost_of(voters);
  const bool all_live = live == region.voters;
  if (voters.size() > view_.voters && (lost || all_live)) {
    op->kind = Kind::kRemove;
    StoreIndex worst = ClusterView::kNoStore;
    for (const StoreIndex store : voters) {
      if (store == region.leader_store()) continue;
      const auto rank = [&](StoreIndex one) {
        return std::tuple(view_.stores[one].has_unhealthy_disk,
                          CountZones(region, one, ClusterView::kNoStore), loads_[one].level());
      };
      if (worst == ClusterView::kNoStore || rank(store) > rank(worst)) worst = store;
    }
    op->from = lost.value_or(worst);
    return op->from != ClusterView::kNoStore;
  }
  // A live replica on a decommissioning store still serves, so missing voters are added before it
  // is replaced.
  const bool is_enough = voters.size() >= wanted_voters_;
  if (lost && (is_enough || !IsLive(*lost))) {
    op->kind = Kind::kReplace;
    op->from = *lost;
    return true;
  }
  op->kind = Kind::kAdd;
  if (!is_enough) return true;
  // A learner is not part of any quorum, so it is removed without a replacement.
  op->kind = Kind::kRemove;
  op->from = lost_of(region.replicas().subspan(region.voters)).value_or(ClusterView::kNoStore);
  return op->from != ClusterView::kNoStore;
}

std::vector<Operator> Planner::Repair() {
  struct PendingRepair {
    std::size_t spare_voters = 0;
    std::uint32_t size = 0;
    Operator op = {};
  };
  std::vector<PendingRepair> repairs;
  for (const std::uint32_t i : repair_candidates_) {
    const ClusterView::Region& region = view_.regions[i];
    Operator op{.region = i};
    if (has_operator_[i] != 0 || region.is_changing || !NeedsRepair(region, &op)) continue;
    repairs.push_back({.spare_voters = LiveVoters(region) - region.voters / 2 - 1,
                       .size = region.size_mib,
                       .op = op});
  }
  // A heap is cheaper than sorting: after the loss of a rack, one pass gets to about a thousandth
  // of the repairs.
  const auto urgency = [](const PendingRepair& repair) {
    return std::tuple(repair.spare_voters, repair.size, repair.op.region);
  };
  std::ranges::make_heap(repairs, std::greater(), urgency);
  std::vector<Operator> ops;
  for (std::size_t waiting = 0; !repairs.empty() && waiting < kMaxWaiting; repairs.pop_back()) {
    std::ranges::pop_heap(repairs, std::greater(), urgency);
    Operator& op = repairs.back().op;
    if (op.kind != Kind::kRemove) {
      const Target target = TargetFor(view_.regions[op.region], op.from);
      op.to = target.store;
      if (op.to == ClusterView::kNoStore && target.zones > 0) ++waiting;
      if (op.to == ClusterView::kNoStore) continue;
    }
    RecordInfluence(op);
    ops.push_back(op);
  }
  return ops;
}

Planner::Delay Planner::DelayOf(std::uint32_t region_index) const {
  const ClusterView::Region& region = view_.regions[region_index];
  if (LiveVoters(region) * 2 <= region.voters) return Delay::kNoQuorum;
  if (has_operator_[region_index] != 0) return Delay::kInProgress;
  if (region.is_changing) return Delay::kChanging;
  const auto voters = region.replicas().first(region.voters);
  const bool has_target = std::ranges::any_of(
      targets_, [&](StoreIndex store) { return std::ranges::find(voters, store) == voters.end(); });
  return has_target || region.voters > view_.voters ? Delay::kQueued : Delay::kNoTarget;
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

std::vector<Operator> Planner::BalanceZones() {
  std::vector<Operator> ops;
  if (zones_.size() < 2) return ops;
  std::size_t waiting = 0;
  for (const std::uint32_t i : zone_candidates_) {
    if (waiting == kMaxWaiting) break;
    if (is_paused_[i] != 0) continue;
    const ClusterView::Region& region = view_.regions[i];
    const std::size_t zones = CountZones(region, ClusterView::kNoStore, ClusterView::kNoStore);
    if (zones >= std::min<std::size_t>(region.voters, zones_.size())) continue;
    if (has_operator_[i] != 0 || region.is_changing || LiveVoters(region) < wanted_voters_)
      continue;
    Operator op{.kind = Kind::kReplace, .region = i};
    for (const StoreIndex from : region.replicas().first(region.voters)) {
      if (from == region.leader_store() || CountZones(region, from, ClusterView::kNoStore) < zones)
        continue;
      if (op.from == ClusterView::kNoStore || loads_[from].level() > loads_[op.from].level()) {
        op.from = from;
      }
    }
    op.to = TargetFor(region, op.from).store;
    if (op.to == ClusterView::kNoStore) {
      ++waiting;
      continue;
    }
    RecordInfluence(op);
    ops.push_back(op);
  }
  return ops;
}

ClusterView::StoreIndex Planner::FindEmptierStore(const ClusterView::Region& region,
                                                  StoreIndex from, double threshold) const {
  const auto is_worth_it = [&](StoreIndex to) {
    const double cost = SizeOf(region) * (1 / loads_[from].weight + 1 / loads_[to].weight);
    return loads_[from].level() - loads_[to].level() > cost + threshold;
  };
  for (const Zone& zone : zones_) {
    if (zone.open.empty()) break;
    if (LosesZone(region, from, zone.open.front())) continue;
    if (!is_worth_it(zone.open.front())) break;  // Those that follow are fuller.
    for (const StoreIndex to : zone.open) {
      if (!is_worth_it(to)) break;
      if (!Has(region.replicas(), to)) return to;
    }
  }
  return ClusterView::kNoStore;
}

std::vector<Operator> Planner::PickSourceRegions(double threshold) const {
  if (zones_.empty() || zones_.front().open.empty()) return {};
  const StoreLoad& emptiest = loads_[zones_.front().open.front()];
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
    if (load.mib_out >= limits_.mib || !IsLive(static_cast<StoreIndex>(from))) continue;
    best[from].too_large =
        (load.level() - emptiest.level() - threshold) / (1 / load.weight + 1 / emptiest.weight);
  }
  for (std::size_t i = 0; i < view_.regions.size(); ++i) {
    const ClusterView::Region& region = view_.regions[i];
    if (has_operator_[i] != 0 || is_pinned_[i] != 0 || region.is_changing ||
        region.voters < wanted_voters_)
      continue;
    if (is_paused_[i] != 0) continue;
    const double size = SizeOf(region);
    for (const StoreIndex from : region.replicas().first(region.voters)) {
      if (size <= best[from].size || size >= best[from].too_large) continue;
      if (from == region.leader_store() && region.voters > 1) continue;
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
    if (has_operator_[op.region] != 0) continue;
    // Earlier moves may have filled the store that was the emptiest.
    op.to = FindEmptierStore(view_.regions[op.region], op.from, threshold);
    if (op.to == ClusterView::kNoStore) continue;
    RecordInfluence(op);
    ops.push_back(op);
  }
  return ops;
}

std::vector<Operator> Planner::BalanceLeaders() {
  const double tolerance = std::max(kToleranceLeaders, kToleranceRatio * MeanLeaders());
  // A restarted store regains its share of leaders within this many passes, for any number of
  // regions.
  constexpr std::size_t kPasses = 16;
  const std::size_t max_transfers = std::max(
      limits_.transfers, view_.regions.size() / std::max<std::size_t>(loads_.size(), 1) / kPasses);
  std::vector<std::size_t> moved(loads_.size());
  std::vector<Operator> ops;
  for (std::uint32_t i = 0; i < view_.regions.size(); ++i) {
    const ClusterView::Region& region = view_.regions[i];
    if (region.count == 0 || has_operator_[i] != 0 || region.is_changing) continue;
    const StoreIndex from = region.leader_store();
    if (moved[from] >= max_transfers || !IsLive(from)) continue;
    // A store that is only slow keeps its leaders.
    const ViewState state = view_.stores[from].state;
    const bool must_go = state == ViewState::kDraining || state == ViewState::kDecommissioning;
    const bool is_evicted = must_go || view_.stores[from].has_unhealthy_disk;
    const double weight = LeaderWeightOf(i);
    StoreIndex to = ClusterView::kNoStore;
    for (const StoreIndex store : region.replicas().first(region.voters)) {
      if (store == from || !CanLead(store)) continue;
      if (view_.stores[store].was_slow && !is_evicted) continue;
      if (to == ClusterView::kNoStore || loads_[store].leaders < loads_[to].leaders) to = store;
    }
    if (to == ClusterView::kNoStore) continue;
    // The difference must exceed the region's weight, or the two stores would only swap roles. The
    // margin allows for measurement noise.
    const bool is_worth_it = loads_[from].leaders - loads_[to].leaders > 1.25 * weight + tolerance;
    const bool follows_anchor = AnchorOf(i).value_or(i) != i;
    if (!is_evicted && (!is_worth_it || is_paused_[i] != 0 || follows_anchor)) continue;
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
  for (const StoreLoad& load : loads_) deviations.push_back(load.leaders - mean);
  return SumOfSquares(deviations);
}

}  // namespace rutile::schedule
