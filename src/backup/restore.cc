#include "backup/restore.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>

#include "backup/ranges.h"
#include "backup/repository/catalog.h"
#include "backup/repository/file_check.h"
#include "backup/repository/layers.h"
#include "backup/sst_target.h"
#include "backup/target.h"
#include "proto/pdpb.pb.h"

namespace rutile::backup {
namespace {

// The backup to restore, the log segments to replay after it, and the timestamp at which to stop.
struct RestorePlan {
  BackupManifest backup = {};
  std::vector<BackupManifest> segments = {};
  std::uint64_t at = 0;
};

// Returns the time by which the cluster expires raw keys. The TSO has it, unless PD's reset-ts has
// put the TSO ahead. The time of the stores' latest heartbeat reveals that.
Result<std::uint64_t> ExpiryClockSeconds(Cluster& cluster) {
  constexpr std::uint64_t kMaxHeartbeatAgeMs = 2000;
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, cluster.GetTimestamp());
  RUTILE_ASSIGN_OR_RETURN(const auto all,
                          cluster.CallPlacementLeader<pdpb::GetAllStoresResponse>(
                              "/pdpb.PD/GetAllStores", pdpb::GetAllStoresRequest()));
  std::int64_t heartbeat_ns = 0;
  for (const metapb::Store& store : all.stores()) {
    heartbeat_ns = std::max(heartbeat_ns, store.last_heartbeat());
  }
  const std::uint64_t tso_ms = client::PhysicalMillis(client::Timestamp(timestamp));
  const auto heartbeat_ms = static_cast<std::uint64_t>(heartbeat_ns / 1'000'000);
  const bool is_ahead = heartbeat_ms > 0 && tso_ms > heartbeat_ms + kMaxHeartbeatAgeMs;
  return (is_ahead ? heartbeat_ms : tso_ms) / 1000;
}

// Returns the timestamp to restore, given that backup `id` and the log backup cover everything up
// to `log_end` without a gap.
Result<std::uint64_t> ChooseTimestamp(const std::string& location, const Catalog& catalog,
                                      std::uint64_t id, std::uint64_t log_end,
                                      const RestoreOptions& options) {
  const bool has_gap = catalog.LogEnd() > log_end;
  const std::string closest = fmt::format("; the closest is --at {}", log_end);
  const std::string gap = "the log backup in " + location + " has a gap after " +
                          FormatTimestamp(log_end) + ", so the commits from then to " +
                          FormatTimestamp(catalog.LogEnd()) + " cannot be restored";
  if (!options.at) {
    if (has_gap) {
      options.work.on_note("warning: " + gap);
    } else if (log_end > id) {
      options.work.on_note("the log backup continues to " + FormatTimestamp(log_end) +
                           "; give --at latest to restore up to there");
    }
    return id;
  }
  if (*options.at == RestorePoint::End()) {
    if (has_gap) return Status(Code::kOutOfRange, gap + closest);
    if (!catalog.checkpoint_damage.ok()) {
      options.work.on_note("warning: the end of the log backup cannot be confirmed: " +
                           std::string(catalog.checkpoint_damage.message()));
    }
    return log_end;
  }
  if (*options.at == RestorePoint::Before(options.at->latest) && options.at->latest > log_end &&
      has_gap) {
    return Status(Code::kOutOfRange, gap + closest);
  }
  if (options.at->earliest <= log_end) return std::min(options.at->latest, log_end);
  return Status(Code::kOutOfRange, location + " has nothing between " + FormatTimestamp(log_end) +
                                       " and " + FormatTimestamp(options.at->latest) + closest);
}

Result<RestorePlan> PlanRestore(Repository& repository, const RestoreOptions& options) {
  const std::string& location = repository.storage().location();
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  const std::vector<std::uint64_t>& ids = catalog.backups;
  if (ids.empty()) return Status(Code::kNotFound, location + " has no finished backup");
  const auto after = std::ranges::upper_bound(ids, options.at ? options.at->latest : ids.back());
  if (after == ids.begin()) {
    return Status(Code::kOutOfRange,
                  "the oldest backup in " + location + " was taken at " + FormatTimestamp(ids[0]));
  }
  const std::uint64_t id = *std::prev(after);
  RestorePlan plan;
  RUTILE_ASSIGN_OR_RETURN(plan.backup, repository.LoadBackup(id));
  const std::vector<Segment> chain = ContiguousSegmentsFrom(id, catalog.segments);
  const std::uint64_t log_end = chain.empty() ? id : chain.back().until;
  RUTILE_ASSIGN_OR_RETURN(plan.at, ChooseTimestamp(location, catalog, id, log_end, options));
  for (std::size_t i = 0; i < chain.size() && std::max(id, chain[i].since) < plan.at; ++i) {
    RUTILE_ASSIGN_OR_RETURN(BackupManifest segment, repository.LoadSegment(chain[i]));
    if (segment.cluster_id() != plan.backup.cluster_id()) {
      return Status(Code::kFailedPrecondition,
                    fmt::format("the log backup in {} belongs to another cluster than backup {}; "
                                "--at {} restores the backup alone",
                                location, id, id));
    }
    // Add the keyspaces that were created after the backup.
    for (const BackupKeyspace& keyspace : segment.keyspaces()) {
      const auto& known = plan.backup.keyspaces();
      if (std::ranges::find(known, keyspace.id(), &BackupKeyspace::id) != known.end()) continue;
      *plan.backup.add_keyspaces() = keyspace;
    }
    if (!segment.spans().empty()) plan.segments.push_back(std::move(segment));
    if (chain[i].until >= plan.at) break;
  }
  return plan;
}

bool AppliesTo(const RewriteRule& rule, const BackupSpan& span) {
  return span.pairs() > 0 && rule.is_raw == span.range().is_raw() &&
         !rule.keys.Intersect(KeysOf(span.range())).empty();
}

// Tells the operator how to proceed after a restore has failed halfway.
std::string AdviceAfter(const Status& failure) {
  switch (failure.code()) {
    case Code::kUnavailable:
    case Code::kDeadlineExceeded: return "repeat it with --overwrite";
    case Code::kCorruption:
      return "find an intact backup with `rutile backup verify`, and restore that into an empty "
             "cluster with --at";
    default:
      return "remove the cause (for example, raise max-value-bytes to what the old cluster had), "
             "and then repeat it with --overwrite";
  }
}

// Returns how much a job may write at once: one second's worth of its share of the rate limit.
std::size_t MaxBurstBytes(const WorkOptions& work) {
  return work.bytes_per_second == 0 ? SIZE_MAX : work.bytes_per_second / work.threads;
}

// Executes a RestorePlan. It checks that all files exist and that the target is empty, pre-splits
// regions, and then writes the spans in rounds: the backup's transactional keys, each log segment,
// and the backup's raw keys. Worker threads restore the spans of one round concurrently.
class Restorer {
 public:
  Restorer(Cluster& cluster, Repository& repository, const RestoreOptions& options,
           RestorePlan plan)
      : cluster_(cluster),
        repository_(repository),
        options_(options),
        plan_(std::move(plan)),
        target_(cluster),
        ssts_(cluster, MaxBurstBytes(options.work)) {}

