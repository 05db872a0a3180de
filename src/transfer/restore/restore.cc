#include "transfer/restore/restore.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "job/ranges.h"
#include "proto/pdpb.pb.h"
#include "transfer/repository/file_check.h"
#include "transfer/repository/layers.h"
#include "transfer/restore/restore_plan.h"
#include "transfer/restore/sst_target.h"
#include "transfer/restore/target.h"

namespace rutile::backup {
namespace {

// A restore merges this much of the log backup in memory, and gives each job a part of this size.
constexpr std::uint64_t kLogRoundBytes = std::uint64_t{32} << 20;
constexpr std::uint64_t kLogJobBytes = std::uint64_t{512} << 10;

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
// regions, and then writes the spans in rounds: the backup's transactional keys, their log, the
// backup's raw keys, and their log. Worker threads restore the keys of one round concurrently.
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
      const auto restore_span = [&](std::size_t i) { return RestoreSpan(*round.spans[i], work); };
      const Status status =
          round.is_log ? ReplayLog(round, work) : work.Run(round.spans.size(), restore_span);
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
                         .raw_at = plan_.raw_at,
                         .pairs = pairs_,
                         .bytes = bytes_,
                         .expired = expired_};
  }

 private:
  // Spans that are restored together.
  struct Round {
    std::vector<const BackupSpan*> spans = {};
    bool is_raw = false;
    bool is_log = false;
  };

  // Returns whether all raw or all transactional keys are selected. A key that matches no rule must
  // then be reported, or it would be lost unnoticed.
  bool RestoresAllKeys(bool is_raw) const {
    return std::ranges::any_of(rules_, [&](const RewriteRule& rule) {
      return plan_.backup.api_version() != 1 && rule.is_raw == is_raw && rule.prefix.empty();
    });
  }

  bool IsSelected(const BackupSpan& span, bool is_raw) const {
    if (span.range().is_raw() != is_raw || span.pairs() == 0) return false;
    const auto applies = [&](const RewriteRule& rule) { return AppliesTo(rule, span); };
    return RestoresAllKeys(is_raw) || std::ranges::any_of(rules_, applies);
  }

  // Transactional keys come first: a region that splits checks for them to choose a boundary that
  // transactional clients can decode.
  std::vector<Round> PlanRounds() const {
    std::vector<Round> rounds;
    for (const bool is_raw : {false, true}) {
      Round round{.is_raw = is_raw};
      for (const BackupSpan& span : plan_.backup.spans()) {
        if (IsSelected(span, is_raw)) round.spans.push_back(&span);
      }
      // Shuffle the spans. Adjacent ones share a region, so one leader would get all the work.
      SeededRandom random(plan_.backup.timestamp());
      for (std::size_t i = round.spans.size(); i > 1; --i) {
        std::swap(round.spans[i - 1], round.spans[random.Below(i)]);
      }
      rounds.push_back(std::move(round));
      if (!is_raw || plan_.raw_at == plan_.at) PlanLogRounds(is_raw, &rounds);
    }
    return rounds;
  }

  void PlanLogRounds(bool is_raw, std::vector<Round>* rounds) const {
    std::uint64_t bytes = kLogRoundBytes;
    for (const BackupManifest& segment : plan_.segments) {
      for (const BackupSpan& span : segment.spans()) {
        if (!IsSelected(span, is_raw)) continue;
        if (bytes >= kLogRoundBytes) {
          rounds->push_back({.is_raw = is_raw, .is_log = true});
          bytes = 0;
        }
        rounds->back().spans.push_back(&span);
        bytes += span.bytes();
      }
    }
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

  const RangeDeletions& DeletionsOf(bool is_raw) const {
    return is_raw ? plan_.raw_deletions : plan_.deletions;
  }

  Status RestoreSpan(const BackupSpan& span, WorkRunner& work) {
    RUTILE_ASSIGN_OR_RETURN(LoadedPairs loaded, LoadPairs(repository_, span, plan_.backup.seed()));
    const bool is_raw = span.range().is_raw();
    std::erase_if(loaded.pairs, [&](const pairs::Pair& pair) {
      return DeletionsOf(is_raw).Removes(pair.key, plan_.backup.timestamp());
    });
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t written,
                            WriteSelected(is_raw, loaded.pairs, /*is_log=*/false, work));
    return work.ReportProgress(span.bytes() - std::min(written, span.bytes()), 0);
  }

  // Merges the spans of a round and writes only the last commit of each key, so the time that a
  // restore takes depends on the volume of the log backup, not on the number of its segments.
  Status ReplayLog(const Round& round, WorkRunner& work) {
    std::vector<LoadedPairs> loaded(round.spans.size());
    RUTILE_RETURN_IF_ERROR(work.Run(loaded.size(), [&](std::size_t i) {
      RUTILE_ASSIGN_OR_RETURN(loaded[i], LoadCommits(repository_, *round.spans[i]));
      return Status();
    }));
    const std::vector<pairs::Pair> commits = LastCommits(round.is_raw, &loaded);
    std::vector<std::span<const pairs::Pair>> jobs;
    std::uint64_t job_bytes = 0;
    for (std::size_t first = 0, i = 0; i < commits.size(); ++i) {
      job_bytes += commits[i].record.size();
      if (job_bytes < kLogJobBytes && i + 1 < commits.size()) continue;
      jobs.push_back(std::span(commits).subspan(first, i + 1 - first));
      first = i + 1;
      job_bytes = 0;
    }
    std::atomic<std::uint64_t> written = 0;
    RUTILE_RETURN_IF_ERROR(work.Run(jobs.size(), [&](std::size_t i) {
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t bytes,
                              WriteSelected(round.is_raw, jobs[i], /*is_log=*/true, work));
      written += bytes;
      return Status();
    }));
    std::uint64_t total = 0;
    for (const BackupSpan* span : round.spans) total += span->bytes();
    return work.ReportProgress(total - std::min(written.load(), total), 0);
  }

  // Returns each key's last commit after the backup and up to the restore timestamp, in key order.
  // Raw puts get the form that they have in a backup. The result points into `loaded`.
  std::vector<pairs::Pair> LastCommits(bool is_raw, std::vector<LoadedPairs>* loaded) const {
    std::vector<pairs::Pair> commits;
    for (LoadedPairs& span : *loaded) {
      for (const pairs::Pair& commit : std::exchange(span.pairs, {})) {
        if (commit.time > plan_.at || commit.time <= plan_.backup.timestamp()) continue;
        if (!DeletionsOf(is_raw).Removes(commit.key, commit.time)) commits.push_back(commit);
      }
    }
    SortCommits(&commits);
    commits.erase(std::ranges::unique(commits, {}, &pairs::Pair::key).begin(), commits.end());
    if (!is_raw) return commits;
    for (pairs::Pair& commit : commits) {
      // Only a deletion does not decode, because LoadCommits() has checked the puts.
      const RawCommit put = DecodeRawCommit(commit.value).value_or(RawCommit());
      commit.value = put.value;
      commit.time = put.expires_at;
    }
    return commits;
  }

  // Writes those of the sorted `pairs` that a rule selects. Returns the bytes written.
  Result<std::uint64_t> WriteSelected(bool is_raw, std::span<const pairs::Pair> pairs, bool is_log,
                                      WorkRunner& work) {
    std::size_t matched = 0;
    std::uint64_t all = 0;
    for (const RewriteRule& rule : rules_) {
      if (rule.is_raw != is_raw) continue;
      const auto first = std::ranges::lower_bound(pairs, rule.keys.lower, {}, &pairs::Pair::key);
      const auto end = std::partition_point(first, pairs.end(), [&](const pairs::Pair& pair) {
        return rule.keys.Contains(pair.key);
      });
      if (first == end) continue;
      matched += static_cast<std::size_t>(end - first);
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t written, Write(rule, {first, end}, is_log, work));
      all += written;
    }
    if (RestoresAllKeys(is_raw)) unmapped_ += pairs.size() - matched;
    return all;
  }

  // Writes `pairs` under their rewritten keys, skipping expired ones. Returns the bytes written.
  Result<std::uint64_t> Write(const RewriteRule& rule, std::span<const pairs::Pair> pairs,
                              bool is_log, WorkRunner& work) {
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
        // The put has replaced a value that an earlier round may have written.
        if (is_log) rows.push_back({.key = rule.Rewrite(pair.key), .is_deleted = true});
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
    if (!rule.is_raw || !is_log) return WriteRows(rule.is_raw, is_log, rows, work);
    // Raw puts and deletions are different calls.
    const auto puts = std::ranges::stable_partition(rows, &Row::is_deleted).begin();
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t deleted,
                            WriteRows(rule.is_raw, is_log, {rows.begin(), puts}, work));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t put,
                            WriteRows(rule.is_raw, is_log, {puts, rows.end()}, work));
    return deleted + put;
  }

  Result<std::uint64_t> WriteRows(bool is_raw, bool is_log, std::span<const Row> rows,
                                  WorkRunner& work) {
    std::uint64_t all = 0;
    for (std::span<const Row> rest = rows; !rest.empty();) {
      RUTILE_ASSIGN_OR_RETURN(const std::size_t count, WriteSome(is_raw, is_log, rest));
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
  Result<std::size_t> WriteSome(bool is_raw, bool is_log, std::span<const Row> rows) {
    if (!is_log) {
      RUTILE_ASSIGN_OR_RETURN(const std::size_t ingested, ssts_.Ingest(is_raw, rows));
      if (ingested > 0) return ingested;
    }
    if (!is_raw) return target_.Commit(rows);
    return rows.front().is_deleted ? target_.DeleteRaw(rows) : target_.PutRaw(rows);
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
  RUTILE_ASSIGN_OR_RETURN(RestorePlan plan, PlanRestore(repository, cluster.api(), options));
  return Restorer(cluster, repository, options, std::move(plan)).Run();
}

}  // namespace rutile::backup
