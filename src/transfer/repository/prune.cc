#include "transfer/repository/prune.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "transfer/repository/catalog.h"
#include "transfer/repository/location_lock.h"

namespace rutile::backup {
namespace {

// Executes one run of Prune() on the calling thread, while the location is locked. It lists all
// files once, and removes only files from that listing.
class Pruner {
 public:
  Pruner(Repository& repository, const PruneOptions& options, LocationLock& lock)
      : repository_(repository), storage_(repository.storage()), options_(options), lock_(lock) {}

  Result<PruneResult> Run() {
    // The order matters. If no log backup is writing after the files were listed, each of its
    // listed files either belongs to a segment in the catalog or never will.
    for (const char* directory : Repository::kDirectories) {
      RUTILE_ASSIGN_OR_RETURN(listed_[directory], storage_.List(directory));
    }
    RUTILE_ASSIGN_OR_RETURN(is_log_writing_,
                            LocationLock::IsLogBackupWriting(storage_, {.work = options_.work}));
    RUTILE_ASSIGN_OR_RETURN(catalog_, Catalog::Load(repository_));
    const std::span<const std::uint64_t> ids = catalog_.backups;
    const auto kept = ids.subspan(CountExpired(catalog_.backups, options_));
    const auto dropped = ids.first(ids.size() - kept.size());
    RUTILE_ASSIGN_OR_RETURN(const std::set<std::string> needed, NeededFiles(kept));
    if (!dropped.empty()) RUTILE_RETURN_IF_ERROR(CheckCanDrop(dropped, kept));

    // Manifests go first, so that none is left without its files.
    for (const std::uint64_t id : dropped) {
      RUTILE_RETURN_IF_ERROR(Remove([&] { return repository_.RemoveBackup(id); }));
      ++pruned_.backups;
    }
    RUTILE_RETURN_IF_ERROR(RemoveUnfinished());
    RUTILE_RETURN_IF_ERROR(RemoveFiles(Repository::kData, [&](const std::string& name) {
      return ParseTimestampPrefix(name) && !needed.contains(Repository::kData + ("/" + name));
    }));
    RUTILE_RETURN_IF_ERROR(RemoveLogUpTo(kept.empty() ? 0 : kept.front()));
    RUTILE_RETURN_IF_ERROR(RemoveFiles(Repository::kStates, [&](const std::string& name) {
      return !kept.empty() && ParseTimestampPrefix(name).value_or(UINT64_MAX) < kept.front();
    }));
    RUTILE_RETURN_IF_ERROR(RemoveTemporaryFiles());
    if (!options_.is_dry_run) LocationLock::RemoveReleased(storage_);
    if (ids.empty() && pruned_.files == 0 && !pruned_.unfinished) {
      return Status(Code::kNotFound, storage_.location() + " has no finished backup to prune");
    }
    return pruned_;
  }

 private:
  Status Remove(const std::function<Status()>& remove) {
    RUTILE_RETURN_IF_ERROR(options_.work.process->CheckStop());
    RUTILE_RETURN_IF_ERROR(lock_.Check());
    return options_.is_dry_run ? Status() : remove();
  }

  Result<std::set<std::string>> NeededFiles(std::span<const std::uint64_t> kept) {
    std::set<std::string> needed;
    const auto add = [&](const Spans& spans) {
      for (const BackupSpan& span : spans) {
        for (const BackupObject* object : ObjectsOf(span)) needed.insert(object->name());
      }
    };
    for (const std::uint64_t id : kept) {
      const Result<BackupManifest> manifest = repository_.LoadBackup(id);
      if (manifest.status().code() == Code::kCorruption) {
        return Status(Code::kCorruption,
                      std::string(manifest.status().message()) +
                          ", so the files that it needs are unknown and nothing was removed; "
                          "repair or delete that manifest");
      }
      RUTILE_RETURN_IF_ERROR(manifest.status());
      add(manifest.value().spans());
    }
    if (!options_.keeps_unfinished) return needed;
    RUTILE_ASSIGN_OR_RETURN(const auto unfinished, repository_.LoadUnfinished());
    if (unfinished) {
      add(unfinished->spans());
      add(unfinished->earlier());
    }
    return needed;
  }

