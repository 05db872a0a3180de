#include "kv/gc/raw_key_survey.h"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <variant>

#include "kv/bulk/txn_value_filter.h"
#include "kv/gc/safe_point.h"

namespace rutile::kv {
namespace {

// Reading a larger region now would cost as much as reading it when it is dropped.
constexpr std::size_t kMaxSurveyedBytes = std::size_t{4} << 20;

// Returns whether the region needs the record, and has no raw key.
Result<bool> LacksRawKeysAndRecord(const store::ReadView& view) {
  RUTILE_ASSIGN_OR_RETURN(const RegionMetadata metadata, ReadRegionMetadata(view));
  if (metadata.raw_keys == RawKeys::kNone) return false;
  engine::Bounds bounds = store::BoundsOf(view.region);
  bounds.is_bulk = true;
  const auto entries = view.snapshot.NewIterator(engine::ColumnFamily::kDefault, bounds);
  TxnValueFilter filter(view.snapshot);
  std::size_t bytes = 0;
  for (entries->Seek(bounds.lower); entries->Valid(); entries->Next()) {
    RUTILE_ASSIGN_OR_RETURN(const bool is_value, filter.Matches(entries->key(), entries->value()));
    bytes += entries->key().size() + entries->value().size();
    if (!is_value || bytes > kMaxSurveyedBytes) return false;
  }
  return entries->status().ok();
}

}  // namespace

void RawKeySurvey::Start(RegionId region) {
  const std::optional<store::LeaseState> state = store_.GetLeaseState(region);
  if (!state || !state->is_leader || !MayRecordAbsence(region)) return;
  if (in_progress_.insert(region).second) Record(*state, RawKeys::kChecking);
}

bool RawKeySurvey::MayRecordAbsence(RegionId region) {
  bool may_record = false;
  store::Reader reader = [&](const store::ReadView* view, const store::RegionError*) {
    if (view == nullptr) return;
    const Result<bool> found = LacksRawKeysAndRecord(*view);
    may_record = found.ok() && found.value();
  };
  store_.ReadApplied({.region = region, .fills_cache = false, .waits_in_place = true}, reader);
  return may_record;
}

// With the term and the epoch, kNone cannot complete another leader's check, or cover more keys.
void RawKeySurvey::Record(const store::LeaseState& leader, RawKeys state) {
  const RegionId region = leader.region->id;
  store_.Write({.region = region, .epoch = leader.region->epoch, .term = leader.term},
               ScanRecordCommand(*leader.region, store::Mutation::Kind::kSetRawKeys,
                                 static_cast<std::uint64_t>(state)),
               [this, leader, region, state](const store::WriteOutcome& outcome) {
                 const bool continues = state == RawKeys::kChecking &&
                                        std::holds_alternative<store::CommandResult>(outcome);
                 executor_.Post([this, leader, region, continues] {
                   if (continues && MayRecordAbsence(region)) return Record(leader, RawKeys::kNone);
                   in_progress_.erase(region);
                 });
               });
}

}  // namespace rutile::kv
