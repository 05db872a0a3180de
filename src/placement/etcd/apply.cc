#include "placement/etcd/apply.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace rutile::placement {
namespace {

// A shorter lease could expire while its client fails over to another member.
constexpr std::int64_t kMinLeaseSeconds = 2;
// Comparing this many bytes of two values costs about one step of an EtcdBudget.
constexpr std::size_t kBytesPerStep = 128;
constexpr std::size_t kStepsToSortPair = 3;

// --- Comparing.

template <class T>
bool CompareWith(const T& found, const T& wanted, EtcdCompare::Result result) {
  switch (result) {
    case EtcdCompare::Result::kEqual: return found == wanted;
    case EtcdCompare::Result::kGreater: return found > wanted;
    case EtcdCompare::Result::kLess: return found < wanted;
    case EtcdCompare::Result::kNotEqual: return found != wanted;
  }
  return false;
}

bool CompareKey(const EtcdKeyValue& found, const EtcdCompare& compare) {
  const auto number = [&](std::int64_t is) {
    return CompareWith(is, compare.number, compare.result);
  };
  switch (compare.target) {
    case EtcdCompare::Target::kVersion: return number(found.version);
    case EtcdCompare::Target::kCreateRevision: return number(found.create_revision);
    case EtcdCompare::Target::kModRevision: return number(found.mod_revision);
    case EtcdCompare::Target::kLease: return number(found.lease);
    case EtcdCompare::Target::kValue:
      return CompareWith(found.value, compare.value, compare.result);
  }
  return false;
}

// Returns whether `compare` holds for all keys in its range. The result means nothing if `budget`
// is exceeded afterwards. A null budget is unlimited.
bool EvaluateCompare(const EtcdStore& etcd, const EtcdCompare& compare, EtcdBudget* budget) {
  if (budget != nullptr && !budget->ChargeScan(compare.keys)) return false;
  bool holds = true, any = false;
  etcd.Visit(compare.keys, EtcdStore::kNewest, [&](const EtcdKeyValuePtr& found) {
    any = true;
    const std::size_t compared = std::min(found->value.size(), compare.value.size());
    if (budget != nullptr && !budget->ChargeSteps(1 + compared / kBytesPerStep)) return false;
    return holds = CompareKey(*found, compare);
  });
  // As in etcd, a missing key fails every value comparison, and its revisions, version and lease
  // are zero.
  if (!any) return compare.target != EtcdCompare::Target::kValue && CompareKey({}, compare);
  return holds;
}

// --- Reading.

bool IsOutside(Revision revision, Revision min, Revision max) {
  return (min != 0 && revision < min) || (max != 0 && revision > max);
}

void Sort(const EtcdRangeOp& read, std::vector<EtcdKeyValuePtr>* kvs) {
  using SortBy = EtcdRangeOp::SortBy;
  const auto by = [&](auto field) {
    std::stable_sort(kvs->begin(), kvs->end(),
                     [&](const EtcdKeyValuePtr& a, const EtcdKeyValuePtr& b) {
                       return (*a).*field < (*b).*field;
                     });
  };
  switch (read.sort_by) {
    case SortBy::kKey: break;  // They are already in key order.
    case SortBy::kVersion: by(&EtcdKeyValue::version); break;
    case SortBy::kCreateRevision: by(&EtcdKeyValue::create_revision); break;
    case SortBy::kModRevision: by(&EtcdKeyValue::mod_revision); break;
    case SortBy::kValue: by(&EtcdKeyValue::value); break;
  }
  if (read.sort == EtcdRangeOp::Sort::kDescending) std::reverse(kvs->begin(), kvs->end());
}

std::size_t StepsToRead(const EtcdRangeOp& read, const EtcdKeyValue& pair) {
  if (read.count_only || read.sort_by == EtcdRangeOp::SortBy::kKey) return 1;
  const bool compares_values = read.sort_by == EtcdRangeOp::SortBy::kValue;
  return 1 + kStepsToSortPair + (compares_values ? pair.value.size() / kBytesPerStep : 0);
}

// Returns whether all pairs fit into the budget.
bool ChargePairs(const std::vector<EtcdKeyValuePtr>& kvs, EtcdBudget& budget) {
  return std::ranges::all_of(kvs, [&](const EtcdKeyValuePtr& pair) {
    return budget.ChargePair(pair->key.size(), pair->value.size());
  });
}

// The result is empty if `budget` is exceeded afterwards.
EtcdOpResult Read(const EtcdStore& etcd, const EtcdRangeOp& read, EtcdBudget& budget) {
  if (!budget.ChargeScan(read.keys)) return {};
  EtcdOpResult result;
  const bool in_order =
      read.sort_by == EtcdRangeOp::SortBy::kKey && read.sort != EtcdRangeOp::Sort::kDescending;
  const auto is_full = [&] {
    return read.limit > 0 && result.kvs.size() > static_cast<std::uint64_t>(read.limit);
  };
  etcd.Visit(
      read.keys, read.revision > 0 ? read.revision : EtcdStore::kNewest,
      [&](const EtcdKeyValuePtr& pair) {
        if (!budget.ChargeSteps(StepsToRead(read, *pair))) return false;
        ++result.count;
        if (read.count_only || (in_order && is_full()) ||
            IsOutside(pair->mod_revision, read.min_mod_revision, read.max_mod_revision) ||
            IsOutside(pair->create_revision, read.min_create_revision, read.max_create_revision)) {
          return true;
        }
        result.kvs.push_back(pair);
        return true;
      });
  if (budget.exceeded()) return {};
  Sort(read, &result.kvs);
  if (is_full()) {
    result.kvs.resize(static_cast<std::size_t>(read.limit));
    result.kvs.shrink_to_fit();
    result.more = true;
  }
  if (!ChargePairs(result.kvs, budget)) return {};
  return result;
}

// --- Transactions.
//
// The results of the comparisons of a transaction and its nested ones, in the order of execution.
// All comparisons are evaluated before anything is written.
using BranchPath = std::vector<bool>;

const std::vector<EtcdOp>& Branch(const EtcdTxn& txn, bool holds) {
  return holds ? txn.success : txn.failure;
}

void ChooseBranches(const EtcdStore& etcd, const EtcdTxn& txn, EtcdBudget* budget,
                    BranchPath* path) {
  const bool holds = std::all_of(txn.compare.begin(), txn.compare.end(), [&](const auto& compare) {
    return EvaluateCompare(etcd, compare, budget);
  });
  path->push_back(holds);
  for (const EtcdOp& operation : Branch(txn, holds)) {
    const auto* nested = std::get_if<std::vector<EtcdTxn>>(&operation);
    if (nested == nullptr) continue;
    for (const EtcdTxn& one : *nested) ChooseBranches(etcd, one, budget, path);
  }
}

// Checks that all operations on a path can succeed. It runs before the first one is executed, which
// makes the transaction atomic.
struct TxnChecker {
  const EtcdStore& etcd;
  BranchPath::const_iterator next;
  std::size_t new_bytes = 0;

