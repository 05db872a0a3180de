#include "store/apply/apply_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "codec/keys.h"
#include "engine/delete_range.h"
#include "store/admin/split.h"

namespace rutile::store {

namespace {

// How long an installed snapshot's file is kept before the queue forces a flush and removes it.
constexpr Duration kSnapshotFileRetention = Seconds(1);

void CopyChange(const engine::WriteBatch::Change& change, engine::WriteBatch* batch) {
  using ChangeKind = engine::WriteBatch::Kind;
  switch (change.kind) {
    case ChangeKind::kPut: return batch->Put(change.family, change.key, change.value);
    case ChangeKind::kDelete: return batch->Delete(change.family, change.key);
    case ChangeKind::kDeleteRange:
      return batch->DeleteRange(change.family, change.key, change.value);
  }
}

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

bool IsMergeOf(RegionId region, const Entry& entry) {
  return entry.type == EntryType::kNormal && IsMerge(region, entry.payload.view());
}

}  // namespace

// Collects the changes of many entries. Every engine write carries the position of the last
// complete entry in it, so no entry is applied twice after a crash between two writes.
class ApplyQueue::Batch final : public ApplyBatch {
 public:
  Batch(ApplyQueue& queue) : queue_(queue) {}  // NOLINT(google-explicit-constructor)

  engine::WriteBatch& changes() override { return changes_; }
  void RecordMetadataChange() override { changes_metadata_ = true; }

  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) override {
    RUTILE_RETURN_IF_ERROR(Flush());
    Result<std::optional<std::string>> found = queue_.engine_.Get(family, key);
    RUTILE_RETURN_IF_ERROR(queue_.RecordCorruption(found.status()));
    return found;
  }

  // Earlier entries are written first, so that the stored position lies directly before this entry.
  // A large range is deleted in separate writes, and the remainder with this entry, which is
  // applied again after a crash.
  Status DeleteRange(engine::ColumnFamily family, std::string begin, std::string end) override {
    RUTILE_RETURN_IF_ERROR(Flush());
    if (queue_.options_.group != nullptr) queue_.options_.group->ScheduleFlush();
    return queue_.RecordCorruption(
        engine::DeleteRange(queue_.engine_, family, begin, end, &changes_));
  }

  // Discards the changes of the current entry.
  void DropCurrent() { static_cast<void>(TakeCurrent()); }

  // Marks the current entry, `id`, as complete.
  void Advance(LogId id) {
    reached_ = id;
    complete_ = changes_.changes().size();
  }
  // Returns the last complete entry.
  LogId reached() const { return reached_; }

  // Writes the changes of all complete entries, together with the applied position.
  Status Flush() {
    if (reached_ == queue_.applied_) return {};
    engine::WriteBatch current = TakeCurrent();
    changes_.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(queue_.options_.region),
                 EncodeApplied(reached_));
    // A write can hit corruption too, because the engine reads the ranges that the batch deletes.
    RUTILE_RETURN_IF_ERROR(queue_.RecordCorruption(Write()));
    changes_ = std::move(current);
    complete_ = 0;
    // The remaining changes may or may not touch region metadata, so assume that they do.
    changes_metadata_ = changes_metadata_ && !changes_.empty();
    queue_.applied_ = reached_;
    return {};
  }

  // Counts a result that waits for the batch to be written. Returns true, and resets the count,
  // when the waiting results are large enough to be delivered now.
  bool AddResult(std::size_t bytes) {
    constexpr std::size_t kMaxWaitingResultBytes = std::size_t{4} << 20;
    result_bytes_ += bytes;
    if (result_bytes_ < kMaxWaitingResultBytes) return false;
    result_bytes_ = 0;
    return true;
  }

  bool changes_metadata() const { return changes_metadata_; }
  // Returns the changes and the applied position for the caller to write, as an alternative to
  // Flush(). It must be called between two entries.
  engine::WriteBatch Release() {
    changes_.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(queue_.region().id),
                 EncodeApplied(reached_));
    queue_.CountRecords(changes_);
    return std::move(changes_);
  }

 private:
  Status Write() {
    queue_.CountRecords(changes_);
    if (!changes_metadata_) return queue_.engine_.Write(changes_);
    queue_.metadata_cache_.BeginChange();
    Status status = queue_.engine_.Write(changes_);
    queue_.EndMetadataChange();
    return status;
  }

  // Removes and returns the changes of the incomplete current entry. They exist if an entry reads
  // after it has written. A partial entry must not reach the engine, especially not with the
  // position of the previous entry.
  engine::WriteBatch TakeCurrent() {
    engine::WriteBatch current;
    if (complete_ == changes_.changes().size()) return current;
    engine::WriteBatch complete;
    for (std::size_t i = 0; i < changes_.changes().size(); ++i) {
      CopyChange(changes_.changes()[i], i < complete_ ? &complete : &current);
    }
    changes_ = std::move(complete);
    return current;
  }

  ApplyQueue& queue_;
  engine::WriteBatch changes_;
  std::size_t complete_ = 0;  // The number of changes that belong to complete entries.
  LogId reached_ = queue_.applied_;
  bool changes_metadata_ = false;
  std::size_t result_bytes_ = 0;
};

