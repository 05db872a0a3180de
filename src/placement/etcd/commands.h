#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/status.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// The requests and results of the etcd API. They mirror the messages in etcd's rpc.proto, which
// documents the fields.

// Corresponds to etcd's RangeRequest.
struct EtcdRangeOp {
  enum class SortBy : std::uint8_t {
    kKey = 0,
    kVersion = 1,
    kCreateRevision = 2,
    kModRevision = 3,
    kValue = 4
  };
  enum class Sort : std::uint8_t { kNone = 0, kAscending = 1, kDescending = 2 };

  EtcdKeyRange keys = {};
  Revision revision = 0;  // Zero or less means the latest revision.
  std::int64_t limit = 0;
  Sort sort = Sort::kNone;
  SortBy sort_by = SortBy::kKey;
  bool count_only = false;
  // These filter the result by revision. Zero means no bound.
  Revision min_mod_revision = 0;
  Revision max_mod_revision = 0;
  Revision min_create_revision = 0;
  Revision max_create_revision = 0;
};
// Corresponds to etcd's PutRequest.
struct EtcdPutOp {
  std::string key = {};
  std::string value = {};
  std::int64_t lease = 0;
  bool ignore_value = false;  // Keeps the key's current value instead of writing `value`.
  bool ignore_lease = false;  // Keeps the key's current lease instead of attaching `lease`.
  bool prev_kv = false;       // Returns the previous key-value pair.
};
// Corresponds to etcd's DeleteRangeRequest.
struct EtcdDeleteOp {
  EtcdKeyRange keys = {};
  bool prev_kv = false;
};
// Corresponds to etcd's Compare.
struct EtcdCompare {
  enum class Result : std::uint8_t { kEqual = 0, kGreater = 1, kLess = 2, kNotEqual = 3 };
  enum class Target : std::uint8_t {
    kVersion = 0,
    kCreateRevision = 1,
    kModRevision = 2,
    kValue = 3,
    kLease = 4
  };

  EtcdKeyRange keys = {};  // The comparison must hold for all of these keys.
  Result result = Result::kEqual;
  Target target = Target::kVersion;
  std::int64_t number = 0;  // The operand for all targets but kValue.
  std::string value = {};   // The operand for Target::kValue.
};

struct EtcdTxn;
// A nested transaction is a vector with one element, because EtcdTxn is incomplete here.
// The order of the alternatives is part of the encoding.
using EtcdOp = std::variant<EtcdRangeOp, EtcdPutOp, EtcdDeleteOp, std::vector<EtcdTxn>>;
// Executes `success` if all comparisons hold, and otherwise `failure`. All writes get the same
// revision.
struct EtcdTxn {
  std::vector<EtcdCompare> compare = {};
  std::vector<EtcdOp> success = {};
  std::vector<EtcdOp> failure = {};
};

struct GrantLease {
  std::int64_t id = 0;  // Zero asks for a generated id.
  std::int64_t ttl_seconds = 0;
};
// Revokes leases and deletes their keys, in one revision for each lease.
struct RevokeLeases {
  struct LeaseRef {
    std::int64_t id = 0;
    // If it is not zero, the lease is revoked only if its Lease::granted_at matches.
    std::uint64_t granted_at = 0;
  };
  std::vector<LeaseRef> leases = {};
};
// Discards the history before `revision`, like etcd's Compact.
struct CompactHistory {
  Revision revision = 0;
};
// The order of the alternatives is part of the encoding.
using EtcdCommand = std::variant<EtcdTxn, GrantLease, RevokeLeases, CompactHistory>;

// The reason why a command had no effect. The numeric values are part of the encoding.
enum class EtcdError : std::uint8_t {
  kNone = 0,
  kCompacted = 1,
  kFutureRevision = 2,
  kKeyNotFound = 3,  // `ignore_value` or `ignore_lease` was set for a missing key.
  kLeaseNotFound = 4,
  kLeaseExists = 5,
  kNoSpace = 6,
  kTooManyLeases = 7,
  kDuplicateKey = 8,  // One transaction writes a key twice.
};

// The result of one operation or transaction.
struct EtcdOpResult {
  // The pairs that were read, or the previous ones for `prev_kv`.
  std::vector<EtcdKeyValuePtr> kvs = {};
  std::int64_t count = 0;  // The number of keys in the whole range, or of deleted keys.
  bool more = false;       // True if the limit has left out some pairs.
  bool succeeded = false;  // True if all comparisons of a transaction held.
  // One for each operation in a transaction's executed branch.
  std::vector<EtcdOpResult> results = {};
};
// The result of an EtcdCommand.
struct EtcdOutcome {
  EtcdError error = EtcdError::kNone;
  Revision revision = 0;  // The store's revision after the command.
  Lease lease = {};       // The lease that GrantLease has created.
  EtcdOpResult result = {};
};

void AppendEtcdCommand(const EtcdCommand& command, std::string* out);
Result<EtcdCommand> DecodeEtcdCommand(std::string_view bytes);
std::string EncodeEtcdOutcome(const EtcdOutcome& outcome);
Result<EtcdOutcome> DecodeEtcdOutcome(std::string_view bytes);

// Returns whether some execution of `txn` could write a key twice. That is not allowed, because all
// its writes share one revision.
bool HasDuplicateKey(const EtcdTxn& txn);

}  // namespace rutile::placement
