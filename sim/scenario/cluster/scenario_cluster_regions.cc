// What operators do to regions: the verbs, and what becomes of such an order.

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"

namespace rutile::sim {
namespace {

using StepKind = store::MemberStep::Kind;

constexpr Duration kOrderPatience = Seconds(10);
constexpr Duration kAskAgain = Milliseconds(20);
// Where the first of many parts begins: "s100". The next keys follow it while they are as long.
constexpr std::uint64_t kFirstOfMany = 100;

std::string OutcomeOf(const std::variant<Status, store::RegionError>& ended) {
  if (const auto* error = std::get_if<store::RegionError>(&ended)) {
    return "refused: " + ToString(*error);
  }
  const Status& status = std::get<Status>(ended);
  return status.ok() ? "ok" : "refused: " + status.ToString();
}

// [of "KEY"]
Result<std::optional<std::string>> ReadKeyOf(ScenarioWords& words) {
  if (!words.Take("of")) return std::optional<std::string>();
  RUTILE_ASSIGN_OR_RETURN(std::string key, words.Text());
  return std::optional(std::move(key));
}

}  // namespace

void ClusterLevel::AddRegionVerbs() {
  AddVerb(
      "elect", "NODE [of \"KEY\" | for placement]",
      "leadership is handed to the node, by whoever has it; of the region with the key, or of "
      "placement",
      [this](ScenarioWords& words) -> Result<ScenarioAction> {
        RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
        if (words.Take("for")) {
          RUTILE_RETURN_IF_ERROR(words.Need("placement"));
          return ScenarioDo([=, this] { return Elect(node, store::kPlacementRegion); });
        }
        RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> key, ReadKeyOf(words));
        return ScenarioDo([=, this] { return Elect(node, key ? RegionOf(node, *key) : kRegion); });
      });
  AddVerb("split", "NODE at \"KEY\" [as NAME]",
          "the node is asked to cut the region with the key there. The part behind the key is the "
          "one that fields are about",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Need("at"));
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.Text());
            std::string name = "split at " + key;
            if (words.Take("as")) {
              RUTILE_ASSIGN_OR_RETURN(name, words.Word("a name"));
            }
            return ScenarioDo([=, this] { return Split(node, key, name); });
          });
  AddVerb("merge", "NODE \"KEY\"",
          "the node, which leads the region with the key, begins to merge it into the next",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.Text());
            return ScenarioDo([=, this] { return Merge(node, key); });
          });
  AddVerb("split-often", "NODE N", "the node cuts N parts off the users' last region, one by one",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t times, words.Number());
            return ScenarioDo([=, this] { return SplitOften(node, times); });
          });
  for (const bool add : {true, false}) {
    AddVerb(add ? "add" : "remove", add ? "NODE to \"KEY\"" : "NODE from \"KEY\"",
            add ? "the region with the key gets a replica there, which votes as soon as it has the "
                  "data"
                : "the node's replica of the region with the key is removed",
            [this, add](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
              RUTILE_RETURN_IF_ERROR(words.Need(add ? "to" : "from"));
              RUTILE_ASSIGN_OR_RETURN(const std::string key, words.Text());
              return ScenarioDo([=, this] { return add ? Add(node, key) : Remove(node, key); });
            });
  }
}

Result<std::optional<ScenarioCondition>> ClusterLevel::CompileOfRegions(ScenarioWords& words) {
  using Compiled = std::optional<ScenarioCondition>;
  if (words.Take("leader")) {
    const bool but = words.Take("but");
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    if (but) {
      return Compiled([=, this]() -> std::string {
        for (std::size_t other : AllNodes()) {
          if (other != node && Leads(other)) return "";
        }
        return "nobody but " + NameOf(node) + " leads";
      });
    }
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> key, ReadKeyOf(words));
    return Compiled([=, this]() -> std::string {
      return Leads(node, key ? RegionOf(node, *key) : kRegion) ? ""
                                                               : NameOf(node) + " does not lead";
    });
  }
  if (words.Take("led")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string key, words.Text());
    return Compiled([=, this]() -> std::string {
      for (const std::size_t node : AllNodes()) {
        if (Leads(node, RegionOf(node, key))) return "";
      }
      return "nobody leads the region with " + key;
    });
  }
  for (const bool frozen : {true, false}) {
    if (!words.Take(frozen ? "frozen" : "open")) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    RUTILE_ASSIGN_OR_RETURN(const std::string key, words.Text());
    return Compiled([=, this]() -> std::string {
      if (!cluster_->is_up(node - 1)) return NameOf(node) + " is down";
      const auto gate = cluster_->node(node - 1)->store().Gate(RegionOf(node, key));
      if (!gate || !gate->region->Contains(key)) return NameOf(node) + " lacks " + key;
      return static_cast<bool>(gate->region->frozen) == frozen
                 ? ""
                 : NameOf(node) + " has " + ToString(*gate->region);
    });
  }
  if (words.Take("order")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("the name of an order"));
    RUTILE_ASSIGN_OR_RETURN(const std::string due, words.Word("ok, waits or refused"));
    return Compiled([=, this]() -> std::string {
      const auto it = orders_.find(name);
      if (it == orders_.end()) return "there is no order named " + name;
      return it->second.starts_with(due) ? "" : "order " + name + " " + it->second;
    });
  }
  return Compiled();
}

RegionId ClusterLevel::RegionOf(std::size_t node, const std::string& key) {
  if (!cluster_->is_up(node - 1)) return kRegion;
  for (const store::GateState& gate : cluster_->node(node - 1)->store().Gates()) {
    const store::Region& region = *gate.region;
    if (region.id >= store::kFirstUserRegion && !region.IsWaiting() && region.Contains(key)) {
      return region.id;
    }
  }
  return kRegion;
}

