#include "backup/target.h"

#include <algorithm>

#include "backup/ranges.h"
#include "codec/memcomparable.h"
#include "pairs/pair_list.h"
#include "proto/keyspacepb.pb.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::backup {
namespace {

// Each batch is one entry of a region's log.
constexpr std::size_t kBatchBytes = std::size_t{512} << 10;
constexpr std::size_t kBatchRows = 2048;

// How many of the first rows go into one request; all lie below `end`, unless that is empty.
std::size_t BatchOf(std::span<const Row> rows, const std::string& end) {
  std::size_t count = 1, bytes = rows[0].key.size() + rows[0].value.size();
  for (; count < std::min(rows.size(), kBatchRows); ++count) {
    bytes += rows[count].key.size() + rows[count].value.size();
    if (bytes > kBatchBytes || (!end.empty() && rows[count].key >= end)) break;
  }
  return count;
}

std::uint32_t KeyspaceOf(std::string_view front) {
  std::uint32_t id = 0;
  for (std::size_t i = 1; i < front.size(); ++i)
    id = id << 8 | static_cast<unsigned char>(front[i]);
  return id;
}

std::optional<client::TxnError> CommitOnce(client::TxnClient& client, std::span<const Row> rows,
                                           std::size_t front_bytes) {
  using Begun = client::TxnResult<std::shared_ptr<client::Transaction>>;
  const Begun begun = client::Await<Begun>([&](const auto& done) { client.Begin(done); });
  if (const auto* error = std::get_if<client::TxnError>(&begun)) return *error;
  client::Transaction& transaction = *std::get<0>(begun);
  for (const Row& row : rows) {
    const std::string key = row.key.substr(front_bytes);
    row.is_deleted ? transaction.Delete(key) : transaction.Put(key, std::string(row.value));
  }
  const auto committed = client::Await(transaction, &client::Transaction::Commit);
  if (const auto* error = std::get_if<client::TxnError>(&committed)) return *error;
  return std::nullopt;
}

}  // namespace

Result<std::uint32_t> Target::IdOf(const BackupKeyspace& keyspace) {
  CreateKeyspaceRequest request;
  request.set_name(keyspace.name());
  *request.mutable_config() = keyspace.config();
  keyspacepb::LoadKeyspaceRequest load;
  load.set_name(keyspace.name());
  const auto find = [&] {
    return cluster_.Ask<keyspacepb::LoadKeyspaceResponse>("/keyspacepb.Keyspace/LoadKeyspace",
                                                          load);
  };
  if (const auto found = find(); found.ok()) return found.value().keyspace().id();
  RUTILE_ASSIGN_OR_RETURN(const auto made, cluster_.Ask<CreateKeyspaceResponse>(
                                               "/rutile.Node/CreateKeyspace", request));
  // An attempt whose answer was lost may have made it.
  if (!made.error().empty() && !find().ok()) return Status(Code::kInvalidArgument, made.error());
  keyspacepb::KeyspaceState state = keyspacepb::ENABLED;
  keyspacepb::KeyspaceState_Parse(keyspace.state(), &state);
  for (int next = keyspacepb::DISABLED; next <= state; ++next) {  // It passes through each.
    keyspacepb::UpdateKeyspaceStateRequest update;
    update.set_id(made.id());
    update.set_state(static_cast<keyspacepb::KeyspaceState>(next));
    RUTILE_RETURN_IF_ERROR(cluster_
                               .Ask<keyspacepb::UpdateKeyspaceStateResponse>(
                                   "/keyspacepb.Keyspace/UpdateKeyspaceState", update)
                               .status());
  }
  return made.id();
}

