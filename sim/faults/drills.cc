#include "sim/faults/drills.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "node/health/health_monitor.h"
#include "node/health/survival.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// With the smallest limits, one snapshot takes minutes.
constexpr Duration kLayoutLimit = Seconds(1800);
constexpr Duration kDrillLimit = Seconds(60);
// It exceeds the warm-up of a new placement leader and one plan interval.
constexpr Duration kSchedulerDelay = Seconds(35);
// After this time, leases have ended and the status is up to date.
constexpr Duration kStatusDelay = Seconds(3);
constexpr Duration kFailoverLimit = Seconds(5);

std::string ListNodes(const std::set<std::size_t>& nodes) {
  std::string text;
  for (const std::size_t node : nodes)
    text += fmt::format("{}n{}", text.empty() ? "" : ",", node + 1);
  return text;
}

// Placement's group is left out, because it is never idle.
bool HasLaggingReplica(Cluster& cluster, const store::Region& region) {
  if (region.id == store::kPlacementRegion) return false;
  std::set<Index> applied;
  for (const store::Peer& peer : region.peers) {
    node::Node* const host = cluster.node(peer.store.value() - 1);
    if (host == nullptr) continue;
    const auto replica = host->store().GetLeaseState(region.id);
    applied.insert(replica ? replica->applied : Index());
  }
  return applied.size() > 1;
}

}  // namespace

Drills::Drills(World& world, Cluster& cluster, Nemesis& nemesis)
    : world_(world),
      cluster_(cluster),
      nemesis_(nemesis),
      random_(world.NewRandom()),
      probe_(world, cluster) {}

Status Drills::Run(const Options& options, const LayoutChecker::Options& expected) {
  expected_ = expected;
  for (const auto& [node, labels] : expected.nodes) members_.insert(node);
  const bool has_drills = options.outages || options.links > 0 || options.unsatisfiable_rule;
  RUTILE_RETURN_IF_ERROR(AwaitLayout(has_drills ? kSchedulerDelay : Duration()));
  ++counts_.layouts;
  for (std::size_t i = 0; i < options.links; ++i) {
    if (cluster_.has_detours()) RUTILE_RETURN_IF_ERROR(TestLinkFault(/*freezes=*/false));
    RUTILE_RETURN_IF_ERROR(TestLinkFault(/*freezes=*/true));
  }
  if (options.outages) RUTILE_RETURN_IF_ERROR(TestOutages());
  return options.unsatisfiable_rule ? TestUnsatisfiableRule() : Status();
}

Status Drills::Failure(const std::string& what) const {
  return Status(Code::kInternal, fmt::format("at {:.6f} s: {}; {}", ToSeconds(world_.Now()), what,
                                             nemesis_.topology().Describe()));
}

Status Drills::Await(Duration limit, const std::function<std::string()>& find_obstacle) {
  for (const Duration end = world_.Now() + limit;; world_.RunFor(Milliseconds(250))) {
    const std::string obstacle = find_obstacle();
    if (obstacle.empty()) return {};
    if (world_.Now() > end) return Failure(obstacle);
  }
}

bool Drills::FindRegions() {
  regions_.clear();
  for (const std::size_t node : members_) {
    if (!cluster_.is_up(node)) return false;
    for (const store::LeaseState& lease : cluster_.node(node)->store().ListLeaseStates()) {
      if (lease.is_leader) regions_.push_back({*lease.region, node});
    }
  }
  std::ranges::stable_sort(regions_, {}, [](const LedRegion& led) {
    return std::pair(led.region.id != store::kPlacementRegion, led.region.start_key);
  });
  if (regions_.size() < 2 || regions_[0].region.id != store::kPlacementRegion) return false;
  std::string covered;
  for (std::size_t i = 1; i < regions_.size(); ++i) {
    if (regions_[i].region.start_key != covered) return false;
    covered = regions_[i].region.end_key;
  }
  return covered.empty();
}

Status Drills::AwaitLayout(Duration calm) {
  LayoutChecker checker(expected_);
  std::vector<LedRegion> before;
  std::string last_moved;
  Duration moved_at = world_.Now();
  return Await(kLayoutLimit, [&]() -> std::string {
    if (!FindRegions()) return "layout: a node is down or a region has no leader";
    if (!nemesis_.topology().is_applied()) return "layout: labels or rules are not stored";
    for (const LedRegion& led : regions_) {
      const std::string flaw = checker.Check(led);
      const bool is_moving = cluster_.AnyPlacement()->View()->moves.contains(led.region.id);
      if (flaw.empty() && !is_moving && std::ranges::count(before, led) > 0) continue;
      moved_at = world_.Now();
      last_moved = fmt::format("{}, led by n{}", ToString(led.region), led.leader + 1);
      if (!flaw.empty()) return fmt::format("layout: a region {}: {}", flaw, last_moved);
    }
    before = regions_;
    for (const auto& [region, leader] : regions_) {
      if (HasLaggingReplica(cluster_, region))
        return fmt::format("layout: a replica lags: {}", ToString(region));
    }
    return world_.Now() - moved_at >= calm
               ? ""
               : fmt::format("layout: moves do not stop: {}", last_moved);
  });
}

