#include "kv/changes/region_history.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "codec/raw_history_keys.h"
#include "kv/changes/bulk_changes.h"
#include "kv/changes/raw_history.h"
#include "kv/ingest/ingest_command.h"
#include "kv/region_metadata.h"

namespace rutile::kv {
namespace {

// An empty value has no record.
void PutHistoryMetadata(RegionId region, const HistoryMetadata& metadata,
                        engine::WriteBatch& changes) {
  if (metadata == HistoryMetadata()) {
    changes.Delete(engine::ColumnFamily::kMeta, codec::HistoryMetadataKey(region));
  } else {
    changes.Put(engine::ColumnFamily::kMeta, codec::HistoryMetadataKey(region),
                EncodeHistoryMetadata(metadata));
  }
}

BulkChange BulkChangeAt(BulkChange::Kind kind, bool is_raw, KeyRange range,
                        mvcc::Timestamp timestamp) {
  return {.kind = kind,
          .is_raw = is_raw,
          .is_transactional = !is_raw,
          .range = std::move(range),
          .first_ts = timestamp,
          .last_ts = timestamp};
}

// Returns a bound above `key` and its versions. If the key is memcomparable, so is the bound.
std::string BoundAfterStoredKey(const std::string& key) {
  std::string_view rest = key;
  const std::optional<std::string> decoded = codec::DecodeMemcomparable(&rest);
  return decoded ? codec::EncodeMemcomparable(*decoded + '\0') : key + '\0';
}

// Describes an import whose records are in the log entry.
BulkChange BulkChangeOfImport(const store::Command& command) {
  const bool is_raw = std::ranges::all_of(command.mutations, [](const store::Mutation& mutation) {
    return mutation.family == engine::ColumnFamily::kDefault;
  });
  const auto [first, last] =
      std::ranges::minmax_element(command.mutations, {}, &store::Mutation::key);
  KeyRange range{.lower = first->key, .upper = BoundAfterStoredKey(last->key)};
  // The keys of versions end with a timestamp.
  if (std::string_view rest = first->key; !is_raw && codec::DecodeMemcomparable(&rest)) {
    range.lower.resize(range.lower.size() - rest.size());
  }
  return BulkChangeAt(BulkChange::Kind::kImport, is_raw, std::move(range),
                      mvcc::Timestamp(command.timestamp));
}

}  // namespace

Status RegionHistory::Record(const store::Command& command, store::ApplyBatch& batch) {
  const mvcc::Timestamp timestamp(command.timestamp);
  if (timestamp.IsZero()) {
    if (!IsRawWrite(command)) return {};
    metadata_.raw_since = {};
    Save(batch);
  } else if (command.mutations.empty()) {
    if (metadata_.raw_since.IsZero()) metadata_.raw_since = timestamp;
    Save(batch);
  } else if (command.mutations.front().kind == store::Mutation::Kind::kIngest) {
    return {};  // OnIngest() follows if the command is accepted.
  } else if (command.is_import) {
    AddBulkChange(BulkChangeOfImport(command), &metadata_.bulk_changes);
    Save(batch);
  } else if (command.mutations.front().kind == store::Mutation::Kind::kDeleteRange) {
    RecordRangeDeletions(command, batch);
  } else if (IsRawWrite(command)) {
    return RecordRawWrite(command, batch);
  }
  return {};
}

Status RegionHistory::RecordRawWrite(const store::Command& command, store::ApplyBatch& batch) {
  const mvcc::Timestamp timestamp(command.timestamp);
  // The range includes the key's later records, so that repeated writes share one lost range.
  const auto lose_record = [&](const std::string& key, Status error) {
    return batch.ContinueDespite(
        std::move(error),
        store::DataRange{engine::ColumnFamily::kWrite, codec::RawHistoryStartKey(key),
                         RawHistoryKey(key, timestamp) + '\0'});
  };
  RUTILE_ASSIGN_OR_RETURN(const std::vector<RawKeyChange> changes,
                          RawChangesOf(command, batch, lose_record));
  for (const RawKeyChange& one : changes) {
    batch.changes().Put(engine::ColumnFamily::kWrite, RawHistoryKey(one.key, timestamp),
                        EncodeRawChange(one.change));
  }
  if (metadata_.raw_since.IsZero()) {
    metadata_.raw_since = timestamp;
    Save(batch);
  }
  return {};
}

// A range of the default CF counts as raw even in a transactional range deletion, because leaders
// of earlier versions propose it without checking for raw keys. Range deletions have timestamps
// even while raw history is off, so they do not start it.
void RegionHistory::RecordRangeDeletions(const store::Command& command, store::ApplyBatch& batch) {
  bool is_changed = false;
  for (const store::Mutation& mutation : command.mutations) {
    if (mutation.kind != store::Mutation::Kind::kDeleteRange) continue;
    const bool is_raw = mutation.family == engine::ColumnFamily::kDefault;
    if (is_raw && metadata_.raw_since.IsZero()) continue;
    AddBulkChange(BulkChangeAt(BulkChange::Kind::kDeleteRange, is_raw,
                               {mutation.key, mutation.value}, mvcc::Timestamp(command.timestamp)),
                  &metadata_.bulk_changes);
    is_changed = true;
  }
  if (is_changed) Save(batch);
}

// An ingestion stores the applied position itself, so the metadata must reach the engine before it.
// If the entry is replayed in between, it finds its bulk changes in the list and adds nothing.
void RegionHistory::OnIngest(const IngestCommand& command, mvcc::Timestamp timestamp,
                             const store::Region& region, store::ApplyBatch& batch) {
  const HistoryMetadata before = metadata_;
  for (const ImportContents& import : command.imports) {
    const bool is_raw = import.write_records == 0;
    if (!timestamp.IsZero()) {
      AddBulkChange(BulkChangeAt(BulkChange::Kind::kImport, is_raw,
                                 {region.start_key, region.end_key}, timestamp),
                    &metadata_.bulk_changes);
    } else if (is_raw) {
      metadata_.raw_since = {};
    }
  }
  if (metadata_ == before) return;
  engine::WriteBatch changes;
  PutHistoryMetadata(region_, metadata_, changes);
  batch.Defer(
      [changes = std::move(changes)](store::StepContext& context) -> Result<store::StepProgress> {
        RUTILE_RETURN_IF_ERROR(context.engine.Write(changes));
        return store::StepProgress::Done();
      });
}

void RegionHistory::OnSafePoint(mvcc::Timestamp safe_point, store::ApplyBatch& batch) {
  const auto is_old = [&](const BulkChange& change) { return change.last_ts <= safe_point; };
  if (std::erase_if(metadata_.bulk_changes, is_old) > 0) Save(batch);
}

void RegionHistory::AppendRanges(const store::Region& region,
                                 std::vector<store::DataRange>* ranges) {
  const engine::Bounds records = RawHistoryBounds({region.start_key, region.end_key});
  ranges->push_back({engine::ColumnFamily::kWrite, records.lower, records.upper});
  const std::string key = codec::HistoryMetadataKey(region.id);
  ranges->push_back({engine::ColumnFamily::kMeta, key, key + '\0'});
}

Status RegionHistory::Load(engine::KvEngine& engine) {
  const std::string key = codec::HistoryMetadataKey(region_);
  RUTILE_ASSIGN_OR_RETURN(metadata_, ReadMetaRecord(engine, key, DecodeHistoryMetadata));
  return {};
}

void RegionHistory::Split(const std::vector<store::Region>& children,
                          store::ApplyBatch& batch) const {
  if (metadata_ == HistoryMetadata()) return;
  for (const store::Region& child : children) {
    PutHistoryMetadata(
        child.id,
        {.raw_since = metadata_.raw_since,
         .bulk_changes = BulkChangesIn(metadata_.bulk_changes, {child.start_key, child.end_key})},
        batch.changes());
  }
}

// The merged history is complete only from where both parts are.
Status RegionHistory::CommitMerge(const store::Region& source, store::ApplyBatch& batch) {
  const std::string source_key = codec::HistoryMetadataKey(source.id);
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          batch.Get(engine::ColumnFamily::kMeta, source_key));
  if (!stored && metadata_ == HistoryMetadata()) return {};
  HistoryMetadata other;
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(other, DecodeHistoryMetadata(*stored));
    batch.changes().Delete(engine::ColumnFamily::kMeta, source_key);
  }
  const bool is_complete = !metadata_.raw_since.IsZero() && !other.raw_since.IsZero();
  metadata_.raw_since =
      is_complete ? std::max(metadata_.raw_since, other.raw_since) : mvcc::Timestamp();
  for (BulkChange& change : other.bulk_changes) {
    AddBulkChange(std::move(change), &metadata_.bulk_changes);
  }
  Save(batch);
  return {};
}

void RegionHistory::Save(store::ApplyBatch& batch) const {
  PutHistoryMetadata(region_, metadata_, batch.changes());
}

}  // namespace rutile::kv
