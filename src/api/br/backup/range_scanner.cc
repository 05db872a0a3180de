#include "api/br/backup/range_scanner.h"

#include <string_view>
#include <utility>

#include "api/br/format/write_record.h"
#include "codec/api_version.h"
#include "codec/integers.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/bulk/txn_value_filter.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/last_change.h"
#include "mvcc/lock_scan.h"
#include "mvcc/records.h"
#include "mvcc/value_cursor.h"

namespace rutile::br {
namespace {

using NextPiece = std::optional<std::string>;

constexpr std::size_t kRecordsPerCancelCheck = 256;

Status ScanCanceled() { return Status(Code::kUnavailable, "the backup was canceled"); }

// Every replica has the same records, so unlike the engine's kCorruption this is not worth a retry.
Status InconsistentData(std::string_view what) {
  return Status(Code::kFailedPrecondition,
                std::string(what) + "; if a restore was interrupted, repeat it before the backup");
}

engine::Bounds BulkBoundsOf(const KeyRange& keys, bool is_encoded) {
  const auto stored = [is_encoded](const std::string& key) {
    return is_encoded && !key.empty() ? codec::EncodeMemcomparable(key) : key;
  };
  return {.lower = codec::DataKey(stored(keys.lower)),
          .upper = codec::DataEndKey(stored(keys.upper)),
          .is_bulk = true};
}

class TxnRangeScanner final : public RangeScanner {
 public:
  TxnRangeScanner(const engine::Snapshot& snapshot, const BackupSpec& spec, const KeyRange& keys,
                  mvcc::HintEpoch hint_epoch)
      : spec_(spec),
        hint_epoch_(hint_epoch),
        writes_(snapshot.NewIterator(engine::ColumnFamily::kWrite, BulkBoundsOf(keys, true))),
        values_(snapshot.NewIterator(engine::ColumnFamily::kDefault, BulkBoundsOf(keys, true))) {
    writes_->Seek({});
  }

  Result<NextPiece> Fill(PieceWriter& piece, const std::function<bool()>& is_canceled) override {
    for (std::size_t records = 0; writes_->Valid(); ++records) {
      if (records % kRecordsPerCancelCheck == 0 && is_canceled()) return ScanCanceled();
      const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(writes_->key());
      if (!parts) return InconsistentData("a write record's key has no timestamp");
      if (parts->lock_key == finished_key_ || parts->timestamp > spec_.view.at) {
        Skip(parts->lock_key);
        continue;
      }
      skipped_ = 0;
      if (parts->timestamp > spec_.since) {
        RUTILE_ASSIGN_OR_RETURN(const WriteView write, ParseWrite(writes_->value()));
        const bool is_put = write.kind == mvcc::Write::Kind::kPut;
        if (!is_put && write.kind != mvcc::Write::Kind::kDelete) {
          if (!mvcc::SeekLastChange(*writes_, decoded_, hint_epoch_)) writes_->Next();
          continue;
        }
        if (is_put || !spec_.since.IsZero()) {
          if (!user_key_.Decode(codec::UserKey(parts->lock_key))) {
            return InconsistentData("a write record's key is not memcomparable-encoded");
          }
          if (piece.is_full()) return NextPiece(user_key_.decoded());
          RUTILE_RETURN_IF_ERROR(Add(parts->lock_key, write, piece));
        }
      }
      finished_key_ = parts->lock_key;
      writes_->Next();
    }
    RUTILE_RETURN_IF_ERROR(writes_->status());
    return NextPiece();
  }

 private:
  // Moves past a record that is too new, or older than the version that was chosen.
  void Skip(std::string_view lock_key) {
    if (++skipped_ <= mvcc::kStepsBeforeSeek) return writes_->Next();
    skipped_ = 0;
    writes_->Seek(lock_key == finished_key_ ? mvcc::EndOfVersions(lock_key)
                                            : mvcc::VersionOfLockKey(lock_key, spec_.view.at));
  }

  // The result is valid until the next call, or until the iterator moves.
  Result<WriteView> ParseWrite(std::string_view bytes) {
    if (const std::optional<WriteView> put = ParseRutilePut(bytes)) return *put;
    Result<mvcc::Write> decoded = mvcc::DecodeWrite(bytes);
    if (!decoded.ok()) return InconsistentData(decoded.status().message());
    decoded_ = std::move(decoded).value();
    return ViewOf(decoded_);
  }

  Status Add(std::string_view lock_key, const WriteView& write, PieceWriter& piece) {
    if (write.short_value && write.short_value->size() > mvcc::kShortValueMaxBytes) {
      return InconsistentData("a write record's inlined value is too long");
    }
    if (write.kind != mvcc::Write::Kind::kPut || write.short_value) {
      return piece.AddVersion(user_key_.decoded(), writes_->key(), write);
    }
    RUTILE_RETURN_IF_ERROR(MoveToValue(lock_key, write.start_ts));
    return piece.AddLongVersion(user_key_.decoded(), writes_->key(), write, value_key_,
                                values_->value());
  }

