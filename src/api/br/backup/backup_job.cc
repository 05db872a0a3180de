#include "api/br/backup/backup_job.h"

#include <fmt/core.h>

#include <algorithm>
#include <string_view>
#include <utility>
#include <variant>

#include "api/br/backup/piece_writer.h"
#include "api/br/backup/range_scanner.h"
#include "api/common/convert.h"
#include "api/txn/txn_errors.h"
#include "base/exceptions.h"
#include "crypto/digest.h"
#include "kv/gc/safe_point.h"
#include "placement/tso/timekeeper.h"

namespace rutile::br {
namespace {

// BR resolves all locks of a round together, so reporting many saves rounds.
constexpr std::size_t kMaxLocksPerRange = 256;
// A waiting lane checks this often whether it can continue or was canceled.
constexpr Duration kLanePollInterval = Milliseconds(50);
// A rate-limited job gets one lane for each this many bytes per second, which keeps bursts small.
constexpr std::uint64_t kRatePerLane = std::uint64_t{16} << 20;

// Fails unless GC has kept every version that the backup needs.
Status CheckBackupSafePoint(const BackupSpec& spec, mvcc::Timestamp safe_point) {
  const bool is_incremental = !spec.since.IsZero();
  const mvcc::Timestamp oldest = is_incremental ? spec.since : spec.view.at;
  if (oldest >= safe_point) return {};
  return Status(Code::kFailedPrecondition,
                fmt::format("the {} timestamp {} is older than the GC safe point {}, so versions "
                            "may be missing; make a full backup at a newer timestamp",
                            is_incremental ? "last backup's" : "backup's", ToString(oldest),
                            ToString(safe_point)));
}

}  // namespace

// Backs up one range after another. Only the task or read that continues it owns it, so it ends
// when it schedules nothing. Its steps take the workers in turn, and only uploads overlap.
class BackupJob::Lane : public std::enable_shared_from_this<Lane> {
 public:
  explicit Lane(std::shared_ptr<BackupJob> job)
      : job_(std::move(job)), node_(job_->service_->deps.node) {}

  void Start() { Schedule(&Lane::BeginRange); }

 private:
  using Step = void (Lane::*)();

  void Schedule(Step step, Duration delay = {}) {
    Task task = [self = shared_from_this(), step] {
      if (self->job_->IsCanceled()) return;
      const Status status = CatchExceptions("writing a backup", [&] { (*self.*step)(); });
      if (!status.ok()) self->job_->Fail(status);
    };
    BackupService& service = *job_->service_;
    Executor& worker = *service.deps.workers[service.next_worker++ % service.deps.workers.size()];
    if (delay > Duration::zero()) return worker.PostAfter(delay, std::move(task));
    worker.Post(std::move(task));
  }

  Instant Now() const { return job_->service_->deps.clock.Now(); }

  // Takes the next range and asks its region to admit the read.
  void BeginRange() {
    if (job_->stream_->is_congested()) return Schedule(&Lane::BeginRange, kLanePollInterval);
    std::optional<RegionRange> next = job_->NextRange();
    if (!next) return;
    range_ = *std::move(next);
    is_incompressible_ = false;
    const BackupSpec& spec = job_->spec_;
    const store::RequestHeader header{
        .region = region().id, .epoch = region().epoch, .from_follower = !range_.replica.is_leader};
    auto done = [self = shared_from_this()](kv::TxnReply<kv::Walked> reply) {
      self->admission_ = std::move(reply);
      self->Schedule(&Lane::OpenRange);
    };
    if (spec.raw) {
      return node_.regions().Read(
          header, [done](const store::ReadView* view, const store::RegionError* error) {
            view == nullptr ? done(*error) : done(kv::Walked{});
          });
    }
    node_.txn().Walk(
        header, range_.keys, spec.view,
        [this](const store::ReadView&, const mvcc::View&, const mvcc::LockMap& in_memory) {
          for (const auto& [key, lock] : in_memory) {
            if (locks_.size() < kMaxLocksPerRange) locks_.push_back({.key = key, .lock = lock});
          }
          return Result<bool>(true);
        },
        std::move(done));
  }

