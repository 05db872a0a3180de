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

// Returns a loader for what every action reads: a key's lock and its newest record.
store::TimeSlice::Preload::Loader RecordLoader(bool reads_values) {
  return [reads_values](const engine::Snapshot& snapshot, const std::string& key) {
    mvcc::Reader reader(snapshot);
    if (reads_values) {
      static_cast<void>(reader.Get(key, {.at = mvcc::kMaxTimestamp, .ignores_locks = true}));
    } else if (reader.LoadLock(key).ok()) {
      static_cast<void>(reader.NewestRecord(key, mvcc::kMaxTimestamp));
    }
  };
}

}  // namespace

// A command's fields belong to the task that is currently processing it, except as noted.
struct TxnScheduler::Command : txn::Latches::Holder {
  store::RequestHeader header;
  std::vector<std::string> keys;  // They are constant, and TryFence() reads them on any thread.
  Action action;
  Done done;
  Extras extras;
  txn::KeyLocks locks;
  // The keys whose in-memory pessimistic locks the changes replace or remove.
  std::vector<std::string> replaced_memory_locks;
  std::atomic<bool> waits_for_latches = true;  // The task that clears it takes over the command.
  bool is_released = false;
};

std::optional<store::RegionError> KeyOutside(const store::Region& region, const std::string& key) {
  if (region.Contains(codec::EncodeMemcomparable(key))) return std::nullopt;
  return store::KeyNotInRegionError(region, key);
}

// The store may keep commands for longer, but what they hold refers to the scheduler's neighbors.
TxnScheduler::~TxnScheduler() {
  for (const txn::Latches::HolderPtr& holder : latches_.List()) {
    auto& command = static_cast<Command&>(*holder);
    command.locks.Release();
    command.action = nullptr;
    command.done = nullptr;
    command.extras = {};
  }
}

void TxnScheduler::Run(const store::RequestHeader& header, std::vector<std::string> keys,
                       Action action, Done done, Extras extras) {
  const store::RequestContext& context = header.context;
  if (context.trace) context.trace->Enter(RequestTrace::Stage::kLatch, store_.clock().Now());
  const auto command = std::make_shared<Command>();
  command->header = header;
  command->keys = std::move(keys);
  if (++commands_ > CommandLimitFor(header)) {
    --commands_;
    return done(store::RegionError(store::BusyError(fmt::format(
        "too many transactional commands are in progress: {}", CommandLimitFor(header)))));
  }
  command->action = std::move(action);
  command->done = std::move(done);
  command->extras = std::move(extras);
  bool has_latches = false;
  {
    const AbortOnException guard("acquiring latches");
    has_latches = latches_.Acquire(command, command->keys);
  }
  RUTILE_SOMETIMES(!has_latches, "store: a transactional command waits for a latch");
  if (has_latches) return Execute(command);
  ++waiting_;
  if (!context.has_deadline()) return;
  executor_.PostAfter(context.deadline - store_.clock().Now(),
                      [this, weak = std::weak_ptr(command)] {
                        const CommandPtr expired = weak.lock();
                        if (expired == nullptr || !EndWait(*expired)) return;
                        Finish(*expired, store::DeadlineExceededError());
                      });
}

std::shared_ptr<const std::vector<KeyRange>> TxnScheduler::TryFence(std::vector<KeyRange> ranges) {
  auto fence = std::make_shared<const std::vector<KeyRange>>(std::move(ranges));
  {
    MutexLock lock(fence_mutex_);
    std::erase_if(fences_, [](const Fence& one) { return one.expired(); });
    fences_.push_back(fence);
    has_fences_ = true;
  }
  const auto is_fenced = [&fence](const txn::Latches::HolderPtr& command) {
    return HasKeyIn(static_cast<const Command&>(*command).keys, *fence);
  };
  return std::ranges::any_of(latches_.List(), is_fenced) ? nullptr : fence;
}

bool TxnScheduler::IsFenced(const std::vector<std::string>& keys) {
  if (!has_fences_) return false;
  MutexLock lock(fence_mutex_);
  std::erase_if(fences_, [](const Fence& one) { return one.expired(); });
  has_fences_ = !fences_.empty();
  return std::ranges::any_of(fences_, [&keys](const Fence& fence) {
    const auto ranges = fence.lock();
    return ranges != nullptr && HasKeyIn(keys, *ranges);
  });
}

bool TxnScheduler::EndWait(Command& command) {
  if (!command.waits_for_latches.exchange(false)) return false;
  --waiting_;
  return true;
}

void TxnScheduler::Execute(const CommandPtr& command) {
  if (IsFenced(command->keys)) {
    return Finish(*command,
                  store::BusyError("the raw keys in this range are being written or deleted"));
  }
  if (const auto& trace = command->header.context.trace) {
    trace->Enter(RequestTrace::Stage::kWork, store_.clock().Now());
  }
  // Record the term before the snapshot is taken. The class comment explains why.
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(command->header.region);
  if (lease_state && command->header.term.IsZero()) command->header.term = lease_state->term;
  store::RequestHeader header = command->header;
  header.from_follower = false;
  header.waits_in_place = false;
  store_.Read(header,
              [this, command](const store::ReadView* view, const store::RegionError* error) {
                if (error != nullptr) return Finish(*command, *error);
                Status status = CatchExceptions("evaluating a transactional command",
                                                [&] { Evaluate(command, *view); });
                // Nothing was proposed: an exception from there on stops the process. Unless the
                // command was being answered, it still holds its latches.
                if (!status.ok() && !command->is_released) Finish(*command, std::move(status));
              });
}

