#pragma once

#include <cstddef>

#include "base/status.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// Counts the work and the result bytes of one etcd transaction against a limit. It counts and never
// measures time, so the same transaction on the same state gets the same verdict on every replica.
//
// Once a limit is exceeded, every further charge fails. Not thread-safe.
class EtcdBudget {
 public:
  struct Limits {
    // The number of range scans. A scan also steps over history, which no other limit counts.
    std::size_t scans = 0;
    // A step is the work of visiting one key.
    std::size_t steps = 0;
    // The size of the keys and values that are returned or rewritten.
    std::size_t bytes = 0;
  };
  // A read-only transaction runs on one member only. It can read and sort the whole store once.
  static constexpr Limits kReadOnly = {.scans = 256,
                                       .steps = 4'000'000,
                                       .bytes = EtcdStore::kMaxBytes + EtcdStore::kMaxHistoryBytes};
  // A transaction that writes is checked against this before it is proposed. Its result must fit
  // into the message from the leader to the member that received the request.
  static constexpr Limits kProposal = {.scans = 256, .steps = 4'000'000, .bytes = 15u << 20};
  // This applies to the reads of a log entry. It leaves a margin for writes that are applied
  // between the check and the entry.
  static constexpr Limits kApply = {.scans = 256, .steps = 8'000'000, .bytes = 32u << 20};

  explicit EtcdBudget(const Limits& limits) : limits_(limits) {}

  // Each of these returns whether the work may continue.
  bool ChargeScan(const EtcdKeyRange& keys);
  bool ChargeSteps(std::size_t steps);
  bool ChargePair(std::size_t key_bytes, std::size_t value_bytes);

  bool exceeded() const {
    return used_.scans > limits_.scans || used_.steps > limits_.steps ||
           used_.bytes > limits_.bytes;
  }
  // Returns OK, or kInvalidArgument with the limit that was exceeded.
  Status status() const;

 private:
  const Limits limits_;
  Limits used_;
};

}  // namespace rutile::placement
