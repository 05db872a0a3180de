#include "sim/workloads/transaction_records.h"

#include <fmt/core.h>

#include <optional>
#include <utility>

#include "codec/keys.h"
#include "mvcc/keys.h"
#include "mvcc/reader.h"
#include "mvcc/records.h"
#include "mvcc/types.h"

namespace rutile::sim {
namespace {

using engine::ColumnFamily;
using mvcc::Timestamp;
using Version = StoredTransactions::Version;

bool IsTransactionKey(std::string_view key) {
  static const std::string prefix = codec::DataKey(kTransactionPrefix);
  return key.starts_with(prefix);
}

// Returns whether GC must keep `version`. `is_shadowed` is true if a newer put or delete is also at
// or below the safe point.
bool MustSurviveGc(const Version& version, std::uint64_t safe_point, bool is_shadowed) {
  if (version.commit > safe_point) return true;
  return !is_shadowed && !version.is_lock_only && version.value.has_value();
}

Result<bool> IsStored(mvcc::Reader& reader, const std::string& key, const Version& version) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Write> write,
                          reader.RecordAt(key, Timestamp(version.commit)));
  if (!write || write->start_ts.value() != version.start) return false;
  if (!version.value) return true;
  if (write->kind != mvcc::Write::Kind::kPut) return false;
  RUTILE_ASSIGN_OR_RETURN(const std::string value, reader.LoadValue(key, *write));
  return value == *version.value;
}

}  // namespace

void TransactionRecords::OnWrite(const engine::WriteBatch& batch) {
  for (const engine::WriteBatch::Change& change : batch.changes()) {
    if (change.kind != engine::WriteBatch::Kind::kPut || !IsTransactionKey(change.key)) continue;
    if (change.family == ColumnFamily::kWrite) writes_[change.key] = change.value;
    if (change.family == ColumnFamily::kDefault) values_[change.key] = change.value;
  }
}

Result<Version> TransactionRecords::VersionOf(const std::string& key, std::uint64_t commit,
                                              const mvcc::Write& write) const {
  Version version{.commit = commit,
                  .start = write.start_ts.value(),
                  .is_lock_only = write.kind == mvcc::Write::Kind::kLock,
                  .value = write.short_value};
  if (write.kind != mvcc::Write::Kind::kPut || version.value) return version;
  const auto found = values_.find(mvcc::VersionKey(key, write.start_ts));
  if (found == values_.end()) {
    return Status(
        Code::kCorruption,
        fmt::format("the value of key {} with start_ts {} was never written", key, version.start));
  }
  version.value = found->second;
  return version;
}

Result<StoredTransactions> TransactionRecords::Read(
    const std::vector<RangeSnapshot>& ranges) const {
  StoredTransactions stored;
  for (const auto& [engine_key, record] : writes_) {
    const auto parts = mvcc::SplitVersionKey(engine_key);
    if (!parts) return Status(Code::kCorruption, "a write record without a timestamp");
    RUTILE_ASSIGN_OR_RETURN(const std::string key, mvcc::UserKeyOf(parts->lock_key));
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Write write, mvcc::DecodeWrite(record));
    if (write.kind == mvcc::Write::Kind::kRollback) continue;
    RUTILE_ASSIGN_OR_RETURN(Version version, VersionOf(key, parts->timestamp.value(), write));
    stored.keys[key].versions.push_back(std::move(version));
  }
  for (const RangeSnapshot& range : ranges) {
    const auto locks = range.snapshot->NewIterator(ColumnFamily::kLock, range.bounds);
    for (locks->Seek(range.bounds.lower); locks->Valid(); locks->Next()) {
      if (!IsTransactionKey(locks->key())) continue;
      RUTILE_ASSIGN_OR_RETURN(const std::string key, mvcc::UserKeyOf(locks->key()));
      RUTILE_ASSIGN_OR_RETURN(const mvcc::Lock lock, mvcc::DecodeLock(locks->value()));
      StoredTransactions::Key& held = stored.keys[key];
      if (lock.kind != mvcc::Lock::Kind::kShared) held.locked_by.insert(lock.start_ts.value());
      for (const mvcc::Lock& holder : lock.holders) held.locked_by.insert(holder.start_ts.value());
    }
  }
  return stored;
}

Result<std::vector<std::string>> FindMissing(const StoredTransactions& stored,
                                             const TransactionRecords::RangeSnapshot& range,
                                             std::uint64_t safe_point) {
  std::vector<std::string> missing;
  mvcc::Reader reader(*range.snapshot);
  for (const auto& [key, held] : stored.keys) {
    const std::string encoded_key = mvcc::LockKey(key);
    if (encoded_key < range.bounds.lower) continue;
    if (!range.bounds.upper.empty() && encoded_key >= range.bounds.upper) continue;
    bool is_shadowed = false;
    for (const Version& version : held.versions) {
      const bool must_survive = MustSurviveGc(version, safe_point, is_shadowed);
      is_shadowed = is_shadowed || (version.commit <= safe_point && !version.is_lock_only);
      if (!must_survive) continue;
      RUTILE_ASSIGN_OR_RETURN(const bool is_stored, IsStored(reader, key, version));
      if (is_stored) continue;
      missing.push_back(
          fmt::format("transactions: the version of key {} at {} is missing; the safe point is {}",
                      key, version.commit, safe_point));
    }
  }
  return missing;
}

}  // namespace rutile::sim
