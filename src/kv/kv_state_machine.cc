#include "kv/kv_state_machine.h"

#include <algorithm>
#include <string>
#include <utility>

#include "codec/integers.h"
#include "codec/keys.h"
#include "kv/changes/raw_history.h"
#include "kv/ingest/ingest_command.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"

namespace rutile::kv {
namespace {

// Returns whether the command may add a version below a hint that it has not redirected.
bool BypassesHints(const store::Command& command, mvcc::Timestamp safe_point) {
  return std::ranges::any_of(command.mutations, [&](const store::Mutation& mutation) {
    if (mutation.kind != store::Mutation::Kind::kPut ||
        mutation.family != engine::ColumnFamily::kWrite) {
      return false;
    }
    if (command.is_import) return true;
    const auto parts = mvcc::SplitVersionKey(mutation.key);
    codec::Reader record(mutation.value);
    if (!parts || static_cast<mvcc::Write::Kind>(record.Fixed8()) == mvcc::Write::Kind::kRollback) {
      return false;
    }
    // The leader's compactions may have dropped a hint that this replica still has.
    if (parts->timestamp <= safe_point) return true;
    // An import that began below cluster version 6 has no mark, and may be applied after an
    // upgrade. Only its versions have a start_ts that equals their commit_ts.
    return record.Varint() == parts->timestamp.value();
  });
}

// A transaction writes its long value together with a lock or a version.
bool MayAddRawKeys(const store::Command& command) {
  bool adds_value = false;
  bool is_transactional = false;
  for (const store::Mutation& mutation : command.mutations) {
    const bool adds = mutation.kind == store::Mutation::Kind::kPut ||
                      mutation.kind == store::Mutation::Kind::kCompareAndSwap;
    (mutation.family == engine::ColumnFamily::kDefault ? adds_value : is_transactional) |= adds;
  }
  return adds_value && (!is_transactional || command.now_seconds != 0);
}

store::DataRange RangeOfKey(engine::ColumnFamily family, const std::string& key) {
  return {family, key, key + '\0'};
}

Status DeleteIfStillExpired(const store::Mutation& mutation, store::ApplyBatch& batch) {
  std::string key = codec::DataKey(mutation.key, mutation.raw_cf);
  const Result<std::optional<std::string>> read = batch.Get(mutation.family, key);
  if (!read.ok()) return batch.ContinueDespite(read.status(), RangeOfKey(mutation.family, key));
  const std::optional<std::string>& stored = read.value();
  if (stored && stored->ends_with(mutation.value)) {
    batch.changes().Delete(mutation.family, std::move(key));
  }
  return {};
}

}  // namespace

Result<store::WriteOutcome> KvStateMachine::Apply(LogId id, std::string_view bytes,
                                                  store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(store::Command command, store::DecodeCommand(bytes));
  // The region may have split or merged between proposal and apply. Every replica applies entries
  // in the same order, so all of them reject the same commands.
  if (command.epoch.version != version_) {
    RUTILE_ASSIGN_OR_RETURN(const store::Region region, LoadRegion(batch));
    return store::WriteOutcome(store::RegionError(store::EpochNotMatch{{region}}));
  }
  RUTILE_ASSIGN_OR_RETURN(std::optional<store::RegionError> error, FlashbackErrorFor(command));
  if (error) return store::WriteOutcome(*std::move(error));
  RUTILE_RETURN_IF_ERROR(tap_.OnCommand(id.index, command, batch));
  RUTILE_RETURN_IF_ERROR(history_.OnCommand(command, batch));
  if (has_hints() && BypassesHints(command, metadata_.safe_point)) {
    RUTILE_RETURN_IF_ERROR(AdvanceHintEpoch(batch));
  }
  if (metadata_.raw_keys != RawKeys::kUnknown && MayAddRawKeys(command)) {
    RegionMetadata metadata = metadata_;
    metadata.raw_keys = RawKeys::kUnknown;
    StoreMetadata(metadata, batch);
  }
  // Transactions, whose values may look like raw ones, have no time in their commands.
  if (command.now_seconds != 0 || command.is_import) RecordExpiry(command, batch);
  store::WriteOutcome outcome;
  for (store::Mutation& mutation : command.mutations) {
    switch (mutation.kind) {
      case store::Mutation::Kind::kPut:
        batch.changes().Put(mutation.family, codec::DataKey(mutation.key, mutation.raw_cf),
                            std::move(mutation.value));
        break;
      case store::Mutation::Kind::kDelete:
        batch.changes().Delete(mutation.family, codec::DataKey(mutation.key, mutation.raw_cf));
        break;
      case store::Mutation::Kind::kDeleteRange:
        RUTILE_RETURN_IF_ERROR(
            batch.DeleteRange(mutation.family, codec::DataKey(mutation.key, mutation.raw_cf),
                              codec::DataEndKey(mutation.value, mutation.raw_cf)));
        break;
      case store::Mutation::Kind::kCompareAndSwap: {
        RUTILE_ASSIGN_OR_RETURN(outcome, ApplyCompareAndSwap(command, mutation, batch));
        break;
      }
      case store::Mutation::Kind::kRaiseSafePoint: {
        RUTILE_RETURN_IF_ERROR(RaiseSafePoint(mutation, batch));
        break;
      }
      case store::Mutation::Kind::kSetFlashback: {
        RUTILE_RETURN_IF_ERROR(SetFlashback(mutation, batch));
        break;
      }
      case store::Mutation::Kind::kFlashbackWrite: break;
      case store::Mutation::Kind::kEnableHints:
        if (!has_hints()) RUTILE_RETURN_IF_ERROR(AdvanceHintEpoch(batch));
        break;
      case store::Mutation::Kind::kDeleteExpired:
        RUTILE_RETURN_IF_ERROR(DeleteIfStillExpired(mutation, batch));
        break;
      case store::Mutation::Kind::kSetCollectedBelow:
      case store::Mutation::Kind::kSetExpiryDue:
      case store::Mutation::Kind::kSetRawKeys:
        RUTILE_RETURN_IF_ERROR(RecordScan(mutation, batch));
        break;
      case store::Mutation::Kind::kIngest:
        return ApplyIngest(mutation.value, mvcc::Timestamp(command.timestamp), batch);
      case store::Mutation::Kind::kDeleteRawHistory: {
        RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp at, DecodeCommandTimestamp(mutation.value));
        batch.changes().Delete(engine::ColumnFamily::kWrite, RawHistoryKey(mutation.key, at));
        break;
      }
    }
  }
  return outcome;
}