  EtcdError operator()(const EtcdRangeOp& read) const {
    if (read.revision > etcd.revision()) return EtcdError::kFutureRevision;
    if (read.revision > 0 && read.revision < etcd.compacted()) return EtcdError::kCompacted;
    return EtcdError::kNone;
  }
  EtcdError operator()(const EtcdPutOp& write) {
    if ((write.ignore_value || write.ignore_lease) && etcd.Find(write.key) == nullptr) {
      return EtcdError::kKeyNotFound;
    }
    if (write.lease != 0 && etcd.FindLease(write.lease) == nullptr) {
      return EtcdError::kLeaseNotFound;
    }
    new_bytes += write.key.size() + write.value.size();
    const bool fits = etcd.bytes() + new_bytes <= EtcdStore::kMaxBytes;
    return fits ? EtcdError::kNone : EtcdError::kNoSpace;
  }
  EtcdError operator()(const EtcdDeleteOp&) const { return EtcdError::kNone; }
  EtcdError operator()(const std::vector<EtcdTxn>& nested) {
    for (const EtcdTxn& txn : nested) {
      if (const EtcdError error = Check(txn); error != EtcdError::kNone) return error;
    }
    return EtcdError::kNone;
  }
  EtcdError Check(const EtcdTxn& txn) {
    for (const EtcdOp& operation : Branch(txn, *next++)) {
      const EtcdError error = std::visit(*this, operation);
      if (error != EtcdError::kNone) return error;
    }
    return EtcdError::kNone;
  }
};

// Executes the operations on a path that TxnChecker has accepted.
struct TxnRunner {
  const EtcdStore& etcd;
  EtcdStore* writable = nullptr;  // Points to `etcd`, or is null for a read-only transaction.
  engine::WriteBatch* changes = nullptr;
  EtcdBudget& results;  // It must never affect what is written.
  BranchPath::const_iterator next;