bool Drills::AllKeepQuorum(const Nodes& stopped) const {
  return std::ranges::all_of(
      regions_, [&](const LedRegion& led) { return KeepsQuorum(led.region, stopped); });
}

std::size_t Drills::AnyOf(const Nodes& nodes) {
  return *std::next(nodes.begin(), static_cast<std::ptrdiff_t>(random_.Below(nodes.size())));
}

const node::HealthMonitor& Drills::AnyHealth() {
  Nodes running = members_;
  std::erase_if(running, [this](std::size_t node) { return !cluster_.is_up(node); });
  return cluster_.node(AnyOf(running))->health();
}

std::set<StoreId> Drills::StoresOf(const Nodes& nodes) const {
  std::set<StoreId> stores;
  for (const std::size_t node : nodes) stores.insert(cluster_.store(node));
  return stores;
}

Status Drills::TestOutages() {
  std::vector<Nodes> nodes, zones;
  std::map<std::string, Nodes> by_zone;
  for (const auto& [node, labels] : expected_.nodes) {
    nodes.push_back({node});
    if (!ZoneOf(labels).empty()) by_zone[ZoneOf(labels)].insert(node);
  }
  zones.reserve(by_zone.size());
  for (const auto& [name, zone] : by_zone) zones.push_back(zone);
  RUTILE_RETURN_IF_ERROR(TestClaim("node", nodes));
  if (zones.size() > 1) RUTILE_RETURN_IF_ERROR(TestClaim(cluster_.zone_label(), zones));
  for (const Nodes& zone : zones) RUTILE_RETURN_IF_ERROR(TestOutage(zone));
  RUTILE_RETURN_IF_ERROR(TestOutage({regions_[random_.Below(regions_.size())].leader}));
  // Placement's voters are the likeliest to be forgotten.
  const Nodes voters = VotingNodes(regions_.front().region);
  return TestOutage({AnyOf(voters), AnyOf(voters), AnyOf(members_)});
}

// Compares the claim to survive any one of `domains` with the replicas. If they contradict it, it
// stops the domain that they depend on.
Status Drills::TestClaim(const std::string& level, const std::vector<Nodes>& domains) {
  const auto is_claimed = [&] {
    return std::ranges::any_of(AnyHealth().Evaluate().survival.levels, [&](const auto& one) {
      return one.domain == level && one.survives;
    });
  };
  const auto find_vital = [&] {
    return std::ranges::find_if_not(domains,
                                    [&](const Nodes& domain) { return AllKeepQuorum(domain); });
  };
  if (const auto vital = find_vital(); vital != domains.end()) {
    return is_claimed()
               ? ExpectSurvival(*vital, fmt::format("status claims to survive any {}", level))
               : Status();
  }
  // A node without a zone may be in any, so the status is right to be cautious.
  std::size_t located = 0;
  for (const Nodes& domain : domains) located += domain.size();
  return Await(kDrillLimit, [&] {
    const bool is_right = located < members_.size() || is_claimed() ||
                          (FindRegions() && find_vital() != domains.end());
    return is_right ? ""
                    : fmt::format("status does not say that the cluster survives any {}", level);
  });
}

Status Drills::ExpectSurvival(const Nodes& stopped, const std::string& claim) {
  nemesis_.KeepDown(stopped);
  world_.RunFor(kStatusDelay);
  ++counts_.survived_outages;
  const std::string unserved = probe_.FindUnserved(regions_, kDrillLimit);
  if (unserved.empty()) return {};
  return Failure(fmt::format("{}, but without {} {}", claim, ListNodes(stopped), unserved));
}

