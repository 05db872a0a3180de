// The verbs and conditions for administrative operations on regions: leader transfers, splits,
// merges and membership changes.

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using StepKind = store::MemberStep::Kind;

constexpr Duration kOperationTimeout = Seconds(10);
constexpr Duration kRetryInterval = Milliseconds(20);
// `split-often` splits at "s100", "s101" and so on. The keys sort in order as long as they have the
// same length.
constexpr std::uint64_t kFirstSplitKey = 100;

std::string OutcomeOf(const std::variant<Status, store::RegionError>& result) {
  if (const auto* error = std::get_if<store::RegionError>(&result)) {
    return "refused: " + ToString(*error);
  }
  const Status& status = std::get<Status>(result);
  return status.ok() ? "ok" : "refused: " + status.ToString();
}

// Parses the optional arguments: of "KEY"
Result<std::optional<std::string>> ReadKeyOf(ScenarioWords& words) {
  if (!words.Accept("of")) return std::optional<std::string>();
  RUTILE_ASSIGN_OR_RETURN(std::string key, words.QuotedString());
  return std::optional(std::move(key));
}

}  // namespace

void ClusterLevel::AddRegionVerbs() {
  AddVerb(
      "elect", "NODE [of \"KEY\" | for placement]",
      "transfers leadership to the node: of the first user region, of the region with the key, or "
      "of placement",
      [this](ScenarioWords& words) -> Result<ScenarioAction> {
        RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
        if (words.Accept("for")) {
          RUTILE_RETURN_IF_ERROR(words.Require("placement"));
          return MakeAction([=, this] { return Elect(node, store::kPlacementRegion); });
        }
        RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> key, ReadKeyOf(words));
        return MakeAction([=, this] { return Elect(node, key ? RegionOf(node, *key) : kRegion); });
      });
  AddVerb("split", "NODE at \"KEY\" [as NAME]",
          "asks the node to split the region at the key, without waiting. NODE.FIELD conditions "
          "then refer to the right child",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("at"));
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            std::string name = "split at " + key;
            if (words.Accept("as")) {
              RUTILE_ASSIGN_OR_RETURN(name, words.Word("a name"));
            }
            return MakeAction([=, this] { return Split(node, key, name); });
          });
  AddVerb("merge", "NODE \"KEY\"",
          "starts merging the region with the key, which the node must lead, into the next region",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            return MakeAction([=, this] { return Merge(node, key); });
          });
  AddVerb("split-often", "NODE N", "splits the last user region N times, one split after another",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t times, words.Number());
            return MakeAction([=, this] { return SplitRepeatedly(node, times); });
          });
  for (const bool add : {true, false}) {
    AddVerb(add ? "add" : "remove", add ? "NODE to \"KEY\"" : "NODE from \"KEY\"",
            add ? "adds a replica of the region with the key on the node, and promotes it to voter "
                  "when it has caught up"
                : "removes the node's replica of the region with the key",
            [this, add](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
              RUTILE_RETURN_IF_ERROR(words.Require(add ? "to" : "from"));
              RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
              return MakeAction([=, this] { return add ? Add(node, key) : Remove(node, key); });
            });
  }
}

Result<std::optional<ScenarioCondition>> ClusterLevel::CompileRegionCondition(
    ScenarioWords& words) {
  using Compiled = std::optional<ScenarioCondition>;
  if (words.Accept("leader")) {
    const bool but = words.Accept("but");
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    if (but) {
      return Compiled([=, this]() -> std::string {
        for (std::size_t other : AllNodes()) {
          if (other != node && IsLeader(other)) return "";
        }
        return "no node other than " + NameOf(node) + " leads";
      });
    }
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> key, ReadKeyOf(words));
    return Compiled([=, this]() -> std::string {
      return IsLeader(node, key ? RegionOf(node, *key) : kRegion) ? ""
                                                                  : NameOf(node) + " does not lead";
    });
  }
  if (words.Accept("led")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
    return Compiled([=, this]() -> std::string {
      for (const std::size_t node : AllNodes()) {
        if (IsLeader(node, RegionOf(node, key))) return "";
      }
      return "no leader for the region with " + key;
    });
  }
  for (const bool merging : {true, false}) {
    if (!words.Accept(merging ? "frozen" : "open")) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
    return Compiled([=, this]() -> std::string {
      if (!cluster_->is_up(node - 1)) return NameOf(node) + " is down";
      const auto lease = cluster_->node(node - 1)->store().GetLeaseState(RegionOf(node, key));
      if (!lease || !lease->region->Contains(key)) return NameOf(node) + " lacks " + key;
      return static_cast<bool>(lease->region->pending_merge) == merging
                 ? ""
                 : NameOf(node) + " has " + ToString(*lease->region);
    });
  }
  if (words.Accept("order")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("the name of a split"));
    RUTILE_ASSIGN_OR_RETURN(const std::string expected, words.Word("ok, waits or refused"));
    return Compiled([=, this]() -> std::string {
      const auto it = splits_.find(name);
      if (it == splits_.end()) return "there is no split named " + name;
      return it->second.starts_with(expected) ? "" : "order " + name + " " + it->second;
    });
  }
  return Compiled();
}

RegionId ClusterLevel::RegionOf(std::size_t node, const std::string& key) {
  if (!cluster_->is_up(node - 1)) return kRegion;
  for (const store::LeaseState& lease : cluster_->node(node - 1)->store().ListLeaseStates()) {
    const store::Region& region = *lease.region;
    if (region.id >= store::kFirstUserRegion && !region.IsUninitialized() && region.Contains(key)) {
      return region.id;
    }
  }
  return kRegion;
}

