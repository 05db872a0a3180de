#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "api/br/format/sst_reader.h"
#include "api/br/restore/key_rewriter.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "engine/kv_engine.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::br {

// Says what the pairs of a backup file are.
enum class FileContent : std::uint8_t {
  kWrites,  // Write records.
  kValues,  // The long values of transactions, which are ingested with their write records.
  // Like kValues, but they may be ingested before their write records. Until those arrive, nothing
  // would show that they are not raw pairs, so some get a rollback record at kMarkerTimestamp.
  kLoneValues,
  kRawV1,
  kRawV1Ttl,
  kRawV2,
};

// No transaction has this timestamp. Reads ignore a rollback record, and GC removes it.
inline constexpr std::uint64_t kMarkerTimestamp = 1;

// The limits for what one download keeps of a file. They bound the memory of an SST's index and
// Bloom filter, however well the file was compressed.
inline constexpr std::uint64_t kMaxDownloadRecords = std::uint64_t{32} << 20;
inline constexpr std::uint64_t kMaxDownloadBytes = std::uint64_t{4} << 30;

struct Conversion {
  FileContent content = FileContent::kWrites;
  codec::ApiVersion api = codec::ApiVersion::kV1;  // The cluster's.
  const import_sstpb::RewriteRule& rule;
  KeyRewriter& keys;
  const std::atomic<bool>& is_serving;  // The conversion fails once this is false.
  // Receives the engine records, in ascending order within each column family.
  std::function<Status(engine::ColumnFamily, std::string_view key, std::string_view value)> sink;
};

// The first and the last key that a conversion has kept, as TiKV would store them, without 'z'.
struct KeptRange {
  std::string first = {};
  std::string last = {};
};

// Converts the selected pairs of `file` into Rutile's records. Returns nullopt if there are none.
Result<std::optional<KeptRange>> ConvertFile(SstReader& file, const Conversion& conversion);

}  // namespace rutile::br
