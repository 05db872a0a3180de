#include "api/br/backup/backup_spec.h"

#include <fmt/core.h>

#include <algorithm>

#include "api/br/format/cipher.h"
#include "base/printable.h"

namespace rutile::br {
namespace {

constexpr std::uint64_t kMinPieceBytes = std::uint64_t{1} << 20;
constexpr std::uint64_t kMaxPieceBytes = std::uint64_t{32} << 20;

// A file is written at full speed, so a rate limit allows only a few seconds' worth in each.
std::size_t PieceBytesFor(std::uint64_t rate_limit) {
  constexpr std::uint64_t kSeconds = 4;
  if (rate_limit == 0) return kMaxPieceBytes;
  return std::clamp(rate_limit, kMinPieceBytes / kSeconds, kMaxPieceBytes / kSeconds) * kSeconds;
}

Result<SstCompression> RequestedCompression(::backup::CompressionType type) {
  switch (type) {
    case ::backup::LZ4: return SstCompression::kLz4;
    case ::backup::SNAPPY: return SstCompression::kSnappy;
    case ::backup::UNKNOWN:
    case ::backup::ZSTD: return SstCompression::kZstd;
    default:
      return Status(Code::kInvalidArgument,
                    fmt::format("compression type {} is unknown; use lz4, snappy or zstd",
                                static_cast<int>(type)));
  }
}

Result<RawFormat> RequestedRawFormat(const ::backup::BackupRequest& request,
                                     codec::ApiVersion cluster_api) {
  if (!request.cf().empty() && request.cf() != "default") {
    return Status(Code::kInvalidArgument,
                  fmt::format("column family '{}' does not hold raw data; use default",
                              Printable(request.cf())));
  }
  const kvrpcpb::APIVersion wanted = request.dst_api_version();
  if (wanted == kvrpcpb::V2) return RawFormat::kV2;
  // TiKV rejects this too. `br restore raw` does not encode keys to find their regions, so it would
  // silently skip some.
  if (cluster_api == codec::ApiVersion::kV2) {
    return Status(Code::kInvalidArgument,
                  "raw keys of API V2 can be backed up only in that version, which `br backup raw` "
                  "does not support; use --dst-api-version v2 with TiKV-BR, or `rutile backup`");
  }
  if (wanted == kvrpcpb::V1TTL) return RawFormat::kV1Ttl;
  if (wanted != kvrpcpb::V1) {
    return Status(Code::kInvalidArgument,
                  "the requested API version is unknown; use --dst-api-version v1ttl or v2");
  }
  // `br backup raw` leaves the version unset, which reads as V1, and records the one in the
  // responses. All stores must choose the same, so they choose one that can hold every key. TiKV-BR
  // records the version that it asked for instead. So does an older BR, except after a retry, and
  // it would restore V1TTL files with the expiry appended to each value. Neither sends sub-ranges.
  return request.sub_ranges().empty() ? RawFormat::kV1 : RawFormat::kV1Ttl;
}

Status CheckBackupVersions(const ::backup::BackupRequest& request) {
  const std::uint64_t start = request.start_version(), end = request.end_version();
  if (request.is_raw_kv()) {
    if (start == 0) return {};
    return Status(Code::kInvalidArgument,
                  "raw keys have no versions, so a raw backup cannot be incremental");
  }
  if (end == 0 || end == mvcc::kMaxTimestamp.value()) {
    return Status(Code::kInvalidArgument,
                  "a transactional backup needs a timestamp from PD as its end_version");
  }
  if (start <= end) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("the last backup's timestamp {} is after this backup's timestamp {}",
                            start, end));
}

}  // namespace

kvrpcpb::APIVersion BackupSpec::file_api() const {
  if (raw == RawFormat::kV1Ttl) return kvrpcpb::V1TTL;
  return raw == RawFormat::kV2 || cluster_api == codec::ApiVersion::kV2 ? kvrpcpb::V2 : kvrpcpb::V1;
}

Result<BackupSpec> ParseBackupRequest(const ::backup::BackupRequest& request,
                                      codec::ApiVersion cluster_api) {
  if (request.mode() != ::backup::SCAN) {
    return Status(Code::kUnimplemented,
                  "a backup that copies the engine's files (mode FILE) is not supported; use SCAN");
  }
  RUTILE_RETURN_IF_ERROR(CheckBackupVersions(request));
  RUTILE_RETURN_IF_ERROR(CheckCipher(request.cipher_info()));
  BackupSpec spec{.cluster_api = cluster_api,
                  .allows_followers = request.replica_read(),
                  .compression_level = request.compression_level(),
                  .cipher = request.cipher_info(),
                  .rate_limit = request.rate_limit(),
                  .piece_bytes = PieceBytesFor(request.rate_limit())};
  RUTILE_ASSIGN_OR_RETURN(spec.compression, RequestedCompression(request.compression_type()));
  if (request.is_raw_kv()) {
    RUTILE_ASSIGN_OR_RETURN(spec.raw, RequestedRawFormat(request, cluster_api));
    return spec;
  }
  spec.since = mvcc::Timestamp(request.start_version());
  spec.view.at = mvcc::Timestamp(request.end_version());
  // The locks in `committed_locks` still block, as in TiKV: the files need the commit timestamp,
  // which a lock does not have. BR commits each lock that it is told of.
  for (const std::uint64_t start : request.context().resolved_locks()) {
    spec.view.bypassed.emplace(start);
  }
  return spec;
}

std::vector<KeyRange> RequestedRanges(const ::backup::BackupRequest& request) {
  std::vector<KeyRange> ranges;
  const auto add = [&ranges](const auto& range) {
    ranges.push_back({.lower = range.start_key(), .upper = range.end_key()});
  };
  for (const kvrpcpb::KeyRange& range : request.sub_ranges()) add(range);
  for (const ::backup::SortedSubRanges& group : request.sorted_sub_ranges_groups()) {
    for (const kvrpcpb::KeyRange& range : group.sub_ranges()) add(range);
  }
  if (ranges.empty()) add(request);
  return ranges;
}

}  // namespace rutile::br
