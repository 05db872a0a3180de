#include "placement/etcd/apply.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace rutile::placement {
namespace {

// A lease of less could end while a client looks for another member.
constexpr std::int64_t kMinLeaseSeconds = 2;
// Comparing this many bytes of two values costs about one step of a ValueBudget.
constexpr std::size_t kBytesPerStep = 128;
constexpr std::size_t kStepsToSortPair = 3;

// --- Comparing.

template <class T>
bool Holds(const T& found, const T& wanted, CompareValues::Result result) {
  switch (result) {
    case CompareValues::Result::kEqual: return found == wanted;
    case CompareValues::Result::kGreater: return found > wanted;
    case CompareValues::Result::kLess: return found < wanted;
    case CompareValues::Result::kNotEqual: return found != wanted;
  }
  return false;
}

bool HoldsFor(const ValueVersion& found, const CompareValues& compare) {
  const auto number = [&](std::int64_t is) { return Holds(is, compare.number, compare.result); };
  switch (compare.target) {
    case CompareValues::Target::kVersion: return number(found.version);
    case CompareValues::Target::kCreated: return number(found.created);
    case CompareValues::Target::kModified: return number(found.modified);
    case CompareValues::Target::kLease: return number(found.lease);
    case CompareValues::Target::kValue: return Holds(found.value, compare.value, compare.result);
  }
  return false;
}

// The result means nothing if `budget` is exceeded afterwards. A null budget is unlimited.
bool HoldsIn(const Values& values, const CompareValues& compare, ValueBudget* budget) {
  if (budget != nullptr && !budget->ChargeScan(compare.keys)) return false;
  bool holds = true, any = false;
  values.Visit(compare.keys, Values::kNewest, [&](const ValuePtr& found) {
    any = true;
    const std::size_t compared = std::min(found->value.size(), compare.value.size());
    if (budget != nullptr && !budget->ChargeSteps(1 + compared / kBytesPerStep)) return false;
    return holds = HoldsFor(*found, compare);
  });
  // A key that is not there has no value to compare with, and zero for each number.
  if (!any) return compare.target != CompareValues::Target::kValue && HoldsFor({}, compare);
  return holds;
}

// --- Reading.

bool IsOutside(Revision revision, Revision min, Revision max) {
  return (min != 0 && revision < min) || (max != 0 && revision > max);
}

void Sort(const ReadValues& read, std::vector<ValuePtr>* pairs) {
  using SortBy = ReadValues::SortBy;
  const auto by = [&](const auto& of) {
    std::stable_sort(pairs->begin(), pairs->end(),
                     [&](const ValuePtr& a, const ValuePtr& b) { return of(*a) < of(*b); });
  };
  switch (read.sort_by) {
    case SortBy::kKey: break;  // They come in this order.
    case SortBy::kVersion: by([](const ValueVersion& pair) { return pair.version; }); break;
    case SortBy::kCreated: by([](const ValueVersion& pair) { return pair.created; }); break;
    case SortBy::kModified: by([](const ValueVersion& pair) { return pair.modified; }); break;
    case SortBy::kValue:
      by([](const ValueVersion& pair) { return std::string_view(pair.value); });
      break;
  }
  if (read.sort == ReadValues::Sort::kDescending) std::reverse(pairs->begin(), pairs->end());
}

std::size_t StepsToRead(const ReadValues& read, const ValueVersion& pair) {
  if (read.count_only || read.sort_by == ReadValues::SortBy::kKey) return 1;
  const bool compares_values = read.sort_by == ReadValues::SortBy::kValue;
  return 1 + kStepsToSortPair + (compares_values ? pair.value.size() / kBytesPerStep : 0);
}

// Returns whether all pairs fit into the budget.
bool ChargePairs(const std::vector<ValuePtr>& pairs, ValueBudget& budget) {
  return std::ranges::all_of(pairs, [&](const ValuePtr& pair) {
    return budget.ChargePair(pair->key.size(), pair->value.size());
  });
}

// The result is empty if `budget` is exceeded afterwards.
ValueResult Read(const Values& values, const ReadValues& read, ValueBudget& budget) {
  if (!budget.ChargeScan(read.keys)) return {};
  ValueResult result;
  const bool in_order =
      read.sort_by == ReadValues::SortBy::kKey && read.sort != ReadValues::Sort::kDescending;
  const auto is_full = [&] {
    return read.limit > 0 && result.pairs.size() > static_cast<std::uint64_t>(read.limit);
  };
  values.Visit(read.keys, read.revision > 0 ? read.revision : Values::kNewest,
               [&](const ValuePtr& pair) {
                 if (!budget.ChargeSteps(StepsToRead(read, *pair))) return false;
                 ++result.count;
                 if (read.count_only || (in_order && is_full()) ||
                     IsOutside(pair->modified, read.min_modified, read.max_modified) ||
                     IsOutside(pair->created, read.min_created, read.max_created)) {
                   return true;
                 }
                 result.pairs.push_back(pair);
                 return true;
               });
  if (budget.exceeded()) return {};
  Sort(read, &result.pairs);
  if (is_full()) {
    result.pairs.resize(static_cast<std::size_t>(read.limit));
    result.pairs.shrink_to_fit();
    result.more = true;
  }
  if (!ChargePairs(result.pairs, budget)) return {};
  return result;
}

// --- Transactions. Which branches are taken is decided before anything is written, and written
// down in the order in which the transactions are met on the way.
using Path = std::vector<bool>;

const std::vector<ValueOperation>& Branch(const ValueTxn& txn, bool holds) {
  return holds ? txn.success : txn.failure;
}

void Decide(const Values& values, const ValueTxn& txn, ValueBudget* budget, Path* path) {
  const bool holds = std::all_of(txn.compare.begin(), txn.compare.end(), [&](const auto& compare) {
    return HoldsIn(values, compare, budget);
  });
  path->push_back(holds);
  for (const ValueOperation& operation : Branch(txn, holds)) {
    const auto* nested = std::get_if<std::vector<ValueTxn>>(&operation);
    if (nested == nullptr) continue;
    for (const ValueTxn& one : *nested) Decide(values, one, budget, path);
  }
}

// Whether an operation can be carried out; all are asked before the first one is.
struct Checker {
  const Values& values;
  Path::const_iterator next;
  std::size_t new_bytes = 0;

