#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/time.h"
#include "kv/lock/lock_waits.h"
#include "txn/actions/outcome.h"
#include "txn/deadlock_detector.h"

namespace rutile::kv {

// The store::Datagram channel of deadlock detection messages.
inline constexpr std::uint8_t kDeadlockChannel = 3;

// A store's report to the deadlock detector leader. Reports are numbered without gaps.
struct DeadlockReport {
  std::uint64_t number = 0;
  bool is_full = false;  // It replaces all earlier reports of the store.
  // The waits that have started, with zero as their holder. In WaitFormat::kPerHolder, a wait
  // instead has adjacent elements that name its holders, and is reported again whenever these
  // change.
  std::vector<std::pair<WaitId, txn::WaitFor>> waits = {};
  std::vector<WaitId> ended = {};
  // The keys whose holders have changed. A key that is unlocked or no longer awaited has none.
  std::map<std::string, std::vector<txn::Timestamp>> holders = {};
};
// How a report describes the holders of a lock.
enum class WaitFormat {
  kPerKey,     // They are listed once for all waiters of the key.
  kPerHolder,  // Each wait repeats them. Binaries below cluster version 7 read only this format.
};
// The detector leader's notification that a wait closes a cycle and must fail.
struct DeadlockVerdict {
  WaitId id = {};
  txn::Deadlock deadlock = {};
};
using DeadlockMessage = std::variant<DeadlockReport, DeadlockVerdict>;

// The format is described in docs/internals/formats/peer-message.md.
std::string Encode(const DeadlockReport& report);
std::string Encode(const DeadlockVerdict& verdict);
Result<DeadlockMessage> DecodeDeadlockMessage(std::string_view bytes);

// Returns a copy of `wait` for each holder other than the waiter itself.
std::vector<txn::WaitFor> EdgesToHolders(const txn::WaitFor& wait,
                                         const std::vector<txn::Timestamp>& holders);

// Tracks the lock waits of one store. It detects local deadlocks, and produces the reports for the
// deadlock detector leader. It is a plain value and not thread-safe.
class WaitReporter {
 public:
  // `first_number` should exceed the report numbers of this store's earlier processes. If it does
  // not, the leader ignores the reports until its state for this store has timed out.
  WaitReporter(StoreId self, std::size_t max_waits, std::uint64_t first_number)
      : self_(self), max_waits_(max_waits), detector_(max_waits), number_(first_number) {}

  // Records a new wait, whose `holder` is zero, or returns the deadlock that it would cause.
  // REQUIRES: if the key has other waits, its recorded holders are `holders`.
  std::optional<txn::Deadlock> RecordWait(WaitId id, const txn::WaitFor& wait,
                                          const std::vector<txn::Timestamp>& holders);
  // Records the holders of a key if it has waits. Removes and returns those that now close a cycle.
  std::vector<DeadlockVerdict> SetHolders(const std::string& key,
                                          const std::vector<txn::Timestamp>& holders);
  // These do nothing if the wait is not recorded.
  void RemoveWait(WaitId id);
  void ReportAgain(WaitId id);
  bool has_changes() const { return !changed_.empty() || !changed_keys_.empty(); }

  // Returns the changes since the last call. It instead reports all waits, divided into reports
  // that each fit a message, if `full` is set, if the changes do not fit one message, or if the
  // leader, its term or the format has changed.
  std::vector<DeadlockReport> TakeReports(StoreId leader, Term term, bool full,
                                          WaitFormat format = WaitFormat::kPerKey);

 private:
  struct AwaitedKey {
    std::vector<txn::Timestamp> holders = {};
    std::set<WaitId> waits = {};  // It is never empty.
  };

  const StoreId self_;
  const std::size_t max_waits_;
  txn::DeadlockDetector detector_;
  std::map<WaitId, txn::WaitFor> waits_;
  std::map<std::string, AwaitedKey> keys_;  // It has the keys of `waits_`.
  // The waits and keys to report next, including those that have been removed.
  std::set<WaitId> changed_;
  std::set<std::string> changed_keys_;
  std::uint64_t number_;  // The number of the last report.
  std::optional<std::tuple<StoreId, Term, WaitFormat>> last_recipient_;
};

}  // namespace rutile::kv
