#include "recovery/steps.h"

#include <algorithm>
#include <map>
#include <span>
#include <string>
#include <utility>

#include "recovery/report.h"

namespace rutile::recovery {
namespace {

// Keeps a request below the message size limit, even with the longest keys.
constexpr std::size_t kRegionsPerRequest = 100;

store::Region NewRegion(const KeyRange& keys, StoreId store, std::uint64_t version,
                        std::uint64_t* next_id) {
  store::Region region{.id = RegionId((*next_id)++),
                       .start_key = keys.lower,
                       .end_key = keys.upper,
                       .epoch = {.conf_version = 1, .version = version}};
  region.peers.push_back({.id = PeerId((*next_id)++), .store = store});
  return region;
}

template <class Item>
std::vector<std::span<const Item>> Batches(const std::vector<Item>& items) {
  std::vector<std::span<const Item>> batches;
  for (std::size_t i = 0; i < items.size(); i += kRegionsPerRequest) {
    batches.push_back(std::span(items).subspan(i, std::min(kRegionsPerRequest, items.size() - i)));
  }
  return batches;
}

}  // namespace

Status Steps::Begin(const std::vector<NodeSurvey>& surveys) {
  const std::set<StoreId>& lost = survivors_.roster().lost();
  RecoveryStepRequest step;
  RecoveryStepRequest::Ids* ids = step.mutable_begin();
  for (const StoreId store : lost) ids->add_ids(store.value());
  for (const NodeSurvey& survey : surveys) {
    if (survey.is_recovering && survey.fenced == lost) continue;
    RUTILE_RETURN_IF_ERROR(survivors_.Send(survey.store, step).status());
  }
  return {};
}

Status Steps::TakeOverPlacement(const Plan& plan) {
  RecoveryStepRequest step;
  step.mutable_take_over_placement()->set_min_next_id(plan.min_next_id);
  step.mutable_take_over_placement()->set_min_timestamp_ms(plan.min_timestamp_ms);
  return survivors_.Send(plan.placement->store, std::move(step)).status();
}

Status Steps::RemoveLostNodes(const NodeSurvey& leader) {
  const bool is_needed = std::ranges::any_of(leader.nodes, [&](const NodeRecord& node) {
    return !node.is_removed && survivors_.roster().lost().contains(node.store);
  });
  if (!is_needed) return {};
  RecoveryStepRequest step;
  step.set_remove_fenced(true);
  RUTILE_RETURN_IF_ERROR(survivors_.Send(leader.store, std::move(step)).status());
  return Status(Code::kUnavailable, "the lost nodes are being removed");
}

Status Steps::ReplayLogs(const Plan& plan) {
  std::map<StoreId, RecoveryStepRequest> steps;
  for (const Replay& replay : plan.replays) {
    steps[replay.store].mutable_force_commit()->add_ids(replay.region.value());
  }
  for (auto& [store, step] : steps) {
    RUTILE_RETURN_IF_ERROR(survivors_.Send(store, std::move(step)).status());
  }
  return {};
}

Result<std::uint64_t> Steps::AllocateIds(StoreId leader, std::size_t regions) {
  if (regions == 0) return std::uint64_t{0};
  RecoveryStepRequest step;
  step.set_allocate_ids(2 * regions);
  return survivors_.Send(leader, std::move(step));
}

Status Steps::ReplaceReplicas(const Plan& plan, StoreId leader) {
  RUTILE_ASSIGN_OR_RETURN(std::uint64_t next_id, AllocateIds(leader, plan.recovered.size()));
  // A replica without successors is deleted only in a later round, once the newer copies of its
  // keys are serving.
  std::map<StoreId, std::vector<Replacement>> by_store;
  for (const Replacement& one : plan.replacements) {
    if (one.kept.empty() == plan.recovered.empty()) by_store[one.store].push_back(one);
  }
  for (const auto& [store, replacements] : by_store) {
    for (const std::span<const Replacement> batch : Batches(replacements)) {
      RecoveryStepRequest step;
      std::vector<std::string> lines;
      for (const Replacement& one : batch) {
        RecoveryStepRequest::Replacement* out = step.mutable_replace()->add_replicas();
        out->set_region_id(one.region.value());
        out->set_peer_id(one.peer.value());
        out->set_conf_version(one.epoch.conf_version);
        out->set_version(one.epoch.version);
        for (const KeyRange& keys : one.kept) {
          const store::Region successor = NewRegion(keys, store, plan.version, &next_id);
          out->add_successors(store::EncodeRegion(successor));
          lines.push_back("region " + ToString(one.region) + " goes on with " +
                          survivors_.roster().NameOf(store) + " as " +
                          DescribeRegion(successor.id, keys));
        }
      }
      RUTILE_RETURN_IF_ERROR(survivors_.Send(store, std::move(step)).status());
      for (const std::string& line : lines) environment_.Print(line);
    }
  }
  return {};
}

Status Steps::CreateEmptyRegions(const Plan& plan, StoreId leader,
                                 const std::vector<NodeSurvey>& surveys) {
  RUTILE_ASSIGN_OR_RETURN(std::uint64_t next_id, AllocateIds(leader, plan.lost.size()));
  std::map<StoreId, std::size_t> replicas;
  for (const NodeSurvey& survey : surveys) replicas[survey.store] = survey.replicas.size();
  for (const std::span<const LostRange> batch : Batches(plan.lost)) {
    auto& [store, count] =
        *std::ranges::min_element(replicas, {}, [](const auto& one) { return one.second; });
    count += batch.size();
    RecoveryStepRequest check, create;
    std::vector<std::string> lines;
    for (const LostRange& range : batch) {
      const store::Region region = NewRegion(range.keys, store, plan.version, &next_id);
      create.mutable_create()->add_regions(store::EncodeRegion(region));
      lines.push_back(DescribeRegion(region.id, range.keys) + " was created empty on " +
                      survivors_.roster().NameOf(store));
    }
    // A survey can miss a replica in the middle of a split. The new region would hide its data.
    *check.mutable_check_free() = create.create();
    for (const NodeSurvey& survey : surveys) {
      RUTILE_RETURN_IF_ERROR(survivors_.Send(survey.store, check).status());
    }
    RUTILE_RETURN_IF_ERROR(survivors_.Send(store, std::move(create)).status());
    for (const std::string& line : lines) environment_.Print(line);
  }
  return {};
}

Status Steps::Finish(const std::vector<NodeSurvey>& surveys) {
  RecoveryStepRequest step;
  step.set_finish(true);
  for (const NodeSurvey& survey : surveys) {
    RUTILE_RETURN_IF_ERROR(survivors_.Send(survey.store, step).status());
  }
  return {};
}

}  // namespace rutile::recovery
