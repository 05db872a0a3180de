// The verbs that damage a node's engine or replica.

#include <limits>
#include <string>

#include "codec/keys.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"
#include "store/peer_message.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// Parses the arguments: from "KEY" to "KEY" [at "KEY"] [level0] [latent]
Result<engine::DamagedSst> ReadDamagedSst(ScenarioWords& words) {
  RUTILE_RETURN_IF_ERROR(words.Require("from"));
  RUTILE_ASSIGN_OR_RETURN(const std::string first, words.QuotedString());
  RUTILE_RETURN_IF_ERROR(words.Require("to"));
  RUTILE_ASSIGN_OR_RETURN(const std::string last, words.QuotedString());
  if (last < first) return ScenarioWords::Mismatch("a key from \"" + first + "\" on", last);
  engine::DamagedSst sst{.first = codec::DataKey(first), .last = codec::DataKey(last)};
  if (words.Accept("at")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string bad, words.QuotedString());
    if (bad < first || last < bad) return ScenarioWords::Mismatch("a key of the SST", bad);
    sst.bad_key = codec::DataKey(bad);
  }
  sst.is_level0 = words.Accept("level0");
  if (words.Accept("latent")) sst.scrub_steps = std::numeric_limits<int>::max();
  return sst;
}

}  // namespace

Status ClusterLevel::Poison(std::size_t node) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  const auto victim = cluster_->node(node - 1)->store().GetLeaseState(kRegion);
  if (!victim) return Failure(NameOf(node) + " has no replica");
  for (const store::Peer& peer : victim->region->peers) {
    const std::size_t sender = peer.store.value() - 1;
    if (peer.id == victim->self || peer.id == victim->leader || !cluster_->is_up(sender)) continue;
    monitor_->ExpectPoisoned(victim->self);
    const raft::Message forged{.type = raft::MessageType::kHeartbeat,
                               .from = peer.id,
                               .to = victim->self,
                               .term = victim->term};
    cluster_->machine(sender).transport().Send(cluster_->store(node - 1),
                                               Encode(store::RaftEnvelope{kRegion, forged}));
    return {};
  }
  return Failure("no other follower is up");
}

void ClusterLevel::AddDamageVerbs() {
  AddVerb("poison", "NODE",
          "poisons the node's replica with a forged heartbeat from a second leader of its term",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] { return Poison(node); });
          });
  AddVerb("bad-sst", "NODE from \"KEY\" to \"KEY\" [at \"KEY\"] [level0] [latent]",
          "damages an SST that covers these keys: in the data block of the `at` key, or else in "
          "its footer. Only a read finds latent damage",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const engine::DamagedSst sst, ReadDamagedSst(words));
            return MakeAction([=, this] { cluster_->DamageSst(node - 1, sst); });
          });
  AddVerb("good-ssts", "NODE", "stops a node with damaged SSTs, which are then readable again",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] { cluster_->RestoreSsts(node - 1); });
          });
  AddVerb("bad-metadata", "NODE",
          "damages a meta SST and its copy on the disk of a node that is down",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this]() -> Status {
              if (cluster_->machine(node - 1).is_running()) return Failure(NameOf(node) + " is up");
              cluster_->DamageSst(node - 1, {.family = engine::ColumnFamily::kMeta,
                                             .first = codec::PlacementKeysBegin(),
                                             .last = codec::RegionKeysEnd()});
              return {};
            });
          });
}

}  // namespace rutile::sim