std::size_t ClusterLevel::RegionsOn(std::size_t node) {
  if (!cluster_->is_up(node - 1)) return 0;
  const auto gates = cluster_->node(node - 1)->store().Gates();
  return static_cast<std::size_t>(std::ranges::count_if(gates, [](const store::GateState& gate) {
    return gate.region->id >= store::kFirstUserRegion && !gate.region->IsWaiting();
  }));
}

Status ClusterLevel::Split(std::size_t node, const std::string& key, const std::string& name) {
  RUTILE_RETURN_IF_ERROR(NeedUp(node));
  node::Node& running = *cluster_->node(node - 1);
  const auto gate = running.store().Gate(RegionOf(node, key));
  orders_[name] = "waits";
  running.splitter().Split({.region = gate->region->id, .epoch = gate->region->epoch}, {key},
                           [this, name](const store::SplitOutcome& outcome) {
                             std::string& ended = orders_[name];
                             if (const auto* error = std::get_if<store::RegionError>(&outcome)) {
                               ended = OutcomeOf(*error);
                             } else {
                               const auto* status = std::get_if<Status>(&outcome);
                               ended = OutcomeOf(status != nullptr ? *status : Status());
                             }
                             story_ += name + ": " + ended + "\n";
                           });
  return {};
}

Status ClusterLevel::Merge(std::size_t node, const std::string& key) {
  const RegionId source = RegionOf(node, key);
  if (!Leads(node, source)) return Failure(NameOf(node) + " does not lead the region with " + key);
  node::Node& running = *cluster_->node(node - 1);
  running.merger().Begin(source, RegionOf(node, running.store().Gate(source)->region->end_key));
  return {};
}

Status ClusterLevel::SplitOften(std::size_t node, std::uint64_t times) {
  for (std::uint64_t i = 0; i < times; ++i) {
    const std::string name = fmt::format("split {}", i);
    RUTILE_RETURN_IF_ERROR(Split(node, fmt::format("s{}", kFirstOfMany + i), name));
    world_->RunUntil([&] { return orders_[name] != "waits"; }, kOrderPatience);
    if (orders_[name] != "ok") return Failure(name + ": " + orders_[name]);
  }
  return {};
}

std::optional<store::GateState> ClusterLevel::LeaderOf(const std::string& key) {
  std::optional<store::GateState> found;
  for (const std::size_t node : AllNodes()) {
    if (!cluster_->is_up(node - 1)) continue;
    auto gate = cluster_->node(node - 1)->store().Gate(RegionOf(node, key));
    if (!gate || !gate->is_leader || !gate->region->Contains(key)) continue;
    // Who is cut off may still think that it leads, and know nothing of a split.
    if (!found || found->region->epoch.version < gate->region->epoch.version ||
        found->term < gate->term) {
      found = std::move(gate);
    }
  }
  return found;
}

Status ClusterLevel::Change(const std::string& key, const PlanStep& plan) {
  const Duration limit = world_->Now() + kOrderPatience;
  std::string ended = "nobody leads the region with " + key;
  while (world_->Now() < limit) {
    const auto gate = LeaderOf(key);
    const std::optional<store::MemberStep> step = gate ? plan(*gate->region) : std::nullopt;
    if (gate && !step) return {};
    if (gate) {
      const auto answer = std::make_shared<std::string>();
      const StoreId leader = gate->region->FindPeer(gate->self)->store;
      node::Node& leading = *cluster_->node(leader.value() - 1);
      leading.store().ChangeMembers(
          {.region = gate->region->id, .epoch = gate->region->epoch}, {*step},
          [answer](const store::ChangeOutcome& outcome) { *answer = OutcomeOf(outcome); });
      world_->RunUntil([&] { return !answer->empty(); }, Seconds(1));
      ended = answer->empty() ? "no answer" : *answer;
    }
    world_->RunFor(kAskAgain);
  }
  return Failure("the members of the region with " + key + " do not change: " + ended);
}

Status ClusterLevel::Add(std::size_t node, const std::string& key) {
  const auto given = std::make_shared<PeerId>();
  if (placement::Placement* const placement = cluster_->AnyPlacement()) {
    placement->NewIds(1, [given](const Result<std::uint64_t>& id) {
      if (id.ok()) *given = PeerId(id.value());
    });
  }
  if (!world_->RunUntil([&] { return *given != PeerId(); }, kOrderPatience)) {
    return Failure("placement gives no id for a new replica");
  }
  const PeerId peer = *given;
  const StoreId store = cluster_->store(node - 1);
  return Change(key, [=](const store::Region& region) -> std::optional<store::MemberStep> {
    const store::Peer* there = region.PeerOn(store);
    if (there == nullptr) {
      return store::MemberStep{StepKind::kAddLearner, {.id = peer, .store = store}};
    }
    if (there->role == store::PeerRole::kVoter) return std::nullopt;
    return store::MemberStep{StepKind::kPromote, {.id = there->id}};
  });
}

Status ClusterLevel::Remove(std::size_t node, const std::string& key) {
  const StoreId store = cluster_->store(node - 1);
  return Change(key, [=](const store::Region& region) -> std::optional<store::MemberStep> {
    const store::Peer* there = region.PeerOn(store);
    if (there == nullptr) return std::nullopt;
    return store::MemberStep{StepKind::kRemove, {.id = there->id}};
  });
}

}  // namespace rutile::sim
