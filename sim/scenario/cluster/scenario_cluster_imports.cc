// The verbs that stage and ingest SSTs. Each import is one raw pair, and its id is the key.

#include "codec/pair_list.h"
#include "kv/ingest/ingest_files.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"

namespace rutile::sim {

void ClusterLevel::AddImportVerbs() {
  AddVerb("stage", "NODE... \"KEY\" \"VALUE\"", "writes the pair into an SST on each of the nodes",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            std::vector<std::size_t> targets;
            do {
              RUTILE_ASSIGN_OR_RETURN(targets.emplace_back(), words.Node());
            } while (!words.done() && !words.PeekIsString());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            RUTILE_ASSIGN_OR_RETURN(const std::string value, words.QuotedString());
            return MakeAction([=, this]() -> Status {
              for (const std::size_t node : targets)
                RUTILE_RETURN_IF_ERROR(Stage(node, key, value));
              return {};
            });
          });
  AddVerb("ingest", "NODE \"KEY\" \"VALUE\" as NAME",
          "asks the node to ingest the staged pair, without waiting. It is a call like `put`",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            RUTILE_ASSIGN_OR_RETURN(const std::string value, words.QuotedString());
            RUTILE_RETURN_IF_ERROR(words.Require("as"));
            RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
            return MakeAction([=, this] { return Ingest(node, key, value, name); });
          });
  AddVerb("bad-staged", "NODE missing|corrupt",
          "removes the SSTs that wait on the node to be ingested, or flips a bit in each",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            const bool is_missing = words.Accept("missing");
            if (!is_missing) RUTILE_RETURN_IF_ERROR(words.Require("corrupt"));
            return MakeAction([=, this]() -> Status {
              const std::vector<std::string> paths = StagedFilesOf(node);
              if (paths.empty()) return Failure(NameOf(node) + " has no staged SSTs");
              SimFileSystem& disk = cluster_->machine(node - 1).disk();
              for (const std::string& path : paths) {
                if (is_missing) {
                  RUTILE_RETURN_IF_ERROR(disk.Remove(path));
                } else {
                  disk.FlipBit(path, 100);
                }
              }
              return {};
            });
          });
}

Status ClusterLevel::Stage(std::size_t node, const std::string& key, const std::string& value) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  kv::Imports& imports = cluster_->node(node - 1)->imports();
  world_->RunUntil([&] { return imports.can_ingest_ssts(); }, StatementTimeout());
  const auto list = std::make_shared<std::string>();
  pairs::Append({.key = key, .value = value}, list.get());
  const auto outcome = std::make_shared<std::optional<Status>>();
  imports.StageList(key, kv::ImportKind::kRaw, *list, /*check=*/nullptr,
                    [list, outcome](Status status) { *outcome = std::move(status); });
  world_->RunUntil([&] { return outcome->has_value(); }, StatementTimeout());
  return outcome->value_or(Failure(NameOf(node) + " does not stage " + key));
}

Status ClusterLevel::Ingest(std::size_t node, const std::string& key, const std::string& value,
                            const std::string& name) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::size_t index,
      RecordCall(node, key, {.kind = RegisterCall::Kind::kPut, .value = value}));
  named_calls_[name] = index;
  cluster_->node(node - 1)->imports().Ingest(
      {.region = RegionOf(node, key)}, {key},
      [this, index](const kv::TxnReply<kv::Ingested>& reply) {
        CompleteCall(index, CallOutcomeOf(reply), std::nullopt);
      });
  return {};
}

std::vector<std::string> ClusterLevel::StagedFilesOf(std::size_t node) {
  Result<std::vector<std::string>> names =
      cluster_->machine(node - 1).disk().List(kv::kIngestDirectory);
  if (!names.ok()) return {};
  for (std::string& name : names.value()) name.insert(0, std::string(kv::kIngestDirectory) + "/");
  return std::move(names).value();
}

}  // namespace rutile::sim
