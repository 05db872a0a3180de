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

constexpr Duration kKeepInstalled = Seconds(1);

void Add(const engine::WriteBatch::Change& change, engine::WriteBatch* batch) {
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

// Placement's commands have formats of their own, and its keys are nobody else's.
bool IsSplitOf(const Region& region, const Entry& entry) {
  return entry.type == EntryType::kNormal && region.id >= kFirstUserRegion &&
         IsSplit(entry.payload.view());
}

bool IsMergeOf(RegionId region, const Entry& entry) {
  return entry.type == EntryType::kNormal && IsMerge(region, entry.payload.view());
}

}  // namespace

// Collects the changes of many entries. Whatever reaches the engine carries the position of the
// last whole entry in it: a crash between two writes of one turn repeats nothing.
class ApplyQueue::Batch final : public ApplyBatch {
 public:
  Batch(ApplyQueue& queue) : queue_(queue) {}  // NOLINT(google-explicit-constructor)

  engine::WriteBatch& changes() override { return changes_; }
  void NoteMarks() override { has_marks_ = true; }

  Result<std::optional<std::string>> Get(engine::Family family, std::string_view key) override {
    RUTILE_RETURN_IF_ERROR(Flush());
    Result<std::optional<std::string>> found = queue_.engine_.Get(family, key);
    RUTILE_RETURN_IF_ERROR(queue_.NoteDamage(found.status()));
    return found;
  }

  // The entries before are written first, so that what a crash leaves is between two entries. The
  // rest of the range goes with this one, which is applied again after a crash.
  Status DeleteRange(engine::Family family, std::string begin, std::string end) override {
    RUTILE_RETURN_IF_ERROR(Flush());
    if (queue_.options_.group != nullptr) queue_.options_.group->FlushSoon();
    return queue_.NoteDamage(engine::DeleteRange(queue_.engine_, family, begin, end, &changes_));
  }

  // What the current entry has put is not to be written.
  void DropCurrent() { static_cast<void>(TakeCurrent()); }

  // The current entry is complete.
  void Advance(LogId id) {
    reached_ = id;
    complete_ = changes_.changes().size();
  }
  // The last entry that was complete.
  LogId reached() const { return reached_; }

  Status Flush() {
    if (reached_ == queue_.applied_) return {};
    engine::WriteBatch current = TakeCurrent();
    changes_.Put(engine::Family::kMeta, codec::AppliedKey(queue_.options_.region),
                 EncodeApplied(reached_));
    // The engine reads the ranges that the batch deletes.
    RUTILE_RETURN_IF_ERROR(queue_.NoteDamage(Write()));
    changes_ = std::move(current);
    complete_ = 0;
    // Whether the rest has some is not known.
    has_marks_ = has_marks_ && !changes_.empty();
    queue_.applied_ = reached_;
    return {};
  }

  // Counts a result that waits for the batch to be written. Returns true, and starts from zero,
  // when those that wait are large enough to be delivered now.
  bool AddResult(std::size_t bytes) {
    constexpr std::size_t kMaxWaitingResultBytes = std::size_t{4} << 20;
    result_bytes_ += bytes;
    if (result_bytes_ < kMaxWaitingResultBytes) return false;
    result_bytes_ = 0;
    return true;
  }

  bool has_marks() const { return has_marks_; }
  // Instead of Flush(), between two entries: the caller writes them.
  engine::WriteBatch Release() {
    changes_.Put(engine::Family::kMeta, codec::AppliedKey(queue_.region().id),
                 EncodeApplied(reached_));
    queue_.CountRecords(changes_);
    return std::move(changes_);
  }

 private:
  Status Write() {
    queue_.CountRecords(changes_);
    if (!has_marks_) return queue_.engine_.Write(changes_);
    queue_.marks_.BeginChange();
    Status status = queue_.engine_.Write(changes_);
    queue_.EndMarksChange();
    return status;
  }

