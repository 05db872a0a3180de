#include "transfer/copy/raw_side.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>
#include <vector>

#include "client/raw/raw_core.h"
#include "codec/memcomparable.h"
#include "transfer/copy/expiry.h"
#include "transport/message_text.h"

namespace rutile::copy {
namespace {

// A request becomes one Raft log entry, which TiKV and Rutile limit to 8 MiB by default.
constexpr std::size_t kMaxWriteBytes = std::size_t{4} << 20;
constexpr std::size_t kMaxConcurrentTtlReads = 256;
// A store adds a TTL to the time at which it gets to the request. A write that took longer than
// this is repeated, a few times at most, so that its keys do not outlive their originals.
constexpr Duration kMaxTtlWriteTime = kExpiryTolerance - Seconds(1);
constexpr int kMaxSlowWrites = 3;

// Reads the key "" with the given API version, and returns the store's error.
Result<std::string> ErrorOfRawGet(job::Cluster& cluster, kvrpcpb::APIVersion api) {
  kvrpcpb::RawGetRequest request;
  if (api == kvrpcpb::V2) request.set_key(codec::KeyspacePrefix(codec::KeyMode::kRaw, 0));
  // With API V2, the boundaries of regions are encoded.
  const std::string region_key =
      api == kvrpcpb::V2 ? codec::EncodeMemcomparable(request.key()) : "";
  const Result<kvrpcpb::RawGetResponse> response = cluster.SendToRegion<kvrpcpb::RawGetResponse>(
      {.method = "/tikvpb.Tikv/RawGet", .key = region_key}, request,
      [api](const client::Route&, kvrpcpb::RawGetRequest* attempt) {
        attempt->mutable_context()->set_api_version(api);
      });
  if (client::IsDenial(response.status())) return std::string(response.status().message());
  RUTILE_RETURN_IF_ERROR(response.status());
  return response.value().error();
}

Result<RawFormat> DetectRawFormat(job::Cluster& cluster, const SideOptions& options,
                                  bool reads_ttls) {
  if (!options.keyspace.empty()) return RawFormat{.has_ttls = true};
  RUTILE_ASSIGN_OR_RETURN(const std::string rejection, ErrorOfRawGet(cluster, kvrpcpb::V2));
  if (const std::optional<RawFormat> format = client::RawFormatFromRejection(rejection))
    return *format;
  RUTILE_ASSIGN_OR_RETURN(const std::string error, ErrorOfRawGet(cluster, kvrpcpb::V1));
  if (!error.empty()) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the cluster rejects API V1, so name a keyspace with {}-keyspace: {}",
                              options.flag, error));
  }
  if (!reads_ttls) return RawFormat{.may_have_transactions = true};
  return Status(Code::kFailedPrecondition,
                "the cluster does not reveal whether it stores TTLs, and asking for one can crash "
                "a TiKV that does not; upgrade it, or copy without TTLs with --no-ttl");
}

const std::string& KeyOfItem(const Pair& pair) { return pair.key; }
const std::string& KeyOfItem(const std::string& key) { return key; }
std::size_t BytesOfItem(const Pair& pair) { return pair.key.size() + pair.value.size(); }
std::size_t BytesOfItem(const std::string& key) { return key.size(); }

// These two replace the items of a request, and return whether any has a TTL.
bool SetItems(std::span<const Pair> pairs, const client::KeyCodec& key_codec, Instant now,
              kvrpcpb::RawBatchPutRequest* request) {
  const bool has_ttls = std::ranges::any_of(pairs, [](const Pair& p) { return p.ttl.seconds > 0; });
  request->clear_pairs();
  request->clear_ttls();
  for (const Pair& pair : pairs) {
    kvrpcpb::KvPair* added = request->add_pairs();
    added->set_key(key_codec.EncodeKey(pair.key));
    added->set_value(pair.value);
    if (has_ttls) request->add_ttls(RemainingSeconds(pair.ttl, now));
  }
  return has_ttls;
}
bool SetItems(std::span<const std::string> keys, const client::KeyCodec& key_codec, Instant /*now*/,
              kvrpcpb::RawBatchDeleteRequest* request) {
  request->clear_keys();
  for (const std::string& key : keys) request->add_keys(key_codec.EncodeKey(key));
  return false;
}

}  // namespace

Result<std::unique_ptr<RawSide>> RawSide::Open(Connection connection, const SideOptions& options,
                                               bool reads_ttls) {
  RUTILE_ASSIGN_OR_RETURN(RawFormat format,
                          DetectRawFormat(*connection.cluster, options, reads_ttls));
  format.has_ttls &= reads_ttls;
  return std::make_unique<RawSide>(std::move(connection), format);
}

