#include "store/admin/admin_proposer.h"

#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/probe.h"
#include "store/admin/member_change.h"

namespace rutile::store {
namespace {

WriteDone WrapChangeDone(ChangeDone done) {
  return [done = std::move(done)](WriteOutcome outcome) mutable {
    if (auto* error = std::get_if<RegionError>(&outcome)) return done(std::move(*error));
    done(Status());
  };
}

// A split applies only in the epoch in which it was proposed, so its `regions` are known in
// advance. The response goes through the replica's executor, so that the store learns of them
// first.
WriteDone WrapSplitDone(std::vector<Region> regions, SplitDone done, Executor& executor) {
  return [&executor, regions = std::move(regions),
          done = std::move(done)](WriteOutcome outcome) mutable {
    executor.Post([regions = std::move(regions), done = std::move(done),
                   outcome = std::move(outcome)]() mutable {
      if (auto* error = std::get_if<RegionError>(&outcome)) return done(std::move(*error));
      done(std::move(regions));
    });
  };
}

}  // namespace

raft::Effects AdminProposer::Propose(SplitRequest request) {
  const auto refuse = [&request](Status status) {
    request.done(std::move(status));
    return raft::Effects();
  };
  Result<SplitCommand> split = PlanSplit(region(), request.keys, request.first_id);
  if (!split.ok()) return refuse(split.status());
  Status status = context_.split_merge.CheckSplit(region(), context_.raft, context_.now);
  if (!status.ok()) return refuse(std::move(status));
  if (request.ids < IdsForSplit(region(), request.keys.size())) {
    return refuse(Status(Code::kUnavailable,
                         "the region has gained peers since the ids for the split were allocated"));
  }
  Appended appended =
      Append(EncodeSplit(split.value()), WrapSplitDone(RegionsAfterSplit(region(), split.value()),
                                                       std::move(request.done), context_.executor));
  if (appended.id) {
    context_.split_merge.OnSplitProposed(*appended.id, context_.now);
    RUTILE_LOG(context_.logger, kInfo, "region split proposed", {"region", ToString(region().id)},
               {"at", ToString(*appended.id)}, {"parts", std::to_string(request.keys.size() + 1)});
  }
  return std::move(appended.effects);
}

raft::Effects AdminProposer::Propose(MergeRequest request) {
  Appended appended = Append(EncodeMerge(request.command), std::move(request.done));
  if (appended.id) context_.split_merge.OnMergeProposed(*appended.id);
  return std::move(appended.effects);
}

raft::Effects AdminProposer::Propose(ChangeRequest request) {
  const auto refuse = [&request](Status status) {
    request.done(std::move(status));
    return raft::Effects();
  };
  LeaderView view = MakeLeaderView(context_.raft);
  view.is_damaged = context_.is_damaged;
  Result<raft::ConfigurationChange> change = PlanChange(region(), request.steps, view);
  if (!change.ok()) return refuse(change.status());
  if (context_.split_merge.MayHavePendingMerge(context_.raft)) {
    return refuse(Status(Code::kUnavailable, "region " + ToString(region().id) +
                                                 " must first apply its pending entries"));
  }
  auto [proposed, effects] = context_.raft.ProposeChange(context_.now, change.value());
  if (!proposed.ok()) {
    RUTILE_SOMETIMES(proposed.status().code() == Code::kUnavailable,
                     "store: a membership change waits for the previous one");
    return refuse(proposed.status());
  }
  for (const MemberStep& step : request.steps) context_.members.Learn(step.peer);
  RUTILE_LOG(context_.logger, kInfo, "membership change proposed",
             {"region", ToString(region().id)}, {"at", ToString(proposed.value().id)},
             {"now", ToString(context_.raft.configuration())});
  context_.proposals.Push({.id = proposed.value().id,
                           .done = WrapChangeDone(std::move(request.done)),
                           .proposed_at = context_.now});
  return std::move(effects);  // NOLINT(*.NewDeleteLeaks): the proposal queue owns the callback.
}

AdminProposer::Appended AdminProposer::Append(std::string payload, WriteDone done) {
  if (payload.size() > context_.max_entry_bytes) {
    done(RegionError(RaftEntryTooLarge{.region = region().id,
                                       .entry_bytes = payload.size(),
                                       .limit_bytes = context_.max_entry_bytes}));
    return {};
  }
  std::vector<Bytes> payloads;
  payloads.emplace_back(std::move(payload));
  auto [outcome, effects] = context_.raft.Propose(context_.now, std::move(payloads));
  const auto* proposed = std::get_if<raft::Proposed>(&outcome);
  if (proposed == nullptr) {
    done(context_.members.RefusalError(std::get<raft::ProposeError>(outcome), context_.raft));
    return {.effects = std::move(effects)};
  }
  context_.proposals.Push(
      {.id = proposed->id, .done = std::move(done), .proposed_at = context_.now});
  return {.id = proposed->id, .effects = std::move(effects)};
}

}  // namespace rutile::store
