#include "transfer/restore/target.h"

#include <algorithm>

#include "codec/memcomparable.h"
#include "job/expiry_clock.h"
#include "proto/keyspacepb.pb.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/node.pb.h"
#include "transfer/backup/selection.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

// Returns the leading rows that fit into one request, at least one.
std::span<const Row> FirstBatchOf(std::span<const Row> rows) {
  constexpr std::size_t kBatchBytes = std::size_t{512} << 10, kBatchRows = 2048;
  std::size_t count = 0;
  for (std::size_t bytes = 0; count < std::min(rows.size(), kBatchRows); ++count) {
    bytes += rows[count].key.size() + rows[count].value.size();
    if (bytes > kBatchBytes && count > 0) break;
  }
  return rows.first(count);
}

}  // namespace

// A job may write one second's worth of its share of the rate limit at once.
RestoreTarget::RestoreTarget(const std::shared_ptr<job::Cluster>& cluster,
                             const job::WorkOptions& work, bool ingests)
    : cluster_(*cluster),
      raw_({cluster},
           {.has_ttls = true, .may_have_transactions = cluster->api() == codec::ApiVersion::kV1}),
      transactional_({cluster}),
      ssts_(*cluster, work.bytes_per_second == 0 ? SIZE_MAX : work.bytes_per_second / work.threads),
      ingests_(ingests) {}

Result<std::uint32_t> RestoreTarget::CreateKeyspace(const BackupKeyspace& keyspace) {
  CreateKeyspaceRequest request;
  request.set_name(keyspace.name());
  *request.mutable_config() = keyspace.config();
  request.set_task_id(cluster_.task_id());
  RUTILE_ASSIGN_OR_RETURN(const auto created, cluster_.CallPlacementLeader<CreateKeyspaceResponse>(
                                                  "/rutile.Node/CreateKeyspace", request));
  // An earlier attempt whose response was lost may have created it.
  if (!created.error().empty() && !cluster_.FindKeyspace(keyspace.name()).ok())
    return Status(Code::kInvalidArgument, created.error());
  RUTILE_RETURN_IF_ERROR(ChangeKeyspaceState(created.id(), "ENABLED", keyspace.state()));
  return created.id();
}

Status RestoreTarget::ChangeKeyspaceState(std::uint32_t id, const std::string& from,
                                          const std::string& to) {
  const auto parse = [](const std::string& name) {
    keyspacepb::KeyspaceState state = keyspacepb::ENABLED;
    keyspacepb::KeyspaceState_Parse(name, &state);
    return static_cast<int>(state);
  };
  // A keyspace cannot skip a state.
  for (int state = parse(from), wanted = parse(to); state != wanted;) {
    state = std::min(state + 1, wanted);
    keyspacepb::UpdateKeyspaceStateRequest update;
    update.set_id(id);
    update.set_state(static_cast<keyspacepb::KeyspaceState>(state));
    RUTILE_RETURN_IF_ERROR(cluster_
                               .CallPlacementLeader<keyspacepb::UpdateKeyspaceStateResponse>(
                                   "/keyspacepb.Keyspace/UpdateKeyspaceState", update)
                               .status());
  }
  return {};
}

void RestoreTarget::SplitAt(const std::vector<std::string>& keys) {
  constexpr std::size_t kKeysPerRequest = 256;
  for (std::size_t first = 0; first < keys.size(); first += kKeysPerRequest) {
    pdpb::SplitAndScatterRegionsRequest request;
    for (std::size_t i = first; i < std::min(keys.size(), first + kKeysPerRequest); ++i) {
      // Raw keys are encoded too, because such a boundary is valid in every API version.
      request.add_split_keys(codec::EncodeMemcomparable(keys[i]));
    }
    // Errors are ignored, because a region that is not split now splits when it has grown.
    static_cast<void>(cluster_.CallPlacementLeader<pdpb::SplitAndScatterRegionsResponse>(
        "/pdpb.PD/SplitAndScatterRegions", std::move(request)));
  }
}