Result<ClusterSide::KvPairs> RawSide::ScanRegion(const KeyRange& range, std::uint32_t limit,
                                                 bool keys_only, RegionPart* part) {
  kvrpcpb::RawScanRequest request;
  request.set_limit(limit);
  request.set_key_only(keys_only);
  const auto set_bounds = [](const KeyRange& bounds, kvrpcpb::RawScanRequest* attempt) {
    attempt->set_start_key(bounds.lower);
    attempt->set_end_key(bounds.upper);
  };
  RUTILE_ASSIGN_OR_RETURN(auto response,
                          SendToFirstRegion<kvrpcpb::RawScanResponse>("/tikvpb.Tikv/RawScan", range,
                                                                      request, part, set_bounds));
  for (const kvrpcpb::KvPair& pair : response.kvs()) {
    if (!pair.has_error()) continue;
    const std::string& abort = pair.error().abort();
    return client::StoreError(abort.empty() ? transport::MessageLine(pair.error()) : abort);
  }
  return std::move(*response.mutable_kvs());
}

Result<bool> RawSide::IsOwnKey(const std::string& key) {
  const std::optional<std::string> versioned =
      format_.may_have_transactions ? client::VersionedKeyOf(key) : std::nullopt;
  if (!versioned) return true;
  // A raw key can have this form too, but it has no write record or lock.
  kvrpcpb::MvccGetByKeyRequest request;
  request.set_key(*versioned);
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          cluster().SendToRegion<kvrpcpb::MvccGetByKeyResponse>(
                              {.method = "/tikvpb.Tikv/MvccGetByKey",
                               .key = cluster().ToRegionKey(/*is_raw=*/false, *versioned)},
                              request));
  // TiKV fails if the next stored key is too short to have a timestamp.
  if (response.error().find("bad format key") != std::string::npos) {
    RUTILE_ASSIGN_OR_RETURN(const bool is_transactional, HasTxnRecords(*versioned));
    return !is_transactional;
  }
  if (!response.error().empty()) {
    return client::StoreError(response.error()).WithContext("the key " + client::DisplayKey(key));
  }
  return response.info().writes().empty() && !response.info().has_lock();
}

// A commit replaces the lock by a write record, so the lock is read first.
Result<bool> RawSide::HasTxnRecords(const std::string& key) {
  const KeyRange records = KeyRange::WithPrefix(cluster().ToRegionKey(/*is_raw=*/false, key));
  kvrpcpb::RawScanRequest request;
  request.set_limit(1);
  request.set_key_only(true);
  request.set_start_key(records.lower);
  request.set_end_key(records.upper);
  for (const char* family : {"lock", "write"}) {
    request.set_cf(family);
    RUTILE_ASSIGN_OR_RETURN(const auto response,
                            cluster().SendToRegion<kvrpcpb::RawScanResponse>(
                                {.method = "/tikvpb.Tikv/RawScan", .key = records.lower}, request));
    if (response.kvs().empty()) continue;
    if (response.kvs(0).has_error()) return client::StoreError(response.kvs(0).error().abort());
    return true;
  }
  return false;
}

Result<Page> RawSide::Read(const KeyRange& range, client::PageSize* size) {
  RUTILE_ASSIGN_OR_RETURN(Page page, ClusterSide::Read(range, size));
  if (!format_.has_ttls) return page;
  std::vector<char> is_gone(page.pairs.size());
  for (std::size_t i = 0; i < is_gone.size(); i += kMaxConcurrentTtlReads) {
    const std::size_t count = std::min(kMaxConcurrentTtlReads, is_gone.size() - i);
    RUTILE_RETURN_IF_ERROR(
        ReadTtls(std::span(page.pairs).subspan(i, count), std::span(is_gone).subspan(i, count)));
  }
  std::vector<Pair> scanned = std::exchange(page.pairs, {});
  for (std::size_t i = 0; i < scanned.size(); ++i) {
    if (is_gone[i] == 0) page.pairs.push_back(std::move(scanned[i]));
  }
  NoteTtls(page.pairs);
  return page;
}

Status RawSide::ReadTtls(std::span<Pair> pairs, std::span<char> is_gone) {
  using Response = kvrpcpb::RawGetKeyTTLResponse;
  // Each callback writes only its own elements, and the last one wakes this thread.
  std::vector<Status> errors(pairs.size());
  std::atomic<std::size_t> pending = pairs.size();
  cluster().Await<bool>([&, count = pairs.size()](const auto& core, const auto& done) {
    for (std::size_t i = 0; i < count; ++i) {
      kvrpcpb::RawGetKeyTTLRequest request;
      request.set_key(key_codec().EncodeKey(pairs[i].key));
      pairs[i].ttl.asked = clock_.Now();
      core->template Run<Response>(
          {.method = "/tikvpb.Tikv/RawGetKeyTTL", .key = RegionKeyOf(pairs[i].key)},
          std::move(request), [&, i, done](const Result<Response>& reply, const client::Route&) {
            if (!reply.ok()) {
              errors[i] = reply.status();
            } else if (!reply.value().error().empty()) {
              errors[i] = client::StoreError(reply.value().error());
            } else {
              pairs[i].ttl.seconds = reply.value().ttl();
              pairs[i].ttl.answered = clock_.Now();
              is_gone[i] = static_cast<char>(reply.value().not_found());
            }
            if (--pending == 0) done(true);
          });
    }
  });
  for (Status& error : errors)
    RUTILE_RETURN_IF_ERROR(std::move(error).WithContext("reading a TTL"));
  return {};
}

