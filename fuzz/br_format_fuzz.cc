// Fuzzes the decoders of what a restore reads from TiKV's backups. A record must either be rejected
// or survive a round trip.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "api/br/format/log_part.h"
#include "api/br/format/raw_record.h"
#include "api/br/format/write_record.h"
#include "api/br/restore/log_records.h"
#include "base/check.h"
#include "fuzz/input.h"
#include "mvcc/records.h"

namespace rutile::fuzz {
namespace {

void TryTikvWrite(std::string_view bytes) {
  const Result<br::WriteView> write = br::ParseTikvWrite(bytes);
  if (!write.ok()) return;
  std::string tikv, rutile;
  br::AppendTikvWrite(&tikv, write.value());
  RUTILE_CHECK(br::ParseTikvWrite(tikv).value() == write.value());
  br::AppendRutileWrite(&rutile, write.value());
  RUTILE_CHECK(mvcc::DecodeWrite(rutile).value() == br::ToWrite(write.value()));
}

void TryLogPart(std::string_view bytes) {
  br::LogRecords records(codec::ApiVersion::kV1);
  static_cast<void>(br::VisitLogEntries(bytes, [&](std::string_view key, std::string_view value) {
    RUTILE_RETURN_IF_ERROR(records.Add("default", /*is_delete=*/false, key, value));
    return records.Add("write", /*is_delete=*/false, key, value);
  }));
  for (const store::Mutation& put : records.Take()) {
    RUTILE_CHECK(put.family != engine::ColumnFamily::kWrite || mvcc::DecodeWrite(put.value).ok());
  }
}

// The first byte is the length of the key, and the value follows the key.
void TryTikvRaw(br::RawFormat format, std::string_view bytes) {
  if (bytes.empty()) return;
  const std::string_view key = bytes.substr(1, static_cast<std::uint8_t>(bytes[0]));
  br::RawRecordParser first(format), second(format);
  const Result<br::RawRecord> record = first.Parse(key, bytes.substr(1 + key.size()));
  if (!record.ok()) return;
  std::string new_key, new_value;
  br::AppendTikvRawKey(&new_key, format, record.value());
  RUTILE_CHECK(br::AppendTikvRawValue(&new_value, format, record.value()).ok());
  RUTILE_CHECK(second.Parse(new_key, new_value).value() == record.value());
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using rutile::br::RawFormat;
  const std::string_view bytes = rutile::fuzz::AsStringView(data, size);
  rutile::fuzz::TryTikvWrite(bytes);
  rutile::fuzz::TryLogPart(bytes);
  for (const RawFormat format : {RawFormat::kV1, RawFormat::kV1Ttl, RawFormat::kV2}) {
    rutile::fuzz::TryTikvRaw(format, bytes);
  }
  return 0;
}
