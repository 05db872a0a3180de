#include "backup/restore.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>

#include "backup/ranges.h"
#include "backup/repository/catalog.h"
#include "backup/repository/file_check.h"
#include "backup/repository/layers.h"
#include "backup/target.h"

namespace rutile::backup {
namespace {

struct RestorePlan {
  BackupManifest backup = {};
  std::vector<BackupManifest> segments = {};
  std::uint64_t at = 0;
};

// Returns the timestamp to restore, given that backup `id` and the log reach `reach` without a gap.
Result<std::uint64_t> ChooseTimestamp(const std::string& location, const Catalog& catalog,
                                      std::uint64_t id, std::uint64_t reach,
                                      const RestoreOptions& options) {
  const bool has_gap = catalog.LogEnd() > reach;
  const std::string closest = fmt::format("; the closest is --at {}", reach);
  const std::string gap = "the log backup in " + location + " has a gap after " + TimeOf(reach) +
                          ", so the commits from then to " + TimeOf(catalog.LogEnd()) +
                          " cannot be restored";
  if (!options.at) {
    if (has_gap) {
      options.work.on_note("warning: " + gap);
    } else if (reach > id) {
      options.work.on_note("the archive goes on to " + TimeOf(reach) +
                           ": --at latest restores that");
    }
    return id;
  }
  if (*options.at == RestorePoint::End()) {
    if (has_gap) return Status(Code::kOutOfRange, gap + closest);
    if (!catalog.checkpoint_damage.ok()) {
      options.work.on_note("warning: the end of the log backup cannot be confirmed: " +
                           std::string(catalog.checkpoint_damage.message()));
    }
    return reach;
  }
  if (*options.at == RestorePoint::Before(options.at->latest) && options.at->latest > reach &&
      has_gap) {
    return Status(Code::kOutOfRange, gap + closest);
  }
  if (options.at->earliest <= reach) return std::min(options.at->latest, reach);
  return Status(Code::kOutOfRange, location + " has nothing between " + TimeOf(reach) + " and " +
                                       TimeOf(options.at->latest) + closest);
}

Result<RestorePlan> PlanRestore(Repository& repository, const RestoreOptions& options) {
  const std::string& location = repository.storage().location();
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  const std::vector<std::uint64_t>& ids = catalog.backups;
  if (ids.empty()) return Status(Code::kNotFound, location + " has no finished backup");
  const auto behind = std::ranges::upper_bound(ids, options.at ? options.at->latest : ids.back());
  if (behind == ids.begin()) {
    return Status(Code::kOutOfRange,
                  "the oldest backup in " + location + " is of " + TimeOf(ids[0]));
  }
  const std::uint64_t id = *std::prev(behind);
  RestorePlan plan;
  RUTILE_ASSIGN_OR_RETURN(plan.backup, repository.LoadBackup(id));
  const std::vector<Segment> chain = SegmentsFrom(id, catalog.segments);
  const std::uint64_t reach = chain.empty() ? id : chain.back().until;
  RUTILE_ASSIGN_OR_RETURN(plan.at, ChooseTimestamp(location, catalog, id, reach, options));
  for (std::size_t i = 0; i < chain.size() && std::max(id, chain[i].since) < plan.at; ++i) {
    RUTILE_ASSIGN_OR_RETURN(BackupManifest segment, repository.LoadSegment(chain[i]));
    if (segment.cluster_id() != plan.backup.cluster_id()) {
      return Status(Code::kFailedPrecondition,
                    fmt::format("the log backup in {} is of another cluster than backup {}; --at "
                                "{} restores the backup alone",
                                location, id, id));
    }
    for (const BackupKeyspace& keyspace : segment.keyspaces()) {  // It may have been made since.
      const auto& known = plan.backup.keyspaces();
      if (std::ranges::find(known, keyspace.id(), &BackupKeyspace::id) != known.end()) continue;
      *plan.backup.add_keyspaces() = keyspace;
    }
    if (!segment.spans().empty()) plan.segments.push_back(std::move(segment));
    if (chain[i].until >= plan.at) break;
  }
  return plan;
}

bool Concerns(const Rule& rule, const BackupSpan& span) {
  return span.pairs() > 0 && rule.is_raw == span.range().is_raw() &&
         !rule.keys.Within(KeysOf(span.range())).empty();
}

// Tells the operator how to go on after a restore has failed halfway.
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

class Restorer {
 public:
  Restorer(Cluster& cluster, Repository& repository, const RestoreOptions& options,
           RestorePlan plan)
      : cluster_(cluster),
        repository_(repository),
        options_(options),
        plan_(std::move(plan)),
        target_(cluster) {}

