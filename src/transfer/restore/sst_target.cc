#include "transfer/restore/sst_target.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "codec/pair_list.h"
#include "transfer/backup/cluster_calls.h"

namespace rutile::backup {
namespace {

constexpr char kIngestCall[] = "/rutile.Backup/Ingest";
// Fewer bytes are not worth the flush that an ingestion causes on every replica.
constexpr std::size_t kMinIngestBytes = std::size_t{512} << 10;
// Together, these two stay within the 64 MiB of requests that a node holds for one connection.
constexpr std::size_t kMaxIngestBytes = std::size_t{12} << 20;
constexpr int kMaxStageCallsPerNode = 4;
constexpr int kIngestAttempts = 3;
// TiDB holds GC under this name while BR has a log backup.
constexpr char kBrLogService[] = "log-backup-coordinator";

// Returns an upper bound of the row's size in a list of pairs.
std::size_t ListBytesOf(const Row& row) { return row.key.size() + row.value.size() + 20; }

// Returns the leading rows that fit into `max_bytes` and are below `end`, unless that is empty.
// Returns none if they are too few for an SST.
std::span<const Row> RowsForSst(std::span<const Row> rows, const std::string& end,
                                std::size_t max_bytes) {
  std::size_t count = 0, bytes = 0;
  for (const Row& row : rows) {
    if (bytes + ListBytesOf(row) > max_bytes || (!end.empty() && row.key >= end)) break;
    bytes += ListBytesOf(row);
    ++count;
  }
  return rows.first(bytes < kMinIngestBytes ? 0 : count);
}

}  // namespace

SstTarget::SstTarget(job::Cluster& cluster, std::size_t max_bytes)
    : cluster_(cluster), max_bytes_(std::min(max_bytes, kMaxIngestBytes)) {}

Result<std::size_t> SstTarget::Ingest(bool is_raw, std::span<const Row> rows) {
  constexpr std::size_t kDeclined = 0;
  if (IsPaused()) return kDeclined;
  rows = RowsForSst(rows, /*end=*/"", import_bytes_);
  if (rows.empty()) return kDeclined;
  for (int attempt = 0; attempt < kIngestAttempts; ++attempt) {
    const Result<client::Route> route = FindRoute(cluster_.ToRegionKey(is_raw, rows[0].key));
    if (route.status().code() == Code::kUnimplemented) break;
    RUTILE_RETURN_IF_ERROR(route.status());
    rows = RowsForSst(rows, cluster_.Walk(is_raw, {}).Clip(route.value()).upper, import_bytes_);
    if (rows.empty()) return kDeclined;
    const Status status = StageAndIngest(route.value(), is_raw, rows);
    if (status.ok()) {
      RecordOutcome(/*has_succeeded=*/true);
      return rows.size();
    }
    if (status.code() != Code::kOutOfRange) break;
  }
  RecordOutcome(/*has_succeeded=*/false);
  return kDeclined;
}

std::size_t SstTarget::NextImportBytes(std::size_t bytes, Duration elapsed) {
  constexpr std::size_t kTargetMillis = 30'000;
  const auto millis = static_cast<std::size_t>(std::max<std::int64_t>(ToMilliseconds(elapsed), 1));
  return std::clamp(bytes * kTargetMillis / millis, 2 * kMinIngestBytes, kMaxIngestBytes);
}

bool SstTarget::IsPaused() {
  MutexLock lock(mutex_);
  return clock_.Now() < paused_until_;
}

void SstTarget::RecordOutcome(bool has_succeeded) {
  MutexLock lock(mutex_);
  if (has_succeeded) {
    pauses_.Reset();
  } else if (clock_.Now() >= paused_until_) {
    paused_until_ = clock_.Now() + pauses_.Next();
  }
}

Result<client::Route> SstTarget::FindRoute(const std::string& region_key) {
  client::Route found;
  const auto response = cluster_.SendToRegion<IngestStagedResponse>(
      {.method = kIngestCall, .key = region_key}, IngestStagedRequest(),
      [&found](const client::Route& route, IngestStagedRequest*) { found = route; });
  RUTILE_RETURN_IF_ERROR(response.status());
  return found;
}

// Transactional rows appear some time after their commit timestamp. A log backup that passes this
// timestamp in between would miss them, so they count only if no backup ran before or afterward.
Status SstTarget::StageAndIngest(const client::Route& route, bool is_raw,
                                 std::span<const Row> rows) {
  std::uint64_t commit = 0;
  if (!is_raw) {
    RUTILE_RETURN_IF_ERROR(CheckNoBackupRuns());
    RUTILE_ASSIGN_OR_RETURN(commit, cluster_.GetTimestamp());
  } else {
    // An ingestion would leave a gap in a log backup that includes raw keys.
    RUTILE_ASSIGN_OR_RETURN(const bool has_history, HasRawHistory(cluster_));
    if (has_history) RUTILE_RETURN_IF_ERROR(CheckNoBackupRuns());
  }
  IngestStagedRequest ingest;
  ingest.set_id(fmt::format("restore-{}", next_id_++));
  StageRequest stage;
  stage.set_id(ingest.id());
  stage.set_is_raw(is_raw);
  std::size_t bytes = 0;
  for (const Row& row : rows) bytes += ListBytesOf(row);
  stage.mutable_pairs()->reserve(bytes);
  for (const Row& row : rows) {
    pairs::Append({.key = row.key, .value = row.value, .time = is_raw ? row.expires_at : commit},
                  stage.mutable_pairs());
  }
  const Instant began = clock_.Now();
  RUTILE_RETURN_IF_ERROR(Stage(route, stage));
  import_bytes_ = std::min(max_bytes_, NextImportBytes(bytes, clock_.Now() - began));
  RUTILE_ASSIGN_OR_RETURN(
      const auto response,
      cluster_.SendToRegion<IngestStagedResponse>({.method = kIngestCall,
                                                   .key = cluster_.ToRegionKey(is_raw, rows[0].key),
                                                   .effect = client::RequestSpec::Effect::kWrite},
                                                  ingest));
  if (!response.error().empty()) return Status(Code::kOutOfRange, response.error());
  return is_raw ? Status() : CheckNoBackupRuns();
}

Status SstTarget::Stage(const client::Route& route, const StageRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto connected, ConnectedStores(cluster_));
  std::vector<std::string> addresses;
  for (const client::Route::Peer& peer : route.peers) {
    if (!connected.contains(peer.store)) {
      return Status(Code::kUnavailable,
                    fmt::format("store {} is disconnected", peer.store.value()));
    }
    addresses.push_back(connected.at(peer.store));
  }
  const auto count_calls = [&](int change) {
    MutexLock lock(mutex_);
    for (const std::string& address : addresses) {
      if (calls_[address] + change > kMaxStageCallsPerNode) return false;
    }
    for (const std::string& address : addresses) calls_[address] += change;
    return true;
  };
  while (!count_calls(1)) RUTILE_RETURN_IF_ERROR(cluster_.process().Sleep(Milliseconds(2)));
  // The calls must be counted down again even if memory runs out, or other jobs would wait forever.
  const std::shared_ptr<void> release(nullptr, [&](void*) { count_calls(-1); });
  for (const auto& response : cluster_.CallNodes<StageResponse>(addresses, "/rutile.Backup/Stage",
                                                                request, cluster_.timeout())) {
    RUTILE_RETURN_IF_ERROR(response.status());
  }
  return {};
}

Status SstTarget::CheckNoBackupRuns() {
  RUTILE_ASSIGN_OR_RETURN(const auto barriers, ListGcBarriers(cluster_));
  for (const auto& [service, timestamp] : barriers) {
    if (service.starts_with(kBackupBarrierPrefix) || service.starts_with(kLogBackupBarrierPrefix) ||
        service == kBrLogService) {
      return Status(Code::kFailedPrecondition, "a backup of the cluster is running");
    }
  }
  return {};
}

}  // namespace rutile::backup
