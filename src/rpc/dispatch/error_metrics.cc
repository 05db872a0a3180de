#include "rpc/dispatch/error_metrics.h"

#include <cstddef>
#include <iterator>
#include <string>
#include <string_view>

#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::rpc {
namespace {

// One row of a table that classifies errors. The first row that matches applies.
template <class Error>
struct ErrorKind {
  std::string_view label;
  bool (*matches)(const Error&);
};

template <auto kHas, class Error>
bool HasErrorField(const Error& error) {
  return (error.*kHas)();
}

// The labels are TiKV's, where it has one.
constexpr ErrorKind<errorpb::Error> kRegionErrorKinds[] = {
    {"not_leader", HasErrorField<&errorpb::Error::has_not_leader>},
    {"epoch_not_match", HasErrorField<&errorpb::Error::has_epoch_not_match>},
    {"server_is_busy", HasErrorField<&errorpb::Error::has_server_is_busy>},
    {"region_not_found", HasErrorField<&errorpb::Error::has_region_not_found>},
    {"key_not_in_region", HasErrorField<&errorpb::Error::has_key_not_in_region>},
    {"stale_command", HasErrorField<&errorpb::Error::has_stale_command>},
    {"store_not_match", HasErrorField<&errorpb::Error::has_store_not_match>},
    {"mismatch_peer_id", HasErrorField<&errorpb::Error::has_mismatch_peer_id>},
    {"raft_entry_too_large", HasErrorField<&errorpb::Error::has_raft_entry_too_large>},
    {"proposal_in_merge_mode", HasErrorField<&errorpb::Error::has_proposal_in_merging_mode>},
    {"disk_full", HasErrorField<&errorpb::Error::has_disk_full>},
    {"flashback_in_progress", HasErrorField<&errorpb::Error::has_flashbackinprogress>},
    {"undetermined_result", HasErrorField<&errorpb::Error::has_undetermined_result>},
    {"other", [](const errorpb::Error&) { return true; }}};

constexpr ErrorKind<kvrpcpb::KeyError> kKeyErrorKinds[] = {
    {"locked", HasErrorField<&kvrpcpb::KeyError::has_locked>},
    {"write_conflict", HasErrorField<&kvrpcpb::KeyError::has_conflict>},
    {"deadlock", HasErrorField<&kvrpcpb::KeyError::has_deadlock>},
    {"already_exist", HasErrorField<&kvrpcpb::KeyError::has_already_exist>},
    {"commit_ts_expired", HasErrorField<&kvrpcpb::KeyError::has_commit_ts_expired>},
    {"txn_not_found", HasErrorField<&kvrpcpb::KeyError::has_txn_not_found>},
    {"txn_lock_not_found", HasErrorField<&kvrpcpb::KeyError::has_txn_lock_not_found>},
    {"assertion_failed", HasErrorField<&kvrpcpb::KeyError::has_assertion_failed>},
    {"primary_mismatch", HasErrorField<&kvrpcpb::KeyError::has_primary_mismatch>},
    {"lock_upgrade_conflict", HasErrorField<&kvrpcpb::KeyError::has_lock_upgrade_conflict>},
    {"shared_lock_lost", HasErrorField<&kvrpcpb::KeyError::has_shared_lock_lost>}};
static_assert(kKeyErrorKinds[0].label == "locked", "RecordLock() uses the first counter");

template <kvrpcpb::WriteConflict::Reason kReason>
bool HasConflictReason(const kvrpcpb::KeyError& error) {
  return error.conflict().reason() == kReason;
}

constexpr ErrorKind<kvrpcpb::KeyError> kConflictKinds[] = {
    {"acquire_pessimistic_lock_conflict",
     HasConflictReason<kvrpcpb::WriteConflict::PessimisticRetry>},
    {"rolled_back", HasConflictReason<kvrpcpb::WriteConflict::SelfRolledBack>},
    {"prewrite_write_conflict", HasErrorField<&kvrpcpb::KeyError::has_conflict>},
    {"commit_lock_not_found", HasErrorField<&kvrpcpb::KeyError::has_txn_lock_not_found>}};

// Returns the index of the first row that matches, or the number of rows if none does.
template <class Table, class Error>
std::size_t FindErrorKind(const Table& kinds, const Error& error) {
  std::size_t row = 0;
  while (row < std::size(kinds) && !kinds[row].matches(error)) ++row;
  return row;
}

template <class Table>
std::vector<Counter*> AddErrorCounters(MetricRegistry& registry, std::string_view name,
                                       std::string_view help, const char* label,
                                       const Table& kinds) {
  std::vector<Counter*> counters;
  for (const auto& kind : kinds) {
    counters.push_back(&registry.AddCounter(name, help, {{label, std::string(kind.label)}}));
  }
  return counters;
}

}  // namespace

ErrorMetrics::ErrorMetrics()
    : region_errors_(AddErrorCounters(registry_, "rutile_region_errors_total",
                                      "Responses with a region error, by its kind.", "kind",
                                      kRegionErrorKinds)),
      key_errors_(AddErrorCounters(registry_, "rutile_key_errors_total",
                                   "Responses with key errors, by the kind of the first.", "kind",
                                   kKeyErrorKinds)),
      conflicts_(AddErrorCounters(registry_, "tikv_storage_mvcc_conflict_counter",
                                  "Requests that failed because of a transaction conflict.", "type",
                                  kConflictKinds)),
      deadlocks_(registry_.AddCounter("tikv_lock_manager_error_counter",
                                      "Lock requests that were aborted because of a deadlock.",
                                      {{"type", "deadlock"}})) {}

void ErrorMetrics::RecordRegionError(const errorpb::Error& error) {
  region_errors_[FindErrorKind(kRegionErrorKinds, error)]->Add();
}

bool ErrorMetrics::RecordKeyError(const kvrpcpb::KeyError& error) {
  const std::size_t kind = FindErrorKind(kKeyErrorKinds, error);
  if (kind == key_errors_.size()) return false;
  key_errors_[kind]->Add();
  const std::size_t conflict = FindErrorKind(kConflictKinds, error);
  if (conflict < conflicts_.size()) conflicts_[conflict]->Add();
  if (error.has_deadlock()) deadlocks_.Add();
  return true;
}

void ErrorMetrics::RecordLock() { key_errors_.front()->Add(); }

}  // namespace rutile::rpc