  // Takes the snapshot of an admitted read. The admission's own snapshot belongs to the store's
  // threads. A later one serves equally well, because it has every write that the earlier one has.
  void OpenRange() {
    if (const auto* error = std::get_if<store::RegionError>(&admission_)) return GiveUp(*error);
    if (const auto* status = std::get_if<Status>(&admission_)) return GiveUp(*status);
    if (const Status status = CheckNotDiverged(); !status.ok()) return GiveUp(status);
    const BackupSpec& spec = job_->spec_;
    snapshot_ = node_.engine().GetSnapshot();
    const Result<kv::RegionMetadata> metadata =
        kv::ReadRegionMetadata({.snapshot = *snapshot_, .region = region()});
    scanner_ =
        RangeScanner::Create(*snapshot_, spec, range_.keys,
                             node_.placement().timekeeper().trusted_clock().ExpirySeconds(),
                             metadata.ok() ? metadata.value().hint_epoch : mvcc::HintEpoch());
    if (!IsReplicaUnchanged()) return GiveUp(store::StaleCommand{});
    if (!spec.raw) {
      if (!metadata.ok()) return GiveUp(metadata.status());
      const Status status = CheckVersionsAndFindLocks(metadata.value().safe_point);
      if (!status.ok()) return GiveUp(status);
    }
    if (locks_.empty()) return WritePiece();
    for (const mvcc::KeyIsLocked& locked : locks_) {
      ::backup::BackupResponse response;
      rpc::ToProto(locked, response.mutable_error()->mutable_kv_error()->mutable_locked());
      job_->stream_->Send(response);
    }
    EndRange();
  }

  // BR's protocol has no warnings, so only an error can tell that the data may be wrong.
  Status CheckNotDiverged() const {
    if (!node_.IsDiverged(region().id)) return {};
    return Status(Code::kFailedPrecondition,
                  "its replicas have different data; run `rutile region check`, or back up with "
                  "`rutile backup create`, which reports this and still finishes");
  }

  // Returns whether the replica has had the range's data, and the range's safe point, at all times
  // since the planner saw it.
  bool IsReplicaUnchanged() const {
    const store::LeaseState& before = range_.replica;
    const std::optional<store::LeaseState> now = node_.regions().GetLeaseState(region().id);
    return now && before.has_consistent_data && now->has_consistent_data && !now->is_retired &&
           now->self == before.self && now->generation == before.generation &&
           now->region->epoch.version == region().epoch.version && !now->region->pending_merge;
  }

  Status CheckVersionsAndFindLocks(mvcc::Timestamp safe_point) {
    RUTILE_RETURN_IF_ERROR(CheckBackupSafePoint(job_->spec_, safe_point));
    if (!locks_.empty()) return {};
    RUTILE_ASSIGN_OR_RETURN(
        locks_, FindBlockingLocks(*snapshot_, range_.keys, job_->spec_.view, kMaxLocksPerRange));
    return {};
  }

  void WritePiece() {
    const Instant begin = Now();
    PieceWriter piece(job_->spec_, is_incompressible_);
    const Result<std::optional<std::string>> next =
        scanner_->Fill(piece, [this] { return job_->IsCanceled(); });
    if (job_->IsCanceled()) return;
    if (!next.ok()) return GiveUp(next.status());
    // The upload is not charged, because it mostly waits for the network.
    const Instant paced_until =
        Now() + node_.regions().pacer().Charge(admission::Work::kBackup, begin);
    const KeyRange keys{.lower = range_.keys.lower,
                        .upper = next.value().value_or(range_.keys.upper)};
    range_.keys.lower = keys.upper;
    if (!next.value()) CloseSnapshot();
    is_incompressible_ = piece.IsIncompressible();
    const std::string stem = job_->FileStem(region(), keys.lower);
    // If the lane goes on, its fields belong to the next step.
    const bool goes_on = job_->spec_.rate_limit == 0 && next.value().has_value();
    if (goes_on) Schedule(&Lane::WritePiece, paced_until - Now());
    Result<::backup::BackupResponse> response = piece.Upload(keys, stem, *job_->storage_);
    if (!response.ok()) return job_->Fail(response.status());
    std::uint64_t bytes = 0;
    for (const ::backup::File& file : response.value().files()) {
      bytes += file.size();
      job_->service_->reporter.CountFile(file);
    }
    if (goes_on) return job_->stream_->Send(response.value());
    response_ = std::move(response).value();
    respond_at_ = std::max(paced_until, job_->ChargeRateLimit(bytes, begin));
    Respond();
  }

  void Respond() {
    if (const Duration wait = respond_at_ - Now(); wait > Duration::zero()) {
      return Schedule(&Lane::Respond, std::min(wait, kLanePollInterval));
    }
    job_->stream_->Send(response_);
    Schedule(scanner_ != nullptr ? &Lane::WritePiece : &Lane::BeginRange);
  }