  ValueError operator()(const ReadValues& read) const {
    if (read.revision > values.revision()) return ValueError::kFutureRevision;
    if (read.revision > 0 && read.revision < values.compacted()) return ValueError::kCompacted;
    return ValueError::kNone;
  }
  ValueError operator()(const WriteValue& write) {
    if ((write.keeps_value || write.keeps_lease) && values.Find(write.key) == nullptr) {
      return ValueError::kKeyNotFound;
    }
    if (write.lease != 0 && values.FindLease(write.lease) == nullptr) {
      return ValueError::kLeaseNotFound;
    }
    new_bytes += write.key.size() + write.value.size();
    const bool fits = values.bytes() + new_bytes <= Values::kMaxBytes;
    return fits ? ValueError::kNone : ValueError::kNoSpace;
  }
  ValueError operator()(const DeleteValues&) const { return ValueError::kNone; }
  ValueError operator()(const std::vector<ValueTxn>& nested) {
    for (const ValueTxn& txn : nested) {
      if (const ValueError error = Check(txn); error != ValueError::kNone) return error;
    }
    return ValueError::kNone;
  }
  ValueError Check(const ValueTxn& txn) {
    for (const ValueOperation& operation : Branch(txn, *next++)) {
      const ValueError error = std::visit(*this, operation);
      if (error != ValueError::kNone) return error;
    }
    return ValueError::kNone;
  }
};

struct Runner {
  const Values& values;
  Values* written = nullptr;  // The same, to be changed; null for transactions that only read.
  engine::WriteBatch* changes = nullptr;
  ValueBudget& results;  // It must never affect what is written.
  Path::const_iterator next;

