#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "client/watch.h"
#include "sim/checkers/snapshot_isolation.h"

namespace rutile::sim {

// Keeps a consumer's copy of a key range, and checks the batches that build it. The batches begin
// with an initial state. They may come from several watches, each of which resumes at resolved().
//
// Each check returns a description of the first violation that it finds, or nullopt.
class WatchChecker {
 public:
  using Pairs = std::map<std::string, std::string>;
  using Violation = std::optional<std::string>;

  // Only imports write the keys of `range` that are outside `written`.
  WatchChecker(KeyRange range, const KeyRange& written);

  // Applies a batch to the copy. Its changes must be in commit order, each once, above the previous
  // resolved timestamp and not above its own. With `has_old_values`, each old value must be the one
  // in the copy.
  Violation Apply(const client::WatchBatch& batch, bool has_old_values);
  // Applies a batch of a watch without timestamps.
  void ApplyUnordered(const client::WatchBatch& batch);

  // Checks that the copy began as the state in `stored` at the first resolved timestamp, and then
  // got exactly the commits up to the last. Together with the checks of Apply(), this means that it
  // equaled a snapshot at every resolved timestamp, and that each transaction came in one batch.
  Violation CompareWithHistory(const StoredTransactions& stored) const;
  // Checks that the copy equals `read`, except in the ranges that were reported as gaps.
  Violation CompareWithRead(const Pairs& read) const;
  // Returns whether a put of `value` was delivered, not counting the initial state.
  bool HasDelivered(const std::string& value) const { return values_.contains(value); }

  // Returns the last resolved timestamp, or zero until the initial state is complete.
  std::uint64_t resolved() const { return resolved_; }
  const KeyRange& written() const { return written_; }
  // Returns the part of the copy that is in written().
  Pairs WrittenPairs() const;

 private:
  Violation Check(const client::Change& change, std::uint64_t resolved, bool has_old_values) const;
  void Write(const client::Change& change);

  const KeyRange range_;
  const KeyRange written_;
  Pairs copy_;
  std::uint64_t first_resolved_ = 0;
  Pairs first_copy_;  // WrittenPairs() at `first_resolved_`.
  std::uint64_t resolved_ = 0;
  std::vector<client::Change> delivered_;  // All puts and deletions after the initial state.
  std::set<std::string> values_;           // The values of those puts.
  std::vector<KeyRange> gaps_;
};

// Describes the first key in which a consumer's copy differs from `expected`.
WatchChecker::Violation FindDifference(const WatchChecker::Pairs& copy,
                                       const WatchChecker::Pairs& expected);

}  // namespace rutile::sim
