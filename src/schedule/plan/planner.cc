#include "schedule/plan/planner.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <map>
#include <numeric>
#include <optional>
#include <span>
#include <tuple>
#include <utility>

namespace rutile::schedule {
namespace {

using Kind = Order::Kind;
using DrawnState = Picture::Store::State;

// Regions with little in them count for so much, so that their number is spread, too.
constexpr double kLeastMib = 16;
// What a region must be worth before it moves: sizes and loads change all the time.
constexpr double kLeastRegions = 3;
constexpr double kLeastShare = 0.02;
constexpr double kLeastLeaders = 2;
// As much processor time as the leadership of an idle region counts for.
constexpr double kLoadOfLeader = 20;

// When so many regions have to wait for their turn, those behind them are left to a later pass.
constexpr std::size_t kMostWaiting = 4096;

bool Has(std::span<const Picture::StoreIndex> stores, Picture::StoreIndex store) {
  return std::ranges::find(stores, store) != stores.end();
}

double Squares(const std::vector<double>& values) {
  double sum = 0;
  for (const double value : values) sum += value * value;
  return sum;
}

}  // namespace

double Planner::SizeOf(const Picture::Region& region) {
  return std::max(kLeastMib, static_cast<double>(region.size_mib));
}

double Planner::WeightOf(const Picture::Region& region) {
  return 1 + static_cast<double>(region.load) / kLoadOfLeader;
}

bool Planner::IsLive(StoreIndex store) const {
  const Picture::Store& one = picture_.stores[store];
  return one.state != DrawnState::kDead && !one.is_silent;
}

bool Planner::MayTake(StoreIndex store) const {
  return MayLead(store) && !picture_.stores[store].IsFull();
}

bool Planner::MayLead(StoreIndex store) const {
  const Picture::Store& one = picture_.stores[store];
  return one.state == DrawnState::kUp && !one.is_silent && !one.is_slow && !one.has_unhealthy_disk;
}

Planner::Planner(const Picture& picture, const std::vector<Order>& under_way, Limits limits)
    : picture_(picture),
      limits_(limits),
      loads_(picture.stores.size()),
      is_ordered_(picture.regions.size()),
      stays_(picture.regions.size()),
      is_paused_(picture.regions.size()) {
  const auto staying =
      static_cast<std::size_t>(std::ranges::count_if(picture.stores, [](const auto& store) {
        return store.state == DrawnState::kUp || store.state == DrawnState::kDraining;
      }));
  wanted_ =
      picture.voters <= staying ? picture.voters : (std::max<std::size_t>(staying, 1) - 1) | 1;
  double capacity = 0;
  for (const Picture::Store& store : picture.stores) {
    capacity += static_cast<double>(store.capacity_mib);
  }
  for (std::size_t i = 0; i < loads_.size(); ++i) {
    const double mean = capacity / static_cast<double>(loads_.size());
    const auto own = static_cast<double>(picture.stores[i].capacity_mib);
    loads_[i].weight = mean > 0 && own > 0 ? own / mean : 1;
    if (MayTake(static_cast<StoreIndex>(i))) targets_.push_back(static_cast<StoreIndex>(i));
  }
  Survey();
  for (const Order& order : under_way) Count(order);
  std::map<std::uint16_t, std::vector<StoreIndex>> by_zone;
  for (const StoreIndex store : targets_) by_zone[picture.stores[store].zone].push_back(store);
  for (const auto& [zone, stores] : by_zone) zones_.push_back({.stores = stores, .open = stores});
  SortZones();
}

// One walk over all regions, after which healing and zones need look at few.
void Planner::Survey() {
  double mib = 0, replicas = 0;
  for (std::uint32_t i = 0; i < picture_.regions.size(); ++i) {
    const Picture::Region& region = picture_.regions[i];
    const double size = SizeOf(region);
    bool is_sound = region.voters == picture_.voters;
    bool may_share_zone = false;
    std::uint64_t zones = 0;  // A bit for each; from 64 zones on several have the same.
    for (const StoreIndex index : region.replicas()) {
      const Picture::Store& store = picture_.stores[index];
      loads_[index].mib += size;
      is_sound &= store.state == DrawnState::kUp && !store.is_silent;
      const std::uint64_t zone = std::uint64_t{1} << (store.zone % 64);
      may_share_zone |= (zones & zone) != 0;
      zones |= zone;
    }
    if (region.count > 0) loads_[region.leading()].leaders += WeightOf(region);
    mib += size * region.count;
    replicas += region.count;
    if (may_share_zone && picture_.has_zones) maybe_crowded_.push_back(i);
    if (is_sound) continue;
    maybe_wounded_.push_back(i);
    if (LiveVoters(region) * 2 <= region.voters) ++without_quorum_;
  }
  mean_size_ = replicas > 0 ? mib / replicas : kLeastMib;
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

std::size_t Planner::LiveVoters(const Picture::Region& region) const {
  const auto voters = region.replicas().first(region.voters);
  return static_cast<std::size_t>(
      std::ranges::count_if(voters, [this](StoreIndex store) { return IsLive(store); }));
}

void Planner::Count(const Order& order) {
  const Picture::Region& region = picture_.regions[order.region];
  is_ordered_[order.region] = 1;
  if (order.kind == Kind::kLead) {
    loads_[order.from].leaders -= WeightOf(region);
    loads_[order.to].leaders += WeightOf(region);
    return;
  }
  if (order.from != Picture::kNoStore) {
    loads_[order.from].mib -= SizeOf(region);
    if (order.kind == Kind::kReplace) loads_[order.from].mib_out += SizeOf(region);
  }
  if (order.to != Picture::kNoStore) {
    loads_[order.to].mib += SizeOf(region);
    loads_[order.to].mib_in += SizeOf(region);
  }
  SortZones();
}

std::size_t Planner::Zones(const Picture::Region& region, StoreIndex without,
                           StoreIndex with) const {
  std::array<std::uint16_t, Picture::Region::kMostReplicas + 1> zones = {};
  std::size_t count = 0;
  const auto add = [&](StoreIndex store) {
    const std::uint16_t zone = picture_.stores[store].zone;
    const auto end = zones.begin() + static_cast<std::ptrdiff_t>(count);
    if (std::find(zones.begin(), end, zone) == end) zones[count++] = zone;
  };
  for (const StoreIndex store : region.replicas().first(region.voters)) {
    if (store != without) add(store);
  }
  if (with != Picture::kNoStore) add(with);
  return count;
}

bool Planner::LosesZone(const Picture::Region& region, StoreIndex from, StoreIndex to) const {
  const std::uint16_t old_zone = picture_.stores[from].zone;
  const std::uint16_t new_zone = picture_.stores[to].zone;
  if (old_zone == new_zone) return false;
  bool is_old_kept = false, is_new_there = false;
  for (const StoreIndex store : region.replicas().first(region.voters)) {
    if (store == from) continue;
    is_old_kept |= picture_.stores[store].zone == old_zone;
    is_new_there |= picture_.stores[store].zone == new_zone;
  }
  return is_new_there && !is_old_kept;
}

Planner::Target Planner::TargetFor(const Picture::Region& region, StoreIndex from) const {
  const auto voters = region.replicas().first(region.voters);
  const auto is_new = [&](StoreIndex store) { return !Has(voters, store); };
  Target best;
  for (const Zone& zone : zones_) {
    const std::size_t zones = Zones(region, from, zone.stores.front());
    if (zones < best.zones || std::ranges::none_of(zone.stores, is_new)) continue;
    if (zones > best.zones) best = {.zones = zones};
    const auto open = std::ranges::find_if(zone.open, is_new);
    if (open == zone.open.end()) continue;
    if (best.store == Picture::kNoStore || loads_[*open].level() < loads_[best.store].level()) {
      best.store = *open;
    }
  }
  // Who learns has the data already.
  for (const StoreIndex learner : region.replicas().subspan(region.voters)) {
    const bool has_room = MayTake(learner) && loads_[learner].mib_in < limits_.mib;
    if (has_room && Zones(region, from, learner) == best.zones) best.store = learner;
  }
  return best;
}

// --- Healing.

bool Planner::Needs(const Picture::Region& region, Order* order) const {
  const std::size_t live = LiveVoters(region);
  if (live * 2 <= region.voters) return false;  // Nobody could change anything.
  const auto voters = region.replicas().first(region.voters);
  const auto lost_of = [this](std::span<const StoreIndex> stores) {
    std::optional<StoreIndex> lost;
    for (const StoreIndex store : stores) {
      const DrawnState state = picture_.stores[store].state;
      if (state == DrawnState::kDead || (state == DrawnState::kLeaving && !lost)) lost = store;
    }
    return lost;
  };
  const std::optional<StoreIndex> lost = lost_of(voters);
  const bool all_live = live == region.voters;
  if (voters.size() > picture_.voters && (lost || all_live)) {
    order->kind = Kind::kRemove;
    StoreIndex worst = Picture::kNoStore;
    for (const StoreIndex store : voters) {
      if (store == region.leading()) continue;
      const auto rank = [&](StoreIndex one) {
        return std::tuple(picture_.stores[one].has_unhealthy_disk,
                          Zones(region, one, Picture::kNoStore), loads_[one].level());
      };
      if (worst == Picture::kNoStore || rank(store) > rank(worst)) worst = store;
    }
    order->from = lost.value_or(worst);
    return order->from != Picture::kNoStore;
  }
  // Who leaves serves for as long as it is there.
  const bool is_enough = voters.size() >= wanted_;
  if (lost && (is_enough || !IsLive(*lost))) {
    order->kind = Kind::kReplace;
    order->from = *lost;
    return true;
  }
  order->kind = Kind::kAdd;
  if (!is_enough) return true;
  // Nobody counts on a learner.
  order->kind = Kind::kRemove;
  order->from = lost_of(region.replicas().subspan(region.voters)).value_or(Picture::kNoStore);
  return order->from != Picture::kNoStore;
}

std::vector<Order> Planner::Heal() {
  struct Wound {
    std::size_t may_lose = 0;
    std::uint32_t size = 0;
    Order order = {};
  };
  std::vector<Wound> wounds;
  for (const std::uint32_t i : maybe_wounded_) {
    const Picture::Region& region = picture_.regions[i];
    Order order{.region = i};
    if (is_ordered_[i] != 0 || region.is_changing || !Needs(region, &order)) continue;
    wounds.push_back({.may_lose = LiveVoters(region) - region.voters / 2 - 1,
                      .size = region.size_mib,
                      .order = order});
  }
  // A heap: of what a dead rack leaves, one pass gets to a thousandth.
  const auto urgency = [](const Wound& wound) {
    return std::tuple(wound.may_lose, wound.size, wound.order.region);
  };
  std::ranges::make_heap(wounds, std::greater(), urgency);
  std::vector<Order> orders;
  for (std::size_t waiting = 0; !wounds.empty() && waiting < kMostWaiting; wounds.pop_back()) {
    std::ranges::pop_heap(wounds, std::greater(), urgency);
    Order& order = wounds.back().order;
    if (order.kind != Kind::kRemove) {
      const Target target = TargetFor(picture_.regions[order.region], order.from);
      order.to = target.store;
      if (order.to == Picture::kNoStore && target.zones > 0) ++waiting;
      if (order.to == Picture::kNoStore) continue;
    }
    Count(order);
    orders.push_back(order);
  }
  return orders;
}

Planner::Delay Planner::DelayOf(std::uint32_t place) const {
  const Picture::Region& region = picture_.regions[place];
  if (LiveVoters(region) * 2 <= region.voters) return Delay::kNoQuorum;
  if (is_ordered_[place] != 0) return Delay::kUnderWay;
  if (region.is_changing) return Delay::kChanging;
  const auto voters = region.replicas().first(region.voters);
  const bool has_place = std::ranges::any_of(
      targets_, [&](StoreIndex store) { return std::ranges::find(voters, store) == voters.end(); });
  return has_place || region.voters > picture_.voters ? Delay::kTurn : Delay::kNoPlace;
}

// --- Spreading.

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
  for (const Load& load : loads_) leaders += load.leaders;
  return loads_.empty() ? 0 : leaders / static_cast<double>(loads_.size());
}

std::vector<Order> Planner::SpreadOverZones() {
  std::vector<Order> orders;
  if (zones_.size() < 2) return orders;
  std::size_t waiting = 0;
  for (const std::uint32_t i : maybe_crowded_) {
    if (waiting == kMostWaiting) break;
    if (is_paused_[i] != 0) continue;
    const Picture::Region& region = picture_.regions[i];
    const std::size_t zones = Zones(region, Picture::kNoStore, Picture::kNoStore);
    if (zones >= std::min<std::size_t>(region.voters, zones_.size())) continue;
    if (is_ordered_[i] != 0 || region.is_changing || LiveVoters(region) < wanted_) continue;
    Order order{.kind = Kind::kReplace, .region = i};
    for (const StoreIndex from : region.replicas().first(region.voters)) {
      if (from == region.leading() || Zones(region, from, Picture::kNoStore) < zones) continue;
      if (order.from == Picture::kNoStore || loads_[from].level() > loads_[order.from].level()) {
        order.from = from;
      }
    }
    order.to = TargetFor(region, order.from).store;
    if (order.to == Picture::kNoStore) {
      ++waiting;
      continue;
    }
    Count(order);
    orders.push_back(order);
  }
  return orders;
}

Picture::StoreIndex Planner::EmptierStore(const Picture::Region& region, StoreIndex from,
                                          double threshold) const {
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
  return Picture::kNoStore;
}

std::vector<Order> Planner::LargestToGive(double threshold) const {
  if (zones_.empty() || zones_.front().open.empty()) return {};
  const Load& emptiest = loads_[zones_.front().open.front()];
  struct Candidate {
    double size = 0;
    // Regions from this size on are too large to go to anybody. Most stores have none that may go.
    double too_large = 0;
    Order order = {};
  };
  std::vector<Candidate> best(loads_.size());
  for (std::size_t from = 0; from < best.size(); ++from) {
    const Load& load = loads_[from];
    if (load.mib_out >= limits_.mib || !IsLive(static_cast<StoreIndex>(from))) continue;
    best[from].too_large =
        (load.level() - emptiest.level() - threshold) / (1 / load.weight + 1 / emptiest.weight);
  }
  for (std::size_t i = 0; i < picture_.regions.size(); ++i) {
    const Picture::Region& region = picture_.regions[i];
    if (is_ordered_[i] != 0 || stays_[i] != 0 || region.is_changing || region.voters < wanted_)
      continue;
    if (is_paused_[i] != 0) continue;
    const double size = SizeOf(region);
    for (const StoreIndex from : region.replicas().first(region.voters)) {
      if (size <= best[from].size || size >= best[from].too_large) continue;
      if (from == region.leading() && region.voters > 1) continue;
      if (EmptierStore(region, from, threshold) == Picture::kNoStore) continue;
      best[from].size = size;
      best[from].order = {
          .kind = Kind::kReplace, .region = static_cast<std::uint32_t>(i), .from = from};
    }
  }
  std::vector<Order> orders;
  for (const Candidate& candidate : best) {
    if (candidate.size > 0) orders.push_back(candidate.order);
  }
  std::ranges::stable_sort(orders, std::greater(),
                           [this](const Order& order) { return loads_[order.from].level(); });
  return orders;
}

std::vector<Order> Planner::SpreadReplicas() {
  const double threshold = std::max(kLeastRegions * mean_size_, kLeastShare * MeanLevel());
  std::vector<Order> orders;
  for (Order& order : LargestToGive(threshold)) {
    if (is_ordered_[order.region] != 0) continue;
    // The ones before may have filled the store that was the emptiest.
    order.to = EmptierStore(picture_.regions[order.region], order.from, threshold);
    if (order.to == Picture::kNoStore) continue;
    Count(order);
    orders.push_back(order);
  }
  return orders;
}

std::vector<Order> Planner::SpreadLeaders() {
  const double least = std::max(kLeastLeaders, kLeastShare * MeanLeaders());
  // A node that returns has its share again after some passes, however many regions there are.
  constexpr std::size_t kPasses = 16;
  const std::size_t most =
      std::max(limits_.transfers,
               picture_.regions.size() / std::max<std::size_t>(loads_.size(), 1) / kPasses);
  std::vector<std::size_t> moved(loads_.size());
  std::vector<Order> orders;
  for (std::size_t i = 0; i < picture_.regions.size(); ++i) {
    const Picture::Region& region = picture_.regions[i];
    if (region.count == 0 || is_ordered_[i] != 0 || region.is_changing) continue;
    const StoreIndex from = region.leading();
    if (moved[from] >= most || !IsLive(from)) continue;
    const double weight = WeightOf(region);
    StoreIndex to = Picture::kNoStore;
    for (const StoreIndex store : region.replicas().first(region.voters)) {
      if (store == from || !MayLead(store)) continue;
      if (to == Picture::kNoStore || loads_[store].leaders < loads_[to].leaders) to = store;
    }
    if (to == Picture::kNoStore) continue;
    // More than the weight, or they would only change places. What is measured is never exact.
    const bool is_worth_it = loads_[from].leaders - loads_[to].leaders > 1.25 * weight + least;
    // One that is slow for a moment keeps what it leads.
    const DrawnState state = picture_.stores[from].state;
    const bool must_go = state == DrawnState::kDraining || state == DrawnState::kLeaving;
    const bool is_evicted = must_go || picture_.stores[from].has_unhealthy_disk;
    if (!is_evicted && (!is_worth_it || is_paused_[i] != 0)) continue;
    const Order order{
        .kind = Kind::kLead, .region = static_cast<std::uint32_t>(i), .from = from, .to = to};
    Count(order);
    ++moved[from];
    orders.push_back(order);
  }
  return orders;
}

double Planner::ReplicaPotential() const {
  const double mean = MeanLevel();
  std::vector<double> away;
  away.reserve(targets_.size());
  for (const StoreIndex store : targets_) {
    away.push_back(std::sqrt(loads_[store].weight) * (loads_[store].level() - mean));
  }
  return Squares(away);
}

double Planner::LeaderPotential() const {
  const double mean = MeanLeaders();
  std::vector<double> away;
  away.reserve(loads_.size());
  for (const Load& load : loads_) away.push_back(load.leaders - mean);
  return Squares(away);
}

}  // namespace rutile::schedule
