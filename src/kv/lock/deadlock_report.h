#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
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
  // The waits that have started or whose holders have changed. A wait for several holders of a
  // shared lock has one element per holder, and these are adjacent.
  std::vector<std::pair<WaitId, txn::WaitFor>> waits = {};
  std::vector<WaitId> ended = {};
};
// The detector leader's notification that a wait closes a cycle and must fail.
struct DeadlockVerdict {
  WaitId id = {};
  txn::Deadlock deadlock = {};
};
using DeadlockMessage = std::variant<DeadlockReport, DeadlockVerdict>;

// The format is described in docs/formats/peer-message.md.
std::string Encode(const DeadlockReport& report);
std::string Encode(const DeadlockVerdict& verdict);
Result<DeadlockMessage> DecodeDeadlockMessage(std::string_view bytes);

// Tracks the lock waits of one store. It detects local deadlocks, and produces the reports for the
// deadlock detector leader. It is a plain value and not thread-safe.
class WaitReporter {
 public:
  // `first_number` should exceed the report numbers of this store's earlier processes. If it does
  // not, the leader ignores the reports until its state for this store has timed out.
  WaitReporter(StoreId self, std::size_t max_waits, std::uint64_t first_number)
      : self_(self), detector_(max_waits), number_(first_number) {}

  // Records a new wait, or new holders for an existing one. `waits` has one element per holder and
  // must not be empty. If the wait would close a cycle, it is removed and the deadlock is returned.
  std::optional<txn::Deadlock> RecordWait(WaitId id, const std::vector<txn::WaitFor>& waits);
  // Removes a wait that has ended or whose key has no holder.
  void RemoveWait(WaitId id);
  bool has_changes() const { return !changed_.empty(); }

  // Returns the changes since the last call, divided into reports that each fit a message. It
  // reports all waits if `full` is set, or if the leader or its term has changed.
  std::vector<DeadlockReport> TakeReports(StoreId leader, Term term, bool full);

 private:
  const StoreId self_;
  txn::DeadlockDetector detector_;
  std::map<WaitId, std::vector<txn::WaitFor>> waits_;
  // The waits to report next. One that is not in `waits_` is reported as ended.
  std::set<WaitId> changed_;
  std::uint64_t number_;  // The number of the last report.
  std::pair<StoreId, Term> last_recipient_;
};

}  // namespace rutile::kv
