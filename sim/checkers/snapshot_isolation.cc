#include "sim/checkers/snapshot_isolation.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <set>
#include <string_view>
#include <utility>

namespace rutile::sim {
namespace {

using TxnOutcome = TransactionRecord::TxnOutcome;
using WriteKind = TransactionRecord::Write::Kind;
using Version = StoredTransactions::Version;

std::string Abbreviate(const std::string& value) { return value.substr(0, 24); }
std::string QuoteValue(const std::optional<std::string>& value) {
  return value ? "'" + Abbreviate(*value) + "'" : "nothing";
}

// Implements FindAnomalies(). It first determines which transactions committed and builds the
// versions of each key from them, then checks the history and the stored data against that model.
class SnapshotIsolationChecker {
 public:
  SnapshotIsolationChecker(const std::vector<TransactionRecord>& history,
                           const StoredTransactions& stored)
      : history_(history), stored_(stored) {}

  std::vector<std::string> Run() {
    for (const TransactionRecord& transaction : history_) ResolveOutcome(transaction);
    CheckTimestamps();
    CheckStored();
    CheckConflicts();
    for (const TransactionRecord& transaction : history_) CheckReads(transaction);
    CheckRealTime();
    return std::move(problems_);
  }

 private:
  struct Committed {
    const TransactionRecord* transaction = nullptr;
    std::uint64_t commit = 0;
  };
  struct Change {
    std::uint64_t start = 0;
    std::optional<std::string> value = {};
  };

  void ReportProblem(std::string what) { problems_.push_back("transactions: " + std::move(what)); }

  const Version* Find(const std::string& key, std::uint64_t start) const {
    const auto found = stored_.keys.find(key);
    if (found == stored_.keys.end()) return nullptr;
    for (const Version& version : found->second.versions) {
      if (version.start == start) return &version;
    }
    return nullptr;
  }

  // Returns the stored record that proves that a transaction with an unknown outcome committed, or
  // null.
  const Version* FindCommitRecord(const TransactionRecord& transaction) const {
    const Version* const primary = Find(transaction.primary_key(), transaction.start);
    if (primary != nullptr || !transaction.may_skip_second_phase) return primary;
    // With async commit, any committed key is proof. If only locks exist, no reader has seen the
    // writes yet.
    for (const auto& [key, write] : transaction.writes) {
      const Version* const other = Find(key, transaction.start);
      if (other != nullptr) return other;
    }
    return nullptr;
  }

  // Determines whether and when the transaction committed, from its client's result or else from
  // the stored records, and adds its writes to the model.
  void ResolveOutcome(const TransactionRecord& transaction) {
    if (transaction.writes.empty() || transaction.outcome == TxnOutcome::kFailed) return;
    std::uint64_t commit = transaction.commit;
    if (transaction.outcome == TxnOutcome::kUnknown) {
      const Version* const decided = FindCommitRecord(transaction);
      if (decided == nullptr) return;
      commit = decided->commit;
    }
    if (commit <= transaction.start)
      ReportProblem(ToString(transaction) + " commits before its start");
    committed_[transaction.start] = {.transaction = &transaction, .commit = commit};
    for (const auto& [key, write] : transaction.writes) {
      const auto [entry, is_new] = writers_[key].try_emplace(commit, &transaction);
      if (!is_new) {
        ReportProblem(fmt::format("{} and {} are both committed at {} and write {}",
                                  ToString(transaction), ToString(*entry->second), commit, key));
      }
      if (write.kind == WriteKind::kLock) continue;
      Change& change = changes_[key][commit];
      change.start = transaction.start;
      if (write.kind != WriteKind::kDelete) change.value = write.value;
    }
  }

  void CheckTimestamps() {
    std::map<std::uint64_t, const TransactionRecord*> users;
    const auto use = [&](std::uint64_t timestamp, const TransactionRecord& transaction) {
      if (timestamp == 0 || users.try_emplace(timestamp, &transaction).second) return;
      ReportProblem(fmt::format("timestamp {} is used twice, by {} and {}", timestamp,
                                ToString(transaction), ToString(*users[timestamp])));
    };
    for (const TransactionRecord& transaction : history_) use(transaction.start, transaction);
    for (const auto& [start, committed] : committed_) {
      if (!committed.transaction->may_skip_second_phase)
        use(committed.commit, *committed.transaction);
    }
  }

