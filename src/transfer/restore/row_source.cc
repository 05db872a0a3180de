#include "transfer/restore/row_source.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "base/mutex.h"
#include "base/random.h"

namespace rutile::backup {
namespace {

// Small spans of the log backup are merged up to this size, so the time that a restore takes
// depends on the volume of the log backup, not on the number of its segments.
constexpr std::uint64_t kLogPartBytes = std::uint64_t{2} << 20;

std::pair<bool, std::string_view> StartOf(const RewriteRule& rule) {
  return {rule.is_raw, rule.keys.lower};
}

}  // namespace

RowSource::RowSource(Repository& repository, const RestorePlan& plan,
                     const std::vector<RewriteRule>& rules)
    : repository_(repository), plan_(plan), rules_(rules) {
  std::ranges::sort(rules_, {}, StartOf);
  SeededRandom random(plan.backup.timestamp());
  for (const bool is_raw : {false, true}) {
    const std::size_t first = parts_.size();
    for (const BackupSpan& span : plan.backup.spans()) {
      if (!IsSelected(span, is_raw)) continue;
      parts_.push_back({.spans = {&span}, .bytes = span.bytes(), .is_raw = is_raw});
      // Shuffle the spans. Adjacent ones share a region, so one leader would get all the work.
      std::swap(parts_.back(), parts_[first + random.Below(parts_.size() - first)]);
    }
    if (is_raw && plan.raw_at != plan.at) break;
    Part* part = nullptr;
    for (const BackupManifest& segment : plan.segments) {
      for (const BackupSpan& span : segment.spans()) {
        if (!IsSelected(span, is_raw)) continue;
        if (part == nullptr || part->bytes >= kLogPartBytes) {
          part = &parts_.emplace_back(Part{.is_raw = is_raw, .is_log = true});
        }
        part->spans.push_back(&span);
        part->bytes += span.bytes();
      }
    }
  }
}

bool RowSource::RestoresAllKeys(bool is_raw) const {
  return std::ranges::any_of(rules_, [&](const RewriteRule& rule) {
    return plan_.backup.api_version() != 1 && rule.is_raw == is_raw && rule.prefix.empty();
  });
}

bool RowSource::IsSelected(const BackupSpan& span, bool is_raw) const {
  if (span.range().is_raw() != is_raw || span.pairs() == 0) return false;
  const auto applies = [&](const RewriteRule& rule) { return rule.AppliesTo(span); };
  return RestoresAllKeys(is_raw) || std::ranges::any_of(rules_, applies);
}

const RewriteRule* RowSource::RuleFor(bool is_raw, std::string_view key) const {
  auto rule = std::ranges::upper_bound(rules_, std::pair(is_raw, key), {}, StartOf);
  if (rule == rules_.begin()) return nullptr;
  --rule;
  return rule->is_raw == is_raw && rule->keys.Contains(key) ? &*rule : nullptr;
}

Result<std::vector<pairs::Pair>> RowSource::ReadVersions(const Part& part, Rows* holder) const {
  const RangeDeletions& deletions = part.is_raw ? plan_.raw_deletions : plan_.deletions;
  const std::uint64_t backup = plan_.backup.timestamp();
  const bool wants_all = RestoresAllKeys(part.is_raw);
  std::vector<pairs::Pair> versions;
  holder->files.reserve(part.spans.size());
  for (const BackupSpan* span : part.spans) {
    RUTILE_ASSIGN_OR_RETURN(holder->files.emplace_back(),
                            part.is_log ? LoadCommits(repository_, *span)
                                        : LoadPairs(repository_, *span, plan_.backup.seed()));
    for (const pairs::Pair& pair : std::exchange(holder->files.back().pairs, {})) {
      if (part.is_log && (pair.time > plan_.at || pair.time <= backup)) continue;
      if (deletions.Removes(pair.key, part.is_log ? pair.time : backup)) continue;
      if (wants_all || RuleFor(part.is_raw, pair.key) != nullptr) versions.push_back(pair);
    }
  }
  if (!part.is_log) return versions;
  SortCommits(&versions);
  versions.erase(std::ranges::unique(versions, {}, &pairs::Pair::key).begin(), versions.end());
  return versions;
}

Result<bool> RowSource::MayHaveRows(bool is_raw, const job::WorkOptions& work) const {
  std::atomic<bool> is_found = false;
  job::WorkRunner runner(work, parts_.size(), "looking for keys");
  RUTILE_RETURN_IF_ERROR(runner.Run(parts_.size(), [&](std::size_t i) {
    if (is_found || parts_[i].is_raw != is_raw) return runner.ReportProgress(1, 0);
    Rows holder;
    const auto versions = ReadVersions(parts_[i], &holder);
    if (!versions.ok() && versions.status().code() != Code::kCorruption) return versions.status();
    if (!versions.ok() || !versions.value().empty()) is_found = true;
    return runner.ReportProgress(1, 0);
  }));
  return is_found.load();
}

Status RowSource::IndexLog(const job::WorkOptions& work) {
  Mutex mutex;  // Guards `index_` and `compacted`.
  std::size_t compacted = 0;
  const auto compact = [&] {
    std::ranges::sort(index_);
    index_.erase(std::ranges::unique(index_, {}, &LastCommit::key).begin(), index_.end());
    compacted = index_.size();
  };
  const auto count = static_cast<std::uint64_t>(std::ranges::count_if(parts_, &Part::is_log));
  job::WorkRunner runner(work, count, "reading the log backup");
  Status status = runner.Run(parts_.size(), [&](std::size_t i) {
    if (!parts_[i].is_log) return Status();
    Rows holder;
    RUTILE_ASSIGN_OR_RETURN(const auto commits, ReadVersions(parts_[i], &holder));
    RUTILE_RETURN_IF_ERROR(runner.ReportProgress(1, 0));
    MutexLock lock(mutex);
    for (const pairs::Pair& commit : commits) {
      index_.push_back({FingerprintOf(parts_[i].is_raw, commit.key), plan_.at - commit.time, i});
    }
    if (index_.size() > 2 * compacted) compact();
    return Status();
  });
  compact();
  return status;
}

Result<RowSource::Rows> RowSource::Load(std::size_t part) const {
  const bool is_raw = parts_[part].is_raw;
  Rows result;
  RUTILE_ASSIGN_OR_RETURN(const auto versions, ReadVersions(parts_[part], &result));
  for (const pairs::Pair& pair : versions) {
    const pairs::Fingerprint key = FingerprintOf(is_raw, pair.key);
    const auto last = std::ranges::lower_bound(index_, key, {}, &LastCommit::key);
    const bool is_replaced = last != index_.end() && last->key == key && last->part != part;
    if (is_replaced || pair.is_deleted) continue;
    const RewriteRule* const rule = RuleFor(is_raw, pair.key);
    if (rule == nullptr) {
      ++result.unmapped;
      continue;
    }
    RawCommit put{.value = pair.value, .expires_at = is_raw ? pair.time : 0};
    // LoadCommits() has checked that it decodes.
    if (is_raw && parts_[part].is_log) put = DecodeRawCommit(pair.value).value_or(put);
    result.rows.push_back({rule->Rewrite(pair.key), put.value, put.expires_at});
  }
  // Keyspaces may have another order in the target.
  if (!std::ranges::is_sorted(result.rows, {}, &Row::key)) {
    std::ranges::sort(result.rows, {}, &Row::key);
  }
  return result;
}

}  // namespace rutile::backup
