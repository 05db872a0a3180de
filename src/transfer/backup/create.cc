#include "transfer/backup/create.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/mutex.h"
#include "crypto/digest.h"
#include "job/gc_barrier.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/snapshot.h"
#include "transfer/repository/catalog.h"
#include "transfer/repository/layers.h"
#include "transfer/repository/location_lock.h"
#include "transfer/repository/ranges.h"
#include "transfer/repository/wall_times.h"

namespace rutile::backup {
namespace {

// A page is small enough that sending it does not delay a node's other clients.
constexpr std::uint64_t kPageBytes = std::uint64_t{256} << 10;
// This limit lets all fingerprints of a span fit into one request.
constexpr std::uint64_t kMaxSpanPairs = 200'000;
constexpr int kMaxLayers = 16;
// Each attempt after the first follows a retryable failure, such as the loss of a node.
constexpr int kMaxSnapshotAttempts = 4;
constexpr Duration kRenewInterval = kSnapshotTtl / 10;

// One job of a backup: copy `range` in full or, if `earlier` is set, update that span of an earlier
// backup incrementally.
struct CopyTask {
  BackupRange range = {};
  const BackupSpan* earlier = nullptr;
};

// Copies the ranges that a manifest does not cover yet, reading from the manifest's snapshot.
//
// It divides them into tasks that worker threads run concurrently, each adding spans to the
// manifest. Meanwhile it renews the snapshot and periodically saves the
// unfinished manifest, so that an interrupted backup can resume.
class Copier {
 public:
  Copier(job::Cluster& cluster, Repository& repository, LocationLock& lock,
         const CreateOptions& options, BackupManifest* manifest)
      : cluster_(cluster),
        repository_(repository),
        location_lock_(lock),
        options_(options),
        initial_(*manifest),
        manifest_(*manifest) {}

  Status Run() {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<CopyTask> tasks, PlanTasks());
    RUTILE_ASSIGN_OR_RETURN(const CutResponse total, MeasureRanges(cluster_, missing_));
    if (total.has_extra_raw_cfs()) {
      options_.work.on_note(
          "warning: this backup omits the raw keys in the column families lock and write; move "
          "them to default to have them backed up");
    }
    work_.emplace(options_.work, total.disk_bytes());
    const job::Process::Thread renewer = cluster_.process().Every(kRenewInterval, [this] {
      // The error is ignored here, because a task that needs a lost snapshot fails on its own.
      if (raw_tasks_left_ > 0) static_cast<void>(RenewRawSnapshots(cluster_, initial_));
    });
    Status status = work_->Run(
        tasks.size(), [&](std::size_t i) { return RunTask(tasks[i]); },
        [this] { return SaveProgress(); });
    Sort(manifest_.mutable_spans());
    return status;
  }

 private:
  Result<std::vector<CopyTask>> PlanTasks() {
    const Spans planned = Overlay(initial_.spans(), initial_.earlier());
    std::vector<CopyTask> tasks;
    for (const BackupSpan& span : initial_.earlier()) {
      const std::vector<BackupRange> gaps = Gaps(span.range(), initial_.spans());
      if (gaps.size() == 1 && KeysOf(gaps[0]) == KeysOf(span.range())) {
        tasks.push_back({.range = span.range(), .earlier = &span});
      }
    }
    for (const BackupRange& whole : initial_.scope()) {
      for (const BackupRange& gap : Gaps(whole, initial_.spans())) *missing_.add_ranges() = gap;
      RUTILE_ASSIGN_OR_RETURN(const auto parts,
                              cluster_.DivideAtRegions(whole.is_raw(), KeysOf(whole)));
      for (const KeyRange& part : parts) {
        for (const BackupRange& missing : Gaps(RangeOf(whole.is_raw(), part), initial_.spans())) {
          for (BackupRange& gap : Gaps(missing, planned))
            tasks.push_back({.range = std::move(gap)});
        }
      }
    }
    // Raw keys go first, because their snapshots pin disk space on the nodes.
    const auto others = std::ranges::stable_partition(
        tasks, [](const CopyTask& one) { return one.range.is_raw(); });
    raw_tasks_left_ = tasks.size() - others.size();
    return tasks;
  }

  Status RunTask(const CopyTask& task) {
    RUTILE_RETURN_IF_ERROR(task.earlier != nullptr ? UpdateSpan(*task.earlier)
                                                   : CopyRange(task.range));
    if (task.range.is_raw() && --raw_tasks_left_ == 0) ReleaseRawSnapshots(cluster_, initial_);
    return {};
  }

