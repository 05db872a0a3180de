#include "backup/upkeep.h"

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "backup/layers.h"
#include "backup/ranges.h"

namespace rutile::backup {
namespace {

// Backups share spans, and each is read once.
struct SpanToRead {
  BackupSpan span = {};
  std::uint64_t seed = 0;
  bool is_of_commits = false;
  std::string owners = {};
  Status found = {};
};
using SpansToRead = std::map<std::string, SpanToRead>;

Status Gather(const Result<BackupManifest>& loaded, SpansToRead* spans, Verdict* verdict) {
  if (loaded.status().code() == Code::kCorruption) {
    verdict->damage.emplace_back(loaded.status().message());
    return {};
  }
  RUTILE_RETURN_IF_ERROR(loaded.status());
  const BackupManifest& manifest = loaded.value();
  const bool is_segment = manifest.since() != 0;
  const std::string owner = is_segment ? "the archive from " + TimeOf(manifest.since()) + " on"
                                       : "backup " + std::to_string(manifest.timestamp());
  for (const BackupRange& range : manifest.scope()) {
    if (is_segment || Gaps(range, manifest.spans()).empty()) continue;
    verdict->damage.push_back(owner + " does not cover all of its keys");
  }
  for (const BackupSpan& span : manifest.spans()) {
    if (span.pairs() == 0) continue;
    SpanToRead& one = (*spans)[span.SerializeAsString()];
    one = {.span = span,
           .seed = manifest.seed(),
           .is_of_commits = is_segment,
           .owners = one.owners + (one.owners.empty() ? "" : ", ") + owner};
  }
  return {};
}

void NoteNeeded(const Spans& spans, std::set<std::string>* needed) {
  for (const BackupSpan& span : spans) {
    for (const BackupLayer& layer : span.layers()) {
      needed->insert({layer.pairs().name(), layer.index().name()});
    }
  }
}

// Those of a folder that were written up to a timestamp and are not needed.
Status RemoveFiles(Storage& storage, const std::string& folder, std::uint64_t until,
                   const std::set<std::string>& needed, Pruned* pruned) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage.List(folder));
  for (const std::string& name : names) {
    const std::string path = std::string(folder).append("/").append(name);
    if (TimestampIn(name).value_or(UINT64_MAX) > until || needed.contains(path)) continue;
    RUTILE_RETURN_IF_ERROR(storage.Remove(path));
    ++pruned->files;
  }
  return {};
}

}  // namespace

Result<Verdict> Verify(Repository& repository, std::optional<std::uint64_t> only,
                       const WorkOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::uint64_t> ids, repository.Backups());
  RUTILE_ASSIGN_OR_RETURN(std::vector<Segment> segments, repository.Segments());
  if (only) {
    std::erase_if(ids, [&](std::uint64_t id) { return id != *only; });
    segments.clear();
  }
  if (ids.empty()) {
    return Status(Code::kNotFound,
                  repository.storage().location() + " has no " +
                      (only ? "backup " + std::to_string(*only) : "finished backup"));
  }
  Verdict verdict{.backups = ids.size(), .segments = segments.size()};
  SpansToRead all;
  for (const std::uint64_t id : ids) {
    RUTILE_RETURN_IF_ERROR(Gather(repository.LoadBackup(id), &all, &verdict));
  }
  for (const Segment& segment : segments) {
    RUTILE_RETURN_IF_ERROR(Gather(repository.LoadSegment(segment), &all, &verdict));
  }
  std::vector<SpanToRead*> spans;
  for (auto& [bytes, one] : all) {
    spans.push_back(&one);
    verdict.bytes += one.span.bytes();
  }
  Work work(options, verdict.bytes);
  RUTILE_RETURN_IF_ERROR(work.Run(spans.size(), [&](std::size_t i) {
    SpanToRead& one = *spans[i];
    one.found = one.is_of_commits ? LoadCommits(repository, one.span).status()
                                  : LoadPairs(repository, one.span, one.seed).status();
    if (!one.found.ok() && one.found.code() != Code::kCorruption) return one.found;
    return work.Step(one.span.bytes(), one.span.bytes());
  }));
  for (const SpanToRead* one : spans) {
    if (!one->found.ok())
      verdict.damage.push_back(one->owners + ": " + std::string(one->found.message()));
  }
  return verdict;
}

Result<Pruned> Prune(Repository& repository, std::size_t keep) {
  // In this order: a backup that is finished in between is seen as one or the other.
  RUTILE_ASSIGN_OR_RETURN(const std::optional<BackupManifest> begun, repository.LoadUnfinished());
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> ids, repository.Backups());
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Segment> segments, repository.Segments());
  Pruned pruned{.backups = ids.size() - std::min(keep, ids.size())};
  if (ids.empty()) return pruned;
  const std::span<const std::uint64_t> kept = std::span(ids).subspan(pruned.backups);
  std::set<std::string> needed;
  for (const std::uint64_t id : kept) {
    RUTILE_ASSIGN_OR_RETURN(const BackupManifest manifest, repository.LoadBackup(id));
    NoteNeeded(manifest.spans(), &needed);
  }
  if (begun) {
    NoteNeeded(begun->spans(), &needed);
    NoteNeeded(begun->earlier(), &needed);
  }
  // Manifests go first, so that none is left without its files.
  for (const std::uint64_t id : std::span(ids).first(pruned.backups)) {
    RUTILE_RETURN_IF_ERROR(repository.RemoveBackup(id));
  }
  for (const Segment& segment : segments) {
    if (segment.until > kept.front()) break;
    RUTILE_RETURN_IF_ERROR(repository.RemoveSegment(segment));
    ++pruned.segments;
  }
  Storage& storage = repository.storage();
  RUTILE_RETURN_IF_ERROR(RemoveFiles(storage, Repository::kData, kept.back(), needed, &pruned));
  RUTILE_RETURN_IF_ERROR(RemoveFiles(storage, Repository::kCommits, kept.front(), {}, &pruned));
  return pruned;
}

}  // namespace rutile::backup