  // Backups are only removed in favor of an intact backup of the same cluster that has keys.
  Status CheckCanDrop(std::span<const std::uint64_t> dropped, std::span<const std::uint64_t> kept) {
    const auto is_trusted = [this](std::uint64_t id) {
      const Result<BackupManifest> manifest = repository_.LoadBackup(id);
      return manifest.ok() && manifest.value().diverged_regions().empty();
    };
    // A backup from before a divergence can only be replaced by one that has none either.
    const bool needs_trusted = std::ranges::any_of(dropped, is_trusted);
    if (needs_trusted && std::ranges::none_of(kept, is_trusted)) {
      return Status(Code::kFailedPrecondition,
                    "every backup that would be kept was made while replicas differed, so nothing "
                    "was removed; run `rutile region check` and back up again, or raise --keep");
    }
    Status damage;
    for (auto id = kept.rbegin(); id != kept.rend(); ++id) {
      RUTILE_ASSIGN_OR_RETURN(const BackupManifest manifest, repository_.LoadBackup(*id));
      if (needs_trusted && !manifest.diverged_regions().empty()) continue;
      if (!HasPairs(manifest.spans()) && !options_.allows_empty && AnyHasPairs(dropped)) continue;
      damage = RequireFiles(repository_, ListOf(manifest.spans()), options_.check, options_.work);
      if (damage.ok()) return CheckSameCluster(manifest.cluster_id(), dropped);
      if (damage.code() != Code::kCorruption) return damage;
      options_.work.on_note(
          fmt::format("warning: backup {} is damaged: {}", *id, damage.message()));
    }
    const std::string every =
        needs_trusted && !std::ranges::all_of(kept, is_trusted)
            ? "every backup that would be kept was made while replicas differed, or is "
            : "every backup that would be kept is ";
    if (damage.ok()) {
      return Status(
          Code::kFailedPrecondition,
          every +
              "empty, while older ones have keys, so "
              "nothing was removed; raise --keep, or give --allow-empty to lose those keys");
    }
    return Status(Code::kCorruption, every +
                                         "damaged, so nothing was removed; run `rutile "
                                         "backup create` first, or raise --keep");
  }

  bool AnyHasPairs(std::span<const std::uint64_t> ids) {
    return std::ranges::any_of(ids, [this](std::uint64_t id) {
      const Result<BackupManifest> manifest = repository_.LoadBackup(id);
      return !manifest.ok() || HasPairs(manifest.value().spans());
    });
  }

  Status CheckSameCluster(std::uint64_t cluster_id, std::span<const std::uint64_t> ids) {
    for (const std::uint64_t id : ids) {
      // A backup that is damaged, or whose key was retired, must remain removable.
      const Result<BackupManifest> manifest = repository_.LoadBackup(id);
      if (!manifest.ok() || manifest.value().cluster_id() == cluster_id) continue;
      return Status(Code::kFailedPrecondition,
                    fmt::format("{} has backups of two clusters, {} and {}, so nothing was "
                                "removed; delete the unwanted manifests in backups/",
                                storage_.location(), manifest.value().cluster_id(), cluster_id));
    }
    return {};
  }

  Status RemoveUnfinished() {
    if (options_.keeps_unfinished) return {};
    const std::vector<std::string>& names = listed_[Repository::kUnfinished];
    if (std::ranges::find(names, Repository::kManifest) == names.end()) return {};
    pruned_.unfinished = true;
    return Remove([&] { return repository_.RemoveUnfinished(); });
  }

