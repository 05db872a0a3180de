#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "kv/changes/history_metadata.h"
#include "mvcc/types.h"
#include "store/region/region_error.h"

// What a consumer asks of a change feed, and what it gets. Unless noted, keys are in the form that
// clients send, which in API V2 includes the keyspace prefix.
namespace rutile::feed {

// Identifies a registration among those of one consumer.
struct RegistrationId {
  std::uint64_t request = 0;
  RegionId region = {};

  friend auto operator<=>(const RegistrationId&, const RegistrationId&) = default;
};

enum class Mode : std::uint8_t {
  kTransactional,
  kRawHistory,  // Needs the setting `raw-history`.
  // Follows raw keys from now on, without timestamps. Splits and merges do not end it.
  kRawLive,
};

struct Request {
  RegistrationId id = {};
  std::uint64_t version = 0;  // The version in the region's epoch.
  KeyRange range = {};        // It is encoded like region boundaries, and clipped to the region.
  Mode mode = Mode::kTransactional;
  mvcc::Timestamp checkpoint = {};  // The feed has the commits above it. kRawLive ignores it.
  // A row is left out if its source has one of these bits. Imports are always left out.
  std::uint64_t excluded_sources = 0;
  bool wants_old_values = true;
  bool wants_bulk_changes = false;
  // Only for raw keys. If it is set, the pairs from this key on come first, in key order, as rows
  // without timestamps. With history they are the state at the checkpoint.
  std::optional<std::string> initial_from = {};
};

// One committed put or deletion.
struct Row {
  std::string key = {};
  std::optional<std::string> value = {};      // Nullopt for a deletion.
  std::optional<std::string> old_value = {};  // Nullopt if there was none, or none is wanted.
  mvcc::Timestamp start_ts = {};
  mvcc::Timestamp commit_ts = {};
  std::uint64_t expires_at = 0;  // For a raw key, in Unix seconds. Zero means never.
  std::uint64_t source = 0;
};

struct Rows {
  RegistrationId id = {};
  std::vector<Row> rows = {};
};

// Reports a range deletion or an import. Like a row, it precedes the resolved timestamp that covers
// `first_ts`. An import that continues is reported again.
struct Bulk {
  RegistrationId id = {};
  kv::BulkChange::Kind kind = kv::BulkChange::Kind::kUnknown;
  KeyRange range = {};
  mvcc::Timestamp first_ts = {};
  mvcc::Timestamp last_ts = {};
};

// Reports that the incremental scan is complete. Resolved timestamps come only after it.
struct Initialized {
  RegistrationId id = {};
};

// Promises that all commits up to and including `ts` have been delivered for these registrations.
struct Resolved {
  std::uint64_t request = 0;
  std::vector<RegionId> regions = {};
  mvcc::Timestamp ts = {};
};

// These are the reasons for the end of a registration besides region errors.
struct Duplicate {};  // The id is in use. The earlier registration continues.
struct Congested {};  // The node's memory for feeds is exhausted. The consumer may register again.
// The changes above the checkpoint cannot be served, so retrying is useless.
struct Refused {
  enum class Reason : std::uint8_t { kBelowSafePoint, kNoRawHistory, kLateCommit };
  Reason reason = Reason::kBelowSafePoint;
  std::string message = {};
  mvcc::Timestamp earliest = {};  // The lowest checkpoint that is accepted, or zero if none.
};
// The region error is a NotLeader, RegionNotFound, EpochNotMatch or ServerIsBusy.
using EndReason = std::variant<store::RegionError, Duplicate, Congested, Refused>;

// The last event of a registration.
struct Ended {
  RegistrationId id = {};
  EndReason reason = {};
};

using Event = std::variant<Rows, Bulk, Initialized, Resolved, Ended>;

// These return the memory that a row or an event takes while it is queued.
std::size_t MemoryOf(const Row& row);
std::size_t MemoryOf(const Event& event);

}  // namespace rutile::feed