template <class Request, class Response, class Item>
Status RawSide::WriteBatches(const char* method, std::span<const Item> items) {
  std::size_t max_items = items.size();
  for (int slow_writes = 0; !items.empty();) {
    RUTILE_RETURN_IF_ERROR(CheckMayWrite());
    std::size_t count = 0;
    bool has_ttls = false;
    Instant sent_at = {};
    const auto fill = [&](const client::Route& route, Request* request) {
      const std::size_t max_bytes = std::min(kMaxWriteBytes, cluster().batch_size().write_bytes());
      std::size_t bytes = BytesOfItem(items.front());
      for (count = 1; count < std::min(items.size(), max_items); ++count) {
        bytes += BytesOfItem(items[count]);
        if (bytes > max_bytes || !route.Contains(RegionKeyOf(KeyOfItem(items[count])))) break;
      }
      sent_at = clock_.Now();
      has_ttls = SetItems(items.first(count), key_codec(), sent_at, request);
    };
    const Result<Response> response =
        cluster().SendToRegion<Response>({.method = method,
                                          .key = RegionKeyOf(KeyOfItem(items.front())),
                                          .effect = client::RequestSpec::Effect::kWrite,
                                          .can_split = true},
                                         Request(), fill);
    if (response.status().code() == Code::kResourceExhausted && count > 1) {
      max_items = count / 2;
      continue;
    }
    RUTILE_RETURN_IF_ERROR(response.status());
    if (!response.value().error().empty()) return client::StoreError(response.value().error());
    const bool is_slow = has_ttls && clock_.Now() - sent_at > kMaxTtlWriteTime;
    if (!is_slow || ++slow_writes > kMaxSlowWrites) items = items.subspan(count);
  }
  return {};
}

Result<ClusterSide::Values> RawSide::Get(std::vector<std::string> keys) {
  Values values;
  for (auto first = keys.begin(), end = first; first != keys.end(); first = end) {
    const auto fill = [&](const client::Route& route, kvrpcpb::RawBatchGetRequest* request) {
      request->mutable_context()->set_priority(kvrpcpb::Low);
      request->clear_keys();
      for (end = first; end != keys.end() && route.Contains(RegionKeyOf(*end)); ++end) {
        request->add_keys(*end);
      }
    };
    RUTILE_ASSIGN_OR_RETURN(auto response,
                            cluster().SendToRegion<kvrpcpb::RawBatchGetResponse>(
                                {.method = "/tikvpb.Tikv/RawBatchGet", .key = RegionKeyOf(*first)},
                                kvrpcpb::RawBatchGetRequest(), fill));
    for (kvrpcpb::KvPair& pair : *response.mutable_pairs()) {
      if (pair.has_error()) return client::StoreError(pair.error().abort());
      values[pair.key()] = std::move(*pair.mutable_value());
    }
  }
  return values;
}

Status RawSide::Apply(const Changes& changes) {
  for (const Pair& pair : changes.puts) {
    if (pair.ttl.seconds == 0 || format_.has_ttls) continue;
    return Status(
        Code::kFailedPrecondition,
        fmt::format("the key {} has a TTL, but this TiKV runs without storage.enable-ttl; "
                    "copy into a cluster that has it, or drop all TTLs with --no-ttl",
                    client::DisplayKey(pair.key)));
  }
  Status deleted = WriteBatches<kvrpcpb::RawBatchDeleteRequest, kvrpcpb::RawBatchDeleteResponse>(
      "/tikvpb.Tikv/RawBatchDelete", std::span<const std::string>(changes.deletes));
  if (!deleted.ok()) return deleted;
  return WriteBatches<kvrpcpb::RawBatchPutRequest, kvrpcpb::RawBatchPutResponse>(
      "/tikvpb.Tikv/RawBatchPut", std::span<const Pair>(changes.puts));
}

Result<Checksum> RawSide::ChecksumRegion(const KeyRange& range, RegionPart* part) {
  kvrpcpb::RawChecksumRequest request;
  request.add_ranges();
  const auto set_bounds = [](const KeyRange& bounds, kvrpcpb::RawChecksumRequest* attempt) {
    attempt->mutable_ranges(0)->set_start_key(bounds.lower);
    attempt->mutable_ranges(0)->set_end_key(bounds.upper);
  };
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          SendToFirstRegion<kvrpcpb::RawChecksumResponse>(
                              "/tikvpb.Tikv/RawChecksum", range, request, part, set_bounds));
  if (!response.error().empty()) return client::StoreError(response.error());
  return Checksum{.crc64_xor = response.checksum(),
                  .pairs = response.total_kvs(),
                  .bytes = response.total_bytes() - response.total_kvs() * ChecksumPrefix().size()};
}

}  // namespace rutile::copy
