#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "base/status.h"
#include "codec/memcomparable.h"
#include "engine/kv_engine.h"
#include "mvcc/dead_run.h"
#include "mvcc/reader.h"
#include "mvcc/types.h"
#include "mvcc/value_cursor.h"

namespace rutile::mvcc {

// Receives key-value pairs without copying them. The views are valid only during the call.
class PairSink {
 public:
  virtual ~PairSink() = default;
  // `commit_ts` is the commit timestamp of the version, or zero if it was read from a lock.
  virtual void Consume(std::string_view key, std::string_view value, Timestamp commit_ts) = 0;
};

// Scans a key range at one timestamp, forward or backward. It returns the visible pairs in key
// order, and a KeyIsLocked item in place of each key that a lock blocks. It merges an iterator over
// the lock CF with one over the write CF, and a ValueCursor follows them to load long values.
// Only the write iterator seeks past known runs of dead keys, so locks among them are still found.
//
// Not thread-safe. It must not outlive the snapshot.
class Scanner {
 public:
  struct Options {
    std::string lower = {};  // Inclusive user key.
    std::string upper = {};  // Exclusive user key. Empty means unbounded.
    View view = {};
    bool key_only = false;  // Values are left empty, and long ones are not read.
    // Returns only the first pair and every `sample_step`-th after it. Locks are always returned
    // and do not count. Zero and one both mean every pair.
    std::uint32_t sample_step = 0;
    engine::Bounds within = {};       // Further limits the scan, in engine keys.
    std::uint32_t sample_offset = 0;  // Sampling skips this many pairs before the first.
  };
  struct Pair {
    std::string key = {};
    std::string value = {};
    Timestamp commit_ts = {};  // See FoundValue::commit_ts.
  };
  using Item = std::variant<Pair, KeyIsLocked, NewerRecord>;

  virtual ~Scanner() = default;
  Scanner(const Scanner&) = delete;
  Scanner& operator=(const Scanner&) = delete;

  // Returns the next item, or nullopt at the end. It must not be called again after an error.
  Result<std::optional<Item>> Next();
  // The result of one call of ScanPlainPairs().
  struct PlainScanResult {
    std::size_t pairs = 0;
    std::size_t bytes = 0;
    std::string_view last_key = {};  // Valid until the next call.
  };
  // The fast path of a forward scan. It passes up to `max_pairs` plain pairs to `sink`: unlocked
  // keys whose newest record is a visible put with a short value, or with any value if `key_only`.
  // It stops before any other key, which is left to Next(). It ignores the key budget and
  // `sample_step`.
  //
  // With `max_bytes`, it also passes long values, and stops once the pairs have reached that size.
  PlainScanResult ScanPlainPairs(std::size_t max_pairs, PairSink& sink,
                                 std::optional<std::size_t> max_bytes = std::nullopt);
  // Returns the options for a scanner that continues this scan on the same snapshot. It may be
  // called after an error, but not after the end.
  Options Remainder();
  // Limits how many more keys Next() examines. When the budget is used up, Next() returns nullopt
  // and has_paused() is true. The scan resumes when a new budget is set. The default is unlimited.
  void SetKeyBudget(std::size_t keys) {
    key_budget_ = keys;
    has_paused_ = false;
  }
  std::size_t key_budget() const { return key_budget_; }
  bool has_paused() const { return has_paused_; }
  // Returns how many records it has examined. Those that it has skipped with a seek do not count.
  std::size_t versions() const { return versions_; }
  // Returns whether it has met a lock of any kind, or a write record above the view.
  bool met_newer_data() const { return met_newer_data_; }

 protected:
  using Direction = ValueCursor::Direction;

  Scanner(const engine::Snapshot& snapshot, Options options, Direction direction);

  const View& view() const { return options_.view; }
  engine::Iterator& writes() { return *writes_; }
  // These move writes() by one record, and count the one that it leaves.
  void NextRecord() {
    ++versions_;
    writes_->Next();
  }
  void PrevRecord() {
    ++versions_;
    writes_->Prev();
  }
  // Returns the timestamp of the record under writes(), or nullopt if it is not on this key.
  std::optional<Timestamp> CurrentCommitTs(std::string_view lock_key) const;
  // Returns whether a record is above the view, and remembers it for met_newer_data().
  bool DetectNewer(Timestamp commit_ts) {
    if (!newest_ || *newest_ < commit_ts) newest_ = commit_ts;
    if (commit_ts <= options_.view.at) return false;
    met_newer_data_ = true;
    return true;
  }

