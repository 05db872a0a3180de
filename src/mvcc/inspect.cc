#include "mvcc/inspect.h"

#include <fmt/core.h>

#include <memory>
#include <utility>

#include "codec/keys.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

using engine::ColumnFamily;

// Tracks how much of the InspectLimits has been used.
class Budget {
 public:
  explicit Budget(const InspectLimits& limits) : limits_(limits) {}

  // Accounts for one more record, of which `bytes` are kept in memory.
  Status Charge(std::size_t bytes) {
    if (++records_ > limits_.records) {
      return Status(Code::kResourceExhausted,
                    fmt::format("there are more than {} records to scan", limits_.records));
    }
    bytes_ += bytes;
    if (bytes_ > limits_.bytes) {
      return Status(Code::kResourceExhausted,
                    fmt::format("the records total more than {} bytes", limits_.bytes));
    }
    return {};
  }

 private:
  const InspectLimits limits_;
  std::size_t records_ = 0;
  std::size_t bytes_ = 0;
};

// Calls `visit(timestamp, bytes)` for each version of the key in one column family.
template <class Visit>
Status ForEachVersion(const engine::Snapshot& snapshot, ColumnFamily family,
                      const std::string& lock_key, Budget& budget, Visit visit) {
  const std::unique_ptr<engine::Iterator> iterator = snapshot.NewIterator(
      family,
      {.lower = VersionOfLockKey(lock_key, kMaxTimestamp), .upper = EndOfVersions(lock_key)});
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
    const std::optional<VersionKeyParts> parts = SplitVersionKey(iterator->key());
    // A raw key may sort between the versions of a transactional key.
    if (!parts || parts->lock_key != lock_key) continue;
    RUTILE_RETURN_IF_ERROR(budget.Charge(iterator->value().size()));
    RUTILE_RETURN_IF_ERROR(visit(parts->timestamp, iterator->value()));
  }
  return iterator->status();
}

// Returns the first key locked by the transaction. If there is one, lowers `within->upper` to it.
Result<std::optional<std::string>> FindLockByStartTs(const engine::Snapshot& snapshot,
                                                     Timestamp start_ts, engine::Bounds* within,
                                                     Budget& budget) {
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot.NewIterator(ColumnFamily::kLock, *within);
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
    RUTILE_RETURN_IF_ERROR(budget.Charge(0));
    RUTILE_ASSIGN_OR_RETURN(const Lock lock, DecodeLock(iterator->value()));
    if (lock.FindByStartTs(start_ts) == nullptr) continue;
    within->upper = std::string(iterator->key());
    RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(iterator->key()));
    return std::optional(std::move(key));
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return std::optional<std::string>();
}

}  // namespace

Result<KeyRecords> LoadKeyRecords(const engine::Snapshot& snapshot, std::string_view key,
                                  const InspectLimits& limits) {
  Budget budget(limits);
  KeyRecords found;
  RUTILE_ASSIGN_OR_RETURN(found.lock, Reader(snapshot).LoadLock(key));
  const std::string lock_key = LockKey(key);
  RUTILE_RETURN_IF_ERROR(ForEachVersion(snapshot, ColumnFamily::kWrite, lock_key, budget,
                                        [&](Timestamp commit_ts, std::string_view bytes) -> Status {
                                          RUTILE_ASSIGN_OR_RETURN(Write write, DecodeWrite(bytes));
                                          found.writes.push_back(
                                              {.commit_ts = commit_ts, .write = std::move(write)});
                                          return {};
                                        }));
  RUTILE_RETURN_IF_ERROR(ForEachVersion(snapshot, ColumnFamily::kDefault, lock_key, budget,
                                        [&](Timestamp start_ts, std::string_view bytes) -> Status {
                                          found.values.push_back(
                                              {.start_ts = start_ts, .value = std::string(bytes)});
                                          return {};
                                        }));
  return found;
}

Result<std::optional<std::string>> FindKeyByStartTs(const engine::Snapshot& snapshot,
                                                    Timestamp start_ts, engine::Bounds within,
                                                    const InspectLimits& limits) {
  Budget budget(limits);
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> locked,
                          FindLockByStartTs(snapshot, start_ts, &within, budget));
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot.NewIterator(ColumnFamily::kWrite, std::move(within));
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
    RUTILE_RETURN_IF_ERROR(budget.Charge(0));
    RUTILE_ASSIGN_OR_RETURN(const Write write, DecodeWrite(iterator->value()));
    const std::optional<VersionKeyParts> parts = SplitVersionKey(iterator->key());
    if (!parts) return Status(Code::kCorruption, "a write record's key has no timestamp");
    // The transaction's rollback may be a flag in another transaction's record at `start_ts`.
    const bool is_rolled_back = write.has_overlapped_rollback && parts->timestamp == start_ts;
    if (write.start_ts != start_ts && !is_rolled_back) continue;
    RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(parts->lock_key));
    return std::optional(std::move(key));
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return locked;
}

}  // namespace rutile::mvcc