  void CheckStored() {
    for (const auto& [start, committed] : committed_) {
      const TransactionRecord& transaction = *committed.transaction;
      for (const auto& [key, write] : transaction.writes) {
        CheckKey(transaction, committed.commit, key, write);
      }
    }
    for (const auto& [key, stored] : stored_.keys) {
      for (const Version& version : stored.versions) {
        const auto writer = committed_.find(version.start);
        if (writer != committed_.end() && writer->second.transaction->writes.contains(key)) {
          continue;
        }
        ReportProblem(
            fmt::format("key {} has a version with start_ts {} and commit_ts {}, but no such "
                        "transaction is committed{}",
                        key, version.start, version.commit, DescribeTransaction(version.start)));
      }
    }
  }
  std::string DescribeTransaction(std::uint64_t start) const {
    for (const TransactionRecord& transaction : history_) {
      if (transaction.start == start) return ": " + ToString(transaction);
    }
    return "";
  }

  void CheckKey(const TransactionRecord& transaction, std::uint64_t commit, const std::string& key,
                const TransactionRecord::Write& write) {
    const std::string what = fmt::format("{}, committed at {}", ToString(transaction), commit);
    const Version* const version = Find(key, transaction.start);
    if (version == nullptr) {
      const bool decides = key == transaction.primary_key() && !transaction.may_skip_second_phase;
      const auto found = stored_.keys.find(key);
      const bool is_locked =
          found != stored_.keys.end() && found->second.locked_by.contains(transaction.start);
      if (decides || !is_locked) ReportProblem(what + ": key " + key + " has no record of it");
      return;
    }
    if (version->commit != commit) {
      ReportProblem(fmt::format("{}: key {} has commit_ts {}", what, key, version->commit));
    }
    std::optional<std::string> value;
    if (write.kind == WriteKind::kPut || write.kind == WriteKind::kInsert) value = write.value;
    if (version->is_lock_only != (write.kind == WriteKind::kLock) || version->value != value) {
      ReportProblem(what + ": key " + key + " has the wrong value " + QuoteValue(version->value));
    }
  }

  // Checks the first-committer-wins rule.
  void CheckConflicts() {
    for (const auto& [key, by_commit] : writers_) {
      std::uint64_t exclusive = 0, shared = 0;  // The latest commit_ts in each lock mode.
      for (const auto& [commit, transaction] : by_commit) {
        const bool shares = transaction->HasSharedLock(key);
        const std::uint64_t before = shares ? exclusive : std::max(exclusive, shared);
        if (transaction->ConflictCheckTs(key) < before) {
          ReportProblem(fmt::format("{} and {} overlap, are committed at {} and {}, and write {}",
                                    ToString(*transaction), ToString(*by_commit.at(before)), commit,
                                    before, key));
        }
        (shares ? shared : exclusive) = commit;
      }
    }
  }

  // Returns the value of `key` at `timestamp`.
  std::optional<std::string> ValueAt(const std::string& key, std::uint64_t timestamp) const {
    const auto changes = changes_.find(key);
    if (changes == changes_.end()) return std::nullopt;
    const auto next = changes->second.upper_bound(timestamp);
    if (next == changes->second.begin()) return std::nullopt;
    return std::prev(next)->second.value;
  }

  void CheckLock(const TransactionRecord& transaction, const std::string& key,
                 const TransactionRecord::Lock& lock) {
    const std::optional<std::string> expected = ValueAt(key, lock.at);
    if (lock.seen == expected) return;
    // Another transaction may have removed this lock because its owner seemed dead while it waited
    // for other locks. The owner then cannot commit, but the value that it saw was correct earlier.
    if (!committed_.contains(transaction.start)) {
      if (lock.seen == ValueAt(key, transaction.start)) return;
      const std::map<std::uint64_t, Change>& changes = changes_[key];
      for (auto it = changes.upper_bound(transaction.start);
           it != changes.end() && it->first <= lock.at; ++it) {
        if (lock.seen == it->second.value) return;
      }
    }
    ReportProblem(fmt::format("{} locks and reads {} for key {} at {} instead of {}",
                              ToString(transaction), QuoteValue(lock.seen), key, lock.at,
                              QuoteValue(expected)));
  }