  ExportRequest RequestFor(const BackupRange& range) const {
    ExportRequest request;
    *request.mutable_range() = range;
    request.set_cut(initial_.cut());
    request.set_timestamp(initial_.timestamp());
    request.set_page_bytes(std::min(kPageBytes, options_.span_bytes));
    request.set_seed(initial_.seed());
    return request;
  }

  // Reads the next page, and advances the range of `request` past it.
  Result<ExportResponse> NextPage(ExportRequest* request) {
    const CutPart* const region =
        request->range().is_raw() ? FindPinnedRegion(cluster_, initial_, request->range().lower())
                                  : nullptr;
    RUTILE_ASSIGN_OR_RETURN(
        ExportResponse page,
        region != nullptr ? std::move(cluster_.CallNodes<ExportResponse>(
                                {region->address()}, kExportCall, *request, cluster_.timeout())[0])
                          : ExportTransactional(cluster_, request));
    RUTILE_RETURN_IF_ERROR(
        work_->ReportProgress(page.disk_bytes(), page.pairs().size() + page.kept_bytes()));
    request->mutable_range()->set_lower(page.next());
    return page;
  }

  // Copies all pairs of `range` into one or more new spans.
  Status CopyRange(const BackupRange& range) {
    ExportRequest request = RequestFor(range);
    BackupSpan span;
    *span.mutable_range() = range;
    std::string list;
    for (std::uint64_t count = 0;;) {
      RUTILE_ASSIGN_OR_RETURN(const ExportResponse page, NextPage(&request));
      RUTILE_ASSIGN_OR_RETURN(const auto pairs, pairs::DecodeList(page.pairs()));
      list += page.pairs();
      count += pairs.size();
      if (!page.has_next()) return FinishSpan(std::move(span), list, {});
      if (list.size() < options_.span_bytes && count < kMaxSpanPairs) continue;
      span.mutable_range()->set_upper(page.next());
      RUTILE_RETURN_IF_ERROR(FinishSpan(std::exchange(span, {}), list, {}));
      *span.mutable_range() = request.range();
      list.clear();
      count = 0;
    }
  }

  // Adds a layer with the changes since `earlier` was written. The node receives the fingerprints
  // of the known pairs, and returns the new pairs and a bitmap of the known ones that still exist.
  // Falls back to a full copy if the span is damaged or has changed too much.
  Status UpdateSpan(const BackupSpan& earlier) {
    const Result<pairs::Fingerprints> loaded = LoadFingerprints(repository_, earlier);
    if (loaded.status().code() == Code::kCorruption) return CopyRange(earlier.range());
    RUTILE_RETURN_IF_ERROR(loaded.status());
    const pairs::Fingerprints& known = loaded.value();
    ExportRequest request = RequestFor(earlier.range());
    request.set_known(pairs::Encode(known));
    BackupSpan span = earlier;
    span.set_bytes(0);
    std::string added;
    std::vector<bool> is_kept(known.size());
    for (bool has_more = true; has_more;) {
      if (added.size() > options_.span_bytes) return CopyRange(earlier.range());
      RUTILE_ASSIGN_OR_RETURN(const ExportResponse page, NextPage(&request));
      added += page.pairs();
      span.set_bytes(span.bytes() + page.kept_bytes());
      for (std::size_t i = 0; i < known.size() && i / 8 < page.kept().size(); ++i) {
        if ((page.kept()[i / 8] >> i % 8 & 1) != 0) is_kept[i] = true;
      }
      has_more = page.has_next();
    }
    pairs::Fingerprints removed;
    for (std::size_t i = 0; i < known.size(); ++i) {
      if (!is_kept[i]) removed.push_back(known[i]);
    }
    if (added.empty() && removed.empty()) return FinishSpan(earlier, {}, {});
    RUTILE_ASSIGN_OR_RETURN(const bool needs_rewrite, NeedsRewrite(span, added));
    if (!needs_rewrite) return FinishSpan(std::move(span), added, removed);
    return CopyRange(earlier.range());
  }

  // Returns whether the span, with `added` as another layer, would be so large or fragmented that
  // it should be copied in full instead.
  Result<bool> NeedsRewrite(const BackupSpan& span, const std::string& added) const {
    RUTILE_ASSIGN_OR_RETURN(const auto pairs, pairs::DecodeList(added));
    std::uint64_t stored = added.size();
    for (const BackupLayer& layer : span.layers()) stored += layer.bytes();
    const std::uint64_t live = span.bytes() + added.size();
    return span.layers_size() >= kMaxLayers || stored > 2 * live ||
           live > 2 * options_.span_bytes || span.pairs() + pairs.size() > 2 * kMaxSpanPairs;
  }

