#include "store/apply/apply_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/probe.h"
#include "base/prefetch.h"
#include "env/disk_wait.h"
#include "store/admin/split.h"
#include "store/read/warm_up.h"
#include "store/repair/check_record.h"

namespace rutile::store {
namespace {

// How long an installed snapshot's file is kept before the queue forces a flush and removes it.
constexpr Duration kSnapshotFileRetention = Seconds(1);

bool IsMergeOf(RegionId region, const Entry& entry) {
  return entry.type == EntryType::kNormal && IsMerge(region, entry.payload.view());
}

// Returns whether `entry` changes only the region's data. Other stores may wait for any other kind.
bool IsDataCommand(RegionId region, const Entry& entry) {
  return region >= kFirstUserRegion && entry.type == EntryType::kNormal &&
         !IsSplit(entry.payload.view()) && !IsMergeOf(region, entry);
}

// Records that the replica's data are about to become a copy of another's.
Result<StepProgress> RecordCopyStep(StepContext& context) {
  engine::WriteBatch batch;
  RUTILE_RETURN_IF_ERROR(RecordCopy(context.engine, context.region, context.id.index, &batch));
  RUTILE_RETURN_IF_ERROR(context.engine.Write(batch));
  return StepProgress::Done();
}

// A follower applies its entries long after it has received them, mostly one for each item of work.
void PrefetchFirstPayloads(const std::vector<ApplyWork>& works) {
  constexpr std::size_t kMaxPrefetchBytes = 512;
  for (const ApplyWork& work : works) {
    if (work.slice.empty()) continue;
    const std::string_view payload = work.slice.entries.front().payload.view();
    PrefetchBytes(payload.data(), std::min(payload.size(), kMaxPrefetchBytes));
  }
}

}  // namespace

ApplyQueue::ApplyQueue(const ApplyDeps& deps, ApplyListener& listener,
                       std::shared_ptr<const Region> applied_region, PeerId self, LogId applied,
                       std::unique_ptr<StateMachine> machine)
    : deps_(deps),
      listener_(listener),
      id_(applied_region->id),
      admin_(std::move(applied_region), self),
      writer_(deps, admin_, applied),
      applier_(listener, admin_, writer_, std::move(machine)) {
  if (deps_.watcher != nullptr) deps_.watcher->OnRegionPresent(region());
}

// --- Queueing and applying.

void ApplyQueue::PushEntries(LogSlice slice, std::vector<Proposal> proposals, bool may_delay) {
  const auto is_data = [this](const Entry& entry) { return IsDataCommand(id_, entry); };
  if (may_delay && proposals.empty() && deps_.timer.delay() > Duration::zero() &&
      std::ranges::all_of(slice.entries, is_data)) {
    return PushDelayed(std::move(slice));
  }
  const auto is_merge = [this](const Entry& entry) { return IsMergeOf(id_, entry); };
  if (std::ranges::none_of(slice.entries, is_merge)) {
    return Push({.slice = std::move(slice), .proposals = std::move(proposals)});
  }
  // Entries are queued one by one, so that the queue can pause before any of them.
  auto proposal = proposals.begin();
  for (Entry& entry : slice.entries) {
    ApplyWork work{.slice = {.prev = std::exchange(slice.prev, entry.id)},
                   .is_merge = is_merge(entry)};
    if (proposal != proposals.end() && proposal->id == entry.id) {
      work.proposals.push_back(std::move(*proposal++));
    }
    work.slice.entries.push_back(std::move(entry));
    Push(std::move(work));
  }
}

void ApplyQueue::PushInstall(LogId id) { Push({.install = id}); }

void ApplyQueue::PushInterruptedInstall(LogId id) {
  ApplyWork work{.install = id};
  work.enqueued_at = deps_.clock.Now();
  backlog_.PushAllowedInstall(std::move(work));
}

void ApplyQueue::PushStop(StopCallback on_stopped) { Push({.on_stopped = std::move(on_stopped)}); }

void ApplyQueue::PushViewRequest(Index at, ViewCallback done) {
  Push({.view = {.done = std::move(done), .at = at}});
}

void ApplyQueue::Push(ApplyWork work) {
  work.enqueued_at = deps_.clock.Now();
  if (backlog_.Push(std::move(work))) Schedule();
}

void ApplyQueue::PushDelayed(LogSlice slice) {
  RUTILE_SOMETIMES(true, "store: a follower delays applying entries");
  // The intended delay does not count as waiting in the metrics.
  const Instant due = deps_.clock.Now() + deps_.timer.delay();
  switch (backlog_.PushDelayed({.slice = std::move(slice), .enqueued_at = due})) {
    case ApplyBacklog::Action::kNone: return;
    case ApplyBacklog::Action::kSchedule: return Schedule();
    case ApplyBacklog::Action::kStartTimer: break;
  }
  deps_.timer.Post(WhileOwned([this] {
    if (backlog_.OnTimer()) Schedule();
  }));
}

void ApplyQueue::Expedite() {
  if (backlog_.TryScheduleIfReady()) Schedule();
}

void ApplyQueue::AllowInstall() {
  if (backlog_.AllowInstall()) Schedule();
}

void ApplyQueue::Schedule() {
  deps_.group.Post(WhileOwned([this] { Run(); }));
}

void ApplyQueue::ScheduleIfDue() {
  if (state_ == State::kActive && backlog_.TryScheduleIfReady()) Schedule();
}

void ApplyQueue::Run() {
  PrefetchObject(*this);
  if (state_ == State::kActive) {
    std::vector<ApplyWork> works = backlog_.Take();
    PrefetchFirstPayloads(works);
    if (works.empty() || MaybeWaitForRange(works) || MaybeWaitForReads(works)) return;
    return Process(std::move(works));
  }
  backlog_.BeginTask();
  if (state_ == State::kPaused) return;
  state_ = State::kActive;
  Process(std::exchange(held_, {}));
}

void ApplyQueue::Process(std::vector<ApplyWork> works) {
  if (failed_) {
    Discard(std::move(works), {});
    ScheduleIfDue();
    return;
  }
  const Instant begin = deps_.clock.Now();
  const Instant oldest = std::min(begin, works.front().enqueued_at);
  std::vector<ApplyReply> replies;
  writer_.ClearCorruption();
  Status status = Apply(works, replies);
  deps_.metrics.apply_wait.Observe(begin - oldest);
  deps_.metrics.apply_time.Observe(deps_.clock.Now() - begin);
  if (!status.ok()) Fail(std::move(status), std::move(works), std::move(replies));
  ScheduleIfDue();
}

Status ApplyQueue::Apply(std::vector<ApplyWork>& works, std::vector<ApplyReply>& replies) {
  if (const std::optional<LogId> id = works.front().install) {
    return writer_.RecordCorruption(installing_ == nullptr ? BeginInstall(works) : EndInstall(*id));
  }
  for (auto work = works.begin(); work != works.end(); ++work) {
    if (work->on_stopped) {
      RUTILE_RETURN_IF_ERROR(applier_.WriteAndReply(replies));
      failed_ = true;
      work->on_stopped(region());
      return {};
    }
    if (work->loads_machine) {
      RUTILE_RETURN_IF_ERROR(applier_.LoadMachine());
      if (deps_.watcher != nullptr) deps_.watcher->OnRegionPresent(region());
      continue;
    }
    if (work->view.done) {
      RUTILE_RETURN_IF_ERROR(applier_.RequestView(std::move(work->view)));
      continue;
    }
    RUTILE_RETURN_IF_ERROR(applier_.Apply(*work, replies));
    if (const std::optional<LogId> id = applier_.deferred_entry()) {
      RUTILE_RETURN_IF_ERROR(applier_.WriteAndReply(replies));
      works.erase(works.begin(), work);
      // A step may write the entry's metadata itself, so reads must bypass the cache meanwhile.
      if (writer_.changes_metadata()) writer_.BeginMetadataChange();
      PauseForSteps(std::move(works), *id, writer_.TakeSteps());
      return {};
    }
  }
  if (!applier_.CanShareBatch()) return applier_.WriteAndReply(replies);
  WriteWithGroup(std::move(replies));
  return {};
}

void ApplyQueue::WriteWithGroup(std::vector<ApplyReply> replies) {
  auto written = [this, alive = owner_.lock(),
                  replies = std::move(replies)](const Status& status) mutable {
    if (!status.ok()) return Fail(writer_.RecordCorruption(status), {}, std::move(replies));
    writer_.OnReleasedWritten();
    applier_.Reply(replies);
  };
  deps_.group.AddToBatch(writer_.Release(), std::move(written));
}

// --- Pauses.

void ApplyQueue::Pause(std::vector<ApplyWork> works) {
  state_ = State::kPaused;
  held_ = std::move(works);
}

// The held work continues in an ordinary apply task. The backlog allows only one at a time, so no
// task can begin while the changes of the previous one are still in the group's batch.
void ApplyQueue::Resume() {
  state_ = State::kResuming;
  if (backlog_.TrySchedule()) Schedule();
}

Result<std::optional<RangeExpansion>> ApplyQueue::ExpansionOf(const ApplyWork& work) const {
  std::optional<RangeExpansion> expansion;
  if (work.install) {
    const SnapshotFile file(deps_.files, region().id, *work.install);
    RUTILE_ASSIGN_OR_RETURN(Region incoming, ReadDescriptor(file, region().id));
    if (incoming.merges > 0) expansion = {.target = std::move(incoming)};
  } else if (work.is_merge && !machine().CheckMergeAllowed()) {
    RUTILE_ASSIGN_OR_RETURN(MergeCommand command,
                            DecodeMerge(work.slice.entries.front().payload.view()));
    std::optional<Region> after = RegionAfter(region(), command);
    if (after && command.kind == MergeCommand::Kind::kCommit) {
      expansion = {.target = *std::move(after), .source = std::move(command.other)};
    }
  }
  return expansion;
}

bool ApplyQueue::MaybeWaitForRange(std::vector<ApplyWork>& works) {
  if (failed_) return false;
  Result<std::optional<RangeExpansion>> expansion = ExpansionOf(works.front());
  if (!expansion.ok()) {
    Fail(writer_.RecordCorruption(expansion.status()), std::move(works), {});
    ScheduleIfDue();
    return true;
  }
  if (!expansion.value()) return false;
  Pause(std::move(works));
  listener_.OnRangeNeeded(*std::move(expansion).value());
  return true;
}

bool ApplyQueue::MaybeWaitForReads(std::vector<ApplyWork>& works) {
  if (failed_ || deps_.reads == nullptr) return false;
  std::vector<std::string> keys;
  for (const ApplyWork& work : works) {
    for (const Entry& entry : work.slice.entries) {
      if (entry.type == EntryType::kNormal) machine().ListReads(entry.payload.view(), &keys);
    }
  }
  if (keys.empty()) return false;
  const auto read = [&engine = deps_.engine](const std::string& key) {
    return engine.Get(engine::ColumnFamily::kDefault, key).status();
  };
  {
    const CachedReadsOnly cached;
    std::erase_if(keys, [&](const std::string& key) { return !engine::IsInterrupted(read(key)); });
  }
  if (keys.empty()) return false;
  RUTILE_SOMETIMES(true, "store: apply pauses until the keys that it reads are loaded");
  Pause(std::move(works));
  const std::size_t count = keys.size();
  WarmUp(
      *deps_.reads, count,
      [read, keys = std::move(keys)](std::size_t i) { static_cast<void>(read(keys[i])); },
      WhileOwned([this] { deps_.executor.Post(WhileOwned([this] { Resume(); })); }));
  return true;
}

void ApplyQueue::OnRangeTransfer(RangeTransfer result) {
  deps_.executor.Post(WhileOwned([this, result] {
    if (result == RangeTransfer::kSourceLost) {
      // This is handled like corruption: the replica is rebuilt from the merged region's peers.
      Fail(writer_.RecordCorruption(
               Status(Code::kCorruption, "the data of the merge source is not on this store")),
           {}, {});
    }
    Resume();
  }));
}

void ApplyQueue::PauseForSteps(std::vector<ApplyWork> works, LogId id,
                               std::vector<BlockingStep> steps) {
  Pause(std::move(works));
  ScheduleStep({.context = {.engine = deps_.engine, .files = deps_.files, .region = id_, .id = id},
                .remaining = std::move(steps)},
               Duration::zero());
}

void ApplyQueue::ScheduleStep(Steps steps, Duration delay) {
  Task task = WhileOwned([this, steps = std::move(steps)]() mutable {
    const Result<StepProgress> progress = steps.remaining.front()(steps.context);
    if (progress.ok()) {
      if (!progress.value().is_done) return ScheduleStep(std::move(steps), progress.value().delay);
      steps.remaining.erase(steps.remaining.begin());
      if (!steps.remaining.empty()) return ScheduleStep(std::move(steps), Duration::zero());
    }
    writer_.AddRecordsChanged(steps.context.records_changed);
    deps_.executor.Post(WhileOwned([this, status = progress.status()] { OnStepsDone(status); }));
  });
  if (delay == Duration::zero()) return deps_.blocking.Post(std::move(task));
  deps_.blocking.PostAfter(delay, std::move(task));
}

void ApplyQueue::OnStepsDone(Status status) {
  if (installing_ == nullptr) {
    if (writer_.changes_metadata()) writer_.EndMetadataChange();
    applier_.OnStepsDone(std::move(status));
  } else if (!status.ok()) {
    Fail(writer_.RecordCorruption(std::move(status)), {}, {});
  }
  Resume();
}

// --- Snapshots.

Status ApplyQueue::BeginInstall(std::vector<ApplyWork>& works) {
  const LogId id = *works.front().install;
  writer_.BeginMetadataChange();
  // An uninitialized replica has no data, and does not know its key range yet. After a crash during
  // an install, region() is the snapshot's descriptor, and the stored one may cover a larger range.
  std::vector<DataRange> held;
  if (!region().IsUninitialized()) held = machine().Ranges(region());
  RUTILE_ASSIGN_OR_RETURN(const std::optional<Region> stored, applier_.ReadStoredRegion());
  if (stored) std::ranges::move(machine().Ranges(*stored), std::back_inserter(held));
  installing_ = std::make_unique<SnapshotInstall>(SnapshotFile(deps_.files, id_, id),
                                                  std::move(held), deps_.max_batch_bytes);
  std::vector<BlockingStep> steps;
  if (deps_.has_check_records()) steps.emplace_back(RecordCopyStep);
  steps.emplace_back([this](StepContext& context) { return installing_->Step(context); });
  PauseForSteps(std::move(works), id, std::move(steps));
  return {};
}

Status ApplyQueue::EndInstall(LogId id) {
  const std::unique_ptr<SnapshotInstall> install = std::move(installing_);
  RUTILE_RETURN_IF_ERROR(applier_.OnSnapshotInstalled(id));
  RemoveWhenDurable(install->file());
  writer_.EndMetadataChange();
  applier_.NotifyRegionChange();
  listener_.OnApplied(id.index);
  return {};
}

// Removes an installed snapshot's file once its data is durable. The delay often saves a flush,
// because the engine may flush in the meantime, perhaps for the snapshots of other regions.
void ApplyQueue::RemoveWhenDurable(const SnapshotFile& file) {
  const std::uint64_t sequence = deps_.engine.WrittenSequence();
  deps_.executor.PostAfter(
      kSnapshotFileRetention, WhileOwned([this, file, sequence] {
        // If this queue has ended, the replica that replaced it may have a file of
        // the same name.
        if (failed_) return;
        deps_.blocking.Post(WhileOwned([this, file, sequence] {
          if (deps_.engine.DurableSequence() < sequence && !deps_.engine.Flush().ok()) return;
          // If this fails, the next start removes it.
          static_cast<void>(file.Remove());
        }));
      }));
}

// --- Failures.

void ApplyQueue::FailWithoutData() {
  failed_ = true;
  is_stuck_ = true;
  listener_.OnApplyDamage(
      Status(Code::kCorruption, "the data that its split had provided are no longer on this store"),
      /*is_stuck=*/true);
}

void ApplyQueue::Fail(Status status, std::vector<ApplyWork> works,
                      std::vector<ApplyReply> replies) {
  failed_ = true;
  installing_ = nullptr;
  status = std::move(status).WithContext("region " + ToString(id_) + ": apply after " +
                                         ToString(writer_.applied()));
  is_stuck_ = true;  // Reads must fail before any proposal completes. See LocalReader::Serve().
  if (writer_.saw_corruption()) {
    applier_.RestoreRegion();
    listener_.OnApplyDamage(status, /*is_stuck=*/true);
  } else {
    listener_.OnApplyFailure(status);
  }
  writer_.DropUnwritten();
  Discard(std::move(works), std::move(replies));
}

void ApplyQueue::Discard(std::vector<ApplyWork> works, std::vector<ApplyReply> replies) {
  applier_.NotifyRegionChange();
  const Undetermined error{"the replica on this store cannot apply the entry"};
  for (ApplyReply& reply : replies) reply.done(RegionError(error));
  for (ApplyWork& work : works) {
    for (Proposal& proposal : work.proposals) {
      if (proposal.done) proposal.done(RegionError(error));
    }
    if (work.on_stopped) work.on_stopped(region());
  }
}

}  // namespace rutile::store