 private:
  // Where Remainder() begins.
  enum class Position : std::uint8_t {
    kStart,
    kAtKey,          // lock_key_ has yielded no item, possibly because an iterator has failed.
    kAfterKey,       // The item of lock_key_ was returned.
    kAfterPlainKey,  // The pair of plain_key_ was passed to a sink.
  };

  // Returns the key's newest visible put or delete. REQUIRES: writes() is on the key's first record
  // in scan direction, or the key has no write records. It must pass a record above the view to
  // DetectNewer() if the key has one, and otherwise the key's newest record.
  virtual Result<std::optional<Version>> FindVersion(std::string_view lock_key) = 0;
  // Moves writes() past the key's remaining records, to the next key in scan direction.
  virtual void SkipVersions(std::string_view lock_key) = 0;

  Result<std::optional<Item>> FindNextItem();
  // Like SkipVersions(), for a key that is not known to be dead.
  void SkipLiveKey(std::string_view lock_key);
  // Like SkipVersions(), for a key in which FindVersion() has found no value. It may also skip dead
  // keys that follow.
  void SkipAbsentKey(std::string_view lock_key);
  // Sets lock_key_ to the next key that has a lock or a write record, or clears it at the end.
  Status LoadNextKey();
  // If the key has a lock, moves past it and returns it.
  Result<std::optional<Lock>> ConsumeLock(std::string_view lock_key);
  // Returns the pair that the lock of a committed transaction writes. Returns nullopt if the lock
  // is not a put or sampling skips the pair.
  Result<std::optional<Item>> ReadPairFromLock(std::string_view lock_key, Lock lock);
  // Returns the key's first record in scan direction that is above the view. `first` is the
  // timestamp of its first record of all. REQUIRES: FindVersion() has just returned.
  Result<std::optional<NewerRecord>> FindNewerRecord(std::string_view lock_key, Timestamp first);
  // Returns the value of a put: `short_value` if it is set, or else the long value.
  Result<std::string> ValueOf(std::string_view lock_key, std::optional<std::string> short_value,
                              Timestamp start_ts);
  // Counts one pair, and returns whether sampling includes it.
  bool IsSampled();

  const Options options_;  // Its `within` holds the bounds of the iterators.
  const Direction direction_;
  ValueCursor values_;  // Loads long values.
  const std::unique_ptr<engine::Iterator> locks_;
  const std::unique_ptr<engine::Iterator> writes_;
  std::string lock_key_ = {};             // The current key, as LockKey() encodes it.
  std::optional<Timestamp> newest_ = {};  // The current key's highest argument of DetectNewer().
  DeadRun dead_run_;
  // ScanPlainPairs() decodes into these in turn, so it keeps the previous key without a copy.
  std::array<codec::MemcomparableDecoder, 2> user_keys_ = {};
  std::string plain_key_ = {};  // The last user key that ScanPlainPairs() has passed on.
  Position position_ = Position::kStart;
  std::uint32_t to_skip_ = options_.sample_offset;  // Pairs before the next sampled one.
  std::uint32_t to_skip_at_key_ = 0;  // The value of to_skip_ before lock_key_ was examined.
  std::size_t key_budget_ = SIZE_MAX;
  bool has_paused_ = false;
  bool met_newer_data_ = false;
  std::size_t versions_ = 0;
};

// Scans from the lower bound up.
class ForwardScanner final : public Scanner {
 public:
  ForwardScanner(const engine::Snapshot& snapshot, Options options);

 private:
  Result<std::optional<Version>> FindVersion(std::string_view lock_key) override;
  void SkipVersions(std::string_view lock_key) override;
  // Moves writes() to the key's first record at or below the read timestamp, or past its last
  // record if there is none.
  void AdvanceIntoView(std::string_view lock_key);
};

}  // namespace rutile::mvcc