  // Writes a layer if anything has changed, and adds the span to the manifest.
  Status FinishSpan(BackupSpan span, std::string_view added, const pairs::Fingerprints& removed) {
    std::uint64_t written = 0;
    if (!added.empty() || !removed.empty()) {
      RUTILE_ASSIGN_OR_RETURN(written, AddLayer(repository_, initial_, added, removed, &span));
    }
    MutexLock lock(mutex_);
    manifest_.set_written_bytes(manifest_.written_bytes() + written);
    *manifest_.add_spans() = std::move(span);
    return {};
  }

  Status SaveProgress() {
    RUTILE_RETURN_IF_ERROR(location_lock_.Check());
    BackupManifest copy;
    {
      MutexLock lock(mutex_);
      copy = manifest_;
    }
    Sort(copy.mutable_spans());
    copy.set_saved_at(cluster_.process().WallMillis() / 1000);
    return repository_.SaveUnfinished(copy);
  }

  job::Cluster& cluster_;
  Repository& repository_;
  LocationLock& location_lock_;
  const CreateOptions& options_;
  const BackupManifest initial_;  // A copy of the manifest from before copying started.
  CutRequest missing_;            // The ranges that `initial_` does not cover.
  std::optional<job::WorkRunner> work_;
  std::atomic<std::size_t> raw_tasks_left_ = 0;
  Mutex mutex_;
  BackupManifest& manifest_;  // Guarded by mutex_.
};

Status CheckScope(Repository& repository, const BackupManifest& found,
                  const BackupManifest& wanted) {
  const auto same = [](const BackupRange& a, const BackupRange& b) {
    return a.is_raw() == b.is_raw() && KeysOf(a) == KeysOf(b);
  };
  if (std::ranges::equal(found.scope(), wanted.scope(), same)) return {};
  return Status(Code::kFailedPrecondition,
                repository.storage().location() +
                    " has backups of other keys; give the --keys and --keyspace of those, or "
                    "another location");
}

// Makes `manifest` an increment of the newest backup, unless it has to be a full backup.
Status BuildOnNewest(Repository& repository, const Catalog& catalog, const CreateOptions& options,
                     BackupManifest* manifest) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<BackupManifest> newest,
                          LoadNewestReadableBackup(repository, catalog));
  if (newest) RUTILE_RETURN_IF_ERROR(CheckScope(repository, *newest, *manifest));
  if (options.is_full) return {};
  if (!newest || newest->timestamp() != catalog.backups.back()) {
    return Status(Code::kCorruption,
                  fmt::format("the manifest of backup {} in {} is damaged; give --full to make a "
                              "backup that does not need it",
                              catalog.backups.back(), repository.storage().location()));
  }
  // Each backup needs one key only, so an old key can be retired together with its backups.
  if (newest->key_id() != repository.key_id()) {
    options.work.on_note("the encryption key has changed, so this is a full backup");
    return {};
  }
  manifest->set_seed(newest->seed());
  manifest->set_is_full(false);
  *manifest->mutable_earlier() = Overlay(newest->spans(), {});
  return {};
}

// Returns the manifest to fill: that of an unfinished backup if it can be resumed, and otherwise a
// new one that builds on the newest backup.
Result<BackupManifest> LoadOrStartManifest(job::Cluster& cluster, Repository& repository,
                                           const CreateOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  RUTILE_RETURN_IF_ERROR(CheckOwner(repository, catalog, cluster.id()));
  const std::uint64_t newest = catalog.backups.empty() ? 0 : catalog.backups.back();
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  if (newest > now) {
    // Prune would mistake the new backup for an old one.
    return Status(Code::kFailedPrecondition,
                  repository.storage().location() + " has a backup taken at " +
                      FormatTimestamp(newest) +
                      ", which is later than the cluster's clock; back up to a new location");
  }
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest, NewManifest(cluster, options.scope));
  manifest.set_seed(cluster.process().NewSeed());
  manifest.set_is_full(true);
  if (newest != 0) RUTILE_RETURN_IF_ERROR(BuildOnNewest(repository, catalog, options, &manifest));
  RUTILE_ASSIGN_OR_RETURN(std::optional<BackupManifest> unfinished, repository.LoadUnfinished());
  const bool is_resumable =
      unfinished && unfinished->timestamp() > newest && unfinished->cluster_id() == cluster.id() &&
      unfinished->key_id() == repository.key_id() && (unfinished->is_full() || !options.is_full) &&
      CheckScope(repository, *unfinished, manifest).ok();
  return is_resumable ? *std::move(unfinished) : std::move(manifest);
}