void KvStateMachine::ListReads(std::string_view bytes, std::vector<std::string>* keys) const {
  if (!store::MayReadWhenApplied(bytes)) return;
  const Result<store::Command> command = store::DecodeCommand(bytes);
  if (!command.ok() || command.value().is_import) return;
  for (const store::Mutation& mutation : command.value().mutations) {
    // A raw write with a timestamp reads the old value for the history.
    if (mutation.family == engine::ColumnFamily::kDefault &&
        mutation.kind != store::Mutation::Kind::kDeleteRange &&
        mutation.kind != store::Mutation::Kind::kIngest) {
      keys->push_back(codec::DataKey(mutation.key, mutation.raw_cf));
    }
  }
}

void KvStateMachine::RecordExpiry(const store::Command& command, store::ApplyBatch& batch) {
  ExpiringBytes written;
  RegionMetadata metadata = metadata_;
  for (const store::Mutation& mutation : command.mutations) {
    const std::uint64_t expires_at = ExpiryOfStoredValue(mutation.value);
    if (expires_at == 0 || mutation.family != engine::ColumnFamily::kDefault) continue;
    // An import has no time of its own. The time of its timestamp is close enough to round by.
    const std::uint64_t now = command.is_import
                                  ? mvcc::PhysicalMillis(mvcc::Timestamp(command.timestamp)) / 1000
                                  : command.now_seconds;
    written.Add(expires_at, now, mutation.key.size() + mutation.value.size());
    metadata.expiry_due = std::min(metadata.expiry_due, expires_at);
  }
  if (expiry_ != nullptr && !written.empty()) expiry_->Add(id_, written);
  if (metadata.expiry_due != metadata_.expiry_due) StoreMetadata(metadata, batch);
}

Status KvStateMachine::RecordScan(const store::Mutation& mutation, store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp time, DecodeCommandTimestamp(mutation.value));
  RegionMetadata metadata = metadata_;
  if (mutation.kind == store::Mutation::Kind::kSetExpiryDue) {
    metadata.expiry_due = time.value();
  } else if (mutation.kind == store::Mutation::Kind::kSetCollectedBelow) {
    metadata.collected_below = time;
  } else if (time.value() == static_cast<std::uint64_t>(RawKeys::kChecking)) {
    metadata.raw_keys = RawKeys::kChecking;
  } else if (metadata.raw_keys == RawKeys::kChecking) {
    metadata.raw_keys = RawKeys::kNone;
  }
  StoreMetadata(metadata, batch);
  return {};
}

void KvStateMachine::OnSnapshotInstalled() {
  tap_.OnSnapshotInstalled();
  if (expiry_ != nullptr) expiry_->OnBulkChange(id_);
}