  // Unlike mvcc::ValueCursor, this neither allocates nor copies the value.
  Status MoveToValue(std::string_view lock_key, mvcc::Timestamp start_ts) {
    const bool is_positioned = !value_key_.empty();
    value_key_ = lock_key;
    codec::PutBigEndian64(&value_key_, ~start_ts.value());
    for (int steps = 0; is_positioned && steps < mvcc::kStepsBeforeSeek; ++steps) {
      values_->Next();
      if (!values_->Valid()) break;
      if (values_->key() == value_key_) return {};
    }
    values_->Seek(value_key_);
    if (values_->Valid() && values_->key() == value_key_) return {};
    RUTILE_RETURN_IF_ERROR(values_->status());
    return InconsistentData(mvcc::MissingValue(start_ts).message());
  }

  const BackupSpec& spec_;
  const mvcc::HintEpoch hint_epoch_;
  const std::unique_ptr<engine::Iterator> writes_;
  const std::unique_ptr<engine::Iterator> values_;
  std::string finished_key_;  // The lock key whose remaining records do not matter.
  int skipped_ = 0;           // The records that Skip() has stepped over in a row.
  std::string value_key_;     // The key under `values_`. It is empty before the first long value.
  codec::MemcomparableDecoder user_key_;
  mvcc::Write decoded_;  // The record that ParseWrite() saw last, unless that was a put.
};

class RawRangeScanner final : public RangeScanner {
 public:
  RawRangeScanner(const engine::Snapshot& snapshot, const BackupSpec& spec, KeyRange keys,
                  std::uint64_t now_seconds)
      : is_encoded_(spec.has_encoded_keys()), now_seconds_(now_seconds), transactional_(snapshot) {
    if (is_encoded_) {
      keys = keys.Intersect({.lower = codec::ModeBegin(codec::KeyMode::kRaw),
                             .upper = codec::ModeEnd(codec::KeyMode::kRaw)});
    }
    if (keys.empty()) return;
    pairs_ = snapshot.NewIterator(engine::ColumnFamily::kDefault, BulkBoundsOf(keys, is_encoded_));
    pairs_->Seek({});
  }

  Result<NextPiece> Fill(PieceWriter& piece, const std::function<bool()>& is_canceled) override {
    if (pairs_ == nullptr) return NextPiece();
    for (std::size_t records = 0; pairs_->Valid(); pairs_->Next(), ++records) {
      if (records % kRecordsPerCancelCheck == 0 && is_canceled()) return ScanCanceled();
      std::string_view key = codec::UserKey(pairs_->key());
      if (is_encoded_) {
        if (!user_key_.Decode(key)) {
          return InconsistentData("a raw key is not memcomparable-encoded");
        }
        key = user_key_.decoded();
      } else {
        RUTILE_ASSIGN_OR_RETURN(const bool is_transactional,
                                transactional_.Matches(pairs_->key(), pairs_->value()));
        if (is_transactional) continue;
      }
      const Result<kv::RawValue> decoded = kv::DecodeRawValue(pairs_->value());
      if (!decoded.ok()) return InconsistentData(decoded.status().message());
      const kv::RawValue& raw = decoded.value();
      if (!raw.IsLive(now_seconds_)) continue;
      if (piece.is_full()) return NextPiece(key);
      RUTILE_RETURN_IF_ERROR(piece.AddRaw(key, raw.value, raw.expires_at));
    }
    RUTILE_RETURN_IF_ERROR(pairs_->status());
    return NextPiece();
  }

 private:
  const bool is_encoded_;
  const std::uint64_t now_seconds_;
  kv::TxnValueFilter transactional_;
  std::unique_ptr<engine::Iterator> pairs_;  // It is null if the range cannot have raw keys.
  codec::MemcomparableDecoder user_key_;
};

}  // namespace

std::unique_ptr<RangeScanner> RangeScanner::Create(const engine::Snapshot& snapshot,
                                                   const BackupSpec& spec, const KeyRange& keys,
                                                   std::uint64_t now_seconds,
                                                   mvcc::HintEpoch hint_epoch) {
  if (spec.raw) return std::make_unique<RawRangeScanner>(snapshot, spec, keys, now_seconds);
  return std::make_unique<TxnRangeScanner>(snapshot, spec, keys, hint_epoch);
}

Result<std::vector<mvcc::KeyIsLocked>> FindBlockingLocks(const engine::Snapshot& snapshot,
                                                         const KeyRange& keys,
                                                         const mvcc::View& view,
                                                         std::size_t limit) {
  constexpr std::size_t kLocksPerPage = 1024;
  std::vector<mvcc::KeyIsLocked> blocking;
  mvcc::LockScan scan{.lower = keys.lower, .upper = keys.upper, .latest = view.at};
  do {
    RUTILE_ASSIGN_OR_RETURN(
        mvcc::LockScanResult page,
        mvcc::ScanLocksPage(snapshot, scan, BulkBoundsOf(keys, true), kLocksPerPage));
    for (mvcc::KeyIsLocked& locked : page.locks) {
      if (blocking.size() == limit) return blocking;
      if (mvcc::Blocks(locked.lock, view)) blocking.push_back(std::move(locked));
    }
    scan.lower = std::move(page.next);
  } while (!scan.lower.empty());
  return blocking;
}

}  // namespace rutile::br