  Result<RestoreResult> Run() {
    RUTILE_ASSIGN_OR_RETURN(rules_,
                            BuildRewriteRules(plan_.backup, options_.selection, cluster_.api(),
                                              [this](const BackupKeyspace& keyspace) {
                                                return target_.GetOrCreateKeyspace(keyspace);
                                              }));
    std::uint64_t total = 0;
    SpanList needed;
    for (const Round& round : PlanRounds()) {
      for (const BackupSpan* span : round.spans) total += span->bytes();
      needed.insert(needed.end(), round.spans.begin(), round.spans.end());
    }
    RUTILE_RETURN_IF_ERROR(RequireFiles(repository_, needed, CheckDepth::kPresence, options_.work)
                               .WithContext("no key was restored"));
    if (!options_.overwrites) RUTILE_RETURN_IF_ERROR(CheckTargetIsEmpty());
    PreSplitRegions();
    WorkRunner work(options_.work, total);
    for (const Round& round : PlanRounds()) {
      const Status status = work.Run(round.spans.size(), [&](std::size_t i) {
        return RestoreSpan(*round.spans[i], round.is_log_segment, work);
      });
      if (status.ok()) continue;
      return Status(status.code(), std::string(status.message()) +
                                       "; some keys may be restored: " + AdviceAfter(status));
    }
    if (unmapped_ > 0) {
      return Status(
          Code::kFailedPrecondition,
          std::to_string(unmapped_) +
              " keys were left out: they are in keyspaces that were never created, and this "
              "cluster uses those ids for other keyspaces; restore into a new cluster");
    }
    if (pairs_ == 0 && expired_ == 0) {
      return Status(Code::kNotFound,
                    "nothing was restored: " + repository_.storage().location() +
                        " has no matching key as of " + FormatTimestamp(plan_.at) +
                        "; check --at, --prefix, --start, --end, --keys and --keyspace");
    }
    return RestoreResult{.backup = plan_.backup.timestamp(),
                         .at = plan_.at,
                         .pairs = pairs_,
                         .bytes = bytes_,
                         .expired = expired_};
  }