  ValueResult operator()(const ReadValues& read) const { return Read(values, read, results); }
  ValueResult operator()(const WriteValue& write) const {
    ValueResult result;
    const ValuePtr found = values.Find(write.key);
    if (found != nullptr && write.wants_previous) result.pairs.push_back(found);
    if (!ChargePairs(result.pairs, results)) result.pairs.clear();
    const ValueVersion* const before = found.get();
    // What is kept was there when the transaction was checked.
    written->Put(write.key, before != nullptr && write.keeps_value ? before->value : write.value,
                 before != nullptr && write.keeps_lease ? before->lease : write.lease, *changes);
    return result;
  }
  ValueResult operator()(const DeleteValues& erase) const {
    ValueResult result;
    std::vector<ValuePtr> found;
    values.Visit(erase.keys, Values::kNewest, [&](const ValuePtr& pair) {
      found.push_back(pair);
      return true;
    });
    for (const ValuePtr& pair : found) written->Delete(pair->key, *changes);
    result.count = static_cast<std::int64_t>(found.size());
    if (erase.wants_previous && ChargePairs(found, results)) result.pairs = std::move(found);
    return result;
  }
  ValueResult operator()(const std::vector<ValueTxn>& nested) {
    return nested.empty() ? ValueResult() : Run(nested.front());
  }
  ValueResult Run(const ValueTxn& txn) {
    ValueResult result;
    result.succeeded = *next++;
    for (const ValueOperation& operation : Branch(txn, result.succeeded)) {
      result.results.push_back(std::visit(*this, operation));
    }
    return result;
  }
};

// Walks the path that Runner would take and charges for it, without writing.
struct Estimator {
  const Values& values;
  ValueBudget& budget;
  Path::const_iterator next;
  std::vector<const WriteValue*> earlier_writes = {};

  void operator()(const ReadValues& read) const {
    Read(values, read, budget);
    if (read.count_only) return;
    // A read sees what its own transaction has written before it.
    for (const WriteValue* write : earlier_writes) {
      if (read.keys.Contains(write->key)) budget.ChargePair(write->key.size(), write->value.size());
    }
  }
  void operator()(const WriteValue& write) {
    earlier_writes.push_back(&write);
    if (!write.wants_previous && !write.keeps_value) return;
    if (const ValuePtr found = values.Find(write.key)) {
      budget.ChargePair(found->key.size(), found->value.size());
    }
  }
  void operator()(const DeleteValues& erase) const {
    if (!budget.ChargeScan(erase.keys)) return;
    values.Visit(erase.keys, Values::kNewest, [&](const ValuePtr& pair) {
      if (erase.wants_previous) budget.ChargePair(pair->key.size(), pair->value.size());
      return budget.ChargeSteps(1);
    });
  }
  void operator()(const std::vector<ValueTxn>& nested) {
    for (const ValueTxn& txn : nested) Estimate(txn);
  }
  void Estimate(const ValueTxn& txn) {
    for (const ValueOperation& operation : Branch(txn, *next++)) {
      if (!budget.exceeded()) std::visit(*this, operation);
    }
  }
};

ValueOutcome Run(const Values& values, Values* written, engine::WriteBatch* changes,
                 const ValueTxn& txn, ValueBudget& results) {
  Path path;
  // Comparisons decide what is written, so those of a log entry always run to their end.
  Decide(values, txn, written == nullptr ? &results : nullptr, &path);
  ValueOutcome outcome;
  outcome.error = Checker{.values = values, .next = path.begin()}.Check(txn);
  if (outcome.error != ValueError::kNone) return outcome;
  Runner runner{.values = values,
                .written = written,
                .changes = changes,
                .results = results,
                .next = path.begin()};
  ValueResult result = runner.Run(txn);
  if (!results.exceeded()) outcome.result = std::move(result);
  return outcome;
}

// --- Commands.

struct ValueApplier {
  Values& values;
  engine::WriteBatch& changes;
  Index at;
  ValueBudget& results;

