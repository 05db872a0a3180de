#include "kv/region_metadata.h"

#include <fmt/core.h>

#include "codec/integers.h"

namespace rutile::kv {
namespace {

constexpr std::size_t kTimestampBytes = sizeof(std::uint64_t);
constexpr std::size_t kFlashbackBytes = kTimestampBytes + 1 + sizeof(std::uint64_t);

}  // namespace

std::string EncodeCommandTimestamp(mvcc::Timestamp timestamp) {
  std::string bytes;
  codec::PutBigEndian64(&bytes, timestamp.value());
  return bytes;
}

Result<mvcc::Timestamp> DecodeCommandTimestamp(std::string_view bytes) {
  if (bytes.size() != kTimestampBytes) {
    return Status(Code::kCorruption, "malformed timestamp in a command: expected 8 bytes");
  }
  return mvcc::Timestamp(codec::DecodeBigEndian64(bytes.data()));
}

std::string EncodeFlashback(const FlashbackState& state) {
  std::string bytes = EncodeCommandTimestamp(state.start_ts);
  codec::PutFixed8(&bytes, static_cast<std::uint8_t>(state.stage));
  codec::PutBigEndian64(&bytes, state.request_digest);
  return bytes;
}

Result<FlashbackState> DecodeFlashback(std::string_view bytes) {
  if (bytes.size() == kFlashbackBytes) {
    const auto stage = static_cast<FlashbackState::Stage>(bytes[kTimestampBytes]);
    if (stage <= FlashbackState::Stage::kFinished) {
      return FlashbackState{
          .start_ts = mvcc::Timestamp(codec::DecodeBigEndian64(bytes.data())),
          .stage = stage,
          .request_digest = codec::DecodeBigEndian64(bytes.data() + kTimestampBytes + 1)};
    }
  }
  return Status(Code::kCorruption, "malformed flashback state");
}

std::optional<store::RegionError> CheckFlashback(const FlashbackState& state, RegionId region,
                                                 mvcc::Timestamp flashback) {
  if (flashback.IsZero()) {
    if (!state.in_progress()) return std::nullopt;
    return store::FlashbackInProgress{.region = region, .start = state.start_ts.value()};
  }
  if (state.in_progress() && state.start_ts == flashback) return std::nullopt;
  return store::FlashbackNotPrepared{.region = region};
}

std::string EncodeRegionMetadata(const RegionMetadata& metadata) {
  std::string bytes = EncodeCommandTimestamp(metadata.safe_point);
  const bool has_raw_keys = metadata.raw_keys != RawKeys::kUnknown;
  const bool has_scans =
      has_raw_keys || !metadata.collected_below.IsZero() || metadata.expiry_due != 0;
  const bool has_hints = has_scans || !metadata.hint_epoch.IsZero();
  if (has_hints || metadata.flashback != FlashbackState()) {
    bytes += EncodeFlashback(metadata.flashback);
  }
  if (has_hints) codec::PutBigEndian64(&bytes, metadata.hint_epoch.value());
  if (has_scans) {
    codec::PutBigEndian64(&bytes, metadata.collected_below.value());
    codec::PutBigEndian64(&bytes, metadata.expiry_due);
  }
  if (has_raw_keys) codec::PutFixed8(&bytes, static_cast<std::uint8_t>(metadata.raw_keys));
  return bytes;
}

store::Command ScanRecordCommand(const store::Region& region, store::Mutation::Kind kind,
                                 std::uint64_t value) {
  return {.mutations = {{.kind = kind,
                         .family = engine::ColumnFamily::kMeta,
                         .key = region.start_key,
                         .value = EncodeCommandTimestamp(mvcc::Timestamp(value))}}};
}

Result<RegionMetadata> DecodeRegionMetadata(std::string_view bytes) {
  if (bytes.size() < kTimestampBytes) {
    return Status(
        Code::kCorruption,
        fmt::format("malformed region metadata: the safe point has only {} bytes", bytes.size()));
  }
  RegionMetadata metadata{.safe_point = mvcc::Timestamp(codec::DecodeBigEndian64(bytes.data()))};
  bytes.remove_prefix(kTimestampBytes);
  if (bytes.empty()) return metadata;
  if (bytes.size() == kFlashbackBytes + 3 * sizeof(std::uint64_t) + 1) {
    metadata.raw_keys = static_cast<RawKeys>(bytes.back());
    if (metadata.raw_keys > RawKeys::kNone) {
      return Status(Code::kCorruption, "malformed region metadata: unknown state of raw keys");
    }
    bytes.remove_suffix(1);
  }
  if (bytes.size() == kFlashbackBytes + 3 * sizeof(std::uint64_t)) {
    metadata.expiry_due = codec::DecodeBigEndian64(&bytes[bytes.size() - sizeof(std::uint64_t)]);
    bytes.remove_suffix(2 * sizeof(std::uint64_t));
    metadata.collected_below =
        mvcc::Timestamp(codec::DecodeBigEndian64(bytes.data() + bytes.size()));
  }
  if (bytes.size() == kFlashbackBytes + sizeof(std::uint64_t)) {
    metadata.hint_epoch = mvcc::HintEpoch(codec::DecodeBigEndian64(&bytes[kFlashbackBytes]));
    bytes.remove_suffix(sizeof(std::uint64_t));
  }
  RUTILE_ASSIGN_OR_RETURN(metadata.flashback, DecodeFlashback(bytes));
  return metadata;
}

}  // namespace rutile::kv