// Drops the spans that have a missing or damaged file, so that their keys are copied again.
Status DropDamagedSpans(Repository& repository, const CreateOptions& options, Spans* spans) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Status> found,
                          CheckFiles(repository, ListOf(*spans), options.check, options.work));
  Spans intact;
  auto status = found.begin();
  for (BackupSpan& span : *spans) {
    if ((status++)->ok()) *intact.Add() = std::move(span);
  }
  const auto damage = std::ranges::find_if_not(found, &Status::ok);
  if (damage != found.end()) {
    options.work.on_note(
        fmt::format("warning: {}; copying {} damaged key ranges again. `rutile backup verify` "
                    "shows which earlier backups are affected",
                    damage->message(), spans->size() - intact.size()));
  }
  spans->Swap(&intact);
  return {};
}

// Returns the name under which a backup holds its GC barrier and its raw snapshots. All attempts
// and later increments share it, so each replaces what a fault has left behind. The seed tells
// apart the directories of different machines that have the same path.
std::string OwnerOf(Repository& repository, const BackupManifest& manifest) {
  const std::string chain = fmt::format("{} {}", manifest.seed(), repository.storage().location());
  return kBackupBarrierPrefix + crypto::Sha256(chain).substr(0, 12);
}

// Returns whether the cluster still has the snapshot of the raw keys that remain to be copied.
bool TryRenewRawKeys(job::Cluster& cluster, const BackupManifest& manifest) {
  const bool lacks_raw_keys = std::ranges::any_of(manifest.scope(), [&](const BackupRange& range) {
    return range.is_raw() && !Gaps(range, manifest.spans()).empty();
  });
  return !lacks_raw_keys || RenewRawSnapshots(cluster, manifest).ok();
}

// Releases the manifest's raw snapshots, and takes a new snapshot. The spans copied so far
// become the base that the new attempt updates incrementally.
Status ReplaceSnapshot(job::Cluster& cluster, const std::string& owner,
                       const CreateOptions& options, BackupManifest* manifest) {
  ReleaseRawSnapshots(cluster, *manifest);
  *manifest->mutable_earlier() = Overlay(manifest->spans(), manifest->earlier());
  manifest->clear_spans();
  RUTILE_RETURN_IF_ERROR(TakeBackupSnapshot(cluster, owner, manifest));
  RUTILE_ASSIGN_OR_RETURN(const BackupManifest now, NewManifest(cluster, options.scope));
  manifest->set_clock_errors(now.clock_errors());
  *manifest->mutable_keyspaces() = now.keyspaces();
  RUTILE_ASSIGN_OR_RETURN(const ExportStateResponse exported, ExportClusterState(cluster));
  if (exported.has_state()) *manifest->mutable_state() = exported.state();
  return {};
}

// Merges adjacent empty spans, and clears the fields that only an unfinished backup needs.
void FinalizeManifest(BackupManifest* manifest) {
  Spans spans;
  for (BackupSpan& span : *manifest->mutable_spans()) {
    BackupSpan* const last = spans.empty() ? nullptr : &*spans.rbegin();
    if (last != nullptr && last->pairs() == 0 && span.pairs() == 0 &&
        last->range().is_raw() == span.range().is_raw() &&
        last->range().upper() == span.range().lower()) {
      last->mutable_range()->set_upper(span.range().upper());
    } else {
      *spans.Add() = std::move(span);
    }
  }
  manifest->mutable_spans()->Swap(&spans);
  manifest->clear_cut();
  manifest->clear_parts();
  manifest->clear_earlier();
  manifest->clear_saved_at();
}

// Publishes a complete manifest as the newest backup.
Status Publish(Repository& repository, LocationLock& lock, const CreateOptions& options,
               const BackupManifest& manifest) {
  if (!HasPairs(manifest.spans())) {
    if (!options.allows_empty) {
      RUTILE_RETURN_IF_ERROR(repository.RemoveUnfinished());
      return Status(Code::kNotFound,
                    "no key matches --keys and --keyspace, so no backup was made; give "
                    "--allow-empty if that is expected");
    }
    options.work.on_note("warning: there are no keys to back up, so this backup is empty");
  }
  // Files can disappear during a long run, for example through a bucket's expiration rule.
  Status present =
      RequireFiles(repository, ListOf(manifest.spans()), CheckDepth::kPresence, options.work);
  RUTILE_RETURN_IF_ERROR(std::move(present).WithContext("the backup was not finished"));
  RUTILE_RETURN_IF_ERROR(lock.Check());
  RUTILE_RETURN_IF_ERROR(repository.Save(manifest));
  // That upload may have been retried for longer than the lock lasts.
  RUTILE_RETURN_IF_ERROR(lock.Check().WithContext("check the new backup with `backup verify`"));
  return repository.RemoveUnfinished();
}

}  // namespace