  // What the entry that is being applied has put so far, if it reads after that: half an entry must
  // not reach the engine, least of all under the position of the one before.
  engine::WriteBatch TakeCurrent() {
    engine::WriteBatch current;
    if (complete_ == changes_.changes().size()) return current;
    engine::WriteBatch complete;
    for (std::size_t i = 0; i < changes_.changes().size(); ++i) {
      Add(changes_.changes()[i], i < complete_ ? &complete : &current);
    }
    changes_ = std::move(complete);
    return current;
  }

  ApplyQueue& queue_;
  engine::WriteBatch changes_;
  std::size_t complete_ = 0;  // So many of the changes are of whole entries.
  LogId reached_ = queue_.applied_;
  bool has_marks_ = false;
  std::size_t result_bytes_ = 0;
};

ApplyQueue::ApplyQueue(const Options& options, Region as_applied, engine::KvEngine& engine,
                       FileSystem& files, Executor& executor, std::unique_ptr<StateMachine> machine,
                       LogId applied, Callbacks callbacks)
    : options_(options),
      engine_(engine),
      files_(files),
      executor_(executor),
      callbacks_(std::move(callbacks)),
      machine_(std::move(machine)),
      applied_(applied),
      admin_(std::move(as_applied)) {
  if (options_.watcher != nullptr) options_.watcher->Learn(region());
}

void ApplyQueue::PushEntries(LogSlice slice, std::vector<Proposal> proposals) {
  const auto merges = [this](const Entry& entry) { return IsMergeOf(options_.region, entry); };
  if (std::ranges::none_of(slice.entries, merges)) {
    return Push({.slice = std::move(slice), .proposals = std::move(proposals)});
  }
  // One by one, so that the queue can wait before any of them.
  auto proposal = proposals.begin();
  for (Entry& entry : slice.entries) {
    ApplyWork work{.slice = {.prev = std::exchange(slice.prev, entry.id)}, .merges = merges(entry)};
    if (proposal != proposals.end() && proposal->id == entry.id) {
      work.proposals.push_back(std::move(*proposal++));
    }
    work.slice.entries.push_back(std::move(entry));
    Push(std::move(work));
  }
}

void ApplyQueue::PushInstall(LogId id) { Push({.install = id}); }

void ApplyQueue::PushStop(Stopped stopped) { Push({.stopped = std::move(stopped)}); }

void ApplyQueue::PushLook(Index at, Look look) {
  Push({.view = {.done = std::move(look), .at = at}});
}

void ApplyQueue::Push(ApplyWork work) {
  work.since = Now();
  if (backlog_.Push(std::move(work))) Schedule();
}

void ApplyQueue::MayInstall() {
  if (backlog_.AllowInstall()) Schedule();
}

void ApplyQueue::Schedule() {
  Task turn = WhileOwned([this] { Run(); });
  if (options_.group != nullptr) return options_.group->Post(std::move(turn));
  executor_.Post(std::move(turn));
}

void ApplyQueue::ScheduleIfDue() {
  const bool is_due = installing_ == nullptr
                          ? backlog_.RequestTurnIfReady()
                          : ingest_ != Ingest::kRunning && backlog_.RequestTurn();
  if (is_due) Schedule();
}

Result<std::optional<Growth>> ApplyQueue::GrowthBy(const ApplyWork& work) const {
  std::optional<Growth> growth;
  if (work.install) {
    const SnapshotFile file(files_, region().id, *work.install);
    RUTILE_ASSIGN_OR_RETURN(Region brought, ReadDescriptor(file, region().id));
    if (brought.merges > 0) growth = {.target = std::move(brought)};
  } else if (work.merges && !machine_->ObstacleToMerge()) {
    RUTILE_ASSIGN_OR_RETURN(MergeCommand command,
                            DecodeMerge(work.slice.entries.front().payload.view()));
    std::optional<Region> after = RegionAfter(region(), command);
    if (after && command.kind == MergeCommand::Kind::kAbsorb) {
      growth = {.target = *std::move(after), .source = std::move(command.other)};
    }
  }
  return growth;
}

bool ApplyQueue::AwaitsRoom(std::vector<ApplyWork>& works) {
  if (failed_ || !callbacks_.make_room) return false;
  Result<std::optional<Growth>> growth = GrowthBy(works.front());
  if (!growth.ok()) {
    Fail(NoteDamage(growth.status()), std::move(works), {});
    ScheduleIfDue();
    return true;
  }
  if (!growth.value()) return false;
  held_ = std::move(works);
  callbacks_.make_room(*std::move(growth).value());
  return true;
}

