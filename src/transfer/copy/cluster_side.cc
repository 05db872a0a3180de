#include "transfer/copy/cluster_side.h"

#include <fmt/core.h>

#include <cstddef>

#include "client/routing/placement_client.h"

namespace rutile::copy {
namespace {

// TiKV's coprocessor takes an empty upper bound literally, so a checksum ends at a key of this many
// 0xff bytes. Any keys beyond it are still copied and compared.
constexpr std::size_t kChecksumEndBytes = 256;

}  // namespace

Result<ClusterSide::Connection> ClusterSide::Connect(job::Process& process,
                                                     const SideOptions& options) {
  client::ClientOptions client = options.client;
  if (!options.keyspace.empty()) client.txn.api = codec::ApiVersion::kV2;
  Connection connection;
  RUTILE_ASSIGN_OR_RETURN(connection.cluster, job::Cluster::Open(process, client));
  if (options.keyspace.empty()) return connection;
  RUTILE_ASSIGN_OR_RETURN(connection.keyspace, connection.cluster->FindKeyspace(options.keyspace));
  return connection;
}

ClusterSide::ClusterSide(Connection connection, codec::KeyMode mode)
    : cluster_(std::move(connection.cluster)),
      keyspace_(connection.keyspace.value_or(0)),
      is_raw_(mode == codec::KeyMode::kRaw),
      key_codec_(connection.keyspace ? codec::ApiVersion::kV2 : codec::ApiVersion::kV1, mode,
                 keyspace_) {}

std::string ClusterSide::Name() const {
  const std::string name = fmt::format("cluster {}", cluster_->id());
  return key_codec_.is_identity() ? name : fmt::format("keyspace {} of {}", keyspace_, name);
}

std::string ClusterSide::RegionKeyOf(const std::string& key) const {
  return cluster_->ToRegionKey(is_raw_, key_codec_.EncodeKey(key));
}

ClusterSide::RegionPart ClusterSide::Clip(const KeyRange& range, const client::Route& route) const {
  client::RegionCursor cursor = cluster_->Walk(is_raw_, Encode(range));
  RegionPart part{.encoded = cursor.Clip(route)};
  cursor.SkipRegion(route);
  if (!cursor.is_done() && key_codec_.IsInKeyspace(cursor.start())) {
    part.next = key_codec_.DecodeKey(cursor.start());
  }
  return part;
}

Result<Page> ClusterSide::Scan(const KeyRange& range, std::uint32_t limit, bool keys_only) {
  RegionPart part;
  RUTILE_ASSIGN_OR_RETURN(KvPairs found, ScanRegion(range, limit, keys_only, &part));
  Page page{.next = std::move(part.next)};
  const bool is_full = static_cast<std::uint32_t>(found.size()) >= limit;
  page.pairs.reserve(static_cast<std::size_t>(found.size()));
  for (kvrpcpb::KvPair& pair : found) {
    if (!part.encoded.Contains(pair.key()) || !key_codec_.IsInKeyspace(pair.key())) {
      return Status(Code::kInternal, "a scan returned the key " + client::DisplayKey(pair.key()) +
                                         ", which is outside the requested range");
    }
    std::string key = key_codec_.DecodeKey(pair.key());
    if (is_full && &pair == &*found.rbegin()) page.next = key + '\0';
    RUTILE_ASSIGN_OR_RETURN(const bool is_own, IsOwnKey(key));
    if (is_own) {
      page.pairs.push_back({.key = std::move(key), .value = std::move(*pair.mutable_value())});
    }
  }
  if (page.next && !range.Contains(*page.next)) page.next.reset();
  return page;
}

Result<Page> ClusterSide::Read(const KeyRange& range, client::PageSize* size) {
  while (true) {
    Result<Page> page = Scan(range, size->pairs(), /*keys_only=*/false);
    // The response may exceed a message size, or the request a store's scan limit.
    const Code code = page.status().code();
    if (code == Code::kResourceExhausted && size->Shrink()) continue;
    if (code == Code::kInvalidArgument && size->Limit()) continue;
    if (!page.ok()) return page;
    std::size_t bytes = 0;
    for (const Pair& pair : page.value().pairs) bytes += pair.key.size() + pair.value.size();
    size->OnPage(page.value().pairs.size(), bytes, cluster_->batch_size());
    return page;
  }
}

void ClusterSide::NoteTtls(const std::vector<Pair>& pairs) {
  for (const Pair& pair : pairs) {
    if (pair.ttl.seconds != 0) has_seen_ttl_ = true;
  }
}

Status ClusterSide::Write(Changes changes) {
  NoteTtls(changes.puts);
  Status status = Apply(changes);
  if (!status.ok()) settled_at_ = cluster_->Now() + cluster_->timeout();
  return status;
}

Result<std::optional<std::string>> ClusterSide::FirstKey(const KeyRange& range) {
  for (std::optional<std::string> next = range.lower; next;) {
    RUTILE_ASSIGN_OR_RETURN(Page page, Scan({*next, range.upper}, 1, /*keys_only=*/true));
    if (!page.pairs.empty()) return std::optional(std::move(page.pairs.front().key));
    next = std::move(page.next);
  }
  return std::optional<std::string>();
}

Result<std::optional<Checksum>> ClusterSide::ComputeChecksum(const KeyRange& range) {
  KeyRange rest = range.Intersect({.upper = std::string(kChecksumEndBytes, '\xff')});
  Checksum total;
  while (!rest.empty()) {
    RegionPart part;
    const Result<Checksum> sum = ChecksumRegion(rest, &part);
    if (sum.status().code() == Code::kUnimplemented || client::IsDenial(sum.status())) {
      return std::optional<Checksum>();
    }
    RUTILE_RETURN_IF_ERROR(sum.status().WithContext("computing a checksum"));
    total.Add(sum.value());
    rest.lower = part.next.value_or(rest.upper);
  }
  return std::optional(total);
}

Result<std::optional<Checksum>> ClusterSide::ComputeChecksum(const std::vector<KeyRange>& ranges,
                                                             const job::WorkOptions& work) {
  std::vector<std::optional<Checksum>> parts(ranges.size());
  job::WorkRunner runner(work, parts.size(), "checking");
  RUTILE_RETURN_IF_ERROR(runner.Run(parts.size(), [&](std::size_t i) {
    RUTILE_ASSIGN_OR_RETURN(parts[i], ComputeChecksum(ranges[i]));
    return runner.ReportProgress(1, 0);
  }));
  Checksum total;
  for (const std::optional<Checksum>& part : parts) {
    if (!part) return part;
    total.Add(*part);
  }
  return std::optional(total);
}

Result<std::vector<KeyRange>> ClusterSide::DivideAtRegions(const KeyRange& range) {
  RUTILE_ASSIGN_OR_RETURN(const auto parts, cluster_->DivideAtRegions(is_raw_, Encode(range)));
  std::vector<KeyRange> ranges;
  for (const KeyRange& part : parts) {
    if (!key_codec_.IsInKeyspace(part.lower)) continue;
    const std::string start = key_codec_.DecodeKey(part.lower);
    if (!ranges.empty()) ranges.back().upper = start;
    ranges.push_back({start, range.upper});
  }
  return ranges;
}

}  // namespace rutile::copy
