#include "schedule/region/region_merger.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "kv/lock/lock_handover.h"
#include "kv/split_keys.h"
#include "schedule/region/merge_condition.h"
#include "store/disk/disk_monitor.h"
#include "store/store.h"

namespace rutile::schedule {
namespace {

using MergeStep = store::MergeCommand::Kind;
using MergeMessageKind = MergeMessage::Kind;

constexpr Duration kMergeTickInterval = Milliseconds(10);
// The timeout is short, because the source is unavailable meanwhile and a merge can be retried.
constexpr Duration kMergeTimeout = Milliseconds(1500);
constexpr Duration kMaxMergeBackoff = Seconds(1);
// A rollback takes less than this even if a stalled leader has to be replaced first.
constexpr Duration kStuckMergeTime = Seconds(15);
constexpr char kStuckMergeKey[] = "stuck merge";

// Reports the steps that end a merge. `region` has applied `command`.
void ReportMergeStep(RegionId region, const store::MergeCommand& command, Logger& logger) {
  if (command.kind == MergeStep::kCommit) {
    RUTILE_EVENT(logger, kInfo, kMerge, "region merged", "small region",
                 {"region", ToString(command.other.id)}, {"into", ToString(region)});
  } else if (command.kind == MergeStep::kRollback) {
    RUTILE_EVENT(logger, kInfo, kMerge, "merge rolled back",
                 "the target has changed, or a replica was not ready in time",
                 {"region", ToString(region)});
  }
}

}  // namespace

void RegionMerger::Start() {
  deps_.store.Watch(weak_from_this());
  for (const store::LeaseState& replica : deps_.store.ListLeaseStates()) {
    if (replica.region->pending_merge) OnRegionChanged(replica.region->id);
  }
}

void RegionMerger::StartMerge(RegionId source, RegionId target, std::uint64_t max_bytes) {
  deps_.background.Post([=, this] {
    const std::uint64_t version = deps_.placement.View()->cluster_version;
    if (version < placement::cluster_version::kManyRegions) return;
    const std::optional<store::LeaseState> from = deps_.store.GetLeaseState(source),
                                           to = deps_.store.GetLeaseState(target);
    if (!from || !to || !from->is_leader) return;
    if (!MayProposeMerge(*deps_.placement.View(), *from->region, *to->region)) return;
    if (!IsDiskHealthy() || !deps_.disks.AreHealthy(*from->region)) return;
    // The sizes that the planner has used are several seconds old and rounded down.
    const std::uint64_t bytes = kv::ApproximateRegionSize(deps_.engine, *from->region) +
                                kv::ApproximateRegionSize(deps_.engine, *to->region);
    if (bytes > max_bytes) return;
    const store::MergeCommand prepare{
        .kind = MergeStep::kPrepare,
        .epoch = from->region->epoch,
        .other = *to->region,
        .records_last_peer = version >= placement::cluster_version::kMergeTargetPeers};
    kv::PersistMemoryLocks(deps_.store, deps_.scheduler, deps_.executor, source, [=, this] {
      deps_.executor.Post([=, this] { Propose(source, prepare); });
    });
  });
}

void RegionMerger::OnRegionChanged(RegionId region) {
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(region);
  if (replica && replica->region->pending_merge)
    deps_.executor.Post([this, region] { Track(region); });
}

void RegionMerger::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != MergeMessage::kChannel) return;
  if (std::optional<MergeMessage> message = DecodeMergeMessage(datagram.payload)) {
    deps_.executor.Post(
        [this, from, message = *std::move(message)] { HandleMessage(from, message); });
  }
}

RegionMerger::MergeProgress* RegionMerger::Track(RegionId region) {
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(region);
  if (!replica || !replica->region->pending_merge || replica->is_retired) {
    merges_.erase(region);
    return nullptr;
  }
  MergeProgress& merge = merges_[region];
  if (merge.source != *replica->region)
    merge = {.source = *replica->region, .since = deps_.clock.Now()};
  if (!std::exchange(is_timer_set_, true))
    deps_.executor.PostAfter(kMergeTickInterval, [this] { OnTimer(); });
  return &merge;
}

