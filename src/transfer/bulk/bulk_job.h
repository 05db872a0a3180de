#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "job/cluster.h"
#include "job/progress.h"
#include "transfer/formats/pair_reader.h"

namespace rutile::bulk {

using Entries = std::vector<cmd::PairWithTtl>;

// The bounds and options are those of client::RawClient::Scan().
struct ScanRequest {
  std::string start = {};
  std::string end = {};
  client::ScanOptions options = {.limit = client::ScanOptions::kNoLimit};
  bool with_ttl = false;
};

// One run of `scan`, `delete-range` or `batch-put` on the keys of job::Cluster::raw(). It reports
// progress, stops between requests when it is interrupted, and says how to resume. The client
// retries each request. Raw keys are read without a timestamp, so it needs no GC barrier.
//
// Not thread-safe.
class BulkJob {
 public:
  using OnProgress = std::function<void(const job::Progress&)>;
  explicit BulkJob(
      job::Cluster& cluster, OnProgress on_progress = [](const job::Progress&) {})
      : cluster_(cluster), on_progress_(std::move(on_progress)) {}

  // Passes each page to `visit`. The scan is not a snapshot, so concurrent writes may or may not
  // appear.
  Status Scan(const ScanRequest& request, const std::function<Status(const Entries&)>& visit);
  // Deletes the range in key order. Running it again resumes it.
  Status DeleteRange(const KeyRange& range);
  // Says how many keys the range has, with the first and the last.
  Result<std::string> DescribeRange(const KeyRange& range);
  // Writes `entries`. If a key occurs several times, the last one wins. Pairs without a TTL are
  // written as one batch and the others individually, so some may have been written after an error.
  Status Put(Entries entries);

  void Count(const client::RawClient::Pair& pair);
  // Reports the pairs that have been counted, and fails if the job is interrupted.
  Status ReportProgress();
  const job::Progress& progress() const { return progress_; }
  job::Cluster& cluster() const { return cluster_; }

 private:
  // Runs `start(i, done)` for each i below `count`, many at a time, because TTLs have no batch RPC.
  // Stops after the first group in which a call fails.
  Status CallForEach(std::size_t count,
                     const std::function<void(std::size_t, client::RawClient::StatusDone)>& start);

  job::Cluster& cluster_;
  job::Process& process_ = cluster_.process();
  const OnProgress on_progress_;
  const Instant began_ = process_.Now();
  job::Progress progress_;
  // Cached routes need no placement calls, so without this thread the job would learn of no new
  // nodes.
  const job::Process::Thread member_poller_ =
      process_.Every(Seconds(1), [this] { static_cast<void>(cluster_.Identify(Seconds(1))); });
};

}  // namespace rutile::bulk
