#include "transfer/repository/verify.h"

#include <fmt/core.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "transfer/repository/catalog.h"
#include "transfer/repository/layers.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

// Backups share spans, so spans are deduplicated and each is read once.
struct SpanToRead {
  BackupSpan span = {};
  std::uint64_t seed = 0;
  bool is_log_segment = false;
  std::string owners = {};  // The backups and segments that use the span, for messages.
  std::uint64_t newest_owner = 0;
  Status found = {};
};
using SpansToRead = std::map<std::string, SpanToRead>;

void AddDamage(std::uint64_t until, std::string_view what, VerifyReport* report) {
  report->damage.emplace_back(what);
  report->damaged_until = std::max(report->damaged_until, until);
}

Status CollectSpans(std::uint64_t timestamp, const Result<BackupManifest>& loaded,
                    SpansToRead* spans, std::set<std::uint64_t>* clusters,
                    std::set<std::uint64_t>* states, VerifyReport* report) {
  if (loaded.status().code() == Code::kCorruption) {
    AddDamage(timestamp, loaded.status().message(), report);
    return {};
  }
  RUTILE_RETURN_IF_ERROR(loaded.status());
  const BackupManifest& manifest = loaded.value();
  clusters->insert(manifest.cluster_id());
  states->insert(manifest.state_timestamp());
  const bool is_segment = manifest.since() != 0;
  const std::string owner = is_segment
                                ? "the log backup from " + FormatTimestamp(manifest.since()) + " on"
                                : fmt::format("backup {}", manifest.timestamp());
  for (const BackupRange& range : manifest.scope()) {
    if (is_segment || Gaps(range, manifest.spans()).empty()) continue;
    AddDamage(timestamp, owner + " does not cover all of its keys", report);
  }
  for (const BackupSpan& span : manifest.spans()) {
    if (span.pairs() == 0) continue;
    SpanToRead& entry = (*spans)[span.SerializeAsString()];
    entry = {.span = span,
             .seed = manifest.seed(),
             .is_log_segment = is_segment,
             .owners = entry.owners + (entry.owners.empty() ? "" : ", ") + owner,
             .newest_owner = std::max(entry.newest_owner, timestamp)};
  }
  return {};
}

Status CheckStates(Repository& repository, const std::set<std::uint64_t>& states,
                   VerifyReport* report) {
  for (const std::uint64_t timestamp : states) {
    const Status loaded = repository.LoadState(timestamp).status();
    if (loaded.code() != Code::kCorruption) RUTILE_RETURN_IF_ERROR(loaded);
    if (!loaded.ok()) AddDamage(timestamp, loaded.message(), report);
  }
  return {};
}

Status CheckLogCoverage(Repository& repository, const Catalog& catalog,
                        const job::WorkOptions& options, VerifyReport* report) {
  if (!catalog.checkpoint_damage.ok()) {
    report->damage.emplace_back(catalog.checkpoint_damage.message());
  }
  RUTILE_ASSIGN_OR_RETURN(const std::vector<LogGap> gaps, FindLogGaps(repository, catalog));
  for (const LogGap& gap : gaps) {
    if (gap.is_lost || !gap.is_before_newest_backup) {
      report->damage.push_back(gap.ToString());
    } else {
      options.on_note("warning: " + gap.ToString());
    }
  }
  return {};
}

}  // namespace

void WarnIfDiverged(const BackupManifest& backup, const job::WorkOptions& options) {
  if (backup.diverged_regions().empty()) return;
  options.on_note(
      fmt::format("warning: backup {} may hold wrong data, because it was made while the replicas "
                  "of region {} differed",
                  backup.timestamp(), fmt::join(backup.diverged_regions(), ", ")));
}

Result<VerifyReport> Verify(Repository& repository, std::optional<std::uint64_t> only,
                            const job::WorkOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  std::vector<std::uint64_t> ids = catalog.backups;
  std::vector<Segment> segments = catalog.AllSegments();
  if (only) {
    std::erase_if(ids, [&](std::uint64_t id) { return id != *only; });
    segments.clear();
  }
  if (ids.empty()) {
    return Status(Code::kNotFound,
                  repository.storage().location() + " has no " +
                      (only ? fmt::format("backup {}", *only) : "finished backup"));
  }
  VerifyReport report{.backups = ids.size(), .segments = segments.size()};
  SpansToRead all;
  std::set<std::uint64_t> clusters;
  std::set<std::uint64_t> states;
  for (const std::uint64_t id : ids) {
    const Result<BackupManifest> manifest = repository.LoadBackup(id);
    if (manifest.ok()) WarnIfDiverged(manifest.value(), options);
    RUTILE_RETURN_IF_ERROR(CollectSpans(id, manifest, &all, &clusters, &states, &report));
  }
  for (const Segment& segment : segments) {
    RUTILE_RETURN_IF_ERROR(CollectSpans(segment.until, catalog.LoadSegment(repository, segment),
                                        &all, &clusters, &states, &report));
  }
  if (!only) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> listed, repository.States());
    states.insert(listed.begin(), listed.end());
  }
  // No restore uses a state from before its backup.
  states.erase(states.begin(), states.lower_bound(ids.front()));
  RUTILE_RETURN_IF_ERROR(CheckStates(repository, states, &report));
  if (clusters.size() > 1) {
    report.damage.push_back(fmt::format("the location mixes the data of clusters {} and {}",
                                        *clusters.begin(), *clusters.rbegin()));
  }
  if (!only) RUTILE_RETURN_IF_ERROR(CheckLogCoverage(repository, catalog, options, &report));
  std::vector<SpanToRead*> spans;
  for (auto& [bytes, entry] : all) {
    spans.push_back(&entry);
    report.bytes += entry.span.bytes();
  }
  job::WorkRunner work(options, report.bytes);
  RUTILE_RETURN_IF_ERROR(work.Run(spans.size(), [&](std::size_t i) {
    SpanToRead& entry = *spans[i];
    entry.found = entry.is_log_segment ? LoadCommits(repository, entry.span).status()
                                       : LoadPairs(repository, entry.span, entry.seed).status();
    if (!entry.found.ok() && entry.found.code() != Code::kCorruption) return entry.found;
    return work.ReportProgress(entry.span.bytes(), entry.span.bytes());
  }));
  for (const SpanToRead* entry : spans) {
    if (entry->found.ok()) continue;
    AddDamage(entry->newest_owner, entry->owners + ": " + std::string(entry->found.message()),
              &report);
  }
  return report;
}

}  // namespace rutile::backup