ApplyQueue::ApplyQueue(const Options& options, Region applied_region, engine::KvEngine& engine,
                       FileSystem& files, Executor& executor, std::unique_ptr<StateMachine> machine,
                       LogId applied, Callbacks callbacks)
    : options_(options),
      engine_(engine),
      files_(files),
      executor_(executor),
      callbacks_(std::move(callbacks)),
      machine_(std::move(machine)),
      applied_(applied),
      admin_(std::move(applied_region)) {
  if (options_.watcher != nullptr) options_.watcher->OnRegionPresent(region());
}

void ApplyQueue::PushEntries(LogSlice slice, std::vector<Proposal> proposals) {
  const auto is_merge = [this](const Entry& entry) { return IsMergeOf(options_.region, entry); };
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

void ApplyQueue::PushStop(StopCallback on_stopped) { Push({.on_stopped = std::move(on_stopped)}); }

void ApplyQueue::PushViewRequest(Index at, ViewCallback done) {
  Push({.view = {.done = std::move(done), .at = at}});
}

void ApplyQueue::Push(ApplyWork work) {
  work.enqueued_at = Now();
  if (backlog_.Push(std::move(work))) Schedule();
}

void ApplyQueue::AllowInstall() {
  if (backlog_.AllowInstall()) Schedule();
}

void ApplyQueue::Schedule() {
  Task task = WhileOwned([this] { Run(); });
  if (options_.group != nullptr) return options_.group->Post(std::move(task));
  executor_.Post(std::move(task));
}

void ApplyQueue::ScheduleIfDue() {
  const bool is_due = installing_ == nullptr
                          ? backlog_.TryScheduleIfReady()
                          : ingest_ != Ingest::kRunning && backlog_.TrySchedule();
  if (is_due) Schedule();
}

Result<std::optional<RangeExpansion>> ApplyQueue::ExpansionOf(const ApplyWork& work) const {
  std::optional<RangeExpansion> expansion;
  if (work.install) {
    const SnapshotFile file(files_, region().id, *work.install);
    RUTILE_ASSIGN_OR_RETURN(Region incoming, ReadDescriptor(file, region().id));
    if (incoming.merges > 0) expansion = {.target = std::move(incoming)};
  } else if (work.is_merge && !machine_->CheckMergeAllowed()) {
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
  if (failed_ || !callbacks_.acquire_range) return false;
  Result<std::optional<RangeExpansion>> expansion = ExpansionOf(works.front());
  if (!expansion.ok()) {
    Fail(RecordCorruption(expansion.status()), std::move(works), {});
    ScheduleIfDue();
    return true;
  }
  if (!expansion.value()) return false;
  held_ = std::move(works);
  callbacks_.acquire_range(*std::move(expansion).value());
  return true;
}

void ApplyQueue::OnRangeTransfer(RangeTransfer result) {
  executor_.Post(WhileOwned([this, result] {
    if (result == RangeTransfer::kSourceLost) {
      // This is handled like corruption: the replica is rebuilt from the merged region's peers.
      Fail(RecordCorruption(
               Status(Code::kCorruption, "the data of the merge source is not on this store")),
           {}, {});
    }
    Process(std::exchange(held_, {}));
  }));
}

void ApplyQueue::Run() {
  std::vector<ApplyWork> works;
  if (installing_ == nullptr && held_.empty()) {
    works = backlog_.Take();
    if (works.empty() || MaybeWaitForRange(works)) return;
  } else {
    backlog_.BeginTask();
    if (ingest_ == Ingest::kRunning || !held_.empty()) return;
  }
  Process(std::move(works));
}

void ApplyQueue::Process(std::vector<ApplyWork> works) {
  if (failed_) {
    Discard(std::move(works), {});
    ScheduleIfDue();
    return;
  }
  const Instant begin = Now();
  const Instant oldest = works.empty() ? begin : works.front().enqueued_at;
  std::vector<Reply> replies;
  Status status =
      installing_ != nullptr ? RecordCorruption(ContinueInstall()) : Apply(works, replies);
  if (options_.metrics != nullptr) {
    options_.metrics->apply_wait.Observe(begin - oldest);
    options_.metrics->apply_time.Observe(Now() - begin);
  }
  if (!status.ok()) Fail(std::move(status), std::move(works), std::move(replies));
  ScheduleIfDue();
}

void ApplyQueue::Fail(Status status, std::vector<ApplyWork> works, std::vector<Reply> replies) {
  failed_ = true;
  installing_ = nullptr;
  status = std::move(status).WithContext("region " + ToString(options_.region) + ": apply after " +
                                         ToString(applied_));
  if (saw_corruption_ && callbacks_.on_damage) {
    is_stuck_ = true;
    ReloadRegion();
    callbacks_.on_damage(status, /*is_stuck=*/true);
  } else {
    callbacks_.on_failure(status);
  }
  Discard(std::move(works), std::move(replies));
}

// An install that failed may have written the snapshot's descriptor and some of its data. The
// stored descriptor tells which keys have to be deleted with the replica.
void ApplyQueue::ReloadRegion() {
  const auto stored = engine_.Get(engine::ColumnFamily::kMeta, codec::RegionKey(region().id));
  if (!stored.ok() || !stored.value()) return;
  Result<Region> decoded = DecodeRegion(*stored.value());
  if (decoded.ok()) admin_.Restore(std::move(decoded).value());
}

void ApplyQueue::NotifyRegionChange() {
  if (std::optional<std::vector<Region>> children = admin_.TakeChange()) {
    callbacks_.on_region(region(), *std::move(children));
  }
}

void ApplyQueue::Discard(std::vector<ApplyWork> works, std::vector<Reply> replies) {
  NotifyRegionChange();
  const Undetermined error{"the replica on this store cannot apply the entry"};
  for (Reply& reply : replies) reply.done(RegionError(error));
  for (ApplyWork& work : works) {
    for (Proposal& proposal : work.proposals) {
      if (proposal.done) proposal.done(RegionError(error));
    }
    if (work.on_stopped) work.on_stopped(region());
  }
}

Status ApplyQueue::Apply(std::vector<ApplyWork>& works, std::vector<Reply>& replies) {
  Batch batch(*this);
  ApplyWork* last = nullptr;
  saw_corruption_ = false;
  for (ApplyWork& work : works) {
    if (work.on_stopped) {
      last = &work;
      break;
    }
    if (work.install) {
      metadata_cache_.BeginChange();
      return RecordCorruption(BeginInstall(*work.install));
    }
    if (work.view.done) {
      view_ = std::move(work.view);
      RUTILE_RETURN_IF_ERROR(ServeViewIfReached(batch));
    } else {
      RUTILE_RETURN_IF_ERROR(ApplyEntries(work, batch, replies));
    }
  }
  const bool can_share_batch =
      last == nullptr && !admin_.has_unreported_change() && !batch.changes_metadata();
  if (options_.group != nullptr && can_share_batch && batch.reached() != applied_) {
    WriteWithGroup(batch, std::move(replies));
    return {};
  }
  RUTILE_RETURN_IF_ERROR(batch.Flush());
  NotifyRegionChange();
  callbacks_.on_applied(applied_.index);
  for (Reply& reply : replies) reply.done(std::move(reply.outcome));
  if (last != nullptr) {
    failed_ = true;
    last->on_stopped(region());
  }
  return {};
}

void ApplyQueue::WriteWithGroup(Batch& batch, std::vector<Reply> replies) {
  auto written = [this, alive = owner_ ? owner_->lock() : nullptr, reached = batch.reached(),
                  replies = std::move(replies)](const Status& status) mutable {
    if (!status.ok()) return Fail(RecordCorruption(status), {}, std::move(replies));
    applied_ = reached;
    callbacks_.on_applied(applied_.index);
    for (Reply& reply : replies) reply.done(std::move(reply.outcome));
  };
  options_.group->AddToBatch(batch.Release(), std::move(written));
}

Status ApplyQueue::ServeViewIfReached(Batch& batch) {
  if (!view_.done || batch.reached().index != view_.at) return {};
  RUTILE_RETURN_IF_ERROR(batch.Flush());
  std::exchange(view_.done, {})({.snapshot = engine_.GetSnapshot(),
                                 .ranges = machine_->Ranges(region()),
                                 .installed = installed()});
  return {};
}

Status ApplyQueue::RecordCorruption(Status status) {
  saw_corruption_ = saw_corruption_ || status.code() == Code::kCorruption;
  return status;
}

void ApplyQueue::CountRecords(const engine::WriteBatch& changes) {
  const auto count = std::count_if(
      changes.changes().begin(), changes.changes().end(),
      [](const auto& change) { return change.family == engine::ColumnFamily::kWrite; });
  if (count == 0) return;
  records_changed_.fetch_add(static_cast<std::uint64_t>(count), std::memory_order_relaxed);
}

void ApplyQueue::EndMetadataChange() {
  metadata_cache_.EndChange();
  if (options_.watcher != nullptr) options_.watcher->OnRegionPresent(region());
}

Result<WriteOutcome> ApplyQueue::ApplyCommand(const Entry& entry, Batch& batch) {
  Result<WriteOutcome> outcome = machine_->Apply(entry.id, entry.payload.view(), batch);
  const bool is_sole_replica = region().id >= kFirstUserRegion && region().peers.size() == 1;
  if (outcome.ok() || !saw_corruption_ || !is_sole_replica || !callbacks_.on_damage) return outcome;
  saw_corruption_ = false;
  callbacks_.on_damage(outcome.status(), /*is_stuck=*/false);
  // No peer can restore the data, and a restart would fail on the same entry.
  RUTILE_SOMETIMES(true, "store: a command is skipped because of corrupt data");
  batch.DropCurrent();
  return WriteOutcome(RegionError(Undetermined{outcome.status().ToString()}));
}

Result<WriteOutcome> ApplyQueue::ApplyMerge(const Entry& entry, Batch& batch) {
  Result<WriteOutcome> outcome = admin_.ApplyMerge(entry.payload.view(), *machine_, batch);
  // The source has left the store by now, and only a restart brings it back. So corruption that is
  // found while committing the merge must stop the node, not just this replica.
  if (admin_.is_committing_merge()) saw_corruption_ = false;
  return outcome;
}

Status ApplyQueue::CommitStaged(Batch& batch) {
  admin_.AdoptStaged();
  RUTILE_RETURN_IF_ERROR(batch.Flush());
  if (const Rare<Region> source = admin_.OnStagedWritten()) callbacks_.on_merge_committed(*source);
  return RecordCorruption(machine_->Load(engine_));
}

Status ApplyQueue::ApplyEntries(ApplyWork& work, Batch& batch, std::vector<Reply>& replies) {
  // Repeating or skipping an entry would make this replica diverge permanently.
  RUTILE_CHECK(work.slice.prev == batch.reached(), "the slice does not continue the previous one");
  auto proposal = work.proposals.begin();
  for (const Entry& entry : work.slice.entries) {
    WriteOutcome outcome;
    if (work.is_merge) {
      RUTILE_ASSIGN_OR_RETURN(outcome, ApplyMerge(entry, batch));
    } else if (region().pending_merge && entry.type == EntryType::kNormal) {
      RUTILE_SOMETIMES(true, "store: a write is rejected after a merge is prepared");
      outcome = RegionError(Merging{region().id});
    } else if (IsSplitOf(region(), entry)) {
      RUTILE_ASSIGN_OR_RETURN(
          outcome, admin_.ApplySplit(entry.payload.view(), options_.self, *machine_, batch));
    } else if (entry.type == EntryType::kNormal) {
      RUTILE_ASSIGN_OR_RETURN(outcome, ApplyCommand(entry, batch));
    } else if (entry.type == EntryType::kConfig) {
      RUTILE_RETURN_IF_ERROR(admin_.ApplyConfiguration(entry.payload.view(), batch));
    }
    batch.Advance(entry.id);
    if (admin_.has_staged()) RUTILE_RETURN_IF_ERROR(CommitStaged(batch));
    RUTILE_RETURN_IF_ERROR(ServeViewIfReached(batch));
    if (proposal != work.proposals.end() && proposal->id == entry.id) {
      const bool is_due = batch.AddResult(ResultBytes(outcome));
      replies.push_back({std::move(proposal->done), std::move(outcome)});
      ++proposal;
      // A small entry can have a large result, such as the previous value of a compare-and-swap.
      if (is_due) {
        RUTILE_RETURN_IF_ERROR(batch.Flush());
        NotifyRegionChange();
        callbacks_.on_applied(applied_.index);
        for (Reply& reply : replies) reply.done(std::move(reply.outcome));
        replies.clear();
      }
    }
    if (batch.changes().size_bytes() >= options_.max_batch_bytes ||
        RUTILE_BUGGIFY("buggify store: what was applied is written early")) {
      RUTILE_RETURN_IF_ERROR(batch.Flush());
    }
  }
  RUTILE_CHECK(proposal == work.proposals.end(), "a proposal has no matching entry");
  return {};
}

Status ApplyQueue::BeginInstall(LogId id) {
  // An uninitialized replica has no data, and does not know its key range yet. After a crash during
  // an install, region() is the snapshot's descriptor, and the stored one may cover a larger range.
  std::vector<DataRange> held;
  if (!region().IsUninitialized()) held = machine_->Ranges(region());
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          engine_.Get(engine::ColumnFamily::kMeta, codec::RegionKey(region().id)));
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(const Region decoded, DecodeRegion(*stored));
    std::ranges::move(machine_->Ranges(decoded), std::back_inserter(held));
  }
  RUTILE_ASSIGN_OR_RETURN(installing_,
                          SnapshotInstall::Begin(engine_, files_, options_.region, id, held));
  return {};
}