Status Drills::TestOutage(Nodes stopped) {
  bool can_stop = false;
  RUTILE_RETURN_IF_ERROR(Await(kDrillLimit, [&] {
    const bool is_fatal =
        FindRegions() && !AllKeepQuorum(stopped) && cluster_.AnyPlacement()->View()->moves.empty();
    can_stop = AnyHealth().PredictOutage(StoresOf(stopped)).is_harmless();
    const bool is_decided = is_fatal || (can_stop && FindRegions());
    return is_decided ? ""
                      : fmt::format("can-stop refuses {} without a reason", ListNodes(stopped));
  }));
  if (can_stop) {
    RUTILE_RETURN_IF_ERROR(ExpectSurvival(stopped, "can-stop agrees"));
    // The next answer must consider the nodes that are down, and the repairs that have begun.
    const std::size_t next = AnyOf(members_);
    if (stopped.insert(next).second && AnyHealth().PredictOutage(StoresOf({next})).is_harmless()) {
      RUTILE_RETURN_IF_ERROR(
          ExpectSurvival(stopped, fmt::format("can-stop also agrees to n{}", next + 1)));
    }
  } else {
    nemesis_.KeepDown(stopped);
    world_.RunFor(kStatusDelay);
    ++counts_.fatal_outages;
    if (probe_.FindUnserved(regions_, kStatusDelay).empty()) {
      return Failure(
          fmt::format("can-stop refuses, but all is served without {}", ListNodes(stopped)));
    }
  }
  nemesis_.KeepDown({});
  return AwaitLayout(kStatusDelay);
}

Status Drills::TestLinkFault(bool freezes) {
  // The first probe fills the caches, and the second measures what the run's disks and links need.
  Duration usual = {};
  for (int i = 0; i < 2; ++i) {
    const Duration start = world_.Now();
    const std::string unserved = probe_.FindUnserved(regions_, kDrillLimit);
    if (!unserved.empty()) return Failure(fmt::format("without any fault, {}", unserved));
    usual = world_.Now() - start;
  }
  const std::size_t leader =
      regions_[random_.OneIn(3) ? 0 : 1 + random_.Below(regions_.size() - 1)].leader;
  Nodes others = VotingNodes(regions_[random_.Below(regions_.size())].region);
  others.erase(leader);
  if (others.empty() || !AllKeepQuorum({leader})) return {};
  std::size_t from = leader, to = AnyOf(others);
  std::string fault = fmt::format("n{} froze", leader + 1);
  if (freezes) {
    cluster_.machine(leader).Pause();
  } else {
    if (random_.OneIn(2)) std::swap(from, to);
    const bool both = random_.OneIn(2);
    cluster_.network().Cut(cluster_.store(from), cluster_.store(to));
    if (both) cluster_.network().Cut(cluster_.store(to), cluster_.store(from));
    fault = fmt::format("the link n{} {} n{} broke", from + 1, both ? "<->" : "->", to + 1);
  }
  ++counts_.link_faults;
  // A fault may show only once a lease has ended, and service must last after it has resumed.
  const Duration began = world_.Now();
  for (Duration age = {}; age < 2 * kFailoverLimit; age = world_.Now() - began) {
    const std::string unserved =
        probe_.FindUnserved(regions_, std::max(kFailoverLimit - age, Seconds(2)) + usual);
    if (!unserved.empty()) {
      return Failure(fmt::format("failover: {:.1f} s after {}, {}", ToSeconds(world_.Now() - began),
                                 fault, unserved));
    }
    world_.RunFor(Milliseconds(500));
  }
  cluster_.machine(leader).Resume();
  cluster_.network().HealAll();
  return AwaitLayout(kStatusDelay);
}

// Asks for two voters, of which only one can be placed. Most replicas then serve no rule, but all
// must stay.
Status Drills::TestUnsatisfiableRule() {
  constexpr std::int64_t kLastGroup = 100;
  const std::vector<LedRegion> before = regions_;
  placement::Policy rules = {{.count = 1},
                             {.count = 1, .constraints = {{.key = "zone", .values = {"nowhere"}}}}};
  if (random_.OneIn(2))
    rules = {{.count = 2, .location_labels = {"planet"}, .isolation_level = "planet"}};
  nemesis_.topology().SetBundle(kLastGroup, {.rules = rules});
  ++counts_.unsatisfiable_rules;
  RUTILE_RETURN_IF_ERROR(Await(kDrillLimit, [this] {
    const bool is_reported = std::ranges::any_of(
        AnyHealth().Evaluate().problems,
        [](const auto& one) { return one.problem.kind == "rule_unsatisfiable"; });
    return is_reported ? "" : "an unsatisfiable rule is not reported";
  }));
  world_.RunFor(kSchedulerDelay);
  RUTILE_RETURN_IF_ERROR(
      Await(kDrillLimit, [this] { return FindRegions() ? "" : "a region has no leader"; }));
  for (const LedRegion& old : before) {
    for (const auto& [region, leader] : regions_) {
      if (region.id != old.region.id || region.id == store::kPlacementRegion) continue;
      if (VotingNodes(region).size() >= VotingNodes(old.region).size() &&
          (expected_.allows_extra_learners || region.peers.size() >= old.region.peers.size()))
        continue;
      return Failure(fmt::format("an unsatisfiable rule has shrunk {} to {}", ToString(old.region),
                                 ToString(region)));
    }
  }
  nemesis_.topology().SetBundle(kLastGroup, {});
  return AwaitLayout(Duration());
}

}  // namespace rutile::sim
