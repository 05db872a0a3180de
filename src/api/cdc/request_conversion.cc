#include "api/cdc/request_conversion.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <compare>
#include <cstdint>
#include <string>
#include <utility>

#include "base/printable.h"
#include "base/text.h"
#include "codec/memcomparable.h"
#include "proto/cdcpb.pb.h"

namespace rutile::rpc::cdc {
namespace {

constexpr std::string_view kMultiplexing = "stream-multiplexing";
constexpr std::string_view kClientJavaVersion = "5.0.0";

// A semantic version. A pre-release sorts before its release.
struct ClientVersion {
  std::array<std::uint64_t, 3> numbers = {};
  bool is_release = true;

  friend auto operator<=>(const ClientVersion&, const ClientVersion&) = default;
};

constexpr ClientVersion kBatchesResolvedTs = {.numbers = {4, 0, 8}};
constexpr ClientVersion kSendsClusterId = {.numbers = {5, 3, 0}};

// Returns 0.0.0 if `text` is not a semantic version.
ClientVersion ParseClientVersion(std::string_view text) {
  const std::size_t end = std::min(text.find_first_of("-+"), text.size());
  std::string_view numbers = text.substr(0, end);
  const auto major = ParseInteger<std::uint64_t>(TakeField(&numbers, '.'));
  const auto minor = ParseInteger<std::uint64_t>(TakeField(&numbers, '.'));
  const auto patch = ParseInteger<std::uint64_t>(numbers);
  if (!major || !minor || !patch) return {};
  return {.numbers = {*major, *minor, *patch}, .is_release = !text.substr(end).starts_with('-')};
}

std::string_view TrimBlanks(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t") + 1);
}

Result<feed::Mode> ModeOf(const cdcpb::ChangeDataRequest& request) {
  const FeedRequest& extension = request.extension();
  if (request.kv_api() == cdcpb::ChangeDataRequest::RawKV) {
    return extension.live() ? feed::Mode::kRawLive : feed::Mode::kRawHistory;
  }
  if (request.kv_api() != cdcpb::ChangeDataRequest::TiDB) {
    return Status(Code::kInvalidArgument,
                  "this kv_api is not supported; use TiDB for any transactional keys, or RawKV");
  }
  if (extension.live() || extension.initial()) {
    return Status(Code::kInvalidArgument,
                  "the options `live` and `initial` are only for raw keys; use kv_api RawKV");
  }
  return feed::Mode::kTransactional;
}

bool IsEncodedBound(std::string_view bound) {
  return bound.empty() || codec::MemcomparableDecoder().Decode(bound);
}

// Returns a range without keys that lies at `bound`.
KeyRange NoKeysAt(std::string bound) {
  if (bound.empty()) bound.push_back('\0');
  return {.lower = bound, .upper = bound};
}

// Returns the keys whose encoding is in `range`. The bounds need not be valid encodings.
KeyRange KeysEncodedIn(const KeyRange& range) {
  KeyRange keys{.lower = codec::MemcomparableLowerBound(range.lower),
                .upper = codec::MemcomparableLowerBound(range.upper)};
  // An empty upper bound would turn no keys into all keys.
  return keys.upper.empty() && !range.upper.empty() ? NoKeysAt("") : keys;
}

KeyRange EncodeBounds(const KeyRange& keys) {
  return {.lower = keys.lower.empty() ? "" : codec::EncodeMemcomparable(keys.lower),
          .upper = keys.upper.empty() ? "" : codec::EncodeMemcomparable(keys.upper)};
}

// Sets `keys` and the request's range. The range is derived from `keys`, so that it cannot cover
// more than what access control has checked.
void SetRanges(const cdcpb::ChangeDataRequest& request, const KeyRange& region,
               codec::ApiVersion api, ConvertedRequest* out) {
  const bool is_raw = out->request.mode != feed::Mode::kTransactional;
  const bool is_encoded = !is_raw || api == codec::ApiVersion::kV2;
  // client-java sends its range without encoding and filters the rows itself. Rutile's client may
  // send a region boundary that is not an encoding, because it came from a raw key.
  const bool means_whole_region =
      is_encoded && !request.has_extension() &&
      !(IsEncodedBound(request.start_key()) && IsEncodedBound(request.end_key()));
  const KeyRange range =
      means_whole_region
          ? region
          : region.Intersect({.lower = request.start_key(), .upper = request.end_key()});
  KeyRange keys = is_encoded ? KeysEncodedIn(range) : range;
  if (api == codec::ApiVersion::kV2) {
    const codec::KeyMode mode = is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
    keys = keys.Intersect({.lower = codec::ModeBegin(mode), .upper = codec::ModeEnd(mode)});
  }
  if (keys.empty()) keys = NoKeysAt(keys.lower);
  out->request.range = is_encoded ? EncodeBounds(keys) : keys;
  out->keys = std::move(keys);
}

std::uint64_t ExcludedSources(const cdcpb::ChangeDataRequest& request) {
  const std::uint64_t loop = request.filter_loop() ? mvcc::kSourceReplication : 0;
  if (request.extension().all_changes()) return loop;
  return loop | mvcc::kSourceLossyDdl | mvcc::kSourceImport;
}

}  // namespace

Result<CallKind> ParseFeatures(std::string_view header) {
  constexpr std::size_t kMaxShownBytes = 64;
  CallKind call{.is_v2 = true};
  while (!header.empty()) {
    const std::string_view feature = TrimBlanks(TakeField(&header, ','));
    if (feature != kMultiplexing) {
      return Status(Code::kUnimplemented,
                    fmt::format("the change feed feature '{}' is not supported; the only one is {}",
                                Printable(feature.substr(0, kMaxShownBytes)), kMultiplexing));
    }
    call.is_multiplexed = true;
  }
  return call;
}

Dialect DialectOf(CallKind call, const cdcpb::ChangeDataRequest& first) {
  const std::string& text = first.header().ticdc_version();
  const ClientVersion version = ParseClientVersion(text);
  return {.batches_resolved_ts = version >= kBatchesResolvedTs || first.has_extension(),
          .checks_cluster_id = version >= kSendsClusterId,
          .is_multiplexed = call.is_multiplexed,
          .ends_after_error = !call.is_v2 && text == kClientJavaVersion,
          .backs_off = first.has_extension()};
}

Result<ConvertedRequest> ConvertRequest(const cdcpb::ChangeDataRequest& request,
                                        const KeyRange& region, codec::ApiVersion api) {
  const FeedRequest& extension = request.extension();
  const std::size_t longest = std::max(
      {request.start_key().size(), request.end_key().size(), extension.initial_from().size()});
  if (longest > kMaxBoundBytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("a key of the registration has {} bytes, and the limit is {}",
                              longest, kMaxBoundBytes));
  }
  RUTILE_ASSIGN_OR_RETURN(const feed::Mode mode, ModeOf(request));
  ConvertedRequest out{
      .request = {.id = {.request = request.request_id(), .region = RegionId(request.region_id())},
                  .version = request.region_epoch().version(),
                  .mode = mode,
                  .checkpoint = mvcc::Timestamp(request.checkpoint_ts()),
                  .excluded_sources = ExcludedSources(request),
                  .wants_old_values = !extension.omit_old_values(),
                  .wants_bulk_changes = extension.all_changes()}};
  SetRanges(request, region, api, &out);
  if (extension.initial()) {
    out.request.initial_from = std::max(extension.initial_from(), out.keys.lower);
  }
  return out;
}

}  // namespace rutile::rpc::cdc
