#include <fmt/core.h>

#include <memory>
#include <string>
#include <utility>

#include "api/br/restore/download.h"
#include "api/br/restore/download_queue.h"
#include "api/br/restore/log_apply.h"
#include "api/br/services.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::br {
namespace {

Status FullQueueError() {
  return Status(Code::kResourceExhausted,
                fmt::format("{} downloads are already waiting; send fewer concurrently",
                            DownloadQueue::kMaxWaiting));
}

}  // namespace

void RegisterRestoreCalls(const Deps& deps, rpc::Methods* methods) {
  using import_sstpb::DownloadRequest;
  using import_sstpb::DownloadResponse;
  using import_sstpb::SetDownloadSpeedLimitRequest;
  using import_sstpb::SetDownloadSpeedLimitResponse;
  const auto shared = std::make_shared<const Deps>(deps);
  const auto queue = std::make_shared<DownloadQueue>(deps.workers, deps.node.regions().pacer(),
                                                     deps.file_bytes, deps.is_serving);
  methods->Handle<DownloadRequest, DownloadResponse>(
      "/import_sstpb.ImportSST/Download",
      [queue, shared](const DownloadRequest& request, DownloadResponse* response, rpc::Done done) {
        const auto download =
            std::make_shared<Download>(shared, request, response, std::move(done));
        if (!download->Prepare()) return;
        DownloadQueue::Job job{.expected_bytes = request.sst().length(),
                               .run = [download] { return download->Run(); }};
        if (queue->TryAdd(job)) return;
        download->Fail(FullQueueError());
      });
  methods->Handle<import_sstpb::ApplyRequest, import_sstpb::ApplyResponse>(
      "/import_sstpb.ImportSST/Apply",
      [queue, shared](const auto& request, auto* response, rpc::Done done) {
        const auto apply = std::make_shared<LogApply>(shared, request, response, std::move(done));
        const Result<std::uint64_t> bytes = apply->Prepare();
        if (!bytes.ok()) return apply->Respond(bytes.status());
        DownloadQueue::Job job{.expected_bytes = bytes.value(),
                               .run = [apply] { return apply->Run(); }};
        if (!queue->TryAdd(job)) apply->Respond(FullQueueError());
      });
  // Apply keeps no files, so none is left to remove.
  methods->Handle<import_sstpb::ClearRequest, import_sstpb::ClearResponse>(
      "/import_sstpb.ImportSST/ClearFiles", [](const auto&, auto*, rpc::Done done) { done(); });
  methods->Handle<SetDownloadSpeedLimitRequest, SetDownloadSpeedLimitResponse>(
      "/import_sstpb.ImportSST/SetDownloadSpeedLimit",
      [queue](const SetDownloadSpeedLimitRequest& request,
              SetDownloadSpeedLimitResponse* /*response*/, rpc::Done done) {
        done(queue->SetLimit(request.task_id(), request.speed_limit(), request.ttl_seconds()));
      });
}

}  // namespace rutile::br
