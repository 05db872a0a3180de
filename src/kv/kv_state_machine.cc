#include "kv/kv_state_machine.h"

#include <string>
#include <utility>

#include "codec/keys.h"
#include "kv/raw/raw_value.h"

namespace rutile::kv {

Result<store::WriteOutcome> KvStateMachine::Apply(LogId /*id*/, std::string_view bytes,
                                                  store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const store::Command command, store::DecodeCommand(bytes));
  // The region may have changed between proposal and apply; every replica sees the same order.
  if (command.epoch.version != region_.epoch.version) {
    return store::WriteOutcome(store::RegionError(store::EpochNotMatch{{region_}}));
  }
  RUTILE_ASSIGN_OR_RETURN(std::optional<store::RegionError> refusal, Refusal(command));
  if (refusal) return store::WriteOutcome(*std::move(refusal));
  store::CommandResult result;
  for (const store::Mutation& mutation : command.mutations) {
    switch (mutation.kind) {
      case store::Mutation::Kind::kPut:
        batch.changes().Put(mutation.family, codec::DataKey(mutation.key), mutation.value);
        break;
      case store::Mutation::Kind::kDelete:
        batch.changes().Delete(mutation.family, codec::DataKey(mutation.key));
        break;
      case store::Mutation::Kind::kDeleteRange:
        RUTILE_RETURN_IF_ERROR(batch.DeleteRange(mutation.family, codec::DataKey(mutation.key),
                                                 codec::DataEndKey(mutation.value)));
        break;
      case store::Mutation::Kind::kCompareAndSwap: {
        RUTILE_ASSIGN_OR_RETURN(result, ApplyCompareAndSwap(command, mutation, batch));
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
      case store::Mutation::Kind::kOfFlashback: break;
    }
  }
  return store::WriteOutcome(std::move(result));
}

Result<store::CommandResult> KvStateMachine::ApplyCompareAndSwap(const store::Command& command,
                                                                 const store::Mutation& mutation,
                                                                 store::ApplyBatch& batch) const {
  const std::string key = codec::DataKey(mutation.key);
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored, batch.Get(mutation.family, key));
  store::CommandResult result;
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(const RawValue raw, DecodeRawValue(*stored));
    if (raw.IsLive(command.now_seconds)) result.previous = std::string(raw.value);
  }
  result.swapped = result.previous == mutation.expected;
  if (!result.swapped) return result;
  if (mutation.swap_deletes) {
    batch.changes().Delete(mutation.family, key);
  } else {
    batch.changes().Put(mutation.family, key, mutation.value);
  }
  return result;
}

Result<RegionMarks> KvStateMachine::Marks(store::ApplyBatch& batch) const {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          batch.Get(engine::Family::kMeta, codec::SafePointKey(region_.id)));
  if (!stored) return RegionMarks();
  return DecodeMarks(*stored);
}

Status KvStateMachine::RaiseSafePoint(const store::Mutation& mutation,
                                      store::ApplyBatch& batch) const {
  RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp raised, DecodeMark(mutation.value));
  RUTILE_ASSIGN_OR_RETURN(RegionMarks marks, Marks(batch));
  if (marks.safe_point >= raised) return {};
  marks.safe_point = raised;
  batch.NoteMarks();
  batch.changes().Put(engine::Family::kMeta, codec::SafePointKey(region_.id), EncodeMarks(marks));
  return {};
}

Status KvStateMachine::SetFlashback(const store::Mutation& mutation, store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(RegionMarks marks, Marks(batch));
  RUTILE_ASSIGN_OR_RETURN(marks.flashback, DecodeFlashback(mutation.value));
  flashback_ = marks.flashback;
  batch.NoteMarks();
  batch.changes().Put(engine::Family::kMeta, codec::SafePointKey(region_.id), EncodeMarks(marks));
  return {};
}

Result<std::optional<store::RegionError>> KvStateMachine::Refusal(
    const store::Command& command) const {
  mvcc::Timestamp flashback;
  if (!command.mutations.empty()) {
    const store::Mutation& first = command.mutations.front();
    if (first.kind == store::Mutation::Kind::kSetFlashback) {
      RUTILE_ASSIGN_OR_RETURN(const FlashbackState state, DecodeFlashback(first.value));
      if (state.stage == FlashbackState::Stage::kBegun) return std::optional<store::RegionError>();
      flashback = state.start;
    }
    if (first.kind == store::Mutation::Kind::kOfFlashback) {
      RUTILE_ASSIGN_OR_RETURN(flashback, DecodeMark(first.value));
    }
  }
  return RefusedBy(flashback_, region_.id, flashback);
}

std::vector<store::DataRange> KvStateMachine::Ranges(const store::Region& region) const {
  std::vector<store::DataRange> ranges;
  for (const engine::Family family :
       {engine::Family::kDefault, engine::Family::kLock, engine::Family::kWrite}) {
    ranges.push_back({family, codec::DataKey(region.start_key), codec::DataEndKey(region.end_key)});
  }
  const std::string safe_point = codec::SafePointKey(region.id);
  ranges.push_back({engine::Family::kMeta, safe_point, safe_point + '\0'});
  return ranges;
}

// A flashback goes through a region as a whole. That one has is known of each part, since who did
// not hear of it asks again.
Result<std::optional<store::RegionError>> KvStateMachine::Split(
    const std::vector<store::Region>& parts, store::ApplyBatch& batch) {
  if (auto refusal = RefusedBy(flashback_, region_.id, {})) return refusal;
  RUTILE_ASSIGN_OR_RETURN(const RegionMarks marks, Marks(batch));
  for (const store::Region& part : parts) {
    if (part.id == region_.id) continue;
    batch.changes().Put(engine::Family::kMeta, codec::SafePointKey(part.id), EncodeMarks(marks));
  }
  return std::optional<store::RegionError>();
}

std::optional<store::RegionError> KvStateMachine::ObstacleToMerge() const {
  return RefusedBy(flashback_, region_.id, {});
}

// Below either's safe point versions may be missing.
Status KvStateMachine::Absorb(const store::Region& source, store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const RegionMarks taken, KvStateMachine(source).Marks(batch));
  RUTILE_RETURN_IF_ERROR(RaiseSafePoint({.value = EncodeMark(taken.safe_point)}, batch));
  batch.changes().Delete(engine::Family::kMeta, codec::SafePointKey(source.id));
  return {};
}

Status KvStateMachine::Load(engine::KvEngine& engine) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          engine.Get(engine::Family::kMeta, codec::RegionKey(region_.id)));
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(region_, store::DecodeRegion(*stored));
  }
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> marks,
                          engine.Get(engine::Family::kMeta, codec::SafePointKey(region_.id)));
  flashback_ = {};
  if (marks) {
    RUTILE_ASSIGN_OR_RETURN(const RegionMarks known, DecodeMarks(*marks));
    flashback_ = known.flashback;
  }
  return {};
}

}  // namespace rutile::kv