 private:
  // Spans that may be restored concurrently.
  struct Round {
    std::vector<const BackupSpan*> spans = {};
    bool is_log_segment = false;
  };

  // Returns whether all raw or all transactional keys are selected. A key that matches no rule must
  // then be reported, or it would be lost unnoticed.
  bool RestoresAllKeys(bool is_raw) const {
    return std::ranges::any_of(rules_, [&](const RewriteRule& rule) {
      return plan_.backup.api_version() != 1 && rule.is_raw == is_raw && rule.prefix.empty();
    });
  }

  // Transactional keys come first: a region that splits checks for them to choose a boundary that
  // transactional clients can decode.
  std::vector<Round> PlanRounds() const {
    std::vector<Round> rounds;
    const auto add = [&](const BackupManifest& manifest, bool is_raw) {
      Round round{.is_log_segment = manifest.since() != 0};
      for (const BackupSpan& span : manifest.spans()) {
        if (span.range().is_raw() != is_raw || span.pairs() == 0) continue;
        const auto applies = [&](const RewriteRule& rule) { return AppliesTo(rule, span); };
        if (RestoresAllKeys(is_raw) || std::ranges::any_of(rules_, applies))
          round.spans.push_back(&span);
      }
      // Shuffle the spans. Adjacent ones share a region, so one leader would get all the work.
      SeededRandom random(manifest.timestamp());
      for (std::size_t i = round.spans.size(); i > 1; --i) {
        std::swap(round.spans[i - 1], round.spans[random.Below(i)]);
      }
      rounds.push_back(std::move(round));
    };
    add(plan_.backup, /*is_raw=*/false);
    for (const BackupManifest& segment : plan_.segments) add(segment, /*is_raw=*/false);
    add(plan_.backup, /*is_raw=*/true);
    return rounds;
  }

  Status CheckTargetIsEmpty() {
    const std::vector<Round> rounds = PlanRounds();
    for (const RewriteRule& rule : rules_) {
      const bool is_used = std::ranges::any_of(rounds, [&](const Round& round) {
        return std::ranges::any_of(round.spans,
                                   [&](const BackupSpan* span) { return AppliesTo(rule, *span); });
      });
      if (!is_used) continue;
      RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> key,
                              target_.FirstKeyIn(RangeOf(rule.is_raw, rule.TargetRange())));
      if (!key) continue;
      return Status(Code::kAlreadyExists,
                    "the cluster already has keys in the target range, such as \"" +
                        client::DisplayKey(*key) +
                        "\"; nothing was written. Restore under another prefix or into another "
                        "keyspace, or give --overwrite");
    }
    return {};
  }

  void PreSplitRegions() {
    std::vector<std::string> keys;
    for (const RewriteRule& rule : rules_) {
      std::uint64_t bytes = 0;
      for (const BackupSpan& span : plan_.backup.spans()) {
        if (!AppliesTo(rule, span)) continue;
        if (bytes >= options_.region_bytes) {
          keys.push_back(rule.Rewrite(span.range().lower()));
          bytes = 0;
        }
        bytes += span.bytes();
      }
    }
    target_.SplitAt(keys);
  }

  // Keeps only each key's last commit up to the restore timestamp, and only if it is later than the
  // backup. The input has each key's newest commit first.
  void KeepLastCommits(std::vector<pairs::Pair>* commits) const {
    std::erase_if(*commits, [&](const pairs::Pair& commit) {
      return commit.time > plan_.at || commit.time <= plan_.backup.timestamp();
    });
    commits->erase(std::ranges::unique(*commits, {}, &pairs::Pair::key).begin(), commits->end());
  }

