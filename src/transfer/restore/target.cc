#include "transfer/restore/target.h"

#include <algorithm>

#include "codec/memcomparable.h"
#include "codec/pair_list.h"
#include "job/ranges.h"
#include "proto/keyspacepb.pb.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::backup {
namespace {

// Each batch becomes one entry in a region's Raft log.
constexpr std::size_t kBatchBytes = std::size_t{512} << 10;
constexpr std::size_t kBatchRows = 2048;

// Returns how many leading rows fit into one request, at least one. They are all below `end`,
// unless `end` is empty.
std::size_t CountBatchRows(std::span<const Row> rows, const std::string& end) {
  std::size_t count = 1, bytes = rows[0].key.size() + rows[0].value.size();
  for (; count < std::min(rows.size(), kBatchRows); ++count) {
    bytes += rows[count].key.size() + rows[count].value.size();
    if (bytes > kBatchBytes || (!end.empty() && rows[count].key >= end)) break;
  }
  return count;
}

std::uint32_t KeyspaceOf(std::string_view keyspace_prefix) {
  std::uint32_t id = 0;
  for (std::size_t i = 1; i < keyspace_prefix.size(); ++i)
    id = id << 8 | static_cast<unsigned char>(keyspace_prefix[i]);
  return id;
}

std::optional<client::TxnError> CommitOnce(client::TxnClient& client, std::span<const Row> rows,
                                           std::size_t prefix_bytes) {
  using Begun = client::TxnResult<std::shared_ptr<client::Transaction>>;
  const Begun begun = client::Await<Begun>([&](const auto& done) { client.Begin(done); });
  if (const auto* error = std::get_if<client::TxnError>(&begun)) return *error;
  client::Transaction& transaction = *std::get<0>(begun);
  for (const Row& row : rows) {
    const std::string key = row.key.substr(prefix_bytes);
    row.is_deleted ? transaction.Delete(key) : transaction.Put(key, std::string(row.value));
  }
  const auto committed = client::Await(transaction, &client::Transaction::Commit);
  if (const auto* error = std::get_if<client::TxnError>(&committed)) return *error;
  return std::nullopt;
}

}  // namespace

Result<std::uint32_t> RestoreTarget::GetOrCreateKeyspace(const BackupKeyspace& keyspace) {
  CreateKeyspaceRequest request;
  request.set_name(keyspace.name());
  *request.mutable_config() = keyspace.config();
  keyspacepb::LoadKeyspaceRequest load;
  load.set_name(keyspace.name());
  const auto find = [&] {
    return cluster_.CallPlacementLeader<keyspacepb::LoadKeyspaceResponse>(
        "/keyspacepb.Keyspace/LoadKeyspace", load);
  };
  if (const auto found = find(); found.ok()) return found.value().keyspace().id();
  RUTILE_ASSIGN_OR_RETURN(const auto created, cluster_.CallPlacementLeader<CreateKeyspaceResponse>(
                                                  "/rutile.Node/CreateKeyspace", request));
  // An earlier attempt whose response was lost may have created it.
  if (!created.error().empty() && !find().ok())
    return Status(Code::kInvalidArgument, created.error());
  keyspacepb::KeyspaceState state = keyspacepb::ENABLED;
  keyspacepb::KeyspaceState_Parse(keyspace.state(), &state);
  // A keyspace cannot skip a state.
  for (int next = keyspacepb::DISABLED; next <= state; ++next) {
    keyspacepb::UpdateKeyspaceStateRequest update;
    update.set_id(created.id());
    update.set_state(static_cast<keyspacepb::KeyspaceState>(next));
    RUTILE_RETURN_IF_ERROR(cluster_
                               .CallPlacementLeader<keyspacepb::UpdateKeyspaceStateResponse>(
                                   "/keyspacepb.Keyspace/UpdateKeyspaceState", update)
                               .status());
  }
  return created.id();
}

Result<std::optional<std::string>> RestoreTarget::FirstKeyIn(const BackupRange& range) {
  ExportRequest request;
  *request.mutable_range() = range;
  request.set_page_bytes(1);
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster_.GetTimestamp());
  request.set_timestamp(now);
  while (!range.is_raw()) {
    RUTILE_ASSIGN_OR_RETURN(const ExportResponse page, cluster_.ExportTransactional(&request));
    RUTILE_ASSIGN_OR_RETURN(const auto found, pairs::DecodeList(page.pairs()));
    if (!found.empty()) return std::optional(std::string(found.front().key));
    if (!page.has_next()) return std::optional<std::string>();
    request.mutable_range()->set_lower(page.next());
  }
  for (KeyRange rest = KeysOf(range); !rest.empty();) {
    kvrpcpb::RawScanRequest scan;
    scan.set_start_key(rest.lower);
    scan.set_end_key(rest.upper);
    scan.set_limit(1);
    scan.set_key_only(true);
    std::string boundary;
    RUTILE_ASSIGN_OR_RETURN(
        const auto found,
        cluster_.SendToRegion<kvrpcpb::RawScanResponse>(
            {.method = "/tikvpb.Tikv/RawScan", .key = cluster_.ToRegionKey(true, rest.lower)}, scan,
            [&](const client::Route& route, kvrpcpb::RawScanRequest*) {
              boundary = route.end_key;
            }));
    if (found.kvs_size() > 0) return std::optional(found.kvs(0).key());
    if (boundary.empty()) break;
    rest.lower = cluster_.KeyAtBoundary(true, boundary);
  }
  return std::optional<std::string>();
}

