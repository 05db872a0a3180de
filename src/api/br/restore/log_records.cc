#include "api/br/restore/log_records.h"

#include <optional>
#include <utility>

#include "api/br/format/write_record.h"
#include "api/br/restore/file_converter.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::br {

Status LogRecords::Add(std::string_view cf, bool is_delete, std::string_view key,
                       std::string_view value) {
  if (cf != "default" && cf != "write") {
    return Status(Code::kInvalidArgument,
                  "only the column families default and write can be restored");
  }
  const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(key);
  if (!parts || !decoder_.Decode(parts->lock_key)) {
    return Status(Code::kCorruption, "a key is not an encoded key with a timestamp");
  }
  if (api_ == codec::ApiVersion::kV2) {
    RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(codec::KeyMode::kTransactional, decoder_.decoded()));
  }
  if (!is_delete && value.empty()) return {};
  store::Mutation mutation{
      .kind = is_delete ? store::Mutation::Kind::kDelete : store::Mutation::Kind::kPut,
      .family = cf == "write" ? engine::ColumnFamily::kWrite : engine::ColumnFamily::kDefault,
      .key = std::string(key)};
  if (cf == "default") {
    if (!is_delete) mutation.value = value;
    // Without any write record, the import would count as raw, and such a value could even expire.
    if (mutations_.empty() || kv::DecodeRawValue(value).ok()) {
      const mvcc::Timestamp marker(kMarkerTimestamp);
      Push(
          {.family = engine::ColumnFamily::kWrite,
           .key = mvcc::VersionOfLockKey(parts->lock_key, marker),
           .value = mvcc::EncodeWrite({.kind = mvcc::Write::Kind::kRollback, .start_ts = marker})});
    }
  } else if (!is_delete) {
    RUTILE_ASSIGN_OR_RETURN(WriteView write, ParseTikvWrite(value));
    if (write.kind != mvcc::Write::Kind::kPut && write.kind != mvcc::Write::Kind::kDelete)
      return {};
    write.source |= mvcc::kSourceImport;
    AppendRutileWrite(&mutation.value, write);
  }
  Push(std::move(mutation));
  return {};
}

void LogRecords::Push(store::Mutation mutation) {
  bytes_ += sizeof(mutation) + mutation.key.size() + mutation.value.size();
  mutations_.push_back(std::move(mutation));
}

std::vector<store::Mutation> LogRecords::Take() {
  bytes_ = 0;
  return std::exchange(mutations_, {});
}

}  // namespace rutile::br
