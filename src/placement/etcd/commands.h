#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/status.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// What clients ask of Values, in the terms of etcd's protocol, where each field is explained.

struct ReadValues {
  enum class SortBy : std::uint8_t {
    kKey = 0,
    kVersion = 1,
    kCreated = 2,
    kModified = 3,
    kValue = 4
  };
  enum class Sort : std::uint8_t { kNone = 0, kAscending = 1, kDescending = 2 };

  ValueKeys keys = {};
  Revision revision = 0;  // 0 or less: the newest.
  std::int64_t limit = 0;
  Sort sort = Sort::kNone;
  SortBy sort_by = SortBy::kKey;
  bool count_only = false;
  // 0: no bound.
  Revision min_modified = 0;
  Revision max_modified = 0;
  Revision min_created = 0;
  Revision max_created = 0;
};
struct WriteValue {
  std::string key = {};
  std::string value = {};
  std::int64_t lease = 0;
  bool keeps_value = false;  // Instead of `value`, and of `lease`: what the key has.
  bool keeps_lease = false;
  bool wants_previous = false;
};
struct DeleteValues {
  ValueKeys keys = {};
  bool wants_previous = false;
};
struct CompareValues {
  enum class Result : std::uint8_t { kEqual = 0, kGreater = 1, kLess = 2, kNotEqual = 3 };
  enum class Target : std::uint8_t {
    kVersion = 0,
    kCreated = 1,
    kModified = 2,
    kValue = 3,
    kLease = 4
  };

  ValueKeys keys = {};  // It must hold for all of them.
  Result result = Result::kEqual;
  Target target = Target::kVersion;
  std::int64_t number = 0;
  std::string value = {};  // For Target::kValue.
};

struct ValueTxn;
using ValueOperation =
    std::variant<ReadValues, WriteValue, DeleteValues, std::vector<ValueTxn>>;  // The last: of one.
// If every comparison holds, `success` is carried out, else `failure`; in one revision.
struct ValueTxn {
  std::vector<CompareValues> compare = {};
  std::vector<ValueOperation> success = {};
  std::vector<ValueOperation> failure = {};
};

struct GrantLease {
  std::int64_t id = 0;  // 0: one that nobody has had.
  std::int64_t ttl_seconds = 0;
};
// Ends leases and deletes their keys, each in a revision of its own.
struct EndLeases {
  struct One {
    std::int64_t id = 0;
    std::uint64_t granted_at = 0;  // 0: whenever that was.
  };
  std::vector<One> leases = {};
};
struct CompactValues {
  Revision revision = 0;
};
using ValueCommand = std::variant<ValueTxn, GrantLease, EndLeases, CompactValues>;

// Why nothing was done. The numbers are stored.
enum class ValueError : std::uint8_t {
  kNone = 0,
  kCompacted = 1,
  kFutureRevision = 2,
  kKeyNotFound = 3,  // Whose value or lease is to be kept.
  kLeaseNotFound = 4,
  kLeaseExists = 5,
  kNoSpace = 6,
  kTooManyLeases = 7,
  kDuplicateKey = 8,  // Written twice in one transaction.
};

// Of one operation; of a transaction: `succeeded`, and `results` in the order of its operations.
struct ValueResult {
  std::vector<ValuePtr> pairs = {};  // Found; or as they were before, if that was wanted.
  std::int64_t count = 0;            // In the whole range; or deleted.
  bool more = false;                 // Than `pairs` has.
  bool succeeded = false;
  std::vector<ValueResult> results = {};
};
struct ValueOutcome {
  ValueError error = ValueError::kNone;
  Revision revision = 0;  // After it.
  Lease lease = {};       // Of GrantLease.
  ValueResult result = {};
};

void AppendValueCommand(const ValueCommand& command, std::string* out);
Result<ValueCommand> DecodeValueCommand(std::string_view bytes);
std::string EncodeValueOutcome(const ValueOutcome& outcome);
Result<ValueOutcome> DecodeValueOutcome(std::string_view bytes);

// Whether a key may be written twice in one run of `txn`, which has one revision for all.
bool WritesTwice(const ValueTxn& txn);

}  // namespace rutile::placement
