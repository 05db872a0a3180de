#include "store/repair/check_record.h"

#include <algorithm>
#include <optional>

#include "codec/integers.h"
#include "codec/keys.h"
#include "store/apply/state_machine.h"

namespace rutile::store {
namespace {

// `Source` is an engine or an ApplyBatch.
template <class Source>
Result<CheckRecord> ReadCheckRecordFrom(Source& source, RegionId region) {
  CheckRecord record;
  for (const std::string& key : {codec::AppliedCheckKey(region), codec::VerifiedCheckKey(region)}) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> part,
                            source.Get(engine::ColumnFamily::kMeta, key));
    if (!part) continue;
    codec::Reader reader(*part);
    record = record.With({.copied = Index(reader.Varint()),
                          .differed = Index(reader.Varint()),
                          .agreed = Index(reader.Varint())});
    if (!reader.Done()) {
      return Status(Code::kCorruption, "malformed check record of region " + ToString(region));
    }
  }
  return record;
}

}  // namespace

CheckRecord CheckRecord::With(const CheckRecord& other) const {
  return {.copied = std::max(copied, other.copied),
          .differed = std::max(differed, other.differed),
          .agreed = std::max(agreed, other.agreed)};
}

std::string EncodeCheckRecord(const CheckRecord& record) {
  std::string encoded;
  for (const Index index : {record.copied, record.differed, record.agreed}) {
    codec::PutVarint(&encoded, index.value());
  }
  return encoded;
}

Result<CheckRecord> ReadCheckRecord(const engine::KvEngine& engine, RegionId region) {
  return ReadCheckRecordFrom(engine, region);
}

Status RecordCopy(const engine::KvEngine& engine, RegionId region, Index at,
                  engine::WriteBatch* batch) {
  RUTILE_ASSIGN_OR_RETURN(const CheckRecord record, ReadCheckRecord(engine, region));
  batch->Put(engine::ColumnFamily::kMeta, codec::AppliedCheckKey(region),
             EncodeCheckRecord(record.With({.copied = at})));
  return {};
}

Status InheritCheckRecord(RegionId from, RegionId to, Index at, ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const CheckRecord giver, ReadCheckRecordFrom(batch, from));
  if (!giver.is_copy() && !giver.has_diverged()) return {};
  RUTILE_ASSIGN_OR_RETURN(const CheckRecord own, ReadCheckRecordFrom(batch, to));
  const CheckRecord doubts{.copied = giver.is_copy() ? at : Index(),
                           .differed = giver.has_diverged() ? at : Index()};
  batch.changes().Put(engine::ColumnFamily::kMeta, codec::AppliedCheckKey(to),
                      EncodeCheckRecord(own.With(doubts)));
  return {};
}

void DeleteCheckRecords(RegionId region, engine::WriteBatch* batch) {
  batch->Delete(engine::ColumnFamily::kMeta, codec::AppliedCheckKey(region));
  batch->Delete(engine::ColumnFamily::kMeta, codec::VerifiedCheckKey(region));
}

}  // namespace rutile::store