void TxnScheduler::Evaluate(const CommandPtr& shared, const store::ReadView& view) {
  Command& command = *shared;
  const store::RequestContext& context = command.header.context;
  if (context.has_deadline() && store_.clock().Now() >= context.deadline) {
    return Finish(command, store::DeadlineExceededError());
  }
  for (const std::string& key : command.keys) {
    if (std::optional<store::RegionError> error = KeyOutside(view.region, key)) {
      return Finish(command, *std::move(error));
    }
  }
  const auto fail = [&](const Status& status) {
    store::TimeSlice& time_slice = *view.time_slice;
    if (!time_slice.WasInterrupted(status)) {
      return Finish(command, store::MakeDamageRetryable(view.region, Completion(status)));
    }
    RUTILE_SOMETIMES(true, "store: a transactional command misses the caches");
    if (command.keys.size() > 1) {
      time_slice.SetPreload({command.keys, RecordLoader(command.extras.reads_values)});
    }
    time_slice.Yield();
  };
  // The keys belong to the region only as long as it has this epoch.
  command.header.epoch = view.region.epoch;
  const Result<RegionMetadata> metadata = ReadRegionMetadata(view);
  if (!metadata.ok()) return fail(metadata.status());
  // The state machine checks this again at apply time. This check keeps the command from returning
  // results that the flashback has invalidated.
  if (auto error =
          CheckFlashback(metadata.value().flashback, view.region.id, command.extras.flashback)) {
    return Finish(command, *std::move(error));
  }
  const RegionId region = view.region.id;
  const Term term = command.header.term;
  const MeteredSnapshot snapshot(view.snapshot, {});
  mvcc::Reader reader(snapshot, metadata.value().safe_point,
                      memory_locks_.Find(region, term, command.keys),
                      {.epoch = metadata.value().hint_epoch,
                       .may_add = options_.hints_enabled && options_.hints_enabled()});
  Result<Plan> plan = command.action(reader);
  if (!plan.ok()) return fail(plan.status());
  TraceReads(reader.stats(), context.trace.get());
  if (plan.value().changes.empty()) return Finish(command, Finished{});
  if (StaysInMemory(command, reader, plan.value())) return Finish(command, Finished{});
  command.replaced_memory_locks = memory_locks_.AffectedKeys(region, term, plan.value().changes);
  command.locks = std::move(plan.value().locks);
  if (RUTILE_BUGGIFY("buggify store: a transaction's command stands still before its proposal")) {
    // The delay is long enough for another store to become leader.
    executor_.PostAfter(
        kInjectedProposalDelay,
        [this, shared, changes = std::move(plan.value().changes)] { Propose(shared, changes); });
    return;
  }
  Propose(shared, plan.value().changes);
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

void TxnScheduler::Propose(const CommandPtr& shared, const engine::WriteBatch& changes) {
  const Command& command = *shared;
  store::Command proposal;
  proposal.mutations.reserve(changes.changes().size() + 1);
  if (!command.extras.flashback.IsZero()) {
    proposal.mutations.push_back({.kind = store::Mutation::Kind::kFlashbackWrite,
                                  .key = codec::EncodeMemcomparable(command.keys.front()),
                                  .value = EncodeCommandTimestamp(command.extras.flashback)});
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
  store_.Write(
      command.header, std::move(proposal),
      [this, shared](store::WriteOutcome outcome) {
        Completion completion = Finished{};
        if (auto* error = std::get_if<store::RegionError>(&outcome)) completion = std::move(*error);
        if (shared->is_released) return std::exchange(shared->done, nullptr)(std::move(completion));
        const auto* error = std::get_if<store::RegionError>(&completion);
        RUTILE_SOMETIMES(
            error != nullptr && std::holds_alternative<store::StaleCommand>(*error),
            "store: the term changed between a transaction's snapshot and its proposal");
        Finish(*shared, std::move(completion));
      },
      // This store no longer leads in the term of the proposal, and serves no reads until it has
      // applied the proposal's outcome. A command that waits for these latches either gets a region
      // error or reads in a later term.
      [this, shared] {
        Release(*shared);
        shared->action = nullptr;  // It holds the request, and the outcome may take long.
      });
}

void TxnScheduler::Release(Command& command) {
  // Release the in-memory locks before the latches, because the next command may lock the same
  // keys.
  command.locks.Release();
  command.is_released = true;
  --commands_;
  // Post them instead of calling them, or a queue of commands that each finish immediately would
  // recurse as deep as it is long.
  for (txn::Latches::HolderPtr& next : latches_.Release(command)) {
    executor_.Post([this, ready = std::static_pointer_cast<Command>(std::move(next))] {
      if (EndWait(*ready)) Execute(ready);
    });
  }
}

void TxnScheduler::Finish(Command& command, Completion completion) {
  if (std::holds_alternative<Finished>(completion)) {
    const AbortOnException guard("finishing a transactional command");
    memory_locks_.RemoveKeys(command.header.region, command.header.term,
                             command.replaced_memory_locks);
    if (command.extras.finished) command.extras.finished();
  }
  if (const auto& trace = command.header.context.trace) {
    // A request that gets no response now is waiting for a lock.
    trace->Enter(RequestTrace::Stage::kLock, store_.clock().Now());
  }
  Release(command);
  std::exchange(command.done, nullptr)(std::move(completion));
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
