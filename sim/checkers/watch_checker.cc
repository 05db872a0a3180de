#include "sim/checkers/watch_checker.h"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/printable.h"

namespace rutile::sim {
namespace {

using client::Change;

auto CommitOrderOf(const Change& change) {
  return std::tie(change.commit_ts, change.start_ts, change.key);
}

std::string ShowValue(const std::optional<std::string>& value) {
  constexpr std::size_t kMaxShownBytes = 24;
  return value ? "'" + Printable(*value, kMaxShownBytes) + "'" : "nothing";
}

std::string ShowChange(const Change& change) {
  return fmt::format("the {} of {} at {} (start_ts {})",
                     change.kind == Change::Kind::kPut ? "put" : "deletion", Printable(change.key),
                     change.commit_ts, change.start_ts);
}

std::optional<std::string> ValueIn(const WatchChecker::Pairs& pairs, const std::string& key) {
  const auto found = pairs.find(key);
  return found == pairs.end() ? std::nullopt : std::optional(found->second);
}

// Both lists are in commit order.
WatchChecker::Violation CompareChanges(const std::vector<Change>& delivered,
                                       const std::vector<Change>& committed) {
  const auto [got, wanted] =
      std::ranges::mismatch(delivered, committed, [](const Change& a, const Change& b) {
        return CommitOrderOf(a) == CommitOrderOf(b) && a.kind == b.kind && a.value == b.value;
      });
  const bool has_got = got != delivered.end(), has_wanted = wanted != committed.end();
  if (has_wanted && (!has_got || CommitOrderOf(*wanted) < CommitOrderOf(*got))) {
    return ShowChange(*wanted) + " was not delivered";
  }
  if (!has_got) return std::nullopt;
  return ShowChange(*got) + " with the value " + ShowValue(got->value) + " was never committed";
}

}  // namespace

WatchChecker::WatchChecker(KeyRange range, const KeyRange& written)
    : range_(std::move(range)), written_(range_.Intersect(written)) {}

WatchChecker::Violation WatchChecker::Apply(const client::WatchBatch& batch, bool has_old_values) {
  if (batch.resolved_ts < resolved_) {
    return fmt::format("the resolved timestamp went back from {} to {}", resolved_,
                       batch.resolved_ts);
  }
  if (batch.is_initial && resolved_ != 0) return "the initial state came after it was complete";
  for (const Change& change : batch.changes) {
    if (change.kind == Change::Kind::kGap) {
      gaps_.push_back({.lower = change.key, .upper = change.end_key});
      continue;
    }
    if (change.kind == Change::Kind::kDeleteRange) return "a range deletion never happened";
    if (!range_.Contains(change.key)) return ShowChange(change) + " is outside the range";
    if (batch.is_initial) {
      if (copy_.contains(change.key)) return "the initial state repeats " + Printable(change.key);
    } else {
      if (Violation found = Check(change, batch.resolved_ts, has_old_values)) return found;
      delivered_.push_back(change);
      values_.insert(change.value);
    }
    Write(change);
  }
  resolved_ = batch.resolved_ts;
  if (first_resolved_ == 0 && resolved_ != 0) {
    first_resolved_ = resolved_;
    first_copy_ = WrittenPairs();
  }
  return std::nullopt;
}

WatchChecker::Violation WatchChecker::Check(const Change& change, std::uint64_t resolved,
                                            bool has_old_values) const {
  if (!written_.Contains(change.key)) return ShowChange(change) + " is a row of an import";
  if (change.commit_ts <= resolved_ || change.commit_ts > resolved) {
    return fmt::format("{} came in the batch for ({}, {}]", ShowChange(change), resolved_,
                       resolved);
  }
  if (!delivered_.empty() && CommitOrderOf(change) <= CommitOrderOf(delivered_.back())) {
    return ShowChange(change) + " came after " + ShowChange(delivered_.back());
  }
  const std::optional<std::string> old_value =
      has_old_values ? ValueIn(copy_, change.key) : std::nullopt;
  if (change.old_value == old_value) return std::nullopt;
  return fmt::format("{} has the old value {} instead of {}", ShowChange(change),
                     ShowValue(change.old_value), ShowValue(old_value));
}

void WatchChecker::ApplyUnordered(const client::WatchBatch& batch) {
  for (const Change& change : batch.changes) Write(change);
}

void WatchChecker::Write(const Change& change) {
  if (change.kind == Change::Kind::kPut) copy_[change.key] = change.value;
  if (change.kind == Change::Kind::kDelete) copy_.erase(change.key);
}

WatchChecker::Violation WatchChecker::CompareWithHistory(const StoredTransactions& stored) const {
  if (first_resolved_ == 0) return std::nullopt;
  Pairs first_state;
  std::vector<Change> committed;
  for (const auto& [key, held] : stored.keys) {
    if (!written_.Contains(key)) continue;
    for (const StoredTransactions::Version& version : held.versions) {
      if (version.is_lock_only || version.commit > resolved_) continue;
      if (version.commit <= first_resolved_) {
        if (version.value) first_state.emplace(key, *version.value);
        break;
      }
      committed.push_back({.kind = version.value ? Change::Kind::kPut : Change::Kind::kDelete,
                           .key = key,
                           .value = version.value.value_or(""),
                           .start_ts = version.start,
                           .commit_ts = version.commit});
    }
  }
  if (const Violation found = FindDifference(first_copy_, first_state)) {
    return fmt::format("at the first resolved timestamp, {}, {}", first_resolved_, *found);
  }
  std::ranges::sort(committed, {}, CommitOrderOf);
  std::vector<Change> later = delivered_;
  std::erase_if(later, [this](const Change& one) { return one.commit_ts <= first_resolved_; });
  return CompareChanges(later, committed);
}

WatchChecker::Violation WatchChecker::CompareWithRead(const Pairs& read) const {
  const auto outside_gaps = [this](Pairs pairs) {
    for (const KeyRange& gap : gaps_) {
      std::erase_if(pairs, [&](const auto& pair) { return gap.Contains(pair.first); });
    }
    return pairs;
  };
  return FindDifference(outside_gaps(copy_), outside_gaps(read));
}

WatchChecker::Pairs WatchChecker::WrittenPairs() const {
  Pairs pairs = copy_;
  std::erase_if(pairs, [this](const auto& pair) { return !written_.Contains(pair.first); });
  return pairs;
}

WatchChecker::Violation FindDifference(const WatchChecker::Pairs& copy,
                                       const WatchChecker::Pairs& expected) {
  const auto [got, wanted] = std::ranges::mismatch(copy, expected);
  if (got == copy.end() && wanted == expected.end()) return std::nullopt;
  const bool is_extra = wanted == expected.end() || (got != copy.end() && *got < *wanted);
  const std::string& key = is_extra ? got->first : wanted->first;
  return fmt::format("the copy has {} for {} instead of {}", ShowValue(ValueIn(copy, key)),
                     Printable(key), ShowValue(ValueIn(expected, key)));
}

}  // namespace rutile::sim