void RestoreTarget::SplitAt(const std::vector<std::string>& keys) {
  constexpr std::size_t kKeysPerRequest = 256;
  for (std::size_t first = 0; first < keys.size(); first += kKeysPerRequest) {
    pdpb::SplitAndScatterRegionsRequest request;
    for (std::size_t i = first; i < std::min(keys.size(), first + kKeysPerRequest); ++i) {
      // Raw keys are encoded too, because transactional clients cannot decode any other boundary.
      request.add_split_keys(codec::EncodeMemcomparable(keys[i]));
    }
    // Errors are ignored, because a region that is not split now splits when it has grown.
    static_cast<void>(cluster_.CallPlacementLeader<pdpb::SplitAndScatterRegionsResponse>(
        "/pdpb.PD/SplitAndScatterRegions", std::move(request)));
  }
}

Result<std::size_t> RestoreTarget::PutRaw(std::span<const Row> rows) {
  std::size_t count = 0;
  const auto fill = [&](const client::Route& route, kvrpcpb::RawBatchPutRequest* request) {
    request->clear_pairs();
    request->clear_ttls();
    count = CountBatchRows(
        rows, route.end_key.empty() ? "" : cluster_.KeyAtBoundary(true, route.end_key));
    for (const Row& row : rows.first(count)) {
      kvrpcpb::KvPair& pair = *request->add_pairs();
      pair.set_key(row.key);
      pair.set_value(row.value.data(), row.value.size());
      request->add_ttls(row.ttl_seconds);
    }
  };
  RUTILE_ASSIGN_OR_RETURN(const auto reply, cluster_.SendToRegion<kvrpcpb::RawBatchPutResponse>(
                                                {.method = "/tikvpb.Tikv/RawBatchPut",
                                                 .key = cluster_.ToRegionKey(true, rows[0].key),
                                                 .effect = client::RequestSpec::Effect::kWrite},
                                                kvrpcpb::RawBatchPutRequest(), fill));
  if (!reply.error().empty()) return Status(Code::kFailedPrecondition, reply.error());
  return count;
}

Result<std::size_t> RestoreTarget::DeleteRaw(std::span<const Row> rows) {
  std::size_t count = 0;
  const auto fill = [&](const client::Route& route, kvrpcpb::RawBatchDeleteRequest* request) {
    request->clear_keys();
    count = CountBatchRows(
        rows, route.end_key.empty() ? "" : cluster_.KeyAtBoundary(true, route.end_key));
    for (const Row& row : rows.first(count)) request->add_keys(row.key);
  };
  RUTILE_ASSIGN_OR_RETURN(const auto reply, cluster_.SendToRegion<kvrpcpb::RawBatchDeleteResponse>(
                                                {.method = "/tikvpb.Tikv/RawBatchDelete",
                                                 .key = cluster_.ToRegionKey(true, rows[0].key),
                                                 .effect = client::RequestSpec::Effect::kWrite},
                                                kvrpcpb::RawBatchDeleteRequest(), fill));
  if (!reply.error().empty()) return Status(Code::kFailedPrecondition, reply.error());
  return count;
}

Result<std::size_t> RestoreTarget::Commit(std::span<const Row> rows) {
  constexpr int kCommitAttempts = 5;
  const std::size_t prefix_bytes =
      cluster_.api() == codec::ApiVersion::kV1 ? 0 : codec::kKeyspacePrefixBytes;
  const std::string keyspace_prefix = rows[0].key.substr(0, prefix_bytes);
  const std::shared_ptr<client::TxnClient> client = GetTxnClient(KeyspaceOf(keyspace_prefix));
  rows = rows.first(CountBatchRows(rows, KeyRange::WithPrefix(keyspace_prefix).upper));
  for (int attempt = 1;; ++attempt) {
    // The writes are idempotent, so a retry is safe even after an undetermined commit.
    const std::optional<client::TxnError> error = CommitOnce(*client, rows, prefix_bytes);
    if (!error) return rows.size();
    if (error->code == client::TxnCode::kRefused) {
      return Status(Code::kFailedPrecondition, ToString(*error));
    }
    if (attempt == kCommitAttempts) return Status(Code::kUnavailable, ToString(*error));
  }
}

std::shared_ptr<client::TxnClient> RestoreTarget::GetTxnClient(std::uint32_t keyspace) {
  constexpr std::size_t kMaxClients = 16;  // Each client has its own connections.
  const std::lock_guard lock(mutex_);
  if (!clients_.contains(keyspace)) {
    if (clients_.size() == kMaxClients) clients_.erase(clients_.begin());
    clients_[keyspace] = cluster_.NewTxnClient(keyspace);
  }
  return clients_[keyspace];
}

}  // namespace rutile::backup
