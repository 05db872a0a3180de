#include "mvcc/scanner.h"

#include <algorithm>
#include <utility>

#include "codec/keys.h"
#include "mvcc/keys.h"
#include "mvcc/last_change.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

using engine::ColumnFamily;

// Narrows `options.within` to the range of the scan.
Scanner::Options WithExactBounds(Scanner::Options options) {
  engine::Bounds& within = options.within;
  std::string lower = LockKey(options.lower);
  std::string upper = options.upper.empty() ? codec::DataEndKey("") : LockKey(options.upper);
  if (within.lower > lower) lower.swap(within.lower);
  if (!within.upper.empty() && within.upper < upper) upper.swap(within.upper);
  within = {.lower = std::move(lower),
            .upper = std::move(upper),
            .max_skipped = within.max_skipped,
            .is_bulk = within.is_bulk};
  return options;
}

// Returns whether `bound` may have versions of the key on both sides.
bool DividesVersions(std::string_view bound, std::string_view lock_key) {
  return bound.size() > lock_key.size() && bound.starts_with(lock_key) &&
         bound < EndOfVersions(lock_key);
}

}  // namespace

Scanner::Scanner(const engine::Snapshot& snapshot, Options options, Direction direction)
    : options_(WithExactBounds(std::move(options))),
      direction_(direction),
      values_(snapshot, options_.within, direction),
      locks_(snapshot.NewIterator(ColumnFamily::kLock, options_.within)),
      writes_(snapshot.NewIterator(ColumnFamily::kWrite, options_.within)),
      dead_run_(snapshot, ColumnFamily::kWrite, direction == Direction::kBackward,
                options_.view.at.value()) {
  for (engine::Iterator* iterator : {locks_.get(), writes_.get()}) {
    direction_ == Direction::kForward ? iterator->Seek({}) : iterator->SeekBefore({});
  }
}

Result<std::optional<Scanner::Item>> Scanner::Next() {
  Result<std::optional<Item>> item = FindNextItem();
  if (item.ok() && item.value()) position_ = Position::kAfterKey;
  return item;
}

Scanner::Options Scanner::Remainder() {
  dead_run_.End();
  Options rest = options_;
  if (position_ == Position::kStart) return rest;
  const bool includes_key = position_ == Position::kAtKey;
  const std::string key = position_ == Position::kAfterPlainKey ? LockKey(plain_key_) : lock_key_;
  rest.sample_offset = includes_key ? to_skip_at_key_ : to_skip_;
  if (direction_ == Direction::kForward) {
    rest.within.lower = std::max(rest.within.lower, includes_key ? key : EndOfVersions(key));
  } else {
    rest.within.upper = std::min(rest.within.upper, includes_key ? EndOfVersions(key) : key);
  }
  return rest;
}

Result<std::optional<Scanner::Item>> Scanner::FindNextItem() {
  while (true) {
    if (key_budget_ == 0) {
      has_paused_ = true;
      return std::optional<Item>();
    }
    --key_budget_;
    RUTILE_RETURN_IF_ERROR(LoadNextKey());
    position_ = Position::kAtKey;
    to_skip_at_key_ = to_skip_;
    const std::string_view lock_key = lock_key_;
    if (lock_key.empty()) {
      dead_run_.End();
      return std::optional<Item>();
    }
    RUTILE_ASSIGN_OR_RETURN(std::optional<Lock> lock, ConsumeLock(lock_key));
    if (lock && Blocks(*lock, options_.view) &&
        !LatestReadBypassesLock(*lock, lock_key, options_.view)) {
      SkipLiveKey(lock_key);
      if (options_.view.committed.contains(lock->start_ts)) {
        RUTILE_ASSIGN_OR_RETURN(std::optional<Item> pair,
                                ReadPairFromLock(lock_key, *std::move(lock)));
        if (!pair) continue;
        return pair;
      }
      RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(lock_key));
      return std::optional<Item>(KeyIsLocked{.key = std::move(key), .lock = *std::move(lock)});
    }
    std::optional<Timestamp> first;
    if (options_.view.must_be_latest) first = CurrentCommitTs(lock_key);
    RUTILE_ASSIGN_OR_RETURN(std::optional<Version> version, FindVersion(lock_key));
    if (first) {
      RUTILE_ASSIGN_OR_RETURN(std::optional<NewerRecord> newer, FindNewerRecord(lock_key, *first));
      if (newer) {
        SkipLiveKey(lock_key);
        return std::optional<Item>(*std::move(newer));
      }
    }
    if (!version || version->write.kind == Write::Kind::kDelete) {
      SkipAbsentKey(lock_key);
      continue;
    }
    SkipLiveKey(lock_key);
    if (!IsSampled()) continue;
    Pair pair = {.commit_ts = version->commit_ts};
    RUTILE_ASSIGN_OR_RETURN(pair.key, UserKeyOf(lock_key));
    if (!options_.key_only) {
      RUTILE_ASSIGN_OR_RETURN(pair.value, ValueOf(lock_key, std::move(version->write.short_value),
                                                  version->write.start_ts));
    }
    return std::optional<Item>(std::move(pair));
  }
}