  void CheckReads(const TransactionRecord& transaction) {
    const auto check = [&](const std::string& key, const std::optional<std::string>& seen) {
      const std::optional<std::string> expected = ValueAt(key, transaction.start);
      if (seen == expected) return;
      ReportProblem(ToString(transaction) + " reads " + QuoteValue(seen) + " for key " + key +
                    " instead of " + QuoteValue(expected));
    };
    for (const TransactionRecord::Read& read : transaction.reads) check(read.key, read.seen);
    for (const auto& [key, lock] : transaction.locks) CheckLock(transaction, key, lock);
    for (const TransactionRecord::Scan& scan : transaction.scans) {
      std::set<std::string> keys;
      for (const auto& [key, value] : scan.seen) keys.insert(key);
      for (auto it = changes_.lower_bound(scan.from); it != changes_.end() && it->first < scan.to;
           ++it) {
        keys.insert(it->first);
      }
      for (const std::string& key : keys) {
        const auto seen = scan.seen.find(key);
        check(key, seen == scan.seen.end() ? std::nullopt : std::optional(seen->second));
      }
    }
    for (const auto& [key, write] : transaction.writes) {
      const bool is_inserted =
          write.kind == WriteKind::kInsert && committed_.contains(transaction.start);
      if (is_inserted && ValueAt(key, transaction.ConflictCheckTs(key))) {
        ReportProblem(ToString(transaction) + " inserts " + key + ", which exists");
      }
    }
    const std::string& existing = transaction.existing;
    const auto lock = transaction.locks.find(existing);
    // CheckLock() has already checked a value that came with a lock.
    const bool seen_by_lock = lock != transaction.locks.end() && lock->second.seen;
    if (!existing.empty() && !seen_by_lock &&
        !ValueAt(existing, transaction.ConflictCheckTs(existing))) {
      ReportProblem(ToString(transaction) + " fails because " + existing +
                    " exists, which it does not");
    }
  }

  // Checks that a transaction that starts or commits after another commit was acknowledged does not
  // get a lower timestamp.
  void CheckRealTime() {
    // The highest commit_ts acknowledged up to each time.
    std::map<Duration, std::uint64_t> acknowledged;
    std::vector<const TransactionRecord*> by_return;
    for (const TransactionRecord& transaction : history_) {
      if (transaction.outcome == TxnOutcome::kCommitted) by_return.push_back(&transaction);
    }
    std::ranges::stable_sort(by_return, {}, [](const auto* one) { return *one->returned; });
    std::uint64_t latest = 0;
    for (const TransactionRecord* transaction : by_return) {
      latest = std::max({latest, transaction->commit, transaction->start});
      acknowledged[*transaction->returned] = latest;
    }
    // Returns the highest commit_ts that was acknowledged before `when`.
    const auto before = [&](Duration when) -> std::uint64_t {
      const auto next = acknowledged.lower_bound(when);
      return next == acknowledged.begin() ? 0 : std::prev(next)->second;
    };
    const auto after = [&](const TransactionRecord& transaction, std::uint64_t commit) {
      return fmt::format("{} begins after a commit at {} was acknowledged", ToString(transaction),
                         commit);
    };
    for (const TransactionRecord& transaction : history_) {
      const std::uint64_t commit = before(transaction.invoked);
      if (transaction.start != 0 && transaction.start < commit)
        ReportProblem(after(transaction, commit));
    }
    for (const auto& [start, committed] : committed_) {
      const std::uint64_t commit = before(committed.transaction->committing);
      if (committed.commit < commit) {
        ReportProblem(fmt::format("{}, and commits at {}", after(*committed.transaction, commit),
                                  committed.commit));
      }
    }
  }

  const std::vector<TransactionRecord>& history_;
  const StoredTransactions& stored_;
  std::map<std::uint64_t, Committed> committed_;  // Keyed by start_ts.
  // Both maps are keyed by user key and then by commit_ts.
  std::map<std::string, std::map<std::uint64_t, const TransactionRecord*>> writers_;
  std::map<std::string, std::map<std::uint64_t, Change>> changes_;
  std::vector<std::string> problems_;
};

}  // namespace

std::string ToString(const TransactionRecord& transaction) {
  std::string text =
      fmt::format("client {}'s transaction {}", transaction.client, transaction.start);
  switch (transaction.outcome) {
    case TxnOutcome::kCommitted: break;
    case TxnOutcome::kFailed: text += " (failed)"; break;
    case TxnOutcome::kUnknown: text += " (outcome unknown)"; break;
  }
  return text;
}

std::vector<std::string> FindAnomalies(const std::vector<TransactionRecord>& history,
                                       const StoredTransactions& stored) {
  return SnapshotIsolationChecker(history, stored).Run();
}

}  // namespace rutile::sim
