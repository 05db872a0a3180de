#include <algorithm>
#include <utility>
#include <vector>

#include "api/admin/services.h"
#include "api/common/convert.h"
#include "api/common/request_exit.h"
#include "api/txn/txn_errors.h"
#include "api/txn/txn_requests.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/bulk/txn_export.h"
#include "proto/rutile/backup.pb.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

constexpr std::uint64_t kMaxExportPageBytes = std::uint64_t{8} << 20;
constexpr std::size_t kMaxStagedIdBytes = 256;

// Returns the approximate size of `range`, given in client keys, in this node's engine.
std::uint64_t EstimateDiskBytes(const node::Node& node, const BackupRange& range) {
  const bool is_encoded = !range.is_raw() || node.identity().api == codec::ApiVersion::kV2;
  const auto to_stored_key = [&](const std::string& key) {
    return is_encoded && !key.empty() ? codec::EncodeMemcomparable(key) : key;
  };
  const engine::Bounds bounds{.lower = codec::DataKey(to_stored_key(range.lower())),
                              .upper = codec::DataEndKey(to_stored_key(range.upper()))};
  return node.engine().ApproximateBytes(engine::ColumnFamily::kDefault, bounds) +
         (range.is_raw() ? 0
                         : node.engine().ApproximateBytes(engine::ColumnFamily::kWrite, bounds));
}

// Estimates how many bytes of the requested ranges this node leads, assuming that all its replicas
// have the same size.
std::uint64_t EstimateLeaderBytes(node::Node& node, const CutRequest& request) {
  std::uint64_t bytes = 0;
  for (const BackupRange& range : request.ranges()) bytes += EstimateDiskBytes(node, range);
  return bytes / std::max<std::size_t>(node.store().CountReplicas(), 1) *
         node.store().CountLeaders();
}

bool HasExtraRawCfs(const node::Node& node, const CutRequest& request) {
  const auto snapshot = node.engine().GetBulkSnapshot();
  for (const codec::RawCf cf : codec::kExtraRawCfs) {
    const auto keys = snapshot->NewIterator(
        engine::ColumnFamily::kDefault,
        {.lower = codec::DataKey("", cf), .upper = codec::DataEndKey("", cf)});
    for (const BackupRange& range : request.ranges()) {
      if (!range.is_raw()) continue;
      keys->Seek(codec::DataKey(range.lower(), cf));
      if (keys->Valid() && keys->key() < codec::DataEndKey(range.upper(), cf)) return true;
    }
  }
  return false;
}

// Runs one step of a "cut", which is the protocol's name for a consistent snapshot of all raw keys.
void HandleCut(node::Node& node, const CutRequest& request, CutResponse* response, Done done) {
  kv::RawSnapshots& snapshots = node.raw_snapshots();
  switch (request.step()) {
    case CutRequest::MEASURE:
      return node.store().read_pool().Post(
          [&node, &request, response, done = std::move(done)]() mutable {
            response->set_disk_bytes(EstimateLeaderBytes(node, request));
            response->set_has_extra_raw_cfs(HasExtraRawCfs(node, request));
            response->set_cluster_id(node.identity().cluster.value());
            response->set_api_version(static_cast<std::uint32_t>(node.identity().api));
            done();
          });
    case CutRequest::HOLD: return snapshots.Hold(request.cut(), request.owner(), std::move(done));
    case CutRequest::KEEP: return snapshots.KeepAlive(request.cut(), std::move(done));
    case CutRequest::RELEASE: return snapshots.Release(request.cut(), std::move(done));
    case CutRequest::PIN: break;
    default:
      return done(
          Status(Code::kUnimplemented, "this node does not support the requested snapshot step"));
  }
  snapshots.Pin(request.cut(),
                FinishWith(std::move(done), [response](const std::vector<KeyRange>& pinned) {
                  for (const KeyRange& pinned_range : pinned) {
                    BackupRange* region = response->add_regions();
                    region->set_lower(pinned_range.lower);
                    region->set_upper(pinned_range.upper);
                  }
                }));
}

// Moves `page` into the response. `covered` is the requested range. It is narrowed to the keys that
// the page covers, so that their size on disk can be reported.
void FillExport(const node::Node& node, BackupRange covered, kv::ExportPage page,
                ExportResponse* response) {
  response->set_pairs(std::move(page.pairs));
  response->set_kept(std::move(page.kept));
  response->set_kept_bytes(page.kept_bytes);
  response->set_next_at(page.next_at.value());
  response->set_mark(std::move(page.change_token));
  if (page.lock) ToProto(*page.lock, response->mutable_lock());
  if (page.next) {
    response->set_next(*page.next);
    if (*page.next == covered.lower()) return;
    covered.set_upper(*page.next);
  }
  response->set_disk_bytes(EstimateDiskBytes(node, covered));
}

