#include "kv/txn/txn_scheduler.h"

#include <fmt/core.h>

#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/gc/safe_point.h"
#include "kv/txn/metered_snapshot.h"
#include "store/apply/command.h"
#include "store/busy_backoff.h"

namespace rutile::kv {
namespace {

constexpr Duration kStandstill = Seconds(3);

// Keys of the engine become those of commands, which name users' keys: here that is the comparable
// form, and what follows it.
store::Mutation ToMutation(const engine::WriteBatch::Change& change) {
  using Kind = engine::WriteBatch::Kind;
  store::Mutation mutation{.family = change.family, .key = std::string(codec::UserKey(change.key))};
  switch (change.kind) {
    case Kind::kPut: mutation.value = change.value; return mutation;
    case Kind::kDelete: mutation.kind = store::Mutation::Kind::kDelete; return mutation;
    case Kind::kDeleteRange:
      mutation.kind = store::Mutation::Kind::kDeleteRange;
      mutation.value = std::string(codec::UserKey(change.value));
      return mutation;
  }
  RUTILE_UNREACHABLE();
}

}  // namespace

std::optional<Instant> DeadlineOf(const store::RequestHeader& header, const Clock& clock) {
  if (header.time_limit == Duration::zero()) return std::nullopt;
  return clock.Now() + header.time_limit;
}

std::optional<store::RegionError> KeyOutside(const store::Region& region, const std::string& key) {
  if (region.Contains(codec::EncodeMemcomparable(key))) return std::nullopt;
  return store::NotIn(region, key);
}

void TxnScheduler::Run(const store::RequestHeader& header, std::vector<std::string> keys,
                       Action action, Done done, Task finished, mvcc::Timestamp flashback) {
  Command command{.header = header,
                  .keys = std::move(keys),
                  .action = std::move(action),
                  .done = std::move(done),
                  .finished = std::move(finished),
                  .flashback = flashback,
                  .deadline = DeadlineOf(header, store_.clock())};
  if (header.trace) header.trace->Enter(RequestTrace::Stage::kKeys, store_.clock().Now());
  const std::optional<Admitted> admitted = Admit(command);
  if (!admitted) {
    return command.done(store::RegionError(store::ServerIsBusy{
        .reason =
            fmt::format("too many commands of transactions are under way: {}", RoomFor(header)),
        .backoff = store::kBusyBackoff}));
  }
  RUTILE_SOMETIMES(!admitted->has_keys, "store: a transaction's command waits for another");
  if (admitted->has_keys) return Begin(admitted->id);
  if (header.time_limit > Duration::zero()) {
    executor_.PostAfter(header.time_limit, [this, id = admitted->id] { GiveUp(id); });
  }
}

std::optional<TxnScheduler::Admitted> TxnScheduler::Admit(Command& command) {
  const AbortOnException guard("acquiring latches");
  MutexLock lock(mutex_);
  if (commands_.size() >= RoomFor(command.header)) return std::nullopt;
  const txn::CommandId id(++last_id_);
  const bool has_keys = latches_.Acquire(id, command.keys);
  commands_.emplace(id, std::move(command));
  return Admitted{.id = id, .has_keys = has_keys};
}

TxnScheduler::Command& TxnScheduler::Find(txn::CommandId id) {
  MutexLock lock(mutex_);
  return commands_.at(id);
}

void TxnScheduler::BeginSoon(const std::vector<txn::CommandId>& commands) {
  // Not from here: a queue of commands that all end at once would be as deep as it is long.
  for (const txn::CommandId id : commands) {
    executor_.Post([this, id] { Begin(id); });
  }
}

void TxnScheduler::GiveUp(txn::CommandId id) {
  Command command;
  std::vector<txn::CommandId> next;
  {
    MutexLock lock(mutex_);
    const auto found = commands_.find(id);
    if (found == commands_.end() || !found->second.waits_for_keys) return;
    command = std::move(found->second);
    commands_.erase(found);
    next = latches_.Release(id);
  }
  BeginSoon(next);
  command.done(store::RegionError(store::TimeIsUp()));
}

bool TxnScheduler::IsLate(const Command& command) const {
  return command.deadline && store_.clock().Now() >= *command.deadline;
}

void TxnScheduler::Begin(txn::CommandId id) {
  {
    MutexLock lock(mutex_);
    const auto found = commands_.find(id);
    if (found == commands_.end()) return;
    found->second.waits_for_keys = false;
  }
  Command& command = Find(id);
  if (const auto& trace = command.header.trace) {
    trace->Enter(RequestTrace::Stage::kWork, store_.clock().Now());
  }
  // Before the snapshot: see the class.
  const std::optional<store::GateState> gate = store_.Gate(command.header.region);
  if (gate && command.header.term.IsZero()) command.header.term = gate->term;
  store::RequestHeader header = command.header;
  header.from_follower = false;
  store_.Read(header, [this, id](const store::ReadView* view, const store::RegionError* error) {
    if (error != nullptr) return Finish(id, *error);
    Status status =
        CatchExceptions("evaluating a transactional command", [&] { Evaluate(id, *view); });
    if (status.ok()) return;
    // Nothing was proposed: an exception from there on stops the process. Unless the command was
    // being answered, it still holds its latches.
    {
      MutexLock lock(mutex_);
      if (!commands_.contains(id)) return;
    }
    Finish(id, std::move(status));
  });
}

void TxnScheduler::Evaluate(txn::CommandId id, const store::ReadView& view) {
  Command& command = Find(id);
  if (IsLate(command)) return Finish(id, store::TimeIsUp());
  for (const std::string& key : command.keys) {
    if (std::optional<store::RegionError> error = KeyOutside(view.region, key)) {
      return Finish(id, *std::move(error));
    }
  }
  // The keys are the region's for as long as its descriptor is this one.
  command.header.epoch = view.region.epoch;
  const Result<RegionMarks> marks = MarksOf(view);
  if (!marks.ok()) return Finish(id, store::OrComeAgain(view.region, Ending(marks.status())));
  // Looked at again where it is applied. Here nobody is told anything that is not true any more.
  if (auto error = RefusedBy(marks.value().flashback, view.region.id, command.flashback)) {
    return Finish(id, *std::move(error));
  }
  const RegionId region = view.region.id;
  const Term term = command.header.term;
  const MeteredSnapshot snapshot(view.snapshot, {});
  mvcc::Reader reader(snapshot, marks.value().safe_point,
                      memory_locks_.Find(region, term, command.keys));
  Result<Plan> plan = command.action(reader);
  if (!plan.ok()) return Finish(id, store::OrComeAgain(view.region, Ending(plan.status())));
  if (plan.value().changes.empty()) return Finish(id, Finished{});
  if (StaysInMemory(command, reader, plan.value())) return Finish(id, Finished{});
  command.written_over = memory_locks_.Concerned(region, term, plan.value().changes);
  command.locks = std::move(plan.value().locks);
  if (RUTILE_BUGGIFY("buggify store: a transaction's command stands still before its proposal")) {
    // For long enough that others can lead meanwhile.
    executor_.PostAfter(kStandstill, [this, id, changes = std::move(plan.value().changes)] {
      Propose(id, changes);
    });
    return;
  }
  Propose(id, plan.value().changes);
}

bool TxnScheduler::StaysInMemory(const Command& command, const mvcc::Reader& reader,
                                 const Plan& plan) {
  if (!plan.may_stay_in_memory) return false;
  const AbortOnException guard("changing the locks in memory");
  const store::RequestHeader& header = command.header;
  const bool stays = !reader.has_met_stored_lock() &&
                     memory_locks_.Apply(header.region, header.term, plan.changes);
  ++(stays ? in_memory_ : in_log_);
  RUTILE_SOMETIMES(stays, "store: a pessimistic lock is taken in memory");
  return stays;
}

void TxnScheduler::Propose(txn::CommandId id, const engine::WriteBatch& changes) {
  const Command& command = Find(id);
  store::Command proposal;
  proposal.mutations.reserve(changes.changes().size() + 1);
  if (!command.flashback.IsZero()) {
    proposal.mutations.push_back({.kind = store::Mutation::Kind::kOfFlashback,
                                  .key = codec::EncodeMemcomparable(command.keys.front()),
                                  .value = EncodeMark(command.flashback)});
  }
  for (const auto& change : changes.changes()) proposal.mutations.push_back(ToMutation(change));
  const store::RequestHeader header = command.header;
  store_.Write(
      header, std::move(proposal),
      [this, id](store::WriteOutcome outcome) {
        Ending ending = Finished{};
        if (auto* error = std::get_if<store::RegionError>(&outcome)) ending = std::move(*error);
        if (Done done = TakeUndecided(id)) return done(std::move(ending));
        const auto* error = std::get_if<store::RegionError>(&ending);
        RUTILE_SOMETIMES(
            error != nullptr && std::holds_alternative<store::StaleCommand>(*error),
            "store: the term changed between a transaction's snapshot and its proposal");
        Finish(id, std::move(ending));
      },
      [this, id] { LetGo(id); });
}

void TxnScheduler::LetGo(txn::CommandId id) {
  std::vector<txn::CommandId> next;
  // This store leads no more in the term of the changes, and reads for nobody before it has applied
  // all that became of them. Whoever waits for their keys is told so, or looks in a later term.
  Find(id).locks.Release();
  {
    MutexLock lock(mutex_);
    undecided_.emplace(id, std::move(commands_.extract(id).mapped().done));
    next = latches_.Release(id);
  }
  BeginSoon(next);
}

TxnScheduler::Done TxnScheduler::TakeUndecided(txn::CommandId id) {
  MutexLock lock(mutex_);
  if (undecided_.empty()) return {};
  auto found = undecided_.extract(id);
  return found.empty() ? Done() : std::move(found.mapped());
}

void TxnScheduler::Finish(txn::CommandId id, Ending ending) {
  Command& command = Find(id);
  if (std::holds_alternative<Finished>(ending)) {
    const AbortOnException guard("finishing a transactional command");
    memory_locks_.Forget(command.header.region, command.header.term, command.written_over);
    if (command.finished) command.finished();
  }
  if (const auto& trace = command.header.trace) {
    // A request that is not answered now waits for a lock.
    trace->Enter(RequestTrace::Stage::kKeys, store_.clock().Now());
  }
  // The next command that gets the keys may lock them, too.
  command.locks.Release();
  Done done = std::move(command.done);
  std::vector<txn::CommandId> next;
  {
    MutexLock lock(mutex_);
    commands_.erase(id);
    next = latches_.Release(id);
  }
  BeginSoon(next);
  done(std::move(ending));
}

std::size_t TxnScheduler::waiting() const {
  MutexLock lock(mutex_);
  return latches_.waiting();
}

void NoteKey(const store::ReadView& view, const std::string& key) {
  if (view.turn->wants_key()) view.turn->NoteKey(codec::EncodeMemcomparable(key));
}

}  // namespace rutile::kv
