#include "rpc/admin/backup_calls.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/bulk/txn_export.h"
#include "proto/rutile/backup.pb.h"
#include "rpc/services/convert.h"
#include "rpc/services/txn/txn_errors.h"
#include "rpc/services/txn/txn_requests.h"

namespace rutile::rpc {
namespace {

constexpr std::uint64_t kMostPageBytes = std::uint64_t{8} << 20;

std::uint64_t DiskBytesOf(const node::Node& node, const BackupRange& range) {
  const bool is_encoded = !range.is_raw() || node.identity().api == codec::ApiVersion::kV2;
  const auto stored = [&](const std::string& key) {
    return is_encoded && !key.empty() ? codec::EncodeMemcomparable(key) : key;
  };
  const engine::Bounds bounds{.lower = codec::DataKey(stored(range.lower())),
                              .upper = codec::DataEndKey(stored(range.upper()))};
  return node.engine().ApproximateBytes(engine::Family::kDefault, bounds) +
         (range.is_raw() ? 0 : node.engine().ApproximateBytes(engine::Family::kWrite, bounds));
}

// As if all of its replicas were of one size.
std::uint64_t LedBytesOf(node::Node& node, const CutRequest& request) {
  std::uint64_t bytes = 0;
  for (const BackupRange& range : request.ranges()) bytes += DiskBytesOf(node, range);
  return bytes / std::max<std::size_t>(node.store().CountReplicas(), 1) * node.store().CountLed();
}

void AnswerCut(node::Node& node, const CutRequest& request, CutResponse* response, Done done) {
  kv::RawCuts& cuts = node.cuts();
  switch (request.step()) {
    case CutRequest::MEASURE:
      response->set_disk_bytes(LedBytesOf(node, request));
      response->set_cluster_id(node.identity().cluster.value());
      response->set_api_version(static_cast<std::uint32_t>(node.identity().api));
      return done();
    case CutRequest::HOLD: return cuts.Hold(request.cut(), std::move(done));
    case CutRequest::KEEP: return cuts.Keep(request.cut(), std::move(done));
    case CutRequest::RELEASE: return cuts.Release(request.cut(), std::move(done));
    case CutRequest::PIN: break;
    default: return done(Status(Code::kUnimplemented, "this node does not know such a step"));
  }
  cuts.Pin(request.cut(),
           [response, done = std::move(done)](const Result<std::vector<KeyRange>>& pinned) mutable {
             if (!pinned.ok()) return done(pinned.status());
             for (const KeyRange& borders : pinned.value()) {
               BackupRange* region = response->add_regions();
               region->set_lower(borders.lower);
               region->set_upper(borders.upper);
             }
             done();
           });
}

void FillExport(const node::Node& node, BackupRange covered, kv::ExportPage page,
                ExportResponse* response) {
  response->set_pairs(std::move(page.pairs));
  response->set_kept(std::move(page.kept));
  response->set_kept_bytes(page.kept_bytes);
  response->set_next_at(page.next_at.value());
  response->set_mark(std::move(page.mark));
  if (page.lock) ToProto(*page.lock, response->mutable_lock());
  if (page.next) {
    response->set_next(*page.next);
    if (*page.next == covered.lower()) return;
    covered.set_upper(*page.next);
  }
  response->set_disk_bytes(DiskBytesOf(node, covered));
}

void AnswerExport(node::Node& node, const ExportRequest& request, ExportResponse* response,
                  Done done) {
  Result<pairs::Fingerprints> known = pairs::DecodeFingerprints(request.known());
  if (!known.ok()) return done(Status(Code::kInvalidArgument, known.status().message()));
  kv::ExportRequest keys{.range = {request.range().lower(), request.range().upper()},
                         .page_bytes = std::min(request.page_bytes(), kMostPageBytes),
                         .known = std::move(known).value(),
                         .seed = request.seed()};
  auto answer = [&node, range = request.range(), response,
                 done = std::move(done)](kv::TxnReply<kv::ExportPage> reply) mutable {
    if (auto* status = std::get_if<Status>(&reply)) return done(std::move(*status));
    if (const auto* error = std::get_if<store::RegionError>(&reply)) {
      ToProto(*error, response->mutable_region_error());
    } else {
      FillExport(node, std::move(range), std::get<kv::ExportPage>(std::move(reply)), response);
    }
    done();
  };
  if (request.range().is_raw()) {
    return node.cuts().Export(request.cut(), std::move(keys),
                              [answer = std::move(answer)](Result<kv::ExportPage> page) mutable {
                                page.ok() ? answer(std::move(page).value()) : answer(page.status());
                              });
  }
  Result<mvcc::View> view = ToView(request.context(), request.timestamp(), /*needs_commits=*/true);
  if (!view.ok()) return answer(view.status());
  const store::RequestHeader header = ToHeader(request.context());
  if (request.since() == 0) {
    return kv::ExportState(node.txn(), header, std::move(keys), std::move(view).value(),
                           std::move(answer));
  }
  kv::ExportCommits(node.txn(), header,
                    {.keys = std::move(keys),
                     .since = mvcc::Timestamp(request.since()),
                     .first_at = mvcc::Timestamp(request.first_at()),
                     .unchanged_since = request.unchanged_since()},
                    std::move(view).value(), std::move(answer));
}

}  // namespace

void RegisterBackupCalls(node::Node& node, Methods* methods) {
  methods->Handle<CutRequest, CutResponse>(
      "/rutile.Backup/Cut", [&node](const CutRequest& request, CutResponse* response, Done done) {
        AnswerCut(node, request, response, std::move(done));
      });
  methods->Handle<ExportRequest, ExportResponse>(
      "/rutile.Backup/Export",
      [&node](const ExportRequest& request, ExportResponse* response, Done done) {
        AnswerExport(node, request, response, std::move(done));
      });
}

}  // namespace rutile::rpc