  // Removes the segments that end by `oldest_backup`, and objects that belong to no segment.
  Status RemoveLogUpTo(std::uint64_t oldest_backup) {
    std::set<std::uint64_t> kept_ends;  // A segment's objects are named after its end.
    for (const Segment& segment : catalog_.segments) {
      if (segment.until > oldest_backup) {
        kept_ends.insert(segment.until);
        continue;
      }
      RUTILE_RETURN_IF_ERROR(Remove([&] { return repository_.RemoveSegment(segment); }));
      ++pruned_.segments;
    }
    const bool is_checkpoint_obsolete =
        catalog_.checkpoint.timestamp() <= oldest_backup && kept_ends.empty();
    if (is_checkpoint_obsolete && !is_log_writing_ && !listed_[Repository::kCheckpoint].empty()) {
      RUTILE_RETURN_IF_ERROR(Remove([&] { return repository_.RemoveCheckpoint(); }));
    }
    const std::uint64_t settled =
        is_log_writing_ ? std::min(oldest_backup, catalog_.LogEnd()) : UINT64_MAX;
    return RemoveFiles(Repository::kCommits, [&](const std::string& name) {
      const std::optional<std::uint64_t> end = ParseTimestampPrefix(name);
      return end && *end <= settled && !kept_ends.contains(*end);
    });
  }

  // A process that is killed while it writes a manifest to local storage leaves a temporary file.
  Status RemoveTemporaryFiles() {
    const auto is_temporary = [](const std::string& name) {
      return name.ends_with(".new") &&
             (ParseTimestampPrefix(name) || name.starts_with(Repository::kManifest));
    };
    RUTILE_RETURN_IF_ERROR(RemoveFiles(Repository::kBackups, is_temporary));
    RUTILE_RETURN_IF_ERROR(RemoveFiles(Repository::kUnfinished, is_temporary));
    if (is_log_writing_) return {};
    RUTILE_RETURN_IF_ERROR(RemoveFiles(Repository::kLogSegments, is_temporary));
    return RemoveFiles(Repository::kCheckpoint, is_temporary);
  }

  template <class Predicate>
  Status RemoveFiles(const char* directory, const Predicate& is_obsolete) {
    for (const std::string& name : listed_[directory]) {
      if (!is_obsolete(name)) continue;
      RUTILE_RETURN_IF_ERROR(Remove([&] { return storage_.Remove(directory + ("/" + name)); }));
      ++pruned_.files;
    }
    return {};
  }

  Repository& repository_;
  external::Storage& storage_;
  const PruneOptions& options_;
  LocationLock& lock_;
  std::map<std::string, std::vector<std::string>> listed_;  // The names in each directory.
  bool is_log_writing_ = false;
  Catalog catalog_;
  PruneResult pruned_;
};

Result<bool> HasBackupFiles(external::Storage& storage) {
  for (const char* directory : Repository::kDirectories) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage.List(directory));
    if (!names.empty()) return true;
  }
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> locks,
                          storage.List(LocationLock::kDirectory));
  return !locks.empty();
}

}  // namespace

std::size_t CountExpired(const std::vector<std::uint64_t>& backups, const PruneOptions& options) {
  std::size_t count = 0;
  while (count + options.keep < backups.size() && backups[count + 1] <= options.keep_since) ++count;
  return count;
}

Result<PruneResult> Prune(Repository& repository, const PruneOptions& options) {
  external::Storage& storage = repository.storage();
  // This comes before the lock, which would create a misspelled directory.
  RUTILE_ASSIGN_OR_RETURN(const bool has_files, HasBackupFiles(storage));
  if (!has_files) {
    return Status(Code::kNotFound, storage.location() + " has no backups; check the location");
  }
  RUTILE_ASSIGN_OR_RETURN(
      const std::unique_ptr<LocationLock> lock,
      LocationLock::Acquire(storage, LocationLock::Purpose::kPrune, {.work = options.work}));
  return Pruner(repository, options, *lock).Run();
}

}  // namespace rutile::backup