// Exports one page of raw keys from a pinned snapshot, of transactional keys at a timestamp, or of
// the commits since a timestamp.
void HandleExport(node::Node& node, const ExportRequest& request, ExportResponse* response,
                  Done done) {
  Result<pairs::Fingerprints> known = pairs::DecodeFingerprints(request.known());
  if (!known.ok()) return done(Status(Code::kInvalidArgument, known.status().message()));
  kv::ExportRequest keys{.range = {request.range().lower(), request.range().upper()},
                         .page_bytes = std::min(request.page_bytes(), kMaxExportPageBytes),
                         .known = std::move(known).value(),
                         .seed = request.seed()};
  auto respond = [&node, range = request.range(), response,
                  exit = RequestExit(node.regions(), request.context(), /*is_read=*/true),
                  done = std::move(done)](kv::TxnReply<kv::ExportPage> reply) mutable {
    if (auto* status = std::get_if<Status>(&reply)) return done(std::move(*status));
    if (const auto* error = std::get_if<store::RegionError>(&reply)) {
      ToProto(*error, response->mutable_region_error());
      exit.Apply(response);
    } else {
      FillExport(node, std::move(range), std::get<kv::ExportPage>(std::move(reply)), response);
    }
    done();
  };
  if (request.range().is_raw()) {
    return node.raw_snapshots().Export(
        request.cut(), std::move(keys),
        [respond = std::move(respond)](Result<kv::ExportPage> page) mutable {
          page.ok() ? respond(std::move(page).value()) : respond(page.status());
        });
  }
  Result<mvcc::View> view =
      ToView(request.context(), request.timestamp(), /*needs_commit_ts=*/true);
  if (!view.ok()) return respond(view.status());
  store::RequestHeader header = ToHeader(request.context(), node.regions().clock());
  if (request.since() == 0) {
    header.context.requester.level = admission::Level::kBackground;
    if (auto error =
            kv::ErrorForEarlierWrites(node.timestamped_writes(), header.region, view.value().at)) {
      return respond(*std::move(error));
    }
    return kv::ExportSnapshot(node.txn(), header, std::move(keys), std::move(view).value(),
                              std::move(respond));
  }
  kv::ExportCommits(node.txn(), header,
                    {.keys = std::move(keys),
                     .since = mvcc::Timestamp(request.since()),
                     .first_at = mvcc::Timestamp(request.first_at()),
                     .unchanged_since = request.unchanged_since()},
                    std::move(view).value(), std::move(respond));
}

// Applies the checks that the pair would get as an ordinary write.
Status CheckRestoredPair(node::Node& node, bool is_raw, const pairs::Pair& pair) {
  if (node.identity().api == codec::ApiVersion::kV2) {
    RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(
        is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional, pair.key));
  }
  if (is_raw) return node.raw().CheckValue(pair.key, pair.value);
  RUTILE_RETURN_IF_ERROR(node.txn().validator().CheckKey(pair.key));
  return node.txn().validator().CheckValue(pair.value);
}

void HandleStage(node::Node& node, const StageRequest& request, StageResponse*, Done done) {
  if (request.id().empty() || request.id().size() > kMaxStagedIdBytes) {
    return done(Status(Code::kInvalidArgument, "the id of the pairs is empty or too long"));
  }
  const bool is_raw = request.is_raw();
  kv::ImportKind kind = kv::ImportKind::kTransactional;
  if (is_raw) {
    const bool is_encoded = node.identity().api == codec::ApiVersion::kV2;
    kind = is_encoded ? kv::ImportKind::kEncodedRaw : kv::ImportKind::kRaw;
  }
  node.imports().StageList(
      request.id(), kind, request.pairs(),
      [&node, is_raw](const pairs::Pair& pair) { return CheckRestoredPair(node, is_raw, pair); },
      std::move(done));
}

void HandleIngestStaged(node::Node& node, const IngestStagedRequest& request,
                        IngestStagedResponse* response, Done done) {
  if (!node.imports().can_ingest_ssts()) {
    return done(Status(Code::kUnimplemented, "the cluster version does not allow ingesting SSTs"));
  }
  auto respond = [response,
                  exit = RequestExit(node.regions(), request.context(), /*is_read=*/false),
                  done = std::move(done)](kv::TxnReply<kv::Ingested> reply) mutable {
    if (const auto* error = std::get_if<store::RegionError>(&reply)) {
      ToProto(*error, response->mutable_region_error());
      exit.Apply(response);
    } else if (const auto* status = std::get_if<Status>(&reply)) {
      response->set_error(status->ToString());
    }
    done();
  };
  const store::RequestHeader header = ToHeader(request.context(), node.regions().clock());
  if (!request.id().empty()) {
    return node.imports().Ingest(header, {request.id()}, std::move(respond));
  }
  node.store().Read(header,
                    [respond = std::move(respond)](const store::ReadView* view,
                                                   const store::RegionError* error) mutable {
                      view != nullptr ? respond(kv::Ingested{}) : respond(*error);
                    });
}

}  // namespace

void RegisterBackupCalls(node::Node& node, Methods* methods) {
  methods->HandleWith("/rutile.Backup/Cut", HandleCut, node);
  methods->HandleWith("/rutile.Backup/Export", HandleExport, node);
  methods->HandleWith("/rutile.Backup/Stage", HandleStage, node);
  methods->HandleWith("/rutile.Backup/Ingest", HandleIngestStaged, node);
}

}  // namespace rutile::rpc
