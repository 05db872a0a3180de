#include "kv/txn/txn_scheduler.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/gc/safe_point.h"
#include "kv/txn/metered_snapshot.h"
#include "mvcc/last_change.h"
#include "store/apply/command.h"
#include "store/redirection.h"

namespace rutile::kv {
namespace {

// How long the buggify point in Evaluate() delays a proposal.
constexpr Duration kInjectedProposalDelay = Seconds(3);

// Converts a change of an engine key to a mutation. Mutations use keys without the data prefix,
// which here are the memcomparable key and any timestamp suffix.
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

bool HasKeyIn(const std::vector<std::string>& keys, const std::vector<KeyRange>& ranges) {
  return std::ranges::any_of(keys, [&](const std::string& key) {
    const std::string encoded = codec::EncodeMemcomparable(key);
    const auto after = std::ranges::upper_bound(ranges, encoded, {}, &KeyRange::lower);
    return after != ranges.begin() && std::prev(after)->Contains(encoded);
  });
}

}  // namespace

std::optional<Instant> DeadlineOf(const store::RequestHeader& header, const Clock& clock) {
  if (header.time_limit == Duration::zero()) return std::nullopt;
  return clock.Now() + header.time_limit;
}

std::optional<store::RegionError> KeyOutside(const store::Region& region, const std::string& key) {
  if (region.Contains(codec::EncodeMemcomparable(key))) return std::nullopt;
  return store::KeyNotInRegionError(region, key);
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
  if (header.trace) header.trace->Enter(RequestTrace::Stage::kLatch, store_.clock().Now());
  const Result<Admitted> admitted = Admit(command);
  if (!admitted.ok()) {
    return command.done(store::BusyOrRedirection(header.region, store_.GetLeaseState(header.region),
                                                 std::string(admitted.status().message())));
  }
  RUTILE_SOMETIMES(!admitted.value().has_latches,
                   "store: a transactional command waits for a latch");
  if (admitted.value().has_latches) return Execute(admitted.value().id);
  if (header.time_limit > Duration::zero()) {
    executor_.PostAfter(header.time_limit,
                        [this, id = admitted.value().id] { OnLatchTimeout(id); });
  }
}

std::shared_ptr<const std::vector<KeyRange>> TxnScheduler::TryFence(std::vector<KeyRange> ranges) {
  MutexLock lock(mutex_);
  const auto is_fenced = [&](const auto& entry) { return HasKeyIn(entry.second.keys, ranges); };
  if (std::ranges::any_of(commands_, is_fenced)) return nullptr;
  std::erase_if(fences_, [](const auto& one) { return one.expired(); });
  auto fence = std::make_shared<const std::vector<KeyRange>>(std::move(ranges));
  fences_.push_back(fence);
  return fence;
}

Result<TxnScheduler::Admitted> TxnScheduler::Admit(Command& command) {
  const AbortOnException guard("acquiring latches");
  MutexLock lock(mutex_);
  if (commands_.size() >= CommandLimitFor(command.header)) {
    return Status(Code::kUnavailable,
                  fmt::format("too many transactional commands are in progress: {}",
                              CommandLimitFor(command.header)));
  }
  for (const std::weak_ptr<const std::vector<KeyRange>>& fence : fences_) {
    if (const auto ranges = fence.lock(); ranges && HasKeyIn(command.keys, *ranges)) {
      return Status(Code::kUnavailable, "the raw keys in this range are being written or deleted");
    }
  }
  const txn::CommandId id(++last_id_);
  const bool has_latches = latches_.Acquire(id, command.keys);
  commands_.emplace(id, std::move(command));
  return Admitted{.id = id, .has_latches = has_latches};
}

TxnScheduler::Command& TxnScheduler::Find(txn::CommandId id) {
  MutexLock lock(mutex_);
  return commands_.at(id);
}

void TxnScheduler::PostExecute(const std::vector<txn::CommandId>& commands) {
  // Post them instead of calling them, or a queue of commands that each finish immediately would
  // recurse as deep as it is long.
  for (const txn::CommandId id : commands) {
    executor_.Post([this, id] { Execute(id); });
  }
}

void TxnScheduler::OnLatchTimeout(txn::CommandId id) {
  Command command;
  std::vector<txn::CommandId> next;
  {
    MutexLock lock(mutex_);
    const auto found = commands_.find(id);
    if (found == commands_.end() || !found->second.waits_for_latches) return;
    command = std::move(found->second);
    commands_.erase(found);
    next = latches_.Release(id);
  }
  PostExecute(next);
  command.done(store::RegionError(store::DeadlineExceededError()));
}

bool TxnScheduler::IsExpired(const Command& command) const {
  return command.deadline && store_.clock().Now() >= *command.deadline;
}

TxnScheduler::Command* TxnScheduler::EndWait(txn::CommandId id) {
  MutexLock lock(mutex_);
  const auto found = commands_.find(id);
  if (found == commands_.end()) return nullptr;
  found->second.waits_for_latches = false;
  return &found->second;
}

void TxnScheduler::Execute(txn::CommandId id) {
  Command* const found = EndWait(id);
  if (found == nullptr) return;
  Command& command = *found;
  if (const auto& trace = command.header.trace) {
    trace->Enter(RequestTrace::Stage::kWork, store_.clock().Now());
  }
  // Record the term before the snapshot is taken. The class comment explains why.
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(command.header.region);
  if (lease_state && command.header.term.IsZero()) command.header.term = lease_state->term;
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
  if (IsExpired(command)) return Finish(id, store::DeadlineExceededError());
  for (const std::string& key : command.keys) {
    if (std::optional<store::RegionError> error = KeyOutside(view.region, key)) {
      return Finish(id, *std::move(error));
    }
  }
  // The keys belong to the region only as long as it has this epoch.
  command.header.epoch = view.region.epoch;
  const Result<RegionMetadata> metadata = ReadRegionMetadata(view);
  if (!metadata.ok())
    return Finish(id, store::MakeDamageRetryable(view.region, Completion(metadata.status())));
  // The state machine checks this again at apply time. This check keeps the command from returning
  // results that the flashback has invalidated.
  if (auto error = CheckFlashback(metadata.value().flashback, view.region.id, command.flashback)) {
    return Finish(id, *std::move(error));
  }
  const RegionId region = view.region.id;
  const Term term = command.header.term;
  const MeteredSnapshot snapshot(view.snapshot, {});
  mvcc::Reader reader(snapshot, metadata.value().safe_point,
                      memory_locks_.Find(region, term, command.keys),
                      {.epoch = metadata.value().hint_epoch,
                       .may_add = options_.hints_enabled && options_.hints_enabled()});
  Result<Plan> plan = command.action(reader);
  TraceReads(reader.stats(), command.header.trace.get());
  if (!plan.ok())
    return Finish(id, store::MakeDamageRetryable(view.region, Completion(plan.status())));
  if (plan.value().changes.empty()) return Finish(id, Finished{});
  if (StaysInMemory(command, reader, plan.value())) return Finish(id, Finished{});
  command.replaced_memory_locks = memory_locks_.AffectedKeys(region, term, plan.value().changes);
  command.locks = std::move(plan.value().locks);
  if (RUTILE_BUGGIFY("buggify store: a transaction's command stands still before its proposal")) {
    // The delay is long enough for another store to become leader.
    executor_.PostAfter(
        kInjectedProposalDelay,
        [this, id, changes = std::move(plan.value().changes)] { Propose(id, Find(id), changes); });
    return;
  }
  Propose(id, command, plan.value().changes);
}

bool TxnScheduler::StaysInMemory(const Command& command, const mvcc::Reader& reader,
                                 const Plan& plan) {
  if (!plan.may_stay_in_memory) return false;
  const AbortOnException guard("changing the locks in memory");
  const store::RequestHeader& header = command.header;
  const bool stays =
      !reader.found_stored_lock() && memory_locks_.Apply(header.region, header.term, plan.changes);
  ++(stays ? in_memory_ : in_log_);
  RUTILE_SOMETIMES(stays, "store: a pessimistic lock is taken in memory");
  // A split since the snapshot may already have dropped the locks of the keys that it took away.
  const std::optional<store::LeaseState> current = store_.GetLeaseState(header.region);
  if (stays && current && current->region->epoch.version != header.epoch->version) {
    memory_locks_.Drop(header.region);
  }
  return stays;
}

void TxnScheduler::Propose(txn::CommandId id, const Command& command,
                           const engine::WriteBatch& changes) {
  store::Command proposal;
  proposal.mutations.reserve(changes.changes().size() + 1);
  if (!command.flashback.IsZero()) {
    proposal.mutations.push_back({.kind = store::Mutation::Kind::kFlashbackWrite,
                                  .key = codec::EncodeMemcomparable(command.keys.front()),
                                  .value = EncodeCommandTimestamp(command.flashback)});
  }
  for (const auto& change : changes.changes()) proposal.mutations.push_back(ToMutation(change));
  const auto has_first_hint = [](const store::Mutation& mutation) {
    return mutation.kind == store::Mutation::Kind::kPut &&
           mutation.family == engine::ColumnFamily::kWrite && mvcc::HasFirstHint(mutation.value);
  };
  if (std::ranges::any_of(proposal.mutations, has_first_hint)) {
    proposal.mutations.push_back({.kind = store::Mutation::Kind::kEnableHints,
                                  .key = codec::EncodeMemcomparable(command.keys.front())});
  }
  const store::RequestHeader header = command.header;
  store_.Write(
      header, std::move(proposal),
      [this, id](store::WriteOutcome outcome) {
        Completion completion = Finished{};
        if (auto* error = std::get_if<store::RegionError>(&outcome)) completion = std::move(*error);
        if (Done done = TakeUndeterminedCallback(id)) return done(std::move(completion));
        const auto* error = std::get_if<store::RegionError>(&completion);
        RUTILE_SOMETIMES(
            error != nullptr && std::holds_alternative<store::StaleCommand>(*error),
            "store: the term changed between a transaction's snapshot and its proposal");
        Finish(id, std::move(completion));
      },
      [this, id] { OnLeadershipLost(id); });
}

void TxnScheduler::OnLeadershipLost(txn::CommandId id) {
  std::vector<txn::CommandId> next;
  // This store no longer leads in the term of the proposal, and serves no reads until it has
  // applied the proposal's outcome. A command that waits for these latches either gets a region
  // error or reads in a later term.
  Find(id).locks.Release();
  {
    MutexLock lock(mutex_);
    undetermined_.emplace(id, std::move(commands_.extract(id).mapped().done));
    next = latches_.Release(id);
  }
  PostExecute(next);
}

TxnScheduler::Done TxnScheduler::TakeUndeterminedCallback(txn::CommandId id) {
  MutexLock lock(mutex_);
  if (undetermined_.empty()) return {};
  auto found = undetermined_.extract(id);
  return found.empty() ? Done() : std::move(found.mapped());
}

void TxnScheduler::Finish(txn::CommandId id, Completion completion) {
  Command& command = Find(id);
  if (std::holds_alternative<Finished>(completion)) {
    const AbortOnException guard("finishing a transactional command");
    memory_locks_.RemoveKeys(command.header.region, command.header.term,
                             command.replaced_memory_locks);
    if (command.finished) command.finished();
  }
  if (const auto& trace = command.header.trace) {
    // A request that gets no response now is waiting for a lock.
    trace->Enter(RequestTrace::Stage::kLock, store_.clock().Now());
  }
  // Release the in-memory locks before the latches, because the next command may lock the same
  // keys.
  command.locks.Release();
  Done done = std::move(command.done);
  std::vector<txn::CommandId> next;
  {
    MutexLock lock(mutex_);
    commands_.erase(id);
    next = latches_.Release(id);
  }
  PostExecute(next);
  done(std::move(completion));
}

std::size_t TxnScheduler::waiting() const {
  MutexLock lock(mutex_);
  return latches_.waiting();
}

void TraceReads(const mvcc::ReadStats& stats, RequestTrace* trace) {
  if (trace == nullptr) return;
  trace->Add(RequestTrace::Counter::kKeysRead, stats.keys);
  trace->Add(RequestTrace::Counter::kBytesRead, stats.bytes);
  trace->Add(RequestTrace::Counter::kVersionsExamined, stats.versions);
}

void SampleTxnKey(const store::ReadView& view, const std::string& key) {
  if (view.time_slice->wants_key()) view.time_slice->RecordKey(codec::EncodeMemcomparable(key));
}

}  // namespace rutile::kv