std::size_t ClusterLevel::RegionsOn(std::size_t node) {
  if (!cluster_->is_up(node - 1)) return 0;
  const auto leases = cluster_->node(node - 1)->store().ListLeaseStates();
  return static_cast<std::size_t>(std::ranges::count_if(leases, [](const store::LeaseState& lease) {
    return lease.region->id >= store::kFirstUserRegion && !lease.region->IsUninitialized();
  }));
}

Status ClusterLevel::Split(std::size_t node, const std::string& key, const std::string& name) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  node::Node& running = *cluster_->node(node - 1);
  const auto lease = running.store().GetLeaseState(RegionOf(node, key));
  splits_[name] = "waits";
  running.splitter().Split({.region = lease->region->id, .epoch = lease->region->epoch}, {key},
                           [this, name](const store::SplitOutcome& outcome) {
                             std::string& result = splits_[name];
                             if (const auto* error = std::get_if<store::RegionError>(&outcome)) {
                               result = OutcomeOf(*error);
                             } else {
                               const auto* status = std::get_if<Status>(&outcome);
                               result = OutcomeOf(status != nullptr ? *status : Status());
                             }
                             transcript_ += name + ": " + result + "\n";
                           });
  return {};
}

Status ClusterLevel::Merge(std::size_t node, const std::string& key) {
  const RegionId source = RegionOf(node, key);
  if (!IsLeader(node, source))
    return Failure(NameOf(node) + " does not lead the region with " + key);
  node::Node& running = *cluster_->node(node - 1);
  running.merger().StartMerge(
      source, RegionOf(node, running.store().GetLeaseState(source)->region->end_key));
  return {};
}

Status ClusterLevel::SplitRepeatedly(std::size_t node, std::uint64_t times) {
  for (std::uint64_t i = 0; i < times; ++i) {
    const std::string name = fmt::format("split {}", i);
    RUTILE_RETURN_IF_ERROR(Split(node, fmt::format("s{}", kFirstSplitKey + i), name));
    world_->RunUntil([&] { return splits_[name] != "waits"; }, kOperationTimeout);
    if (splits_[name] != "ok") return Failure(name + ": " + splits_[name]);
  }
  return {};
}

std::optional<store::LeaseState> ClusterLevel::LeaderOf(const std::string& key) {
  std::optional<store::LeaseState> found;
  for (const std::size_t node : AllNodes()) {
    if (!cluster_->is_up(node - 1)) continue;
    auto lease = cluster_->node(node - 1)->store().GetLeaseState(RegionOf(node, key));
    if (!lease || !lease->is_leader || !lease->region->Contains(key)) continue;
    // A partitioned node may still consider itself the leader and be unaware of a split.
    if (!found || found->region->epoch.version < lease->region->epoch.version ||
        found->term < lease->term) {
      found = std::move(lease);
    }
  }
  return found;
}

Status ClusterLevel::Change(const std::string& key, const PlanStep& plan) {
  const Duration limit = world_->Now() + kOperationTimeout;
  std::string result = "no leader for the region with " + key;
  while (world_->Now() < limit) {
    const auto lease = LeaderOf(key);
    const std::optional<store::MemberStep> step = lease ? plan(*lease->region) : std::nullopt;
    if (lease && !step) return {};
    if (lease) {
      const auto response = std::make_shared<std::string>();
      const StoreId leader = lease->region->FindPeer(lease->self)->store;
      node::Node& leading = *cluster_->node(leader.value() - 1);
      leading.store().ChangeMembers(
          {.region = lease->region->id, .epoch = lease->region->epoch}, {*step},
          [response](const store::ChangeOutcome& outcome) { *response = OutcomeOf(outcome); });
      world_->RunUntil([&] { return !response->empty(); }, Seconds(1));
      result = response->empty() ? "no response" : *response;
    }
    world_->RunFor(kRetryInterval);
  }
  return Failure("the membership change of the region with " + key + " failed: " + result);
}

Status ClusterLevel::Add(std::size_t node, const std::string& key) {
  const auto allocated = std::make_shared<PeerId>();
  if (placement::Placement* const placement = cluster_->AnyPlacement()) {
    placement->NewIds(1, [allocated](const Result<std::uint64_t>& id) {
      if (id.ok()) *allocated = PeerId(id.value());
    });
  }
  if (!world_->RunUntil([&] { return *allocated != PeerId(); }, kOperationTimeout)) {
    return Failure("placement did not allocate an id for the new replica");
  }
  const PeerId peer = *allocated;
  const StoreId store = cluster_->store(node - 1);
  return Change(key, [=](const store::Region& region) -> std::optional<store::MemberStep> {
    const store::Peer* existing = region.PeerOn(store);
    if (existing == nullptr) {
      return store::MemberStep{StepKind::kAddLearner, {.id = peer, .store = store}};
    }
    if (existing->role == store::PeerRole::kVoter) return std::nullopt;
    return store::MemberStep{StepKind::kPromote, {.id = existing->id}};
  });
}

Status ClusterLevel::Remove(std::size_t node, const std::string& key) {
  const StoreId store = cluster_->store(node - 1);
  return Change(key, [=](const store::Region& region) -> std::optional<store::MemberStep> {
    const store::Peer* existing = region.PeerOn(store);
    if (existing == nullptr) return std::nullopt;
    return store::MemberStep{StepKind::kRemove, {.id = existing->id}};
  });
}

}  // namespace rutile::sim
