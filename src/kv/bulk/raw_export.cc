#include "kv/bulk/raw_export.h"

#include <algorithm>
#include <utility>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/raw/raw_value.h"

namespace rutile::kv {

RawExport::RawExport(const engine::Snapshot& snapshot, const store::Region& region,
                     ExportRequest request, bool is_encoded, std::uint64_t now_seconds)
    : transactional_(snapshot),
      region_(region),
      is_encoded_(is_encoded),
      now_seconds_(now_seconds),
      writer_(std::move(request)) {
  const auto stored = [&](const std::string& key) {
    return is_encoded_ && !key.empty() ? codec::EncodeMemcomparable(key) : key;
  };
  engine::Bounds bounds = store::BoundsOf(region);
  bounds.upper = std::min(bounds.upper, codec::DataEndKey(stored(writer_.range().upper)));
  bounds.is_bulk = true;
  iterator_ = snapshot.NewIterator(engine::ColumnFamily::kDefault, std::move(bounds));
  iterator_->Seek(codec::DataKey(stored(writer_.range().lower)));
}

Result<bool> RawExport::FillPage(store::TimeSlice& time_slice) {
  std::optional<std::string> decoded;
  for (; iterator_->Valid(); iterator_->Next()) {
    if (time_slice.IsExhausted()) return false;
    time_slice.CountRecord(iterator_->key().size() + iterator_->value().size());
    std::string_view key = codec::UserKey(iterator_->key());
    if (is_encoded_) {
      decoded = codec::DecodeMemcomparable(&key);
      if (!decoded) return Status(Code::kCorruption, "a raw key is not memcomparable-encoded");
      key = *decoded;
    } else {
      RUTILE_ASSIGN_OR_RETURN(const bool is_transactional,
                              transactional_.Matches(iterator_->key(), iterator_->value()));
      if (is_transactional) continue;
    }
    if (writer_.is_full()) {
      page().next = key;
      return true;
    }
    RUTILE_ASSIGN_OR_RETURN(const RawValue raw, DecodeRawValue(iterator_->value()));
    if (!raw.IsLive(now_seconds_)) continue;
    writer_.Add({.key = key, .value = raw.value, .time = raw.expires_at});
  }
  RUTILE_RETURN_IF_ERROR(iterator_->status());
  writer_.FinishRegion(region_, is_encoded_);
  return true;
}

}  // namespace rutile::kv
