#include "backup/create.h"

#include <fmt/core.h>

#include <algorithm>
#include <mutex>
#include <utility>

#include "backup/ranges.h"
#include "backup/repository/catalog.h"
#include "backup/repository/layers.h"
#include "backup/repository/location_lock.h"
#include "backup/snapshot.h"

namespace rutile::backup {
namespace {

// Small enough that sending one does not hold up a node's other clients.
constexpr std::uint64_t kPageBytes = std::uint64_t{256} << 10;
// The fingerprints of a span go into one request.
constexpr std::uint64_t kSpanPairs = 200'000;
constexpr int kMostLayers = 16;
constexpr int kCuts = 4;  // Each but the first after a node was lost.
constexpr Duration kSaveEvery = Seconds(1);
constexpr Duration kKeepEvery = kCutLife / 10;

// A range that is copied, or a span that is brought up to date.
struct Chore {
  BackupRange range = {};
  const BackupSpan* earlier = nullptr;
};

// Copies what a manifest lacks of its cut.
class Copier {
 public:
  Copier(Cluster& cluster, Repository& repository, LocationLock& lock, const CreateOptions& options,
         BackupManifest* manifest)
      : cluster_(cluster),
        repository_(repository),
        location_lock_(lock),
        options_(options),
        cut_(*manifest),
        manifest_(*manifest) {}

  Status Run() {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<Chore> chores, Plan());
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t total, Measure(cluster_, left_));
    work_.emplace(options_.work, total);
    Status status = work_->Run(
        chores.size(), [&](std::size_t i) { return Do(chores[i]); }, [this] { return Tend(); });
    Sort(manifest_.mutable_spans());
    // What has failed first tells more.
    if (!status.ok()) static_cast<void>(Save());
    return status;
  }