  ValueOutcome operator()(const ValueTxn& txn) const {
    if (WritesTwice(txn)) return {.error = ValueError::kDuplicateKey};
    ValueOutcome outcome = Run(values, &values, &changes, txn, results);
    values.EndRevision(changes);
    return outcome;
  }
  ValueOutcome operator()(const GrantLease& grant) const {
    Lease lease{.id = grant.id,
                .ttl_seconds = std::max(grant.ttl_seconds, kMinLeaseSeconds),
                .granted_at = at.value()};
    if (lease.id == 0) {
      // Nobody had one of this number before, but for those who choose their own.
      lease.id = static_cast<std::int64_t>(at.value() & kIdMask) | kFirstId;
      while (values.FindLease(lease.id) != nullptr) ++lease.id;
    } else if (values.FindLease(lease.id) != nullptr) {
      return {.error = ValueError::kLeaseExists};
    }
    if (values.lease_count() >= Values::kMaxLeases) return {.error = ValueError::kTooManyLeases};
    values.AddLease(lease, changes);
    return {.lease = lease};
  }
  ValueOutcome operator()(const EndLeases& end) const {
    ValueOutcome outcome;
    for (const EndLeases::One& one : end.leases) {
      const std::shared_ptr<const Lease> lease = values.FindLease(one.id);
      if (lease == nullptr || (one.granted_at != 0 && one.granted_at != lease->granted_at)) {
        outcome.error = ValueError::kLeaseNotFound;
        continue;
      }
      std::vector<std::string> keys;
      values.VisitKeysOf(one.id, [&](const std::string& key) {
        keys.push_back(key);
        return true;
      });
      for (const std::string& key : keys) values.Delete(key, changes);
      values.EndRevision(changes);
      values.RemoveLease(one.id, changes);
    }
    return outcome;
  }
  ValueOutcome operator()(const CompactValues& compact) const {
    if (compact.revision <= values.compacted()) return {.error = ValueError::kCompacted};
    if (compact.revision > values.revision()) return {.error = ValueError::kFutureRevision};
    values.Compact(compact.revision, changes);
    return {};
  }

  // Ids have the same number of digits, whose order is that of their leases.
  static constexpr std::int64_t kFirstId = std::int64_t{1} << 60;
  static constexpr std::uint64_t kIdMask = static_cast<std::uint64_t>(kFirstId) - 1;
};

}  // namespace

bool OnlyReads(const ValueTxn& txn) {
  const auto reads = [](const ValueOperation& operation) {
    if (const auto* nested = std::get_if<std::vector<ValueTxn>>(&operation)) {
      return std::all_of(nested->begin(), nested->end(), OnlyReads);
    }
    return std::holds_alternative<ReadValues>(operation);
  };
  return std::all_of(txn.success.begin(), txn.success.end(), reads) &&
         std::all_of(txn.failure.begin(), txn.failure.end(), reads);
}

Result<ValueOutcome> ReadTxn(const Values& values, const ValueTxn& txn) {
  ValueBudget budget(ValueBudget::kReadOnly);
  ValueOutcome outcome = Run(values, nullptr, nullptr, txn, budget);
  RUTILE_RETURN_IF_ERROR(budget.status());
  outcome.revision = values.revision();
  return outcome;
}

void EstimateTxn(const Values& values, const ValueTxn& txn, ValueBudget& budget) {
  Path path;
  Decide(values, txn, &budget, &path);
  Estimator{.values = values, .budget = budget, .next = path.begin()}.Estimate(txn);
}

ValueOutcome ApplyTo(Values& values, const ValueCommand& command, Index at,
                     engine::WriteBatch& changes, ValueBudget& results) {
  if (!values.has_revisions()) values.BeginRevisions(changes);
  ValueOutcome outcome = std::visit(
      ValueApplier{.values = values, .changes = changes, .at = at, .results = results}, command);
  outcome.revision = values.revision();
  return outcome;
}

}  // namespace rutile::placement
