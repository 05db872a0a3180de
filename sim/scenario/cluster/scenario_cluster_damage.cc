// The verbs that damage a node's engine.

#include <string>

#include "codec/keys.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"

namespace rutile::sim {
namespace {

// Reads: from "KEY" to "KEY" [at "KEY"] [level0]
Result<engine::DamagedSst> ReadDamagedSst(ScenarioWords& words) {
  RUTILE_RETURN_IF_ERROR(words.Need("from"));
  RUTILE_ASSIGN_OR_RETURN(const std::string first, words.Text());
  RUTILE_RETURN_IF_ERROR(words.Need("to"));
  RUTILE_ASSIGN_OR_RETURN(const std::string last, words.Text());
  if (last < first) return ScenarioWords::Mismatch("a key from \"" + first + "\" on", last);
  engine::DamagedSst sst{.first = codec::DataKey(first), .last = codec::DataKey(last)};
  if (words.Take("at")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string bad, words.Text());
    if (bad < first || last < bad) return ScenarioWords::Mismatch("a key of the SST", bad);
    sst.bad_key = codec::DataKey(bad);
  }
  sst.is_level0 = words.Take("level0");
  return sst;
}

}  // namespace

void ClusterLevel::AddDamageVerbs() {
  AddVerb("bad-sst", "NODE from \"KEY\" to \"KEY\" [at \"KEY\"] [level0]",
          "an SST with these keys is damaged: in the data block of one key, or else in its footer",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const engine::DamagedSst sst, ReadDamagedSst(words));
            return ScenarioDo([=, this] { cluster_->DamageSst(node - 1, sst); });
          });
  AddVerb("bad-metadata", "NODE",
          "a meta SST and its copy are damaged on the disk of a node that is down",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return ScenarioDo([=, this]() -> Status {
              if (cluster_->machine(node - 1).is_running()) return Failure(NameOf(node) + " is up");
              cluster_->DamageSst(node - 1, {.family = engine::Family::kMeta,
                                             .first = codec::PlacementKeysBegin(),
                                             .last = codec::RegionKeysEnd()});
              return {};
            });
          });
}

}  // namespace rutile::sim