 private:
  Result<std::vector<Chore>> Plan() {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> borders, cluster_.Borders());
    const Spans planned = Overlay(cut_.spans(), cut_.earlier());
    std::vector<Chore> chores;
    for (const BackupSpan& span : cut_.earlier()) {
      const std::vector<BackupRange> gaps = Gaps(span.range(), cut_.spans());
      if (gaps.size() == 1 && KeysOf(gaps[0]) == KeysOf(span.range())) {
        chores.push_back({.range = span.range(), .earlier = &span});
      }
    }
    for (const BackupRange& whole : cut_.scope()) {
      std::vector<std::string> keys;
      keys.reserve(borders.size());
      for (const std::string& border : borders)
        keys.push_back(cluster_.KeyAt(whole.is_raw(), border));
      for (const BackupRange& left : Gaps(whole, cut_.spans())) {
        *left_.add_ranges() = left;
        for (const BackupRange& gap : Gaps(left, planned)) {
          for (BackupRange& part : CutAt(gap, keys)) chores.push_back({.range = std::move(part)});
        }
      }
    }
    // Raw keys first: their snapshots keep space on the nodes.
    const auto others =
        std::ranges::stable_partition(chores, [](const Chore& one) { return one.range.is_raw(); });
    raw_left_ = chores.size() - others.size();
    return chores;
  }

  Status Do(const Chore& chore) {
    RUTILE_RETURN_IF_ERROR(chore.earlier != nullptr ? Update(*chore.earlier) : Copy(chore.range));
    if (chore.range.is_raw() && --raw_left_ == 0) ReleaseRawKeysOf(cluster_, cut_);
    return {};
  }

  ExportRequest RequestFor(const BackupRange& range) const {
    ExportRequest request;
    *request.mutable_range() = range;
    request.set_cut(cut_.cut());
    request.set_timestamp(cut_.timestamp());
    request.set_page_bytes(std::min(kPageBytes, options_.span_bytes));
    request.set_seed(cut_.seed());
    return request;
  }

  // Moves the request behind it.
  Result<ExportResponse> NextPage(ExportRequest* request) {
    const CutPart* const part =
        request->range().is_raw() ? PartOf(cluster_, cut_, request->range().lower()) : nullptr;
    RUTILE_ASSIGN_OR_RETURN(ExportResponse page, part != nullptr
                                                     ? cluster_.ExportRaw(part->address(), *request)
                                                     : cluster_.ExportTransactional(request));
    RUTILE_RETURN_IF_ERROR(work_->Step(page.disk_bytes(), page.pairs().size() + page.kept_bytes()));
    request->mutable_range()->set_lower(page.next());
    return page;
  }

  Status Copy(const BackupRange& range) {
    ExportRequest request = RequestFor(range);
    BackupSpan span;
    *span.mutable_range() = range;
    std::string list;
    for (std::uint64_t count = 0;;) {
      RUTILE_ASSIGN_OR_RETURN(const ExportResponse page, NextPage(&request));
      RUTILE_ASSIGN_OR_RETURN(const auto pairs, pairs::DecodeList(page.pairs()));
      list += page.pairs();
      count += pairs.size();
      if (!page.has_next()) return Finish(std::move(span), list, {});
      if (list.size() < options_.span_bytes && count < kSpanPairs) continue;
      span.mutable_range()->set_upper(page.next());
      RUTILE_RETURN_IF_ERROR(Finish(std::exchange(span, {}), list, {}));
      *span.mutable_range() = request.range();
      list.clear();
      count = 0;
    }
  }

  Status Update(const BackupSpan& earlier) {
    const Result<pairs::Fingerprints> loaded = LoadFingerprints(repository_, earlier);
    if (loaded.status().code() == Code::kCorruption) return Copy(earlier.range());
    RUTILE_RETURN_IF_ERROR(loaded.status());
    const pairs::Fingerprints& known = loaded.value();
    ExportRequest request = RequestFor(earlier.range());
    request.set_known(pairs::Encode(known));
    BackupSpan span = earlier;
    span.set_bytes(0);
    std::string added;
    std::vector<bool> is_kept(known.size());
    for (bool has_more = true; has_more;) {
      if (added.size() > options_.span_bytes) return Copy(earlier.range());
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
    if (added.empty() && removed.empty()) return Finish(earlier, {}, {});
    RUTILE_ASSIGN_OR_RETURN(const bool is_worn, IsWorn(span, added));
    if (!is_worn) return Finish(std::move(span), added, removed);
    return Copy(earlier.range());
  }

  // Whether a restore would read too much of a span that gets another layer.
  Result<bool> IsWorn(const BackupSpan& span, const std::string& added) const {
    RUTILE_ASSIGN_OR_RETURN(const auto pairs, pairs::DecodeList(added));
    std::uint64_t stored = added.size();
    for (const BackupLayer& layer : span.layers()) stored += layer.bytes();
    const std::uint64_t live = span.bytes() + added.size();
    return span.layers_size() >= kMostLayers || stored > 2 * live ||
           live > 2 * options_.span_bytes || span.pairs() + pairs.size() > 2 * kSpanPairs;
  }

  Status Finish(BackupSpan span, std::string_view added, const pairs::Fingerprints& removed) {
    std::uint64_t written = 0;
    if (!added.empty() || !removed.empty()) {
      RUTILE_ASSIGN_OR_RETURN(written, AddLayer(repository_, cut_, added, removed, &span));
    }
    const std::lock_guard lock(mutex_);
    manifest_.set_written_bytes(manifest_.written_bytes() + written);
    *manifest_.add_spans() = std::move(span);
    return {};
  }

  Status Tend() {
    if (clock_.Now() >= next_keep_) {
      next_keep_ = clock_.Now() + kKeepEvery;
      RUTILE_RETURN_IF_ERROR(KeepVersionsOf(cluster_, cut_));
      // Whoever needs a part that is lost finds out.
      if (raw_left_ > 0) static_cast<void>(KeepRawKeysOf(cluster_, cut_));
    }
    return clock_.Now() >= next_save_ ? Save() : Status();
  }

  Status Save() {
    RUTILE_RETURN_IF_ERROR(location_lock_.Check());
    const Instant began = clock_.Now();
    BackupManifest copy;
    {
      const std::lock_guard lock(mutex_);
      copy = manifest_;
    }
    Sort(copy.mutable_spans());
    copy.set_saved_at(clock_.WallMillis() / 1000);
    RUTILE_RETURN_IF_ERROR(repository_.SaveUnfinished(copy));
    next_save_ = clock_.Now() + std::max(kSaveEvery, 10 * (clock_.Now() - began));
    return {};
  }

  Cluster& cluster_;
  Repository& repository_;
  LocationLock& location_lock_;
  const CreateOptions& options_;
  const posix::PosixClock clock_;
  const BackupManifest cut_;  // As it was at the beginning.
  CutRequest left_;           // What it lacked then.
  std::optional<Work> work_;
  std::atomic<std::size_t> raw_left_ = 0;
  Instant next_save_ = {};
  Instant next_keep_ = clock_.Now() + kKeepEvery;
  std::mutex mutex_;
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
                  fmt::format("the manifest of backup {} in {} is damaged; --full makes a backup "
                              "that does without it",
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

// The manifest to fill: one that was begun, or a new one that builds on the newest backup.
Result<BackupManifest> Begin(Cluster& cluster, Repository& repository,
                             const CreateOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  RUTILE_RETURN_IF_ERROR(CheckOwner(repository, catalog, cluster.id()));
  const std::uint64_t newest = catalog.backups.empty() ? 0 : catalog.backups.back();
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.Now());
  if (newest > now) {
    // Prune would take the new backup for an old one.
    return Status(Code::kFailedPrecondition,
                  repository.storage().location() + " has a backup of " + TimeOf(newest) +
                      ", which is later than the cluster's clock; back up to a new location");
  }
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest, NewManifest(cluster, options.scope));
  manifest.set_seed(posix::RandomSeed());
  manifest.set_is_full(true);
  if (newest != 0) RUTILE_RETURN_IF_ERROR(BuildOnNewest(repository, catalog, options, &manifest));
  RUTILE_ASSIGN_OR_RETURN(std::optional<BackupManifest> begun, repository.LoadUnfinished());
  const bool is_of_use =
      begun && begun->timestamp() > newest && begun->cluster_id() == cluster.id() &&
      begun->key_id() == repository.key_id() && (begun->is_full() || !options.is_full) &&
      CheckScope(repository, *begun, manifest).ok();
  return is_of_use ? *std::move(begun) : std::move(manifest);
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

// Whether the cluster has all that the manifest lacks, as of its moment.
bool IsCutKept(Cluster& cluster, const BackupManifest& manifest) {
  if (manifest.timestamp() == 0 || !KeepVersionsOf(cluster, manifest).ok()) return false;
  const bool lacks_raw_keys = std::ranges::any_of(manifest.scope(), [&](const BackupRange& range) {
    return range.is_raw() && !Gaps(range, manifest.spans()).empty();
  });
  return !lacks_raw_keys || KeepRawKeysOf(cluster, manifest).ok();
}

Status CutAnew(Cluster& cluster, const CreateOptions& options, BackupManifest* manifest) {
  if (manifest->timestamp() != 0) {
    ReleaseRawKeysOf(cluster, *manifest);
    ReleaseVersionsOf(cluster, *manifest);
  }
  *manifest->mutable_earlier() = Overlay(manifest->spans(), manifest->earlier());
  manifest->clear_spans();
  RUTILE_RETURN_IF_ERROR(TakeCut(cluster, options.patience, manifest));
  RUTILE_ASSIGN_OR_RETURN(const BackupManifest now, NewManifest(cluster, options.scope));
  *manifest->mutable_keyspaces() = now.keyspaces();
  return {};
}

// Without what was for the way there.
void Complete(BackupManifest* manifest) {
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
  const auto has_pairs = [](const BackupSpan& span) { return span.pairs() > 0; };
  if (std::ranges::none_of(manifest.spans(), has_pairs)) {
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
  return repository.RemoveUnfinished();
}

}  // namespace

Result<BackupManifest> NewManifest(Cluster& cluster, const std::vector<BackupRange>& scope) {
  BackupManifest manifest;
  manifest.set_format(Repository::kFormat);
  manifest.set_cluster_id(cluster.id());
  manifest.set_api_version(static_cast<std::uint32_t>(cluster.api()));
  manifest.mutable_scope()->Add(scope.begin(), scope.end());
  RUTILE_ASSIGN_OR_RETURN(const std::vector<BackupKeyspace> keyspaces, cluster.Keyspaces());
  for (const BackupKeyspace& keyspace : keyspaces) {
    const auto has_it = [&](const BackupRange& range) {
      const auto mode = range.is_raw() ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
      return KeysOf(range).Contains(codec::KeyspacePrefix(mode, keyspace.id()));
    };
    if (std::ranges::any_of(scope, has_it)) *manifest.add_keyspaces() = keyspace;
  }
  return manifest;
}

Result<BackupManifest> Create(Cluster& cluster, Repository& repository,
                              const CreateOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::unique_ptr<LocationLock> lock,
      LocationLock::Acquire(repository.storage(), LocationLock::Purpose::kCreate,
                            {.on_note = options.work.on_note}));
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest, Begin(cluster, repository, options));
  RUTILE_RETURN_IF_ERROR(DropDamagedSpans(repository, options, manifest.mutable_earlier()));
  RUTILE_RETURN_IF_ERROR(DropDamagedSpans(repository, options, manifest.mutable_spans()));
  // Who comes back the next day wants that day's data, whatever the cluster has kept.
  const auto silent = static_cast<std::int64_t>(posix::PosixClock().WallMillis() / 1000) -
                      static_cast<std::int64_t>(manifest.saved_at());
  for (int cuts = 1;; ++cuts) {
    const bool goes_on = (cuts > 1 || Seconds(silent) < kCutLife) && IsCutKept(cluster, manifest);
    if (manifest.timestamp() != 0) {
      options.work.on_note("going on with the backup of " + TimeOf(manifest.timestamp()) +
                           (goes_on ? "" : ", from a new moment"));
    }
    if (!goes_on) RUTILE_RETURN_IF_ERROR(CutAnew(cluster, options, &manifest));
    const Status status = Copier(cluster, repository, *lock, options, &manifest).Run();
    if (status.ok()) break;
    const Code code = status.code();
    const bool may_pass = code == Code::kUnavailable || code == Code::kNotFound ||
                          code == Code::kDeadlineExceeded || code == Code::kOutOfRange;
    if (!may_pass || cuts == kCuts) {
      return Status(code, std::string(status.message()) +
                              ". The same command goes on from here, and `rutile backup prune` "
                              "removes the unfinished backup");
    }
    options.work.on_note(std::string(status.message()));
  }
  Complete(&manifest);
  const Status published = Publish(repository, *lock, options, manifest);
  ReleaseVersionsOf(cluster, manifest);
  RUTILE_RETURN_IF_ERROR(published);
  return manifest;
}

}  // namespace rutile::backup