Result<std::optional<std::string>> Target::FirstKeyIn(const BackupRange& range) {
  ExportRequest request;
  *request.mutable_range() = range;
  request.set_page_bytes(1);
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster_.Now());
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
    std::string border;
    RUTILE_ASSIGN_OR_RETURN(
        const auto found,
        cluster_.Send<kvrpcpb::RawScanResponse>(
            {.method = "/tikvpb.Tikv/RawScan", .key = cluster_.PlaceOf(true, rest.lower)}, scan,
            [&](const client::Route& route, kvrpcpb::RawScanRequest*) { border = route.end_key; }));
    if (found.kvs_size() > 0) return std::optional(found.kvs(0).key());
    if (border.empty()) break;
    rest.lower = cluster_.KeyAt(true, border);
  }
  return std::optional<std::string>();
}

void Target::SplitAt(const std::vector<std::string>& keys) {
  constexpr std::size_t kAtOnce = 256;
  for (std::size_t first = 0; first < keys.size(); first += kAtOnce) {
    pdpb::SplitAndScatterRegionsRequest request;
    for (std::size_t i = first; i < std::min(keys.size(), first + kAtOnce); ++i) {
      // Also of raw keys: clients of transactions could not read another border.
      request.add_split_keys(codec::EncodeMemcomparable(keys[i]));
    }
    // Regions that stay whole split by themselves when they have grown.
    static_cast<void>(cluster_.Ask<pdpb::SplitAndScatterRegionsResponse>(
        "/pdpb.PD/SplitAndScatterRegions", std::move(request)));
  }
}

Result<std::size_t> Target::PutRaw(std::span<const Row> rows) {
  std::size_t count = 0;
  const auto fill = [&](const client::Route& route, kvrpcpb::RawBatchPutRequest* request) {
    request->clear_pairs();
    request->clear_ttls();
    count = BatchOf(rows, route.end_key.empty() ? "" : cluster_.KeyAt(true, route.end_key));
    for (const Row& row : rows.first(count)) {
      kvrpcpb::KvPair& pair = *request->add_pairs();
      pair.set_key(row.key);
      pair.set_value(row.value.data(), row.value.size());
      request->add_ttls(row.ttl_seconds);
    }
  };
  RUTILE_ASSIGN_OR_RETURN(const auto reply, cluster_.Send<kvrpcpb::RawBatchPutResponse>(
                                                {.method = "/tikvpb.Tikv/RawBatchPut",
                                                 .key = cluster_.PlaceOf(true, rows[0].key),
                                                 .effect = client::Where::Effect::kWrite},
                                                kvrpcpb::RawBatchPutRequest(), fill));
  if (!reply.error().empty()) return Status(Code::kFailedPrecondition, reply.error());
  return count;
}

Result<std::size_t> Target::Commit(std::span<const Row> rows) {
  constexpr int kCommitAttempts = 5;
  const std::size_t front_bytes =
      cluster_.api() == codec::ApiVersion::kV1 ? 0 : codec::kKeyspacePrefixBytes;
  const std::string front = rows[0].key.substr(0, front_bytes);
  const std::shared_ptr<client::TxnClient> client = ClientOf(KeyspaceOf(front));
  rows = rows.first(BatchOf(rows, KeyRange::WithPrefix(front).upper));
  for (int attempt = 1;; ++attempt) {
    // Twice is as good as once, also after a commit whose outcome is unknown.
    const std::optional<client::TxnError> error = CommitOnce(*client, rows, front_bytes);
    if (!error) return rows.size();
    if (error->code == client::TxnCode::kRefused) {
      return Status(Code::kFailedPrecondition, ToString(*error));
    }
    if (attempt == kCommitAttempts) return Status(Code::kUnavailable, ToString(*error));
  }
}

std::shared_ptr<client::TxnClient> Target::ClientOf(std::uint32_t keyspace) {
  constexpr std::size_t kMostClients = 16;  // Each has connections of its own.
  const std::lock_guard lock(mutex_);
  if (!clients_.contains(keyspace)) {
    if (clients_.size() == kMostClients) clients_.erase(clients_.begin());
    clients_[keyspace] = cluster_.NewTxnClient(keyspace);
  }
  return clients_[keyspace];
}

}  // namespace rutile::backup
