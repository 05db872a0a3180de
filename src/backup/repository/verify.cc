#include "backup/repository/verify.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "backup/ranges.h"
#include "backup/repository/catalog.h"
#include "backup/repository/layers.h"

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

Status Gather(const Result<BackupManifest>& loaded, SpansToRead* spans,
              std::set<std::uint64_t>* clusters, Verdict* verdict) {
  if (loaded.status().code() == Code::kCorruption) {
    verdict->damage.emplace_back(loaded.status().message());
    return {};
  }
  RUTILE_RETURN_IF_ERROR(loaded.status());
  const BackupManifest& manifest = loaded.value();
  clusters->insert(manifest.cluster_id());
  const bool is_segment = manifest.since() != 0;
  const std::string owner = is_segment ? "the archive from " + TimeOf(manifest.since()) + " on"
                                       : fmt::format("backup {}", manifest.timestamp());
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

Status CheckLogCoverage(Repository& repository, const Catalog& catalog, const WorkOptions& options,
                        Verdict* verdict) {
  if (!catalog.checkpoint_damage.ok()) {
    verdict->damage.emplace_back(catalog.checkpoint_damage.message());
  }
  RUTILE_ASSIGN_OR_RETURN(const std::vector<LogGap> gaps, FindLogGaps(repository, catalog));
  for (const LogGap& gap : gaps) {
    if (gap.is_lost || !gap.is_before_newest_backup) {
      verdict->damage.push_back(gap.ToString());
    } else {
      options.on_note("warning: " + gap.ToString());
    }
  }
  return {};
}

}  // namespace

Result<Verdict> Verify(Repository& repository, std::optional<std::uint64_t> only,
                       const WorkOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  std::vector<std::uint64_t> ids = catalog.backups;
  std::vector<Segment> segments = catalog.segments;
  if (only) {
    std::erase_if(ids, [&](std::uint64_t id) { return id != *only; });
    segments.clear();
  }
  if (ids.empty()) {
    return Status(Code::kNotFound,
                  repository.storage().location() + " has no " +
                      (only ? fmt::format("backup {}", *only) : "finished backup"));
  }
  Verdict verdict{.backups = ids.size(), .segments = segments.size()};
  SpansToRead all;
  std::set<std::uint64_t> clusters;
  for (const std::uint64_t id : ids) {
    RUTILE_RETURN_IF_ERROR(Gather(repository.LoadBackup(id), &all, &clusters, &verdict));
  }
  for (const Segment& segment : segments) {
    RUTILE_RETURN_IF_ERROR(Gather(repository.LoadSegment(segment), &all, &clusters, &verdict));
  }
  if (clusters.size() > 1) {
    verdict.damage.push_back(fmt::format("the location mixes the data of clusters {} and {}",
                                         *clusters.begin(), *clusters.rbegin()));
  }
  if (!only) RUTILE_RETURN_IF_ERROR(CheckLogCoverage(repository, catalog, options, &verdict));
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

}  // namespace rutile::backup