void ApplyQueue::OnRoom(Room room) {
  executor_.Post(WhileOwned([this, room] {
    if (room == Room::kSourceLost) {
      // As good as damage: this replica gets the merged region from its peers.
      Fail(NoteDamage(
               Status(Code::kCorruption, "the data of the region that it absorbs are not here")),
           {}, {});
    }
    Carry(std::exchange(held_, {}));
  }));
}

void ApplyQueue::Run() {
  std::vector<ApplyWork> works;
  if (installing_ == nullptr && held_.empty()) {
    works = backlog_.Take();
    if (works.empty() || AwaitsRoom(works)) return;
  } else {
    backlog_.BeginTurn();
    if (ingest_ == Ingest::kRunning || !held_.empty()) return;
  }
  Carry(std::move(works));
}

void ApplyQueue::Carry(std::vector<ApplyWork> works) {
  if (failed_) {
    LeaveOut(std::move(works), {});
    ScheduleIfDue();
    return;
  }
  const Instant begin = Now();
  const Instant oldest = works.empty() ? begin : works.front().since;
  std::vector<Answer> answers;
  Status status = installing_ != nullptr ? NoteDamage(GoOnInstalling()) : Apply(works, answers);
  if (options_.metrics != nullptr) {
    options_.metrics->apply_wait.Observe(begin - oldest);
    options_.metrics->apply_time.Observe(Now() - begin);
  }
  if (!status.ok()) Fail(std::move(status), std::move(works), std::move(answers));
  ScheduleIfDue();
}

void ApplyQueue::Fail(Status status, std::vector<ApplyWork> works, std::vector<Answer> answers) {
  failed_ = true;
  installing_ = nullptr;
  status = std::move(status).WithContext("region " + ToString(options_.region) + ": apply after " +
                                         ToString(applied_));
  if (met_damage_ && callbacks_.on_damage) {
    is_stuck_ = true;
    ReloadRegion();
    callbacks_.on_damage(status, /*is_stuck=*/true);
  } else {
    callbacks_.on_failure(status);
  }
  LeaveOut(std::move(works), std::move(answers));
}

// An install that failed may have written the snapshot's descriptor and some of its data. The
// stored descriptor tells which keys have to be deleted with the replica.
void ApplyQueue::ReloadRegion() {
  const auto stored = engine_.Get(engine::Family::kMeta, codec::RegionKey(region().id));
  if (!stored.ok() || !stored.value()) return;
  Result<Region> decoded = DecodeRegion(*stored.value());
  if (decoded.ok()) admin_.Restore(std::move(decoded).value());
}

void ApplyQueue::TellRegion() {
  if (std::optional<std::vector<Region>> children = admin_.TakeChange()) {
    callbacks_.on_region(region(), *std::move(children));
  }
}

void ApplyQueue::LeaveOut(std::vector<ApplyWork> works, std::vector<Answer> answers) {
  TellRegion();
  const Undetermined error{"its replica on this store cannot apply it"};
  for (Answer& answer : answers) answer.done(RegionError(error));
  for (ApplyWork& work : works) {
    for (Proposal& proposal : work.proposals) {
      if (proposal.done) proposal.done(RegionError(error));
    }
    if (work.stopped) work.stopped(region());
  }
}

Status ApplyQueue::Apply(std::vector<ApplyWork>& works, std::vector<Answer>& answers) {
  Batch batch(*this);
  ApplyWork* last = nullptr;
  met_damage_ = false;
  for (ApplyWork& work : works) {
    if (work.stopped) {
      last = &work;
      break;
    }
    if (work.install) {
      marks_.BeginChange();
      return NoteDamage(BeginInstall(*work.install));
    }
    if (work.view.done) {
      view_ = std::move(work.view);
      RUTILE_RETURN_IF_ERROR(LookNow(batch));
    } else {
      RUTILE_RETURN_IF_ERROR(ApplyEntries(work, batch, answers));
    }
  }
  const bool is_plain = last == nullptr && !admin_.has_unreported_change() && !batch.has_marks();
  if (options_.group != nullptr && is_plain && batch.reached() != applied_) {
    Share(batch, std::move(answers));
    return {};
  }
  RUTILE_RETURN_IF_ERROR(batch.Flush());
  TellRegion();
  callbacks_.on_applied(applied_.index);
  for (Answer& answer : answers) answer.done(std::move(answer.outcome));
  if (last != nullptr) {
    failed_ = true;
    last->stopped(region());
  }
  return {};
}

