#include "store/apply/entry_applier.h"

#include <utility>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/admin/split.h"
#include "store/repair/check_record.h"

namespace rutile::store {
namespace {

// A small entry can have a large result, such as the previous value of a compare-and-swap. Results
// are delivered early when they reach this size.
constexpr std::size_t kMaxWaitingResultBytes = std::size_t{4} << 20;

std::size_t ResultBytes(const WriteOutcome& outcome) {
  const auto* result = std::get_if<CommandResult>(&outcome);
  if (result == nullptr) return 0;
  return result->payload.size() + (result->previous ? result->previous->size() : 0);
}

// Placement's commands have their own formats, and its region never splits.
bool IsSplitOf(const Region& region, const Entry& entry) {
  return entry.type == EntryType::kNormal && region.id >= kFirstUserRegion &&
         IsSplit(entry.payload.view());
}

}  // namespace

Status EntryApplier::Apply(ApplyWork& work, std::vector<ApplyReply>& replies) {
  auto entry = work.slice.entries.begin();
  auto proposal = work.proposals.begin();
  if (deferred_) {
    while (entry->id != deferred_->id) ++entry;
    while (proposal != work.proposals.end() && proposal->id.index < entry->id.index) ++proposal;
  } else {
    // Repeating or skipping an entry would make this replica diverge permanently.
    RUTILE_CHECK(work.slice.prev == writer_.reached(),
                 "the slice does not continue the previous one");
  }
  for (; entry != work.slice.entries.end(); ++entry) {
    RUTILE_ASSIGN_OR_RETURN(WriteOutcome outcome,
                            deferred_ ? FinishDeferred() : ApplyEntry(*entry, work.is_merge));
    if (writer_.has_steps()) {
      RUTILE_CHECK(!admin_.has_staged(), "a split or a merge cannot defer a step");
      deferred_ = DeferredEntry{.id = entry->id, .outcome = std::move(outcome)};
      return {};
    }
    writer_.Advance(entry->id);
    if (admin_.has_staged()) RUTILE_RETURN_IF_ERROR(CommitStaged());
    RUTILE_RETURN_IF_ERROR(ServeViewIfReached());
    if (proposal != work.proposals.end() && proposal->id == entry->id) {
      result_bytes_ += ResultBytes(outcome);
      replies.push_back({std::move(proposal->done), std::move(outcome)});
      ++proposal;
      if (result_bytes_ >= kMaxWaitingResultBytes) RUTILE_RETURN_IF_ERROR(WriteAndReply(replies));
    }
    if (writer_.changes().size_bytes() >= writer_.deps().max_batch_bytes ||
        RUTILE_BUGGIFY("buggify store: what was applied is written early")) {
      RUTILE_RETURN_IF_ERROR(writer_.Flush());
    }
  }
  RUTILE_CHECK(proposal == work.proposals.end(), "a proposal has no matching entry");
  return {};
}

Result<WriteOutcome> EntryApplier::ApplyEntry(const Entry& entry, bool is_merge) {
  const std::string_view payload = entry.payload.view();
  if (is_merge) return ApplyMerge(entry);
  if (region().pending_merge && entry.type == EntryType::kNormal) {
    RUTILE_SOMETIMES(true, "store: a write is rejected after a merge is prepared");
    return WriteOutcome(RegionError(Merging{region().id}));
  }
  if (IsSplitOf(region(), entry)) return admin_.ApplySplit(payload, *machine_, writer_);
  if (entry.type == EntryType::kNormal) return SkipIfDamaged(ApplyCommand(entry));
  if (entry.type == EntryType::kConfig) {
    RUTILE_RETURN_IF_ERROR(admin_.ApplyConfiguration(payload, writer_));
  }
  return WriteOutcome();
}

Result<WriteOutcome> EntryApplier::ApplyCommand(const Entry& entry) {
  Result<WriteOutcome> outcome = machine_->Apply(entry.id, entry.payload.view(), writer_);
  if (outcome.ok()) RUTILE_RETURN_IF_ERROR(writer_.DeferLargeDeletions());
  return outcome;
}

Result<WriteOutcome> EntryApplier::ApplyMerge(const Entry& entry) {
  Result<WriteOutcome> outcome = admin_.ApplyMerge(entry.payload.view(), *machine_, writer_);
  if (outcome.ok() && admin_.is_committing_merge()) {
    const RegionId source = admin_.merge_source();
    const Status inherited = InheritCheckRecord(source, region().id, entry.id.index, writer_);
    if (!inherited.ok()) outcome = inherited;
    DeleteCheckRecords(source, &writer_.changes());
  }
  // The source has left the store by now, and only a restart brings it back. So corruption that is
  // found while committing the merge must stop the node, not just this replica.
  if (admin_.is_committing_merge()) writer_.ClearCorruption();
  return outcome;
}

std::optional<LogId> EntryApplier::deferred_entry() const {
  return deferred_ ? std::optional(deferred_->id) : std::nullopt;
}

void EntryApplier::OnStepsDone(Status status) { deferred_->status = std::move(status); }

Result<WriteOutcome> EntryApplier::FinishDeferred() {
  Rare<DeferredEntry> entry = std::exchange(deferred_, {});
  if (entry->status.ok()) return std::move(entry->outcome);
  return SkipIfDamaged(writer_.RecordCorruption(std::move(entry->status)));
}

Result<WriteOutcome> EntryApplier::SkipIfDamaged(Result<WriteOutcome> outcome) {
  if (outcome.ok()) return outcome;
  const bool is_sole_replica = region().id >= kFirstUserRegion && region().peers.size() == 1;
  if (!writer_.saw_corruption() || !is_sole_replica) return outcome;
  writer_.ClearCorruption();
  listener_.OnApplyDamage(outcome.status(), /*is_stuck=*/false);
  // No peer can restore the data, and a restart would fail on the same entry.
  RUTILE_SOMETIMES(true, "store: a command is skipped because of corrupt data");
  writer_.DropCurrent();
  return WriteOutcome(RegionError(Undetermined{outcome.status().ToString()}));
}

Status EntryApplier::CommitStaged() {
  admin_.AdoptStaged();
  RUTILE_RETURN_IF_ERROR(writer_.Flush());
  if (const Rare<Region> source = admin_.OnStagedWritten()) listener_.OnMergeCommitted(*source);
  return LoadMachine();
}

Status EntryApplier::RequestView(ViewRequest request) {
  if (request.at.IsZero()) return ServeView(std::move(request));
  view_ = std::move(request);
  return ServeViewIfReached();
}

Status EntryApplier::ServeViewIfReached() {
  if (!view_ || writer_.reached().index != view_->at) return {};
  return ServeView(std::move(*std::exchange(view_, {})));
}

Status EntryApplier::ServeView(ViewRequest request) {
  RUTILE_RETURN_IF_ERROR(writer_.Flush());
  request.done({.snapshot = writer_.deps().engine.GetSnapshot(),
                .ranges = machine_->Ranges(region()),
                .installed = installed(),
                .applied = writer_.applied().index});
  return {};
}

bool EntryApplier::CanShareBatch() const {
  return !admin_.has_unreported_change() && !writer_.changes_metadata() &&
         writer_.reached() != writer_.applied();
}

Status EntryApplier::WriteAndReply(std::vector<ApplyReply>& replies) {
  RUTILE_RETURN_IF_ERROR(writer_.Flush());
  NotifyRegionChange();
  Reply(replies);
  return {};
}

void EntryApplier::Reply(std::vector<ApplyReply>& replies) {
  listener_.OnApplied(writer_.applied().index);
  for (ApplyReply& reply : replies) reply.done(std::move(reply.outcome));
  replies.clear();
  result_bytes_ = 0;
}

void EntryApplier::NotifyRegionChange() {
  if (std::optional<std::vector<Region>> children = admin_.TakeChange()) {
    listener_.OnRegionApplied(admin_.shared_region(), *std::move(children));
  }
}

Status EntryApplier::OnSnapshotInstalled(LogId id) {
  writer_.OnSnapshotInstalled(id);
  installed_ = id.index.value();
  machine_->OnSnapshotInstalled();
  RUTILE_RETURN_IF_ERROR(machine_->Load(writer_.deps().engine));
  // The descriptor came with the data.
  RUTILE_ASSIGN_OR_RETURN(std::optional<Region> received, ReadStoredRegion());
  if (!received) {
    return Status(Code::kCorruption, "the snapshot at " + ToString(id) + " has no descriptor");
  }
  admin_.OnSnapshotInstalled(*std::move(received));
  return {};
}

Result<std::optional<Region>> EntryApplier::ReadStoredRegion() {
  RUTILE_ASSIGN_OR_RETURN(
      const std::optional<std::string> stored,
      writer_.deps().engine.Get(engine::ColumnFamily::kMeta, codec::RegionKey(region().id)));
  if (!stored) return std::optional<Region>();
  RUTILE_ASSIGN_OR_RETURN(Region decoded, DecodeRegion(*stored));
  return std::optional(std::move(decoded));
}

void EntryApplier::RestoreRegion() {
  Result<std::optional<Region>> stored = ReadStoredRegion();
  if (stored.ok() && stored.value()) admin_.Restore(*std::move(stored).value());
}

}  // namespace rutile::store