Result<store::WriteOutcome> KvStateMachine::ApplyCompareAndSwap(const store::Command& command,
                                                                const store::Mutation& mutation,
                                                                store::ApplyBatch& batch) const {
  const std::string key = codec::DataKey(mutation.key, mutation.raw_cf);
  const Result<std::optional<std::string>> read = batch.Get(mutation.family, key);
  if (!read.ok()) {
    RUTILE_RETURN_IF_ERROR(batch.ContinueDespite(read.status(), RangeOfKey(mutation.family, key)));
    return store::WriteOutcome(store::RegionError(store::Undetermined{read.status().ToString()}));
  }
  const std::optional<std::string>& stored = read.value();
  store::CommandResult result;
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(const RawValue raw, DecodeRawValue(*stored));
    if (raw.IsLive(command.now_seconds)) result.previous = std::string(raw.value);
  }
  result.swapped = result.previous == mutation.expected;
  if (!result.swapped) return store::WriteOutcome(std::move(result));
  if (mutation.swap_deletes) {
    batch.changes().Delete(mutation.family, key);
  } else {
    batch.changes().Put(mutation.family, key, mutation.value);
  }
  return store::WriteOutcome(std::move(result));
}

Result<store::WriteOutcome> KvStateMachine::ApplyIngest(std::string_view value,
                                                        mvcc::Timestamp timestamp,
                                                        store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(IngestCommand command, DecodeIngestCommand(value));
  RUTILE_ASSIGN_OR_RETURN(const store::Region region, LoadRegion(batch));
  if (command.epoch != region.epoch) {
    return store::WriteOutcome(store::RegionError(store::EpochNotMatch{{region}}));
  }
  const bool has_raw_keys =
      std::ranges::count(command.imports, 0U, &ImportContents::write_records) > 0;
  std::string metadata;
  if (has_hints() || metadata_.expiry_due != 0 || !metadata_.collected_below.IsZero() ||
      metadata_.raw_keys != RawKeys::kUnknown) {
    RegionMetadata next = metadata_;
    if (has_hints()) next.hint_epoch = next.hint_epoch.Next();
    next.collected_below = {};
    if (has_raw_keys) {
      next.expiry_due = 0;
      next.raw_keys = RawKeys::kUnknown;
    }
    StoreMetadata(next, batch);
    metadata = EncodeRegionMetadata(next);
  }
  history_.OnIngest(command, timestamp, region, batch);
  batch.Defer(IngestStep(std::move(command), /*is_sole_replica=*/region.peers.size() == 1,
                         std::move(metadata)));
  if (expiry_ != nullptr && has_raw_keys) {
    batch.Defer([expiry = expiry_](store::StepContext& context) -> Result<store::StepProgress> {
      expiry->OnBulkChange(context.region);
      return store::StepProgress::Done();
    });
  }
  return store::WriteOutcome(store::CommandResult());
}

Result<store::Region> KvStateMachine::LoadRegion(store::ApplyBatch& batch) const {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          batch.Get(engine::ColumnFamily::kMeta, codec::RegionKey(id_)));
  return store::DecodeRegion(stored.value_or(""));
}

Result<RegionMetadata> KvStateMachine::LoadMetadata(store::ApplyBatch& batch) const {
  return ReadMetaRecord(batch, codec::SafePointKey(id_), DecodeRegionMetadata);
}

void KvStateMachine::StoreMetadata(const RegionMetadata& metadata, store::ApplyBatch& batch) {
  metadata_ = metadata;
  batch.RecordMetadataChange();
  batch.changes().Put(engine::ColumnFamily::kMeta, codec::SafePointKey(id_),
                      EncodeRegionMetadata(metadata));
}

Status KvStateMachine::AdvanceHintEpoch(store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(RegionMetadata metadata, LoadMetadata(batch));
  metadata.hint_epoch = metadata.hint_epoch.Next();
  StoreMetadata(metadata, batch);
  return {};
}

Status KvStateMachine::RaiseSafePoint(const store::Mutation& mutation, store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp raised, DecodeCommandTimestamp(mutation.value));
  RUTILE_ASSIGN_OR_RETURN(RegionMetadata metadata, LoadMetadata(batch));
  if (metadata.safe_point >= raised) return {};
  metadata.safe_point = raised;
  history_.OnSafePoint(raised, batch);
  StoreMetadata(metadata, batch);
  return {};
}

Status KvStateMachine::SetFlashback(const store::Mutation& mutation, store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(RegionMetadata metadata, LoadMetadata(batch));
  RUTILE_ASSIGN_OR_RETURN(metadata.flashback, DecodeFlashback(mutation.value));
  StoreMetadata(metadata, batch);
  return {};
}