void ApplyQueue::Share(Batch& batch, std::vector<Answer> answers) {
  auto written = [this, alive = owner_ ? owner_->lock() : nullptr, reached = batch.reached(),
                  answers = std::move(answers)](const Status& status) mutable {
    if (!status.ok()) return Fail(NoteDamage(status), {}, std::move(answers));
    applied_ = reached;
    callbacks_.on_applied(applied_.index);
    for (Answer& answer : answers) answer.done(std::move(answer.outcome));
  };
  options_.group->Share(batch.Release(), std::move(written));
}

Status ApplyQueue::LookNow(Batch& batch) {
  if (!view_.done || batch.reached().index != view_.at) return {};
  RUTILE_RETURN_IF_ERROR(batch.Flush());
  std::exchange(view_.done, {})({.snapshot = engine_.GetSnapshot(),
                                 .ranges = machine_->Ranges(region()),
                                 .installed = installed()});
  return {};
}

Status ApplyQueue::NoteDamage(Status status) {
  met_damage_ = met_damage_ || status.code() == Code::kCorruption;
  return status;
}

void ApplyQueue::CountRecords(const engine::WriteBatch& changes) {
  const auto count =
      std::count_if(changes.changes().begin(), changes.changes().end(),
                    [](const auto& change) { return change.family == engine::Family::kWrite; });
  if (count == 0) return;
  records_changed_.fetch_add(static_cast<std::uint64_t>(count), std::memory_order_relaxed);
}

void ApplyQueue::EndMarksChange() {
  marks_.EndChange();
  if (options_.watcher != nullptr) options_.watcher->Learn(region());
}

Result<WriteOutcome> ApplyQueue::ApplyCommand(const Entry& entry, Batch& batch) {
  Result<WriteOutcome> outcome = machine_->Apply(entry.id, entry.payload.view(), batch);
  const bool is_alone = region().id >= kFirstUserRegion && region().peers.size() == 1;
  if (outcome.ok() || !met_damage_ || !is_alone || !callbacks_.on_damage) return outcome;
  met_damage_ = false;
  callbacks_.on_damage(outcome.status(), /*is_stuck=*/false);
  // Nobody could give it the data back, and the next start would come to the same entry.
  RUTILE_SOMETIMES(true, "store: a command is given up over damaged data");
  batch.DropCurrent();
  return WriteOutcome(RegionError(Undetermined{outcome.status().ToString()}));
}

Result<WriteOutcome> ApplyQueue::ApplyMerge(const Entry& entry, Batch& batch) {
  Result<WriteOutcome> outcome = admin_.ApplyMerge(entry.payload.view(), *machine_, batch);
  // The source has left the store by now, and only a restart brings it back. So damage that is
  // found while absorbing it must stop the node, not just this replica.
  if (admin_.is_absorbing()) met_damage_ = false;
  return outcome;
}

Status ApplyQueue::CommitStaged(Batch& batch) {
  admin_.AdoptStaged();
  RUTILE_RETURN_IF_ERROR(batch.Flush());
  if (const Rare<Region> source = admin_.OnStagedWritten()) callbacks_.on_absorbed(*source);
  return NoteDamage(machine_->Load(engine_));
}

