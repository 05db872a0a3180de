#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "api/br/log/log_backup.h"
#include "api/br/services.h"
#include "api/common/convert.h"
#include "base/mutex.h"
#include "base/printable.h"
#include "codec/boundaries.h"
#include "codec/memcomparable.h"
#include "proto/logbackuppb.pb.h"

namespace rutile::br {
namespace {

constexpr std::size_t kFlushEventMessageBytes = std::size_t{256} << 10;
constexpr std::size_t kMaxLogFlushBytes = std::size_t{64} << 20;

// Keeps the checkpoints of the last flush, and sends them to subscribers. Thread-safe.
class CheckpointBoard {
 public:
  void Subscribe(std::weak_ptr<transport::StreamSender> sender) {
    const MutexLock lock(mutex_);
    std::erase_if(subscribers_, [](const auto& one) { return one.expired(); });
    subscribers_.push_back(std::move(sender));
  }

  void Publish(placement::Revision task, std::vector<RegionProgress> checkpoints) {
    const auto published =
        std::make_shared<const std::vector<RegionProgress>>(std::move(checkpoints));
    std::vector<std::weak_ptr<transport::StreamSender>> subscribers;
    {
      const MutexLock lock(mutex_);
      task_ = task;
      checkpoints_ = published;
      subscribers = subscribers_;
    }
    for (const auto& subscriber : subscribers) {
      // A slow subscriber skips a flush, because the next one supersedes it.
      const auto sender = subscriber.lock();
      if (sender != nullptr && !sender->has_queued_output()) Send(*published, *sender);
    }
  }

  // Sets the checkpoint or the error for `answer->region()`.
  void Answer(placement::Revision task, logbackup::RegionCheckpoint* answer) {
    const RegionId id = codec::ResolveRegionAlias(answer->region().id());
    const MutexLock lock(mutex_);
    const auto found = std::ranges::lower_bound(*checkpoints_, id, {},
                                                [](const auto& one) { return one.region->id; });
    if (task != task_ || found == checkpoints_->end() || found->region->id != id) {
      rpc::ToProto(store::NotLeader{.region = id}, answer->mutable_err());
    } else if (found->region->epoch.version != answer->region().epoch_version()) {
      rpc::ToProto(store::EpochNotMatch{{*found->region}}, answer->mutable_err());
    } else {
      answer->set_checkpoint(found->ts.value());
    }
  }

 private:
  static void Send(const std::vector<RegionProgress>& checkpoints,
                   transport::StreamSender& sender) {
    logbackup::SubscribeFlushEventResponse response;
    std::size_t bytes = 0;
    for (const RegionProgress& checkpoint : checkpoints) {
      if (bytes >= kFlushEventMessageBytes) {
        sender.Send(std::exchange(response, {}));
        bytes = 0;
      }
      const std::optional<KeyRange> keys = TransactionalKeysOf(*checkpoint.region);
      if (!keys) continue;
      // TiDB ignores an event whose bounds it cannot decode, as those from a split of raw keys.
      logbackup::FlushEvent& event = *response.add_events();
      if (!keys->lower.empty()) event.set_start_key(codec::EncodeMemcomparable(keys->lower));
      if (!keys->upper.empty()) event.set_end_key(codec::EncodeMemcomparable(keys->upper));
      event.set_checkpoint(checkpoint.ts.value());
      bytes += event.ByteSizeLong();
    }
    sender.Send(response);  // Even an empty one keeps TiDB from giving the stream up.
  }

  Mutex mutex_;
  placement::Revision task_ GUARDED_BY(mutex_) = 0;
  std::shared_ptr<const std::vector<RegionProgress>> checkpoints_ GUARDED_BY(mutex_) =
      std::make_shared<const std::vector<RegionProgress>>();
  std::vector<std::weak_ptr<transport::StreamSender>> subscribers_ GUARDED_BY(mutex_);
};

class FlushSubscription final
    : public rpc::SingleRequestStream<logbackup::SubscribeFlushEventRequest> {
 public:
  FlushSubscription(std::shared_ptr<CheckpointBoard> board,
                    std::shared_ptr<transport::StreamSender> sender)
      : board_(std::move(board)), sender_(std::move(sender)) {}

 private:
  void OnRequest(const logbackup::SubscribeFlushEventRequest& /*request*/) override {
    board_->Subscribe(sender_);
  }
  void RejectRequestCount() override {
    sender_->Finish(Status(Code::kInvalidArgument, "SubscribeFlushEvent takes one request"));
  }

  const std::shared_ptr<CheckpointBoard> board_;
  const std::shared_ptr<transport::StreamSender> sender_;
};

void GetLastFlushes(placement::Placement& placement, const std::shared_ptr<CheckpointBoard>& board,
                    const logbackup::GetLastFlushTSOfRegionRequest& request,
                    logbackup::GetLastFlushTSOfRegionResponse* response, rpc::Done done) {
  placement.CurrentView(
      rpc::FinishWith(std::move(done), [board, &request, response](const auto& state) {
        const std::optional<LogTask> task = LogTask::Find(state->etcd);
        for (const logbackup::RegionIdentity& region : request.regions()) {
          logbackup::RegionCheckpoint* answer = response->add_checkpoints();
          // TiDB reads the region even beside an error.
          answer->mutable_region()->set_id(region.id());
          answer->mutable_region()->set_epoch_version(region.epoch_version());
          board->Answer(task ? task->id() : 0, answer);
        }
      }));
}

// The executor's tasks own the backup, so that waiting calls end when the executor stops.
void FlushLog(const std::weak_ptr<LogBackup>& weak, const logbackup::FlushNowRequest& /*request*/,
              logbackup::FlushNowResponse* response, rpc::Done done) {
  const std::shared_ptr<LogBackup> backup = weak.lock();
  if (backup == nullptr) return;
  backup->FlushNow(
      [response, done = std::move(done)](const std::string& task, const Status& status) mutable {
        if (task.empty()) return done(status);
        logbackup::FlushResult& result = *response->add_results();
        result.set_task_name(Printable(task));
        result.set_success(status.ok());
        result.set_error_message(Printable(status.message()));
        done();
      });
}

}  // namespace

void StartLogBackup(const Deps& deps, const std::atomic<Duration>& flush_interval,
                    Executor& executor, MetricRegistry& metrics, rpc::Methods* methods) {
  const auto board = std::make_shared<CheckpointBoard>();
  const auto backup = std::make_shared<LogBackup>(
      LogBackup::Options{.flush_interval = [&flush_interval] { return flush_interval.load(); },
                         .flush_bytes = std::min(deps.log_bytes / 3, kMaxLogFlushBytes)},
      LogBackup::Deps{.node = deps.node,
                      .executor = executor,
                      .metrics = metrics,
                      .open = std::bind_front(&StoragePolicy::Open, deps.storage.Impatient()),
                      .publish = std::bind_front(&CheckpointBoard::Publish, board)});
  backup->Start();
  methods->HandleStreamWith<logbackup::SubscribeFlushEventRequest, FlushSubscription>(
      "/logbackup.LogBackup/SubscribeFlushEvent", board);
  methods
      ->Handle<logbackup::GetLastFlushTSOfRegionRequest, logbackup::GetLastFlushTSOfRegionResponse>(
          "/logbackup.LogBackup/GetLastFlushTSOfRegion",
          std::bind_front(GetLastFlushes, std::ref(deps.node.placement()), board));
  methods->Handle<logbackup::FlushNowRequest, logbackup::FlushNowResponse>(
      "/logbackup.LogBackup/FlushNow", std::bind_front(FlushLog, std::weak_ptr(backup)));
}

}  // namespace rutile::br