Result<std::uint64_t> RestoreTarget::ExpiryClock() {
  job::ExpiryClock clock(cluster_, /*max_heartbeat_age=*/Seconds(2));
  RUTILE_RETURN_IF_ERROR(clock.Refresh());
  return clock.ExpirySeconds();
}

Result<bool> RestoreTarget::IsEmpty() {
  for (const bool is_raw : {false, true}) {
    const KeyRange all = KeysOf(AllKeys(cluster_.api(), is_raw));
    const Result<std::optional<std::string>> key = side(is_raw).FirstKey(all);
    if (client::IsDenial(key.status()))
      return false;  // A user with few rights is no owner of a new cluster.
    RUTILE_RETURN_IF_ERROR(key.status());
    if (key.value()) return false;
  }
  return true;
}

Result<std::uint64_t> RestoreTarget::DeleteKeys(const BackupRange& range, bool is_dry_run,
                                                const std::function<Status()>& check) {
  std::uint64_t count = 0;
  client::PageSize size(std::size_t{1} << 20, /*keys_only=*/false);
  for (std::optional<std::string> next = range.lower(); next;) {
    RUTILE_RETURN_IF_ERROR(check());
    RUTILE_ASSIGN_OR_RETURN(copy::Page page,
                            side(range.is_raw()).Read({*next, range.upper()}, &size));
    copy::Changes changes;
    for (copy::Pair& pair : page.pairs) changes.deletes.push_back(std::move(pair.key));
    count += changes.deletes.size();
    if (!is_dry_run && !changes.deletes.empty())
      RUTILE_RETURN_IF_ERROR(side(range.is_raw()).Write(std::move(changes)));
    next = std::move(page.next);
  }
  return count;
}

Result<std::size_t> RestoreTarget::WriteSome(const RowSource::Part& part,
                                             std::span<const Row> rows) {
  // The SSTs of a log segment would overlap all the data before it, and so fill level 0.
  if (ingests_ && !part.is_log) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t ingested, ssts_.Ingest(part.is_raw, rows));
    if (ingested > 0) return ingested;
  }
  rows = FirstBatchOf(rows);
  const bool has_ttls = std::ranges::any_of(rows, &Row::expires_at);
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, has_ttls ? ExpiryClock() : 0);
  copy::Ttl ttl{.answered = cluster_.Now()};
  copy::Changes changes;
  for (const Row& row : rows) {
    // A node counts a TTL from the start of the current second.
    ttl.seconds = row.expires_at == 0 ? 0 : std::max(row.expires_at, now + 1) - now;
    changes.puts.push_back({.key = row.key, .value = std::string(row.value), .ttl = ttl});
  }
  const Status written = side(part.is_raw).Write(std::move(changes));
  if (written.ok()) return rows.size();
  // A row that the cluster rejects is no mistake in the command line.
  return written.code() == Code::kInvalidArgument
             ? Status(Code::kFailedPrecondition, written.reason(), written.message())
             : written;
}

Result<RestoreTarget::Differences> RestoreTarget::Compare(bool is_raw, std::span<const Row> rows) {
  constexpr std::uint64_t kExpiryToleranceSeconds = 3;
  Differences found;
  for (std::span<const Row> batch; !rows.empty(); rows = rows.subspan(batch.size())) {
    batch = FirstBatchOf(rows);
    std::vector<std::string> keys(batch.size());
    std::ranges::transform(batch, keys.begin(), &Row::key);
    RUTILE_ASSIGN_OR_RETURN(const auto values, side(is_raw).Get(std::move(keys)));
    for (const Row& row : batch) {
      const auto stored = values.find(row.key);
      if (stored != values.end() && stored->second == row.value) continue;
      (stored == values.end() ? found.missing : found.changed).push_back(row);
    }
  }
  if (std::ranges::none_of(found.missing, &Row::expires_at)) return found;
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, ExpiryClock());
  std::erase_if(found.missing,
                [now](const Row& row) { return row.HasExpired(now + kExpiryToleranceSeconds); });
  return found;
}

}  // namespace rutile::backup