  Status RestoreSpan(const BackupSpan& span, bool is_log_segment, WorkRunner& work) {
    RUTILE_ASSIGN_OR_RETURN(LoadedPairs loaded,
                            is_log_segment ? LoadCommits(repository_, span)
                                           : LoadPairs(repository_, span, plan_.backup.seed()));
    if (is_log_segment) KeepLastCommits(&loaded.pairs);
    std::size_t matched = 0;
    std::uint64_t counted = 0;
    for (const RewriteRule& rule : rules_) {
      if (!AppliesTo(rule, span)) continue;
      const auto first =
          std::ranges::lower_bound(loaded.pairs, rule.keys.lower, {}, &pairs::Pair::key);
      const auto end = std::partition_point(
          first, loaded.pairs.end(),
          [&](const pairs::Pair& pair) { return rule.keys.Contains(pair.key); });
      matched += static_cast<std::size_t>(end - first);
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t written,
                              Write(rule, {first, end}, is_log_segment, work));
      counted += written;
    }
    if (RestoresAllKeys(span.range().is_raw())) unmapped_ += loaded.pairs.size() - matched;
    return work.ReportProgress(span.bytes() - std::min(counted, span.bytes()), 0);
  }

  // Writes `pairs` under their rewritten keys, skipping expired ones. Returns the bytes written.
  Result<std::uint64_t> Write(const RewriteRule& rule, std::span<const pairs::Pair> pairs,
                              bool is_log_segment, WorkRunner& work) {
    std::uint64_t now = 0;
    if (rule.is_raw) {
      RUTILE_ASSIGN_OR_RETURN(now, ExpiryClockSeconds(cluster_));
    }
    std::vector<Row> rows;
    rows.reserve(pairs.size());
    for (const pairs::Pair& pair : pairs) {
      const bool expires = rule.is_raw && pair.time != 0;
      if (expires && pair.time <= now) {
        ++expired_;
        continue;
      }
      // A node counts a TTL from the start of the current second.
      const std::uint64_t ttl = expires ? pair.time - now : 0;
      rows.push_back({.key = rule.Rewrite(pair.key),
                      .value = pair.value,
                      .expires_at = expires ? pair.time : 0,
                      .ttl_seconds = ttl,
                      .is_deleted = pair.is_deleted});
    }
    std::uint64_t all = 0;
    for (std::span<const Row> rest = rows; !rest.empty();) {
      RUTILE_ASSIGN_OR_RETURN(const std::size_t count,
                              WriteSome(rule.is_raw, is_log_segment, rest));
      std::uint64_t bytes = 0;
      for (const Row& row : rest.first(count)) bytes += row.key.size() + row.value.size();
      rest = rest.subspan(count);
      pairs_ += count;
      bytes_ += bytes;
      all += bytes;
      RUTILE_RETURN_IF_ERROR(work.ReportProgress(bytes, bytes));
    }
    return all;
  }

  // Writes some rows from the start of `rows`, and returns their number. The SSTs of a log segment
  // would overlap all the data before it, and so fill level 0.
  Result<std::size_t> WriteSome(bool is_raw, bool is_log_segment, std::span<const Row> rows) {
    if (!is_log_segment) {
      RUTILE_ASSIGN_OR_RETURN(const std::size_t ingested, ssts_.Ingest(is_raw, rows));
      if (ingested > 0) return ingested;
    }
    return is_raw ? target_.PutRaw(rows) : target_.Commit(rows);
  }

  Cluster& cluster_;
  Repository& repository_;
  const RestoreOptions& options_;
  const RestorePlan plan_;
  RestoreTarget target_;
  SstTarget ssts_;
  std::vector<RewriteRule> rules_;
  // `unmapped_` counts the selected keys that match no rule.
  std::atomic<std::uint64_t> pairs_ = 0, bytes_ = 0, expired_ = 0, unmapped_ = 0;
};

}  // namespace

Result<RestoreResult> Restore(Cluster& cluster, Repository& repository,
                              const RestoreOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(RestorePlan plan, PlanRestore(repository, options));
  return Restorer(cluster, repository, options, std::move(plan)).Run();
}

}  // namespace rutile::backup
