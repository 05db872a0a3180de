#include "kv/changes/history_metadata.h"

#include <optional>
#include <utility>

#include "codec/fields.h"
#include "codec/keys.h"
#include "kv/region_metadata.h"

namespace rutile::kv {
namespace {

constexpr std::uint8_t kHistoryMetadataFormat = 1;
constexpr std::uint8_t kBulkIsRaw = 1;
constexpr std::uint8_t kBulkIsTransactional = 2;

}  // namespace

std::string EncodeHistoryMetadata(const HistoryMetadata& metadata) {
  std::string out =
      codec::EncodeTagged(kHistoryMetadataFormat, metadata.raw_since, metadata.bulk_changes.size());
  for (const BulkChange& change : metadata.bulk_changes) {
    const auto flags = static_cast<std::uint8_t>(
        (change.is_raw ? kBulkIsRaw : 0) | (change.is_transactional ? kBulkIsTransactional : 0));
    out += codec::EncodeTagged(change.kind, codec::Fixed(flags), change.range, change.first_ts,
                               change.last_ts);
  }
  return out;
}

Result<HistoryMetadata> DecodeHistoryMetadata(std::string_view bytes) {
  codec::FieldReader reader(bytes);
  if (reader.Fixed8() != kHistoryMetadataFormat) {
    return Status(Code::kCorruption, "history metadata: unknown format");
  }
  HistoryMetadata metadata{.raw_since = mvcc::Timestamp(reader.Varint())};
  const std::uint64_t count = reader.Varint();
  for (std::uint64_t i = 0; i < count && reader.ok(); ++i) {
    const auto kind = static_cast<BulkChange::Kind>(reader.Fixed8());
    const std::uint8_t flags = reader.Fixed8();
    if (kind > BulkChange::Kind::kImport || flags > (kBulkIsRaw | kBulkIsTransactional)) {
      return Status(Code::kCorruption, "history metadata: unknown kind of bulk change");
    }
    BulkChange change{.kind = kind,
                      .is_raw = (flags & kBulkIsRaw) != 0,
                      .is_transactional = (flags & kBulkIsTransactional) != 0};
    reader(change.range, change.first_ts, change.last_ts);
    metadata.bulk_changes.push_back(std::move(change));
  }
  if (!reader.Done()) return Status(Code::kCorruption, "history metadata: wrong length");
  return metadata;
}

Result<HistoryMetadata> ReadHistoryMetadata(const engine::Snapshot& snapshot, RegionId region) {
  return ReadMetaRecord(snapshot, codec::HistoryMetadataKey(region), DecodeHistoryMetadata);
}

}  // namespace rutile::kv