void RegionMerger::OnTimer() {
  if (std::exchange(needs_flush_, false)) StartFlush();
  is_timer_set_ = false;
  for (auto next = merges_.begin(); next != merges_.end();) {
    if (MergeProgress* merge = Track((next++)->first)) Drive(*merge);
  }
  ReportStuckMerge();
}

// One flush serves all merges that were prepared meanwhile. A merge that was prepared too late for
// a running flush requests the next one.
void RegionMerger::StartFlush() {
  if (std::exchange(is_flushing_, true)) return;
  deps_.background.Post([this] {
    static_cast<void>(deps_.engine.Flush());  // If it fails, so does the store's next write.
    deps_.executor.Post([this] { is_flushing_ = false; });
  });
}

void RegionMerger::ReportStuckMerge() {
  const auto oldest =
      std::ranges::min_element(merges_, {}, [](const auto& entry) { return entry.second.since; });
  // A store with a blocked disk may merely have failed to apply the end of the merge.
  if (oldest == merges_.end() || deps_.clock.Now() - oldest->second.since < kStuckMergeTime ||
      IsBlocked(deps_.store.disk_monitor().condition())) {
    return deps_.problems.Clear(kStuckMergeKey);
  }
  const store::Region& source = oldest->second.source;
  const bool is_aborted =
      InferMergeOutcome(source, deps_.store.LastKnownDescriptor(source.pending_merge->target)) ==
      store::MergeOutcome::kAborted;
  const std::string blocker = ToString(is_aborted ? source.id : source.pending_merge->target);
  deps_.problems.Set(
      kStuckMergeKey,
      {.kind = "operation_stuck",
       .what = "region " + ToString(source.id) + " is frozen for a merge into region " +
               ToString(source.pending_merge->target) + ", and region " + blocker +
               " has not committed the rollback",
       .action = "make sure that a majority of the replicas of region " + blocker +
                 " are running, connected and have working disks"});
}

void RegionMerger::Drive(MergeProgress& merge) {
  const Instant now = deps_.clock.Now();
  if (now < merge.next_try) return;
  merge.next_try = now + std::min((now - merge.since) / 8, kMaxMergeBackoff);
  const store::Region& source = merge.source;
  if (now - merge.since >= kMergeTimeout ||
      RUTILE_BUGGIFY("buggify node: a merge is given up early")) {
    SendToMembers(MergeMessageKind::kProposeBumpEpoch, source);
    // The target may have moved off all of the source's stores, so every store is asked about it.
    for (const placement::StoreStatus& store : deps_.placement.Stores()) {
      Send(store.info.id, {.kind = MergeMessageKind::kQueryReady, .source = source});
    }
    return;
  }
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(source.id);
  if (replica && replica->is_leader) SendToMembers(MergeMessageKind::kQueryReady, source);
}

bool RegionMerger::IsDiskHealthy() const {
  return deps_.store.disk_monitor().condition() == store::DiskCondition::kHealthy;
}

bool RegionMerger::IsReady(const store::Region& source) {
  MergeProgress* merge = Track(source.id);
  if (merge == nullptr || merge->source != source) return false;
  const store::PendingMerge& prepare = *source.pending_merge;
  const std::optional<store::LeaseState> from = deps_.store.GetLeaseState(source.id),
                                         to = deps_.store.GetLeaseState(prepare.target);
  if (!from || !to || !from->has_consistent_data || !to->has_consistent_data ||
      to->region->epoch != prepare.epoch)
    return false;
  // The target's descriptor records only its last source. It must not be overwritten before an
  // earlier source has learned its outcome from it.
  const bool is_only_source = std::ranges::none_of(merges_, [&](const auto& other) {
    return other.first != source.id && other.second.source.pending_merge->target == prepare.target;
  });
  if (!is_only_source || !deps_.store.damage().empty()) return false;
  if (!IsDiskHealthy()) return false;
  if (!merge->ready_sequence) merge->ready_sequence = deps_.engine.WrittenSequence();
  const bool is_durable = deps_.engine.DurableSequence() >= *merge->ready_sequence;
  needs_flush_ = needs_flush_ || !is_durable;
  return is_durable;
}