void Scanner::SkipLiveKey(std::string_view lock_key) {
  dead_run_.End();
  SkipVersions(lock_key);
}

void Scanner::SkipAbsentKey(std::string_view lock_key) {
  // The key has only a lock, or lies in a span that writes() has already left.
  if (!newest_) return;
  const bool may_have_missed_records = (!writes_->Valid() && !writes_->status().ok()) ||
                                       DividesVersions(options_.within.lower, lock_key) ||
                                       DividesVersions(options_.within.upper, lock_key);
  if (*newest_ > options_.view.at || may_have_missed_records) return SkipLiveKey(lock_key);
  if (dead_run_.Extend(lock_key, newest_->value())) return dead_run_.SeekPast(*writes_);
  SkipVersions(lock_key);
}

Scanner::PlainScanResult Scanner::ScanPlainPairs(std::size_t max_pairs, PairSink& sink,
                                                 std::optional<std::size_t> max_bytes) {
  if (direction_ != Direction::kForward || (!locks_->Valid() && !locks_->status().ok())) return {};
  const bool has_lock = locks_->Valid();
  const std::string_view locked = has_lock ? locks_->key() : std::string_view();
  PlainScanResult scanned;
  Timestamp last_commit_ts;
  while (writes_->Valid()) {
    const std::optional<VersionKeyParts> parts = SplitVersionKey(writes_->key());
    codec::MemcomparableDecoder& decoder = user_keys_[scanned.pairs % 2];
    if (!parts || !decoder.Decode(codec::UserKey(parts->lock_key))) break;
    const std::string_view key = decoder.decoded();
    // The versions of a key have descending timestamps, which spares most comparisons of keys.
    if (parts->timestamp < last_commit_ts && key == scanned.last_key) {
      lock_key_ = parts->lock_key;
      SkipVersions(lock_key_);
      continue;
    }
    if (scanned.pairs == max_pairs || parts->timestamp > options_.view.at) break;
    if (has_lock && locked <= parts->lock_key) break;
    if (max_bytes && scanned.bytes >= *max_bytes) break;
    const std::string_view write = writes_->value();
    std::optional<std::string_view> value = ShortValueOf(write);
    if (!value && !IsPutOfLongValue(write)) break;
    if (!value && !options_.key_only) {
      if (max_bytes) value = values_.Peek(parts->lock_key, StartTsOfPut(write));
      if (!value) break;
    }
    const std::string_view returned = options_.key_only ? std::string_view() : *value;
    sink.Consume(key, returned, parts->timestamp);
    ++scanned.pairs;
    scanned.bytes += key.size() + returned.size();
    scanned.last_key = key;
    last_commit_ts = parts->timestamp;
    NextRecord();
  }
  if (scanned.pairs > 0) {
    dead_run_.End();
    plain_key_ = scanned.last_key;
    position_ = Position::kAfterPlainKey;
  }
  return scanned;
}

std::optional<Timestamp> Scanner::CurrentCommitTs(std::string_view lock_key) const {
  if (!writes_->Valid()) return std::nullopt;
  const std::optional<VersionKeyParts> parts = SplitVersionKey(writes_->key());
  if (!parts || parts->lock_key != lock_key) return std::nullopt;
  return parts->timestamp;
}