  Result<Restored> Run() {
    RUTILE_ASSIGN_OR_RETURN(rules_, RulesFor(plan_.backup, options_.choice, cluster_.api(),
                                             [this](const BackupKeyspace& keyspace) {
                                               return target_.IdOf(keyspace);
                                             }));
    std::uint64_t total = 0;
    SpanList needed;
    for (const Round& round : PlanRounds()) {
      for (const BackupSpan* span : round.spans) total += span->bytes();
      needed.insert(needed.end(), round.spans.begin(), round.spans.end());
    }
    RUTILE_RETURN_IF_ERROR(RequireFiles(repository_, needed, CheckDepth::kPresence, options_.work)
                               .WithContext("no key was restored"));
    if (!options_.overwrites) RUTILE_RETURN_IF_ERROR(CheckIsFree());
    SplitAhead();
    Work work(options_.work, total);
    for (const Round& round : PlanRounds()) {
      const Status status = work.Run(round.spans.size(), [&](std::size_t i) {
        return RestoreSpan(*round.spans[i], round.is_of_commits, work);
      });
      if (status.ok()) continue;
      return Status(status.code(), std::string(status.message()) +
                                       "; some keys may be restored: " + AdviceAfter(status));
    }
    if (homeless_ > 0) {
      return Status(Code::kFailedPrecondition,
                    std::to_string(homeless_) +
                        " keys were left out: they lie in keyspaces that were never created, whose "
                        "ids others have in this cluster; restore into a new cluster");
    }
    if (pairs_ == 0 && expired_ == 0) {
      return Status(Code::kNotFound,
                    "nothing was restored: " + repository_.storage().location() +
                        " has no matching key as of " + TimeOf(plan_.at) +
                        "; check --at, --prefix, --start, --end, --keys and --keyspace");
    }
    return Restored{.backup = plan_.backup.timestamp(),
                    .at = plan_.at,
                    .pairs = pairs_,
                    .bytes = bytes_,
                    .expired = expired_};
  }

 private:
  // Spans that may be restored side by side.
  struct Round {
    std::vector<const BackupSpan*> spans = {};
    bool is_of_commits = false;
  };

  // Whether every pair of that kind is meant, so that one without a rule would be lost unnoticed.
  bool WantsAll(bool is_raw) const {
    return std::ranges::any_of(rules_, [&](const Rule& rule) {
      return plan_.backup.api_version() != 1 && rule.is_raw == is_raw && rule.prefix.empty();
    });
  }