Result<BackupManifest> NewManifest(job::Cluster& cluster, const std::vector<BackupRange>& scope) {
  BackupManifest manifest;
  manifest.set_format(Repository::kFormat);
  manifest.set_cluster_id(cluster.id());
  manifest.set_api_version(static_cast<std::uint32_t>(cluster.api()));
  manifest.mutable_scope()->Add(scope.begin(), scope.end());
  RUTILE_ASSIGN_OR_RETURN(const codec::ClockErrors clock_errors, FetchClockErrors(cluster));
  manifest.set_clock_errors(clock_errors.Encode());
  RUTILE_ASSIGN_OR_RETURN(const std::vector<BackupKeyspace> keyspaces, ListKeyspaces(cluster));
  for (const BackupKeyspace& keyspace : keyspaces) {
    const auto contains_keyspace = [&](const BackupRange& range) {
      const auto mode = range.is_raw() ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
      return KeysOf(range).Contains(codec::KeyspacePrefix(mode, keyspace.id()));
    };
    if (std::ranges::any_of(scope, contains_keyspace)) *manifest.add_keyspaces() = keyspace;
  }
  return manifest;
}

Result<BackupManifest> Create(job::Cluster& cluster, Repository& repository,
                              const CreateOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::unique_ptr<LocationLock> lock,
      LocationLock::Acquire(repository.storage(), LocationLock::Purpose::kCreate,
                            {.work = options.work}));
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest,
                          LoadOrStartManifest(cluster, repository, options));
  RUTILE_RETURN_IF_ERROR(DropDamagedSpans(repository, options, manifest.mutable_earlier()));
  RUTILE_RETURN_IF_ERROR(DropDamagedSpans(repository, options, manifest.mutable_spans()));
  // A backup that is resumed much later should contain current data, even if the cluster still has
  // the old snapshot.
  const auto idle_seconds = static_cast<std::int64_t>(cluster.process().WallMillis() / 1000) -
                            static_cast<std::int64_t>(manifest.saved_at());
  const std::string owner = OwnerOf(repository, manifest);
  job::GcBarrier barrier(cluster, owner, kSnapshotTtl, options.work.on_note);
  const auto hold = [&] {
    const bool is_raw = std::ranges::all_of(manifest.scope(), &BackupRange::is_raw);
    return is_raw ? Status() : barrier.Hold(manifest.timestamp());
  };
  CreateOptions checked = options;
  checked.work.check = [&] { return barrier.Check(); };
  for (int attempt = 1;; ++attempt) {
    const bool keeps_snapshot = manifest.timestamp() != 0 && hold().ok() &&
                                (attempt > 1 || Seconds(idle_seconds) < kSnapshotTtl) &&
                                TryRenewRawKeys(cluster, manifest);
    if (manifest.timestamp() != 0) {
      options.work.on_note("resuming the backup started at " +
                           FormatTimestamp(manifest.timestamp()) +
                           (keeps_snapshot ? "" : ", from a new snapshot"));
    }
    if (!keeps_snapshot) {
      RUTILE_RETURN_IF_ERROR(ReplaceSnapshot(cluster, owner, options, &manifest));
      RUTILE_RETURN_IF_ERROR(hold());
    }
    Status status = Copier(cluster, repository, *lock, checked, &manifest).Run();
    if (status.ok()) status = hold();  // This proves that GC has not affected any read.
    if (client::IsOtherCluster(status)) return status;
    if (status.ok()) break;
    const Code code = status.code();
    const bool is_retryable = code == Code::kUnavailable || code == Code::kNotFound ||
                              code == Code::kDeadlineExceeded || code == Code::kOutOfRange;
    if (!is_retryable || attempt == kMaxSnapshotAttempts) {
      return status.WithMessage(
          std::string(status.message()) +
          ". Run the same command again to resume, or `rutile backup prune` to "
          "remove the unfinished backup");
    }
    options.work.on_note(std::string(status.message()));
  }
  FinalizeManifest(&manifest);
  for (const std::uint64_t region : options.list_diverged()) manifest.add_diverged_regions(region);
  const Status published = Publish(repository, *lock, options, manifest);
  barrier.Release();
  RUTILE_RETURN_IF_ERROR(published);
  return manifest;
}

}  // namespace rutile::backup