  // Leaves the rest of the range to BR's next round.
  void GiveUp(const store::RegionError& error) {
    // A flashback lasts until its client finishes it, which may be never.
    if (std::holds_alternative<store::FlashbackInProgress>(error)) {
      return job_->Fail(Status(Code::kFailedPrecondition,
                               fmt::format("region {} is in a flashback; back up after it ends",
                                           ToString(region().id))));
    }
    ::backup::BackupResponse response;
    rpc::ToProto(error, response.mutable_error()->mutable_region_error());
    job_->stream_->Send(response);
    EndRange();
  }

  // Fails the backup, unless another replica or a later snapshot can be read.
  void GiveUp(const Status& error) {
    if (const auto retryable = store::RetryableErrorForDamage(region(), error)) {
      return GiveUp(*retryable);
    }
    job_->Fail(Status(error).WithContext("region " + ToString(region().id)));
  }

  void EndRange() {
    CloseSnapshot();
    locks_.clear();
    Schedule(&Lane::BeginRange);
  }

  void CloseSnapshot() {
    scanner_.reset();
    snapshot_.reset();
  }

  const store::Region& region() const { return *range_.replica.region; }

  const std::shared_ptr<BackupJob> job_;
  node::Node& node_;
  RegionRange range_;  // Its keys shrink with each piece.
  kv::TxnReply<kv::Walked> admission_;
  std::vector<mvcc::KeyIsLocked> locks_;  // The locks that block the range.
  std::unique_ptr<const engine::Snapshot> snapshot_;
  std::unique_ptr<RangeScanner> scanner_;  // It is null after the last piece of the range.
  ::backup::BackupResponse response_;      // It waits for the pacing until `respond_at_`.
  Instant respond_at_ = {};
  bool is_incompressible_ = false;  // This describes the last piece of the range.
};

void BackupJob::Start(std::shared_ptr<BackupService> service, Request request,
                      std::shared_ptr<BackupStream> stream) {
  const auto job =
      std::make_shared<BackupJob>(std::move(service), std::move(request), std::move(stream));
  const std::vector<Executor*>& workers = job->service_->deps.workers;
  const std::uint64_t rate = job->spec_.rate_limit;
  const std::size_t lanes =
      rate == 0 ? workers.size() : std::clamp<std::size_t>(rate / kRatePerLane, 1, workers.size());
  for (std::size_t i = 0; i < lanes; ++i) std::make_shared<Lane>(job)->Start();
}

BackupJob::BackupJob(std::shared_ptr<BackupService> service, Request request,
                     std::shared_ptr<BackupStream> stream)
    : service_(std::move(service)),
      charge_(std::move(request.charge)),
      spec_(std::move(request.spec)),
      storage_(std::move(request.storage)),
      stream_(std::move(stream)),
      planner_(std::move(request.ranges),
               {.has_encoded_keys = spec_.has_encoded_keys(),
                .allows_followers = spec_.allows_followers},
               [&store = service_->deps.node.regions()](std::string_view key) {
                 return store.SeekRegion(key);
               }) {}

BackupJob::~BackupJob() {
  stream_->Finish(service_->deps.is_serving.load()
                      ? Status()
                      : Status(Code::kUnavailable, "the node is stopping"));
}

std::optional<RegionRange> BackupJob::NextRange() {
  MutexLock lock(mutex_);
  return planner_.Next();
}

Instant BackupJob::ChargeRateLimit(std::uint64_t bytes, Instant begin) {
  if (spec_.rate_limit == 0 || bytes == 0) return begin;
  const auto micros = static_cast<std::int64_t>(bytes * 1'000'000 / spec_.rate_limit);
  MutexLock lock(mutex_);
  throttled_until_ = std::max(throttled_until_, begin) + Microseconds(micros);
  return throttled_until_;
}

std::string BackupJob::FileStem(const store::Region& region, const std::string& first_key) {
  // A call that BR has repeated may write the same piece at the same time, with another IV.
  const std::uint64_t now = service_->deps.clock.WallMillis();
  std::uint64_t last = service_->file_stamp.load();
  while (!service_->file_stamp.compare_exchange_weak(last, std::max(now, last + 1))) {
  }
  return fmt::format("{}/{}_{}_{}_{}", ToString(service_->deps.node.regions().id()),
                     ToString(region.id), region.epoch.version, crypto::Sha256(first_key),
                     std::max(now, last + 1));
}

void BackupJob::Fail(const Status& error) {
  // A stopping node cancels its uploads, and other nodes take over its ranges.
  if (IsCanceled()) return;
  if (stream_->Fail(error)) service_->reporter.ReportFailure(error);
}

}  // namespace rutile::br