Status ApplyQueue::ApplyEntries(ApplyWork& work, Batch& batch, std::vector<Answer>& answers) {
  // Applied twice or left out, an entry would make this replica differ from the others for good.
  RUTILE_CHECK(work.slice.prev == batch.reached(), "a slice that does not continue the last one");
  auto proposal = work.proposals.begin();
  for (const Entry& entry : work.slice.entries) {
    WriteOutcome outcome;
    if (work.merges) {
      RUTILE_ASSIGN_OR_RETURN(outcome, ApplyMerge(entry, batch));
    } else if (region().frozen && entry.type == EntryType::kNormal) {
      RUTILE_SOMETIMES(true, "store: a write comes behind a Freeze");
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
    RUTILE_RETURN_IF_ERROR(LookNow(batch));
    if (proposal != work.proposals.end() && proposal->id == entry.id) {
      const bool is_due = batch.AddResult(ResultBytes(outcome));
      answers.push_back({std::move(proposal->done), std::move(outcome)});
      ++proposal;
      // A small entry can have a large result, such as the previous value of a compare-and-swap.
      if (is_due) {
        RUTILE_RETURN_IF_ERROR(batch.Flush());
        TellRegion();
        callbacks_.on_applied(applied_.index);
        for (Answer& answer : answers) answer.done(std::move(answer.outcome));
        answers.clear();
      }
    }
    if (batch.changes().size_bytes() >= options_.max_batch_bytes ||
        RUTILE_BUGGIFY("buggify store: what was applied is written early")) {
      RUTILE_RETURN_IF_ERROR(batch.Flush());
    }
  }
  RUTILE_CHECK(proposal == work.proposals.end(), "a proposal without its entry");
  return {};
}

Status ApplyQueue::BeginInstall(LogId id) {
  // A replica that was waiting has no data, and does not know yet which keys are its own. After a
  // crash in the midst of this, region() is the snapshot's, and the engine's may be a larger one.
  std::vector<DataRange> held;
  if (!region().IsWaiting()) held = machine_->Ranges(region());
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          engine_.Get(engine::Family::kMeta, codec::RegionKey(region().id)));
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(const Region decoded, DecodeRegion(*stored));
    std::ranges::move(machine_->Ranges(decoded), std::back_inserter(held));
  }
  RUTILE_ASSIGN_OR_RETURN(installing_,
                          SnapshotInstall::Begin(engine_, files_, options_.region, id, held));
  return {};
}

Status ApplyQueue::GoOnInstalling() {
  if (ingest_ == Ingest::kDone) return EndInstall();
  RUTILE_ASSIGN_OR_RETURN(const bool more, installing_->WriteSome(options_.max_batch_bytes));
  if (more) return {};
  if (!installing_->has_tables()) return EndInstall();
  ingest_ = Ingest::kRunning;
  background().Post(WhileOwned([this] {
    Status status = installing_->TakeTables();
    executor_.Post(WhileOwned([this, status = std::move(status)]() mutable {
      ingest_ = Ingest::kDone;
      if (!status.ok()) Fail(NoteDamage(std::move(status)), {}, {});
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
                          engine_.Get(engine::Family::kMeta, codec::RegionKey(region().id)));
  if (!descriptor) {
    return Status(Code::kCorruption,
                  "the snapshot at " + ToString(applied_) + " has no descriptor");
  }
  RUTILE_ASSIGN_OR_RETURN(Region received, DecodeRegion(*descriptor));
  admin_.OnSnapshotInstalled(std::move(received));
  RemoveWhenDurable(installed->file());
  EndMarksChange();
  TellRegion();
  callbacks_.on_applied(applied_.index);
  return {};
}

// Not at once: by then the engine may have flushed of its own accord, perhaps for other regions
// that got theirs meanwhile.
void ApplyQueue::RemoveWhenDurable(const SnapshotFile& file) {
  const std::uint64_t sequence = engine_.WrittenSequence();
  executor_.PostAfter(kKeepInstalled, WhileOwned([this, file, sequence] {
                        // Whoever has come in the place of a queue that ended may have a file of
                        // that name, too.
                        if (failed_) return;
                        background().Post(WhileOwned([this, file, sequence] {
                          if (engine_.DurableSequence() < sequence && !engine_.Flush().ok()) return;
                          // If this fails, the next start removes it.
                          static_cast<void>(file.Remove());
                        }));
                      }));
}

}  // namespace rutile::store
