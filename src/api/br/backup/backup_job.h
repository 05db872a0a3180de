#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/br/backup/backup_reporter.h"
#include "api/br/backup/backup_spec.h"
#include "api/br/backup/backup_stream.h"
#include "api/br/backup/range_planner.h"
#include "api/br/services.h"
#include "base/key_range.h"
#include "base/mutex.h"
#include "base/quota.h"
#include "base/status.h"
#include "base/time.h"
#include "external_storage/storage.h"

namespace rutile::br {

// What the backup calls of one node share. Thread-safe.
struct BackupService {
  BackupService(Deps node_deps, MetricRegistry& metrics)
      : deps(std::move(node_deps)), reporter(deps.logger, metrics) {}

  const Deps deps;
  BackupReporter reporter;
  MemoryQuota requests{deps.request_bytes};   // The requests of the running jobs.
  std::atomic<std::size_t> next_worker = 0;   // It spreads the lanes of all jobs over the workers.
  std::atomic<std::uint64_t> file_stamp = 0;  // The milliseconds in the latest file name.
};

// Serves one backup call.
//
// The job runs as up to one lane per worker. A lane takes the next range from the planner, gets the
// read admitted by the region, and then scans its own engine snapshot on its worker. Each task
// builds and uploads one piece, so a worker holds one piece at a time however many jobs there are,
// and jobs take turns. A lane that waits for the rate limit or the client leaves its worker free.
//
// The lanes own the job, and the last one to end finishes the stream. Thread-safe.
class BackupJob {
 public:
  struct Request {
    BackupSpec spec = {};
    std::vector<KeyRange> ranges = {};
    std::unique_ptr<external::Storage> storage = {};
    QuotaCharge charge = {};  // The job's share of BackupService::requests.
  };

  static void Start(std::shared_ptr<BackupService> service, Request request,
                    std::shared_ptr<BackupStream> stream);

  BackupJob(std::shared_ptr<BackupService> service, Request request,
            std::shared_ptr<BackupStream> stream);
  ~BackupJob();
  BackupJob(const BackupJob&) = delete;
  BackupJob& operator=(const BackupJob&) = delete;

 private:
  class Lane;

  bool IsCanceled() const { return stream_->has_ended() || !service_->deps.is_serving.load(); }
  std::optional<RegionRange> NextRange();
  // Counts `bytes` of files whose work began at `begin`, and returns when the rate limit allows
  // reporting them.
  Instant ChargeRateLimit(std::uint64_t bytes, Instant begin);
  // Returns the start of the file names for a piece, in TiKV's form. It is unique on this store.
  std::string FileStem(const store::Region& region, const std::string& first_key);
  void Fail(const Status& error);

  const std::shared_ptr<BackupService> service_;
  const QuotaCharge charge_;
  const BackupSpec spec_;
  const std::unique_ptr<external::Storage> storage_;
  const std::shared_ptr<BackupStream> stream_;
  Mutex mutex_;
  RangePlanner planner_ GUARDED_BY(mutex_);
  Instant throttled_until_ GUARDED_BY(mutex_) = {};
};

}  // namespace rutile::br
