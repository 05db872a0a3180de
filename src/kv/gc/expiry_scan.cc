#include "kv/gc/expiry_scan.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "base/key_range.h"
#include "codec/keys.h"
#include "kv/bulk/txn_value_filter.h"
#include "kv/raw/raw_value.h"

namespace rutile::kv {
namespace {

constexpr std::size_t kMaxExpiryScanRecords = 1024;
// Apply reads the values again, so this bounds its work, too.
constexpr std::size_t kMaxExpiryScanBytes = std::size_t{4} << 20;
constexpr std::size_t kTxnValueRun = 16;
// An engine key has one byte before the first group of its memcomparable form.
constexpr std::size_t kSkippedPrefixBytes = 1 + 8;

// Scans the column families of one batch. It is used once, on one thread.
class ExpiryScanner {
 public:
  ExpiryScanner(const engine::Snapshot& snapshot, const ExpiryScan& scan,
                ExpiryIndex::Findings& findings)
      : snapshot_(snapshot), scan_(scan), findings_(findings), txn_values_(snapshot) {}

  // Sets `batch().next` if the batch fills up before the end of `keys`.
  Status ScanRange(const KeyRange& keys, codec::RawCf cf) {
    const std::string lower = std::max(codec::DataKey(keys.lower, cf), scan_.from);
    const std::string upper = codec::DataEndKey(keys.upper, cf);
    if (lower >= upper) return {};
    const std::unique_ptr<engine::Iterator> pairs = snapshot_.NewIterator(
        engine::ColumnFamily::kDefault, {.lower = lower, .upper = upper, .is_bulk = true});
    const bool has_txn_values = scan_.api == codec::ApiVersion::kV1 && cf == codec::RawCf::kDefault;
    std::size_t run = 0;
    for (pairs->Seek(lower); pairs->Valid();) {
      if (IsFull()) {
        batch_.next = pairs->key();
        return {};
      }
      ++batch_.records;
      batch_.bytes += pairs->key().size() + pairs->value().size();
      bool is_txn_value = false;
      if (has_txn_values) {
        RUTILE_ASSIGN_OR_RETURN(is_txn_value, txn_values_.Matches(pairs->key(), pairs->value()));
      }
      run = is_txn_value ? run + 1 : 0;
      Visit(pairs->key(), pairs->value(), cf, is_txn_value);
      if (scan_.skips_txn_values && run >= kTxnValueRun) {
        run = 0;
        pairs->Seek(KeyRange::WithPrefix(pairs->key().substr(0, kSkippedPrefixBytes)).upper);
      } else {
        pairs->Next();
      }
    }
    return pairs->status();
  }

  ExpiryBatch& batch() { return batch_; }

 private:
  bool IsFull() const {
    return batch_.records >= kMaxExpiryScanRecords || batch_.bytes >= kMaxExpiryScanBytes ||
           batch_.deletions.size() >= scan_.max_deletions;
  }

  void Visit(std::string_view key, std::string_view stored, codec::RawCf cf, bool is_txn_value) {
    const std::size_t bytes = key.size() + stored.size();
    const std::uint64_t expires_at = is_txn_value ? 0 : ExpiryOfStoredValue(stored);
    if (expires_at == 0 || expires_at > findings_.cutoff) {
      findings_.remaining_bytes += bytes;
      if (expires_at != 0) findings_.expiring.Add(expires_at, findings_.cutoff, bytes);
      return;
    }
    store::Mutation& deletion = batch_.deletions.emplace_back();
    deletion.kind = store::Mutation::Kind::kDeleteExpired;
    deletion.raw_cf = cf;
    deletion.key = codec::UserKey(key, cf);
    AppendRawValueSuffix(&deletion.value, expires_at);
  }

  const engine::Snapshot& snapshot_;
  const ExpiryScan& scan_;
  ExpiryIndex::Findings& findings_;
  TxnValueFilter txn_values_;
  ExpiryBatch batch_;
};

}  // namespace

Result<ExpiryBatch> FindExpiredKeys(const engine::Snapshot& snapshot, const store::Region& region,
                                    const ExpiryScan& scan, ExpiryIndex::Findings* findings) {
  KeyRange keys{region.start_key, region.end_key};
  // All raw keys of API V2 begin with an "r".
  if (scan.api == codec::ApiVersion::kV2) keys = keys.Intersect({"r", "s"});
  ExpiryScanner scanner(snapshot, scan, *findings);
  // These are in the order of their engine keys.
  for (const auto cf : {codec::RawCf::kLock, codec::RawCf::kWrite, codec::RawCf::kDefault}) {
    if (scanner.batch().next.empty()) RUTILE_RETURN_IF_ERROR(scanner.ScanRange(keys, cf));
  }
  return std::move(scanner.batch());
}

}  // namespace rutile::kv