  // Transactional keys come first: regions that split know by them which borders clients can read.
  std::vector<Round> PlanRounds() const {
    std::vector<Round> rounds;
    const auto add = [&](const BackupManifest& manifest, bool is_raw) {
      Round round{.is_of_commits = manifest.since() != 0};
      for (const BackupSpan& span : manifest.spans()) {
        if (span.range().is_raw() != is_raw || span.pairs() == 0) continue;
        const auto concerns = [&](const Rule& rule) { return Concerns(rule, span); };
        if (WantsAll(is_raw) || std::ranges::any_of(rules_, concerns)) round.spans.push_back(&span);
      }
      // Neighbors are in one region, and one leader would get all the work.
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

  Status CheckIsFree() {
    const std::vector<Round> rounds = PlanRounds();
    for (const Rule& rule : rules_) {
      const bool is_used = std::ranges::any_of(rounds, [&](const Round& round) {
        return std::ranges::any_of(round.spans,
                                   [&](const BackupSpan* span) { return Concerns(rule, *span); });
      });
      if (!is_used) continue;
      RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> key,
                              target_.FirstKeyIn(RangeOf(rule.is_raw, rule.Target())));
      if (!key) continue;
      return Status(Code::kAlreadyExists,
                    "the cluster has keys where these would go, such as \"" +
                        client::ShownKey(*key) +
                        "\"; nothing was written. Restore under another prefix or into another "
                        "keyspace, or give --overwrite");
    }
    return {};
  }

  void SplitAhead() {
    std::vector<std::string> keys;
    for (const Rule& rule : rules_) {
      std::uint64_t bytes = 0;
      for (const BackupSpan& span : plan_.backup.spans()) {
        if (!Concerns(rule, span)) continue;
        if (bytes >= options_.region_bytes) {
          keys.push_back(rule.Renamed(span.range().lower()));
          bytes = 0;
        }
        bytes += span.bytes();
      }
    }
    target_.SplitAt(keys);
  }

  // Of each key the last commit up to the timestamp, if that is later than the backup.
  void KeepLastCommits(std::vector<pairs::Pair>* commits) const {
    std::erase_if(*commits, [&](const pairs::Pair& commit) {
      return commit.time > plan_.at || commit.time <= plan_.backup.timestamp();
    });
    commits->erase(std::ranges::unique(*commits, {}, &pairs::Pair::key).begin(), commits->end());
  }

  Status RestoreSpan(const BackupSpan& span, bool is_of_commits, Work& work) {
    RUTILE_ASSIGN_OR_RETURN(LoadedPairs loaded,
                            is_of_commits ? LoadCommits(repository_, span)
                                          : LoadPairs(repository_, span, plan_.backup.seed()));
    if (is_of_commits) KeepLastCommits(&loaded.pairs);
    std::size_t taken = 0;
    std::uint64_t counted = 0;
    for (const Rule& rule : rules_) {
      if (!Concerns(rule, span)) continue;
      const auto first =
          std::ranges::lower_bound(loaded.pairs, rule.keys.lower, {}, &pairs::Pair::key);
      const auto end = std::partition_point(
          first, loaded.pairs.end(),
          [&](const pairs::Pair& pair) { return rule.keys.Contains(pair.key); });
      taken += static_cast<std::size_t>(end - first);
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t written, Write(rule, {first, end}, work));
      counted += written;
    }
    if (WantsAll(span.range().is_raw())) homeless_ += loaded.pairs.size() - taken;
    return work.Step(span.bytes() - std::min(counted, span.bytes()), 0);
  }

  // Returns the bytes.
  Result<std::uint64_t> Write(const Rule& rule, std::span<const pairs::Pair> pairs, Work& work) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, cluster_.Now());
    const std::uint64_t now = client::PhysicalMillis(client::Timestamp(timestamp)) / 1000;
    std::vector<Row> rows;
    rows.reserve(pairs.size());
    for (const pairs::Pair& pair : pairs) {
      const bool expires = rule.is_raw && pair.time != 0;
      if (expires && pair.time <= now) {
        ++expired_;
        continue;
      }
      // A node counts a time to live from the start of the current second.
      const std::uint64_t ttl = expires ? pair.time - now : 0;
      rows.push_back({.key = rule.Renamed(pair.key),
                      .value = pair.value,
                      .ttl_seconds = ttl,
                      .is_deleted = pair.is_deleted});
    }
    std::uint64_t all = 0;
    for (std::span<const Row> rest = rows; !rest.empty();) {
      RUTILE_ASSIGN_OR_RETURN(const std::size_t count,
                              rule.is_raw ? target_.PutRaw(rest) : target_.Commit(rest));
      std::uint64_t bytes = 0;
      for (const Row& row : rest.first(count)) bytes += row.key.size() + row.value.size();
      rest = rest.subspan(count);
      pairs_ += count;
      bytes_ += bytes;
      all += bytes;
      RUTILE_RETURN_IF_ERROR(work.Step(bytes, bytes));
    }
    return all;
  }

  Cluster& cluster_;
  Repository& repository_;
  const RestoreOptions& options_;
  const RestorePlan plan_;
  Target target_;
  std::vector<Rule> rules_;
  std::atomic<std::uint64_t> pairs_ = 0, bytes_ = 0, expired_ = 0, homeless_ = 0;
};

}  // namespace

Result<Restored> Restore(Cluster& cluster, Repository& repository, const RestoreOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(RestorePlan plan, PlanRestore(repository, options));
  return Restorer(cluster, repository, options, std::move(plan)).Run();
}

}  // namespace rutile::backup