  EtcdOpResult operator()(const EtcdRangeOp& read) const { return Read(etcd, read, results); }
  EtcdOpResult operator()(const EtcdPutOp& write) const {
    EtcdOpResult result;
    const EtcdKeyValuePtr found = etcd.Find(write.key);
    if (found != nullptr && write.prev_kv) result.kvs.push_back(found);
    if (!ChargePairs(result.kvs, results)) result.kvs.clear();
    const EtcdKeyValue* const before = found.get();
    // TxnChecker has verified that the key exists if its value or lease is to be kept.
    writable->Put(write.key, before != nullptr && write.ignore_value ? before->value : write.value,
                  before != nullptr && write.ignore_lease ? before->lease : write.lease, *changes);
    return result;
  }
  EtcdOpResult operator()(const EtcdDeleteOp& erase) const {
    EtcdOpResult result;
    std::vector<EtcdKeyValuePtr> found;
    etcd.Visit(erase.keys, EtcdStore::kNewest, [&](const EtcdKeyValuePtr& pair) {
      found.push_back(pair);
      return true;
    });
    for (const EtcdKeyValuePtr& pair : found) writable->Delete(pair->key, *changes);
    result.count = static_cast<std::int64_t>(found.size());
    if (erase.prev_kv && ChargePairs(found, results)) result.kvs = std::move(found);
    return result;
  }
  EtcdOpResult operator()(const std::vector<EtcdTxn>& nested) {
    return nested.empty() ? EtcdOpResult() : Run(nested.front());
  }
  EtcdOpResult Run(const EtcdTxn& txn) {
    EtcdOpResult result;
    result.succeeded = *next++;
    for (const EtcdOp& operation : Branch(txn, result.succeeded)) {
      result.results.push_back(std::visit(*this, operation));
    }
    return result;
  }
};

// Walks the path that TxnRunner would take and charges for it, without writing.
struct TxnEstimator {
  const EtcdStore& etcd;
  EtcdBudget& budget;
  BranchPath::const_iterator next;
  std::vector<const EtcdPutOp*> earlier_writes = {};

  void operator()(const EtcdRangeOp& read) const {
    Read(etcd, read, budget);
    if (read.count_only) return;
    // A read sees what its own transaction has written before it.
    for (const EtcdPutOp* write : earlier_writes) {
      if (read.keys.Contains(write->key)) budget.ChargePair(write->key.size(), write->value.size());
    }
  }
  void operator()(const EtcdPutOp& write) {
    earlier_writes.push_back(&write);
    if (!write.prev_kv && !write.ignore_value) return;
    if (const EtcdKeyValuePtr found = etcd.Find(write.key)) {
      budget.ChargePair(found->key.size(), found->value.size());
    }
  }
  void operator()(const EtcdDeleteOp& erase) const {
    if (!budget.ChargeScan(erase.keys)) return;
    etcd.Visit(erase.keys, EtcdStore::kNewest, [&](const EtcdKeyValuePtr& pair) {
      if (erase.prev_kv) budget.ChargePair(pair->key.size(), pair->value.size());
      return budget.ChargeSteps(1);
    });
  }
  void operator()(const std::vector<EtcdTxn>& nested) {
    for (const EtcdTxn& txn : nested) Estimate(txn);
  }
  void Estimate(const EtcdTxn& txn) {
    for (const EtcdOp& operation : Branch(txn, *next++)) {
      if (!budget.exceeded()) std::visit(*this, operation);
    }
  }
};

EtcdOutcome Run(const EtcdStore& etcd, EtcdStore* writable, engine::WriteBatch* changes,
                const EtcdTxn& txn, EtcdBudget& results) {
  BranchPath path;
  // Comparisons decide what is written, so those of a log entry always run to completion.
  ChooseBranches(etcd, txn, writable == nullptr ? &results : nullptr, &path);
  EtcdOutcome outcome;
  outcome.error = TxnChecker{.etcd = etcd, .next = path.begin()}.Check(txn);
  if (outcome.error != EtcdError::kNone) return outcome;
  TxnRunner runner{.etcd = etcd,
                   .writable = writable,
                   .changes = changes,
                   .results = results,
                   .next = path.begin()};
  EtcdOpResult result = runner.Run(txn);
  if (!results.exceeded()) outcome.result = std::move(result);
  return outcome;
}

// --- Commands.

struct EtcdApplier {
  EtcdStore& etcd;
  engine::WriteBatch& changes;
  Index log_index;
  EtcdBudget& results;