Status Scanner::LoadNextKey() {
  if (!locks_->Valid()) RUTILE_RETURN_IF_ERROR(locks_->status());
  if (!writes_->Valid()) RUTILE_RETURN_IF_ERROR(writes_->status());
  std::string_view next;
  if (writes_->Valid()) {
    const std::optional<VersionKeyParts> parts = SplitVersionKey(writes_->key());
    if (!parts) return Status(Code::kCorruption, "a write record's key has no timestamp");
    next = parts->lock_key;
  }
  if (locks_->Valid()) {
    const std::string_view lock_key = locks_->key();
    const bool is_first = direction_ == Direction::kForward ? lock_key < next : lock_key > next;
    if (is_first || !writes_->Valid()) next = lock_key;
  }
  lock_key_ = next;
  newest_.reset();
  return {};
}

Result<std::optional<Lock>> Scanner::ConsumeLock(std::string_view lock_key) {
  if (!locks_->Valid() || locks_->key() != lock_key) return std::optional<Lock>();
  met_newer_data_ = true;
  RUTILE_ASSIGN_OR_RETURN(Lock lock, DecodeLock(locks_->value()));
  direction_ == Direction::kForward ? locks_->Next() : locks_->Prev();
  return std::optional(std::move(lock));
}

Result<std::optional<Scanner::Item>> Scanner::ReadPairFromLock(std::string_view lock_key,
                                                               Lock lock) {
  if (lock.kind != Lock::Kind::kPut || !IsSampled()) return std::optional<Item>();
  ++versions_;
  Pair pair;
  RUTILE_ASSIGN_OR_RETURN(pair.key, UserKeyOf(lock_key));
  if (!options_.key_only) {
    RUTILE_ASSIGN_OR_RETURN(pair.value,
                            ValueOf(lock_key, std::move(lock.short_value), lock.start_ts));
  }
  return std::optional<Item>(std::move(pair));
}

Result<std::optional<NewerRecord>> Scanner::FindNewerRecord(std::string_view lock_key,
                                                            Timestamp first) {
  std::optional<Timestamp> found = first;
  if (direction_ == Direction::kBackward) {
    found = CurrentCommitTs(lock_key);
    for (int steps = 0; found && *found <= options_.view.at; ++steps) {
      steps < kStepsBeforeSeek ? PrevRecord()
                               : writes_->SeekBefore(VersionOfLockKey(lock_key, options_.view.at));
      found = CurrentCommitTs(lock_key);
    }
    if (!writes_->Valid()) RUTILE_RETURN_IF_ERROR(writes_->status());
  }
  if (!found || *found <= options_.view.at) return std::optional<NewerRecord>();
  RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(lock_key));
  return std::optional(NewerRecord{.key = std::move(key), .commit_ts = *found});
}

Result<std::string> Scanner::ValueOf(std::string_view lock_key,
                                     std::optional<std::string> short_value, Timestamp start_ts) {
  if (short_value) return *std::move(short_value);
  return values_.Load(lock_key, start_ts);
}

bool Scanner::IsSampled() {
  if (to_skip_ > 0) {
    --to_skip_;
    return false;
  }
  if (options_.sample_step > 1) to_skip_ = options_.sample_step - 1;
  return true;
}

// --- ForwardScanner.

ForwardScanner::ForwardScanner(const engine::Snapshot& snapshot, Options options)
    : Scanner(snapshot, std::move(options), Direction::kForward) {}

Result<std::optional<Version>> ForwardScanner::FindVersion(std::string_view lock_key) {
  AdvanceIntoView(lock_key);
  while (const std::optional<Timestamp> commit_ts = CurrentCommitTs(lock_key)) {
    RUTILE_ASSIGN_OR_RETURN(Write write, DecodeWrite(writes().value()));
    if (write.is_version()) {
      return std::optional(Version{.commit_ts = *commit_ts, .write = std::move(write)});
    }
    if (!SeekLastChange(writes(), write, view().hint_epoch)) NextRecord();
  }
  return std::optional<Version>();
}

void ForwardScanner::SkipVersions(std::string_view lock_key) {
  for (int steps = 0; CurrentCommitTs(lock_key); ++steps) {
    if (steps == kStepsBeforeSeek) return writes().Seek(EndOfVersions(lock_key));
    NextRecord();
  }
}

void ForwardScanner::AdvanceIntoView(std::string_view lock_key) {
  for (int steps = 0;; ++steps) {
    const std::optional<Timestamp> commit_ts = CurrentCommitTs(lock_key);
    if (!commit_ts || !DetectNewer(*commit_ts)) return;
    if (steps == kStepsBeforeSeek) return writes().Seek(VersionOfLockKey(lock_key, view().at));
    NextRecord();
  }
}

}  // namespace rutile::mvcc
