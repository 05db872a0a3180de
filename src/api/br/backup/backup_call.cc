#include <fmt/core.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/br/backup/backup_job.h"
#include "api/br/backup/backup_spec.h"
#include "api/br/backup/backup_stream.h"
#include "api/br/services.h"
#include "api/common/convert.h"
#include "base/quota.h"
#include "proto/brpb.pb.h"
#include "store/busy_backoff.h"
#include "transport/caller.h"
#include "transport/stream.h"

namespace rutile::br {
namespace {

using ::backup::BackupRequest;

constexpr char kBackupMethod[] = "/backup.Backup/backup";

// Estimates the memory that a job holds outside the workers' tasks. The constant part stands for
// its iterators and unsent responses, and limits the number of jobs.
std::size_t JobBytes(const BackupRequest& request) {
  constexpr std::size_t kBaseBytes = std::size_t{2} << 20;
  constexpr std::size_t kBytesPerItem = 128;
  int items = request.sub_ranges_size() + request.context().resolved_locks_size();
  for (const auto& group : request.sorted_sub_ranges_groups()) items += group.sub_ranges_size();
  return kBaseBytes + request.ByteSizeLong() + kBytesPerItem * static_cast<std::size_t>(items);
}

// The handler of one Backup/backup stream. It validates the request and starts a BackupJob.
class BackupHandler final : public rpc::SingleRequestStream<BackupRequest> {
 public:
  BackupHandler(std::shared_ptr<BackupService> service,
                std::shared_ptr<transport::StreamSender> sender)
      : service_(std::move(service)),
        sender_(sender),
        stream_(std::make_shared<BackupStream>(std::move(sender))) {}

  void OnDrained() override { stream_->OnDrained(); }
  void OnClosed(const Status& /*status*/) override { stream_->OnClosed(); }

 private:
  void OnRequest(const BackupRequest& request) override {
    // Any user may open the stream, because BR would retry a denial at that point forever.
    const std::shared_ptr<const transport::Caller> caller = sender_->caller();
    if (const auto denial = caller ? caller->Admit(kBackupMethod, &request) : std::nullopt) {
      stream_->Fail(Status(Code::kFailedPrecondition, denial->why));
      return;
    }
    const std::uint64_t cluster = service_->deps.config.cluster.value();
    if (request.cluster_id() != 0 && request.cluster_id() != cluster) {
      return RejectCluster(request.cluster_id(), cluster);
    }
    const Status status = StartJob(request);
    if (!status.ok() && stream_->Fail(status)) service_->reporter.ReportFailure(status);
  }

  Status StartJob(const BackupRequest& request) {
    std::optional<QuotaCharge> charge = QuotaCharge::Try(service_->requests, JobBytes(request));
    if (!charge) {
      RejectAsBusy();
      return {};
    }
    const Deps& deps = service_->deps;
    BackupJob::Request job{.charge = *std::move(charge)};
    RUTILE_ASSIGN_OR_RETURN(job.storage, deps.storage.Open(request.storage_backend()));
    RUTILE_ASSIGN_OR_RETURN(job.spec, ParseBackupRequest(request, deps.config.api));
    // Each worker holds one piece, in a buffer that may have grown to twice its size.
    job.spec.piece_bytes =
        std::min(job.spec.piece_bytes, deps.file_bytes / deps.workers.size() / 2);
    job.ranges = RequestedRanges(request);
    service_->reporter.ReportStart(job.spec, job.storage->location());
    BackupJob::Start(service_, std::move(job), stream_);
    return {};
  }

  void RejectRequestCount() override {
    stream_->Finish(Status(Code::kInvalidArgument, "Backup/backup takes exactly one request"));
  }

  void RejectCluster(std::uint64_t requested, std::uint64_t current) {
    ::backup::BackupResponse response;
    ::backup::Error& error = *response.mutable_error();
    error.set_msg(
        fmt::format("the request is for cluster {}, this is cluster {}", requested, current));
    error.mutable_cluster_id_error()->set_request(requested);
    error.mutable_cluster_id_error()->set_current(current);
    stream_->Send(response);
    stream_->Finish();
  }

  // BR asks for the same ranges again in its next round.
  void RejectAsBusy() {
    ::backup::BackupResponse response;
    rpc::ToProto(store::ServerIsBusy{.reason = "too many backup calls are running on this node",
                                     .backoff = store::kBusyBackoff},
                 response.mutable_error()->mutable_region_error());
    stream_->Send(response);
    stream_->Finish();
  }

  const std::shared_ptr<BackupService> service_;
  const std::shared_ptr<transport::StreamSender> sender_;
  const std::shared_ptr<BackupStream> stream_;
};

}  // namespace

void RegisterBackupCall(const Deps& deps, MetricRegistry& metrics, rpc::Methods* methods) {
  const auto service = std::make_shared<BackupService>(deps, metrics);
  methods->HandleStreamWith<BackupRequest, BackupHandler>(kBackupMethod, service);
}

}  // namespace rutile::br