Result<std::optional<store::RegionError>> KvStateMachine::FlashbackErrorFor(
    const store::Command& command) const {
  mvcc::Timestamp flashback;
  if (!command.mutations.empty()) {
    const store::Mutation& first = command.mutations.front();
    if (first.kind == store::Mutation::Kind::kSetFlashback) {
      RUTILE_ASSIGN_OR_RETURN(const FlashbackState state, DecodeFlashback(first.value));
      if (state.stage == FlashbackState::Stage::kBegun) return std::optional<store::RegionError>();
      flashback = state.start_ts;
    }
    if (first.kind == store::Mutation::Kind::kFlashbackWrite) {
      RUTILE_ASSIGN_OR_RETURN(flashback, DecodeCommandTimestamp(first.value));
    }
  }
  return CheckFlashback(metadata_.flashback, id_, flashback);
}

std::vector<store::DataRange> KvStateMachine::Ranges(const store::Region& region) const {
  std::vector<store::DataRange> ranges;
  for (const engine::ColumnFamily family :
       {engine::ColumnFamily::kDefault, engine::ColumnFamily::kLock,
        engine::ColumnFamily::kWrite}) {
    ranges.push_back({family, codec::DataKey(region.start_key), codec::DataEndKey(region.end_key)});
  }
  const std::string safe_point = codec::SafePointKey(region.id);
  ranges.push_back({engine::ColumnFamily::kMeta, safe_point, safe_point + '\0'});
  // These come last, because consistency checks name a range by its index across releases.
  RegionHistory::AppendRanges(region, &ranges);
  for (const codec::RawCf cf : codec::kExtraRawCfs) {
    ranges.push_back({engine::ColumnFamily::kDefault, codec::DataKey(region.start_key, cf),
                      codec::DataEndKey(region.end_key, cf)});
  }
  return ranges;
}

// A region cannot split during a flashback. Every child inherits the metadata, including the record
// of a finished flashback, because a client that lost the response retries on the children.
Result<std::optional<store::RegionError>> KvStateMachine::Split(
    const std::vector<store::Region>& children, store::ApplyBatch& batch) {
  if (auto error = CheckFlashback(metadata_.flashback, id_, {})) return error;
  RUTILE_ASSIGN_OR_RETURN(const RegionMetadata metadata, LoadMetadata(batch));
  for (const store::Region& child : children) {
    if (child.id == id_) continue;
    if (expiry_ != nullptr) expiry_->OnSplit(id_, child.id);
    batch.changes().Put(engine::ColumnFamily::kMeta, codec::SafePointKey(child.id),
                        EncodeRegionMetadata(metadata));
  }
  history_.Split(children, batch);
  return std::optional<store::RegionError>();
}

std::optional<store::RegionError> KvStateMachine::CheckMergeAllowed() const {
  return CheckFlashback(metadata_.flashback, id_, {});
}

// The merged region takes the higher safe point, because versions may be missing below either one.
// It also takes the higher hint epoch, so that no invalid hint becomes valid again.
Status KvStateMachine::CommitMerge(const store::Region& source, store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const RegionMetadata source_metadata,
                          KvStateMachine(source).LoadMetadata(batch));
  RUTILE_ASSIGN_OR_RETURN(RegionMetadata metadata, LoadMetadata(batch));
  RUTILE_RETURN_IF_ERROR(history_.CommitMerge(source, batch));
  if (expiry_ != nullptr) expiry_->OnMerge(id_, source.id);
  RUTILE_RETURN_IF_ERROR(
      RaiseSafePoint({.value = EncodeCommandTimestamp(source_metadata.safe_point)}, batch));
  metadata.safe_point = std::max(metadata.safe_point, source_metadata.safe_point);
  const RegionMetadata stored = metadata;
  metadata.hint_epoch = std::max(metadata.hint_epoch, source_metadata.hint_epoch);
  metadata.collected_below = std::min(metadata.collected_below, source_metadata.collected_below);
  metadata.expiry_due = std::min(metadata.expiry_due, source_metadata.expiry_due);
  metadata.raw_keys = std::min(metadata.raw_keys, source_metadata.raw_keys);
  if (metadata != stored) StoreMetadata(metadata, batch);
  batch.changes().Delete(engine::ColumnFamily::kMeta, codec::SafePointKey(source.id));
  return {};
}

Status KvStateMachine::Load(engine::KvEngine& engine) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          engine.Get(engine::ColumnFamily::kMeta, codec::RegionKey(id_)));
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(const store::Region region, store::DecodeRegion(*stored));
    version_ = region.epoch.version;
    tap_.OnLoaded(region);
  }
  RUTILE_ASSIGN_OR_RETURN(const RegionMetadata metadata,
                          ReadMetaRecord(engine, codec::SafePointKey(id_), DecodeRegionMetadata));
  metadata_ = metadata;
  return history_.Load(engine);
}

}  // namespace rutile::kv