Status ApplyQueue::ContinueInstall() {
  if (ingest_ == Ingest::kDone) return EndInstall();
  RUTILE_ASSIGN_OR_RETURN(const bool more, installing_->WriteNextBatch(options_.max_batch_bytes));
  if (more) return {};
  if (!installing_->has_ssts()) return EndInstall();
  ingest_ = Ingest::kRunning;
  background().Post(WhileOwned([this] {
    Status status = installing_->IngestSsts();
    executor_.Post(WhileOwned([this, status = std::move(status)]() mutable {
      ingest_ = Ingest::kDone;
      if (!status.ok()) Fail(RecordCorruption(std::move(status)), {}, {});
      ScheduleIfDue();
    }));
  }));
  return {};
}

Status ApplyQueue::EndInstall() {
  RUTILE_RETURN_IF_ERROR(installing_->Finish());
  const std::unique_ptr<SnapshotInstall> installed = std::move(installing_);
  ingest_ = Ingest::kNotStarted;
  applied_ = installed->id();
  installed_ = applied_.index.value();
  records_changed_.fetch_add(installed->records_changed(), std::memory_order_relaxed);
  RUTILE_RETURN_IF_ERROR(machine_->Load(engine_));
  // The descriptor came with the data.
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> descriptor,
                          engine_.Get(engine::ColumnFamily::kMeta, codec::RegionKey(region().id)));
  if (!descriptor) {
    return Status(Code::kCorruption,
                  "the snapshot at " + ToString(applied_) + " has no descriptor");
  }
  RUTILE_ASSIGN_OR_RETURN(Region received, DecodeRegion(*descriptor));
  admin_.OnSnapshotInstalled(std::move(received));
  RemoveWhenDurable(installed->file());
  EndMetadataChange();
  NotifyRegionChange();
  callbacks_.on_applied(applied_.index);
  return {};
}

// Removes an installed snapshot's file once its data is durable. The delay often saves a flush,
// because the engine may flush in the meantime, perhaps for the snapshots of other regions.
void ApplyQueue::RemoveWhenDurable(const SnapshotFile& file) {
  const std::uint64_t sequence = engine_.WrittenSequence();
  executor_.PostAfter(kSnapshotFileRetention, WhileOwned([this, file, sequence] {
                        // If this queue has ended, the replica that replaced it may have a file of
                        // the same name.
                        if (failed_) return;
                        background().Post(WhileOwned([this, file, sequence] {
                          if (engine_.DurableSequence() < sequence && !engine_.Flush().ok()) return;
                          // If this fails, the next start removes it.
                          static_cast<void>(file.Remove());
                        }));
                      }));
}

}  // namespace rutile::store