  EtcdOutcome operator()(const EtcdTxn& txn) const {
    if (HasDuplicateKey(txn)) return {.error = EtcdError::kDuplicateKey};
    EtcdOutcome outcome = Run(etcd, &etcd, &changes, txn, results);
    etcd.EndRevision(changes);
    return outcome;
  }
  EtcdOutcome operator()(const GrantLease& grant) const {
    Lease lease{.id = grant.id,
                .ttl_seconds = std::max(grant.ttl_seconds, kMinLeaseSeconds),
                .granted_at = log_index.value()};
    if (lease.id == 0) {
      // An id that is derived from the log index is new, unless a client has chosen it explicitly.
      lease.id = static_cast<std::int64_t>(log_index.value() & kIdMask) | kFirstId;
      while (etcd.FindLease(lease.id) != nullptr) ++lease.id;
    } else if (etcd.FindLease(lease.id) != nullptr) {
      return {.error = EtcdError::kLeaseExists};
    }
    if (etcd.lease_count() >= EtcdStore::kMaxLeases) return {.error = EtcdError::kTooManyLeases};
    etcd.AddLease(lease, changes);
    return {.lease = lease};
  }
  EtcdOutcome operator()(const RevokeLeases& end) const {
    EtcdOutcome outcome;
    for (const RevokeLeases::LeaseRef& one : end.leases) {
      const std::shared_ptr<const Lease> lease = etcd.FindLease(one.id);
      if (lease == nullptr || (one.granted_at != 0 && one.granted_at != lease->granted_at)) {
        outcome.error = EtcdError::kLeaseNotFound;
        continue;
      }
      std::vector<std::string> keys;
      etcd.VisitLeaseKeys(one.id, [&](const std::string& key) {
        keys.push_back(key);
        return true;
      });
      for (const std::string& key : keys) etcd.Delete(key, changes);
      etcd.EndRevision(changes);
      etcd.RemoveLease(one.id, changes);
    }
    return outcome;
  }
  EtcdOutcome operator()(const CompactHistory& compact) const {
    if (compact.revision <= etcd.compacted()) return {.error = EtcdError::kCompacted};
    if (compact.revision > etcd.revision()) return {.error = EtcdError::kFutureRevision};
    etcd.Compact(compact.revision, changes);
    return {};
  }

  // The high bit gives all generated lease ids the same number of digits, so that as strings they
  // sort in the order in which they were granted.
  static constexpr std::int64_t kFirstId = std::int64_t{1} << 60;
  static constexpr std::uint64_t kIdMask = static_cast<std::uint64_t>(kFirstId) - 1;
};

}  // namespace

bool IsReadOnly(const EtcdTxn& txn) {
  const auto reads = [](const EtcdOp& operation) {
    if (const auto* nested = std::get_if<std::vector<EtcdTxn>>(&operation)) {
      return std::all_of(nested->begin(), nested->end(), IsReadOnly);
    }
    return std::holds_alternative<EtcdRangeOp>(operation);
  };
  return std::all_of(txn.success.begin(), txn.success.end(), reads) &&
         std::all_of(txn.failure.begin(), txn.failure.end(), reads);
}

Result<EtcdOutcome> ReadTxn(const EtcdStore& etcd, const EtcdTxn& txn) {
  EtcdBudget budget(EtcdBudget::kReadOnly);
  EtcdOutcome outcome = Run(etcd, nullptr, nullptr, txn, budget);
  RUTILE_RETURN_IF_ERROR(budget.status());
  outcome.revision = etcd.revision();
  return outcome;
}

void EstimateTxn(const EtcdStore& etcd, const EtcdTxn& txn, EtcdBudget& budget) {
  BranchPath path;
  ChooseBranches(etcd, txn, &budget, &path);
  TxnEstimator{.etcd = etcd, .budget = budget, .next = path.begin()}.Estimate(txn);
}

EtcdOutcome ApplyEtcdCommand(EtcdStore& etcd, const EtcdCommand& command, Index log_index,
                             engine::WriteBatch& changes, EtcdBudget& results) {
  if (!etcd.has_revisions()) etcd.BeginRevisions(changes);
  EtcdOutcome outcome = std::visit(
      EtcdApplier{.etcd = etcd, .changes = changes, .log_index = log_index, .results = results},
      command);
  outcome.revision = etcd.revision();
  return outcome;
}

}  // namespace rutile::placement