void RegionMerger::HandleMessage(StoreId from, const MergeMessage& message) {
  const store::PendingMerge& prepare = *message.source.pending_merge;
  switch (message.kind) {
    case MergeMessageKind::kQueryReady:
      return Send(from, {.kind = IsReady(message.source) ? MergeMessageKind::kReady
                                                         : MergeMessageKind::kNotReady,
                         .source = message.source,
                         .target = deps_.store.LastKnownDescriptor(prepare.target)});
    case MergeMessageKind::kNotReady:
    case MergeMessageKind::kReady: return HandleResponse(from, message);
    case MergeMessageKind::kProposeCommit:
      return Propose(prepare.target,
                     {.kind = MergeStep::kCommit, .epoch = prepare.epoch, .other = message.source});
    case MergeMessageKind::kProposeBumpEpoch:
      return Propose(prepare.target, {.kind = MergeStep::kBumpEpoch, .epoch = prepare.epoch});
  }
}

void RegionMerger::HandleResponse(StoreId from, const MergeMessage& response) {
  MergeProgress* merge = Track(response.source.id);
  if (merge == nullptr || merge->source != response.source) return;
  const store::Region& source = merge->source;
  switch (InferMergeOutcome(source, response.target)) {
    case store::MergeOutcome::kCommitted:
      return deps_.store.OnDescriptorLearned(AsMergedSource(source));
    case store::MergeOutcome::kAborted:
      RUTILE_SOMETIMES(true, "node: a merge is rolled back");
      return Propose(source.id, {.kind = MergeStep::kRollback, .epoch = source.epoch});
    case store::MergeOutcome::kUnknown: break;
  }
  if (response.kind == MergeMessageKind::kReady) merge->ready.insert(from);
  // The target's peers are checked, because `rutile recover` may have removed some of the source's
  // since the merge was prepared.
  const auto is_ready = [&](const store::Peer& peer) { return merge->ready.contains(peer.store); };
  if (response.target.epoch == source.pending_merge->epoch &&
      std::ranges::all_of(response.target.peers, is_ready)) {
    SendToMembers(MergeMessageKind::kProposeCommit, source);
  }
}

void RegionMerger::Send(StoreId to, const MergeMessage& message) {
  if (to == deps_.store.id()) return deps_.executor.Post([=, this] { HandleMessage(to, message); });
  deps_.store.SendDatagram(to, {.channel = MergeMessage::kChannel, .payload = Encode(message)});
}

void RegionMerger::SendToMembers(MergeMessageKind kind, const store::Region& source) {
  for (const store::Peer& peer : source.peers) Send(peer.store, {.kind = kind, .source = source});
}

// The proposal's outcome is ignored, because it becomes visible in the region descriptors.
void RegionMerger::Propose(RegionId region, const store::MergeCommand& command) {
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(region);
  if (!replica || !replica->is_leader || replica->region->epoch != command.epoch) return;
  if (!proposing_.insert(region).second) return;
  const auto done = [this, region, command](const store::WriteOutcome& outcome) {
    if (std::holds_alternative<store::CommandResult>(outcome)) {
      ReportMergeStep(region, command, deps_.store.logger());
    }
    deps_.executor.Post([this, region] { proposing_.erase(region); });
  };
  deps_.store.Merge(region, {.command = command, .done = done});
}

}  // namespace rutile::schedule
