#include "kv/raw/raw_kv.h"

#include <fmt/core.h>

#include <algorithm>
#include <type_traits>

#include "base/hex.h"
#include "codec/crc64.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/bulk/txn_value_filter.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/raw/raw_value.h"
#include "kv/txn/range_removal.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/dead_run.h"
#include "mvcc/types.h"
#include "store/busy_backoff.h"
#include "store/read/key_walk.h"

namespace rutile::kv {
namespace {

constexpr engine::ColumnFamily kFamily = engine::ColumnFamily::kDefault;

std::optional<store::RegionError> NotInRegion(const store::Region& region, std::string_view key) {
  if (region.Contains(key)) return std::nullopt;
  return store::KeyNotInRegionError(region, std::string(key));
}

// Returns the part of `range` that lies in the region, as ascending bounds of engine keys, or
// nullopt if the range does not start in the region.
std::optional<engine::Bounds> Clip(const store::Region& region, const RawRange& range, bool reverse,
                                   RawCf cf) {
  std::string_view lower = range.start;
  std::string_view upper = range.end;
  if (reverse) std::swap(lower, upper);
  if (!reverse && !region.Contains(lower)) return std::nullopt;
  if (reverse && ((!upper.empty() && upper <= region.start_key) ||
                  (!region.end_key.empty() && (upper.empty() || upper > region.end_key)))) {
    return std::nullopt;
  }
  if (lower < region.start_key) lower = region.start_key;
  if (!region.end_key.empty() && (upper.empty() || upper > region.end_key)) upper = region.end_key;
  return engine::Bounds{.lower = codec::DataKey(lower, cf), .upper = codec::DataEndKey(upper, cf)};
}

void DropEmptyRanges(std::vector<RawRange>& ranges, bool reverse) {
  std::erase_if(ranges, [reverse](const RawRange& range) {
    const std::string& upper = reverse ? range.start : range.end;
    return !upper.empty() && (reverse ? range.end : range.start) >= upper;
  });
}

// The settings of a RawRangeScanner.
struct RawScanMode {
  bool reverse = false;
  bool is_encoded = false;        // Stored keys are memcomparable-encoded.
  std::uint64_t now_seconds = 0;  // Zero means that the time is unknown.
  bool includes_expired = false;
  // The scan covers whole ranges once, so it fills no cache after its first time slice. A client's
  // scan is cached like the same keys in several shorter scans.
  bool is_bulk = false;
  RawCf cf = RawCf::kDefault;
};

Status MalformedRawKey(std::string_view stored) {
  return Status(Code::kCorruption,
                fmt::format("a raw key of {} bytes is not memcomparable-encoded; this node's data "
                            "is corrupt: rebuild it from the other replicas",
                            stored.size()));
}

// Returns whether `key` is an encoded key followed by a timestamp.
inline bool HasVersionSuffix(std::string_view key) {
  constexpr std::size_t kGroupBytes = 9;
  return key.size() % kGroupBytes == engine::kVersionBytes && codec::DecodeMemcomparable(&key) &&
         key.size() == engine::kVersionBytes;
}

// Returns whether an entry of the default CF in API V1 is the long value of a transactional key.
Result<bool> IsTxnValue(const store::ReadView& view, std::string_view engine_key,
                        std::string_view stored) {
  if (stored.size() <= mvcc::kShortValueMaxBytes || !HasVersionSuffix(codec::UserKey(engine_key)))
    return false;
  view.time_slice->CountLookup(0);
  return TxnValueFilter(view.snapshot).Matches(engine_key, stored);
}

Status CheckNoTxnValueAt(const store::ReadView& view, std::string_view key) {
  const std::string engine_key = codec::DataKey(key);
  RUTILE_ASSIGN_OR_RETURN(const auto stored, view.snapshot.Get(kFamily, engine_key));
  view.time_slice->CountLookup(stored ? stored->size() : 0);
  if (!stored) return {};
  RUTILE_ASSIGN_OR_RETURN(const bool is_transactional, IsTxnValue(view, engine_key, *stored));
  if (!is_transactional) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format(
          "the raw key '{}' holds a value of a transactional key; change that key in a transaction",
          EscapeBytes(key)));
}

// Returns whether `range` has a lock or a write record, or nullopt if that needs another time
// slice.
std::optional<RawReply<bool>> HasTxnRecords(const store::ReadView& view, const KeyRange& range) {
  for (const auto family : {engine::ColumnFamily::kWrite, engine::ColumnFamily::kLock}) {
    const auto records =
        view.snapshot.NewIterator(family, {.lower = codec::DataKey(range.lower),
                                           .upper = codec::DataEndKey(range.upper),
                                           .max_skipped = view.time_slice->max_skipped()});
    records->Seek({});
    if (records->Valid()) return RawReply<bool>(true);
    if (engine::IsInterrupted(records->status())) return std::nullopt;
    if (!records->status().ok()) return records->status();
  }
  return RawReply<bool>(false);
}

// Iterates over the unexpired pairs of several ranges in order, over one or more time slices. Not
// thread-safe.
class RawRangeScanner {
 public:
  // `limit` is the maximum number of pairs per range.
  RawRangeScanner(std::vector<RawRange> ranges, std::uint64_t limit, const RawScanMode& mode)
      : ranges_(std::move(ranges)), limit_(limit), mode_(mode) {}

  // Calls `visit(key, value)` for each pair. Returns nullopt if it needs another time slice.
  template <class Visit>
  std::optional<RawReply<Done>> ScanSome(const store::ReadView& view, Visit visit) {
    if (ranges_.size() == 1) view.time_slice->ExpectRecords(limit_);
    std::optional<RawReply<Done>> result = ScanRanges(view, visit);
    // Later slices need an iterator with other read options.
    if (view.time_slice->is_first()) iterator_ = nullptr;
    return result;
  }
  // Makes the pair that is being visited the last of its range.
  void EndRange() { remaining_ = 1; }

 private:
  template <class Visit>
  std::optional<RawReply<Done>> ScanRanges(const store::ReadView& view, Visit& visit) {
    for (; next_ < ranges_.size(); ++next_, iterator_ = nullptr, last_key_.clear()) {
      if (view.time_slice->IsExhausted()) return std::nullopt;
      if (iterator_ == nullptr) {
        std::optional<engine::Bounds> bounds =
            Clip(view.region, ranges_[next_], mode_.reverse, mode_.cf);
        if (!bounds)
          return store::RegionError(store::KeyNotInRegionError(view.region, ranges_[next_].start));
        view.time_slice->RecordKey(ranges_[next_].start);
        OpenRange(view, *std::move(bounds));
      }
      while (remaining_ > 0 && iterator_->Valid()) {
        if (view.time_slice->IsExhausted()) return std::nullopt;
        if (Status status = VisitOne(view, visit); !status.ok()) return status;
      }
      if (remaining_ > 0 && !iterator_->status().ok()) {
        if (engine::IsInterrupted(iterator_->status())) return std::nullopt;
        return iterator_->status();
      }
      expired_->End();
    }
    return Done();
  }

  void OpenRange(const store::ReadView& view, engine::Bounds bounds) {
    if (last_key_.empty()) {
      remaining_ = limit_;
      expired_.emplace(view.snapshot, kFamily, mode_.reverse, mode_.now_seconds);
      if (remaining_ > 0) view.time_slice->CountLookup(0);
    } else if (mode_.reverse) {
      bounds.upper = last_key_;
    } else {
      bounds.lower = last_key_ + '\0';
    }
    bounds.max_skipped = view.time_slice->max_skipped();
    bounds.is_bulk = mode_.is_bulk && !view.time_slice->is_first();
    iterator_ = view.snapshot.NewIterator(kFamily, std::move(bounds));
    if (remaining_ > 0) expired_->SeekPast(*iterator_);
  }

  // Visits the current entry and advances the iterator, unless the limit has been reached.
  template <class Visit>
  Status VisitOne(const store::ReadView& view, Visit& visit) {
    const std::string_view engine_key = iterator_->key();
    const std::string_view stored = iterator_->value();
    view.time_slice->CountRecord(engine_key.size() + stored.size());
    // This lookup may be interrupted, so it comes before the entry counts as examined.
    bool is_transactional = false;
    if (!mode_.is_encoded && stored.size() > mvcc::kShortValueMaxBytes &&
        mode_.cf == RawCf::kDefault && HasVersionSuffix(codec::UserKey(engine_key))) {
      RUTILE_ASSIGN_OR_RETURN(is_transactional, IsTxnValue(view, engine_key, stored));
    }
    if (view.time_slice->is_first()) {
      // Neighboring keys mostly have one length, and then this is cheaper than an assignment.
      if (last_key_.size() != engine_key.size()) last_key_.resize(engine_key.size());
      engine_key.copy(last_key_.data(), engine_key.size());
    }
    if (is_transactional) {
      expired_->End();
      return Step();
    }
    RUTILE_ASSIGN_OR_RETURN(const RawValue raw, DecodeRawValue(stored));
    const bool may_expire = raw.expires_at != 0 && !mode_.includes_expired;
    if (may_expire && mode_.now_seconds == 0) return UnknownTimeError();
    if (may_expire && !raw.IsLive(mode_.now_seconds)) {
      if (!expired_->Extend(engine_key, raw.expires_at)) return Step();
      expired_->SeekPast(*iterator_);
      return {};
    }
    expired_->End();
    const std::string_view key = codec::UserKey(engine_key, mode_.cf);
    if (mode_.is_encoded && !decoder_.Decode(key)) return MalformedRawKey(key);
    visit(mode_.is_encoded ? decoder_.decoded() : key, raw.value);
    if (--remaining_ == 0) return {};
    return Step();
  }

  Status Step() {
    mode_.reverse ? iterator_->Prev() : iterator_->Next();
    return {};
  }

  std::vector<RawRange> ranges_;
  std::uint64_t limit_;
  RawScanMode mode_;
  std::size_t next_ = 0;                        // The index of the current range.
  std::uint64_t remaining_ = 0;                 // Pairs that the current range may still return.
  std::unique_ptr<engine::Iterator> iterator_;  // Null until the current range is opened.
  // The last engine key of the current range that the first time slice has examined, if any. It is
  // a copy, because an iterator that is interrupted loses its position.
  std::string last_key_;
  std::optional<mvcc::DeadRun> expired_;  // Each range has its own, for all its time slices.
  codec::MemcomparableDecoder decoder_;
};

// Returns the error in `result`, if any, as a reply of another type.
template <class T, class From>
std::optional<RawReply<T>> ErrorOf(RawReply<From> result) {
  if (auto* error = std::get_if<store::RegionError>(&result)) return std::move(*error);
  if (auto* status = std::get_if<Status>(&result)) return std::move(*status);
  return std::nullopt;
}

// Returns the whole seconds until `expires_at`, but at least one, because zero means no expiry.
std::uint64_t SecondsUntil(std::uint64_t expires_at, std::uint64_t now_millis) {
  const std::uint64_t now = now_millis / 1000;
  return expires_at > now ? expires_at - now : 1;
}

// The memory that a pair takes besides its key and value.
constexpr std::size_t kPairBytes = sizeof(KeyValue);

// Returns the key's value unless it is absent or expired. The result points into `*stored`.
Result<std::optional<RawValue>> Find(const store::ReadView& view, RawCf cf, std::string_view key,
                                     std::uint64_t now_seconds, std::string* stored) {
  Result<std::optional<std::string>> found = view.snapshot.Get(kFamily, codec::DataKey(key, cf));
  if (!found.ok()) return found.status();
  view.time_slice->RecordKey(key);
  if (!found.value()) return std::optional<RawValue>();
  *stored = std::move(*found.value());
  RUTILE_ASSIGN_OR_RETURN(const RawValue raw, DecodeRawValue(*stored));
  if (raw.expires_at != 0 && now_seconds == 0) return UnknownTimeError();
  if (!raw.IsLive(now_seconds)) return std::optional<RawValue>();
  return std::optional(raw);
}

struct SwappedKey {
  RawCf cf = RawCf::kDefault;
  std::string key = {};
};

// A replica that cannot read the key of a swap gives up its copy. So the leader proposes the swap
// only after it has read its own.
RawReply<Done> CheckReadable(const store::ReadView& view, const SwappedKey& swapped) {
  if (auto error = NotInRegion(view.region, swapped.key)) return std::move(*error);
  const auto found = view.snapshot.Get(kFamily, codec::DataKey(swapped.key, swapped.cf));
  return found.ok() ? RawReply<Done>(Done{}) : found.status();
}

}  // namespace

Status RawKv::CheckKey(std::string_view key) const {
  if (key.size() > limits_.max_key_bytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the key has {} bytes, the limit is {} (option max-key-bytes)",
                              key.size(), limits_.max_key_bytes));
  }
  return {};
}

Status RawKv::CheckValue(std::string_view key, std::string_view value) const {
  RUTILE_RETURN_IF_ERROR(CheckKey(key));
  if (value.empty() && !limits_.allow_empty_values) {
    return Status(Code::kInvalidArgument, "the value is empty (option allow-empty-values)");
  }
  if (value.size() > limits_.max_value_bytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the value has {} bytes, the limit is {} (option max-value-bytes)",
                              value.size(), limits_.max_value_bytes));
  }
  return {};
}

std::string RawKv::EncodeForStorage(std::string key) const {
  return IsEncoded() && !key.empty() ? codec::EncodeMemcomparable(key) : std::move(key);
}

std::vector<RawRange> RawKv::EncodeForStorage(std::vector<RawRange> ranges) const {
  for (RawRange& range : ranges) {
    range.start = EncodeForStorage(std::move(range.start));
    range.end = EncodeForStorage(std::move(range.end));
  }
  return ranges;
}

template <class T, class F>
void RawKv::Read(const store::RequestHeader& header, RawDone<T> done, F read) {
  store_.Read(header, [done = std::move(done), read = std::move(read)](
                          const store::ReadView* view, const store::RegionError* error) mutable {
    if (view == nullptr) return done(*error);
    std::optional<RawReply<T>> reply = read(*view);
    if (!reply) return view->time_slice->Yield();
    const auto* status = std::get_if<Status>(&*reply);
    if (status == nullptr) return done(*std::move(reply));
    if (view->time_slice->WasInterrupted(*status)) return view->time_slice->Yield();
    if (status->code() == Code::kUnavailable) {
      return done(store::RegionError(store::ServerIsBusy{.reason = std::string(status->message()),
                                                         .backoff = store::kBusyBackoff}));
    }
    done(store::MakeDamageRetryable(view->region, *std::move(reply)));
  });
}

template <class T>
void RawKv::Reject(const store::RequestHeader& header, Status reason, RawDone<T> done) {
  Read<T>(header, std::move(done),
          [reason = std::move(reason)](const store::ReadView&) -> RawReply<T> { return reason; });
}

std::uint64_t RawKv::ExpiryOf(std::uint64_t ttl_seconds) const {
  // NowSeconds() may have become zero since the caller checked that the time is known.
  return ttl_seconds == 0 ? 0 : ExpiryAfter(clock_.WallMillis() / 1000, ttl_seconds);
}

void RawKv::Get(const store::RequestHeader& header, std::string key,
                RawDone<std::optional<std::string>> done, RawCf cf) {
  using Reply = std::optional<RawReply<std::optional<std::string>>>;
  Read<std::optional<std::string>>(
      header, std::move(done),
      [cf, key = EncodeForStorage(std::move(key)),
       now = NowSeconds()](const store::ReadView& view) -> Reply {
        if (auto error = NotInRegion(view.region, key)) return std::move(*error);
        std::string stored;
        Result<std::optional<RawValue>> found = Find(view, cf, key, now, &stored);
        if (!found.ok()) return found.status();
        if (!found.value()) return Reply(std::in_place, std::optional<std::string>());
        view.time_slice->CountRecord(stored.size());
        // The user's value is a prefix of the stored one.
        stored.resize(found.value()->value.size());
        return Reply(std::in_place, std::in_place_index<0>, std::move(stored));
      });
}

void RawKv::BatchGet(const store::RequestHeader& header, std::vector<std::string> keys,
                     RawDone<std::vector<KeyValue>> done, RawCf cf) {
  using Reply = RawReply<std::vector<KeyValue>>;
  Read<std::vector<KeyValue>>(
      header, std::move(done),
      [this, cf, keys = std::move(keys), now = NowSeconds(), walk = store::KeyWalk(),
       pairs =
           std::vector<KeyValue>()](const store::ReadView& view) mutable -> std::optional<Reply> {
        view.time_slice->ExpectLookups(keys.size());
        for (; walk.position() < keys.size(); walk.Advance()) {
          if (view.time_slice->IsExhausted()) return std::nullopt;
          std::string& key = keys[walk.position()];
          const std::string at = EncodeForStorage(key);
          if (auto error = NotInRegion(view.region, at)) return std::move(*error);
          std::string stored;
          const Result<std::optional<RawValue>> found =
              walk.Read([&] { return Find(view, cf, at, now, &stored); });
          if (!found.ok() && engine::IsInterrupted(found.status())) {
            const auto load = [this, cf](const engine::Snapshot& snapshot, const std::string& one) {
              static_cast<void>(snapshot.Get(kFamily, codec::DataKey(EncodeForStorage(one), cf)));
            };
            walk.Preload(keys, load, *view.time_slice);
            return std::nullopt;
          }
          if (!found.ok()) return found.status();
          view.time_slice->CountLookup(stored.size());
          if (!found.value()) continue;
          stored.resize(found.value()->value.size());
          view.time_slice->CountResponseBytes(kPairBytes + key.size() + stored.size());
          pairs.push_back({std::move(key), std::move(stored)});
        }
        return std::move(pairs);
      });
}

template <class T>
void RawKv::Propose(const store::RequestHeader& header, std::vector<store::Mutation> mutations,
                    RawDone<T> done, std::shared_ptr<const std::vector<KeyRange>> fence) {
  store::Command command{.now_seconds = NowSeconds(), .mutations = std::move(mutations)};
  // The machine may have been suspended since the request was admitted.
  if (command.mutations.front().kind == store::Mutation::Kind::kCompareAndSwap &&
      (command.now_seconds == 0 || !clock_.IsWallTimeKnown())) {
    return Reject(header, UnknownTimeError(), std::move(done));
  }
  store::WriteDone reply = [done = std::move(done)](store::WriteOutcome outcome) mutable {
    if (auto* error = std::get_if<store::RegionError>(&outcome)) return done(std::move(*error));
    if constexpr (std::is_same_v<T, Done>) {
      done(Done{});
    } else {
      done(std::get<T>(std::move(outcome)));
    }
  };
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the hold owns it until it has run.
  hold_.RunOrDefer([this, header, command = std::move(command), reply = std::move(reply),
                    fence = std::move(fence)]() mutable {
    const store::Mutation& first = command.mutations.front();
    const bool deletes = first.kind == store::Mutation::Kind::kDelete || first.swap_deletes;
    const bool adds_among_txn_values = !IsEncoded() && first.raw_cf == RawCf::kDefault &&
                                       !deletes &&
                                       first.kind != store::Mutation::Kind::kDeleteRange;
    if (adds_among_txn_values && timestamped_writes_ != nullptr &&
        !timestamped_writes_->raw_writes().Admit(header.region, command, &reply)) {
      return;
    }
    // A range deletion that began without history gets no timestamp, which restarts the history.
    // Neither does a deletion on a full disk, because its history would need more space.
    const bool has_history =
        keeps_history() && first.kind != store::Mutation::Kind::kDeleteRange &&
        first.raw_cf == RawCf::kDefault &&
        (!deletes || store_.HasDiskSpace(header.region, /*uses_reserve=*/true));
    WriteWithTimestamp(store_, has_history ? timestamped_writes_ : nullptr, header,
                       std::move(command), std::move(reply));
  });
}

// The cluster version is left to TimestampedWrites, which confirms a low one with placement. This
// node may have missed the latest change of the version, or have lost it in a crash.
bool RawKv::keeps_history() const {
  return limits_.keeps_history && timestamped_writes_ != nullptr;
}

std::shared_ptr<const std::vector<KeyRange>> RawKv::TryFence(std::vector<KeyRange> ranges,
                                                             store::RequestHeader* header) {
  for (KeyRange& range : ranges) {
    // The range may begin between a key's records and its value.
    if (std::string_view suffix = range.lower; codec::DecodeMemcomparable(&suffix)) {
      range.lower.resize(range.lower.size() - suffix.size());
    }
  }
  const std::optional<store::LeaseState> state = store_.GetLeaseState(header->region);
  if (!state) return nullptr;
  if (header->term.IsZero()) header->term = state->term;
  if (!header->epoch) header->epoch = state->region->epoch;
  return transactions_->TryFence(std::move(ranges));
}

template <class T>
void RawKv::Write(const store::RequestHeader& header, std::vector<store::Mutation> mutations,
                  RawDone<T> done) {
  std::vector<std::string> suspects;
  for (const store::Mutation& mutation : mutations) {
    if (!IsEncoded() && HasVersionSuffix(mutation.key) && mutation.raw_cf == RawCf::kDefault)
      suspects.push_back(mutation.key);
  }
  if (transactions_ == nullptr) suspects.clear();
  std::optional<SwappedKey> swapped;
  if (mutations.front().kind == store::Mutation::Kind::kCompareAndSwap) {
    swapped = {.cf = mutations.front().raw_cf, .key = mutations.front().key};
  }
  if (suspects.empty() && !swapped) return Propose(header, std::move(mutations), std::move(done));
  store::RequestHeader pinned = header;
  std::ranges::sort(suspects);
  std::vector<KeyRange> ranges;
  ranges.reserve(suspects.size());
  for (const std::string& key : suspects) ranges.push_back({key, key + '\0'});
  const auto fence = ranges.empty() ? std::make_shared<const std::vector<KeyRange>>()
                                    : TryFence(std::move(ranges), &pinned);
  auto propose = [this, pinned, fence, mutations = std::move(mutations),
                  done = std::move(done)](RawReply<Done> checked) mutable {
    if (auto error = ErrorOf<T>(std::move(checked))) return done(*std::move(error));
    if (!fence) {
      return done(store::RegionError(
          store::ServerIsBusy{.reason = "a transaction may be writing a value at this raw key",
                              .backoff = store::kBusyBackoff}));
    }
    // The fence lasts until the reply, because the write may wait for a timestamp.
    Propose<T>(pinned, std::move(mutations),
               [fence, reply = std::move(done)](RawReply<T> outcome) mutable {
                 reply(std::move(outcome));
               });
  };
  auto check = [keys = std::move(suspects), swapped = std::move(swapped)](
                   const store::ReadView& view) mutable -> std::optional<RawReply<Done>> {
    for (; !keys.empty(); keys.pop_back()) {
      if (view.time_slice->IsExhausted()) return std::nullopt;
      if (Status status = CheckNoTxnValueAt(view, keys.back()); !status.ok()) return status;
    }
    return swapped ? CheckReadable(view, *swapped) : Done{};
  };
  Read<Done>(pinned, std::move(propose), std::move(check));
}

void RawKv::Put(const store::RequestHeader& header, std::vector<RawPair> pairs, RawDone<Done> done,
                RawCf cf) {
  std::vector<store::Mutation> mutations;
  mutations.reserve(pairs.size());
  for (RawPair& pair : pairs) {
    if (Status status = CheckValue(pair.key, pair.value); !status.ok()) {
      return Reject(header, std::move(status), std::move(done));
    }
    if (pair.ttl_seconds != 0 && !clock_.IsWallTimeKnown()) {
      return Reject(header, UnknownTimeError(), std::move(done));
    }
    mutations.push_back({.kind = store::Mutation::Kind::kPut,
                         .family = kFamily,
                         .raw_cf = cf,
                         .key = EncodeForStorage(std::move(pair.key)),
                         .value = EncodeRawValue(pair.value, ExpiryOf(pair.ttl_seconds))});
  }
  if (mutations.empty()) return done(Done{});
  Write(header, std::move(mutations), std::move(done));
}

void RawKv::Delete(const store::RequestHeader& header, std::vector<std::string> keys,
                   RawDone<Done> done, RawCf cf) {
  std::vector<store::Mutation> mutations;
  mutations.reserve(keys.size());
  for (std::string& key : keys) {
    if (Status status = CheckKey(key); !status.ok()) {
      return Reject(header, std::move(status), std::move(done));
    }
    mutations.push_back({.kind = store::Mutation::Kind::kDelete,
                         .family = kFamily,
                         .raw_cf = cf,
                         .key = EncodeForStorage(std::move(key))});
  }
  if (mutations.empty()) return done(Done{});
  Write(header, std::move(mutations), std::move(done));
}

// Deletes a range with one command if it can. Otherwise it alternates between reading a batch of
// keys and deleting them, so that the history has a record for each and transactional values stay.
// Its pending callback keeps it alive.
class RawKv::RangeDeletion : public std::enable_shared_from_this<RangeDeletion> {
 public:
  // `range` is in stored form.
  RangeDeletion(RawKv& raw, store::RequestHeader header, KeyRange range, RawDone<Done> done)
      : raw_(raw), header_(std::move(header)), rest_(std::move(range)), done_(std::move(done)) {
    header_.from_follower = false;
  }

  void Start() {
    is_for_history_ = raw_.keeps_history();
    is_for_history_ ? ReadBatch() : StartWithoutHistory();
  }

 private:
  static constexpr std::size_t kMaxKeys = 1024;
  // This counts the values too, because apply copies them into the history.
  static constexpr std::size_t kMaxBytes = std::size_t{1} << 20;

  struct Batch {
    std::vector<store::Mutation> deletions = {};
    std::size_t bytes = 0;
    bool is_full = false;  // The range may have more keys.
  };

  void StartWithoutHistory() {
    if (raw_.IsEncoded() || raw_.transactions_ == nullptr) return DeleteAtOnce();
    fence_ = raw_.TryFence({rest_}, &header_);
    if (!fence_ || !raw_.timestamped_writes_->TryFenceImports(header_.region, fence_)) {
      return OnChecked(true);
    }
    raw_.Read<bool>(
        header_,
        [self = shared_from_this()](const RawReply<bool>& reply) { self->OnChecked(reply); },
        [this](const store::ReadView& view) { return HasTxnRecords(view, fence_->front()); });
  }

  void OnChecked(const RawReply<bool>& has_txn_keys) {
    if (auto error = ErrorOf<Done>(has_txn_keys)) return Finish(*std::move(error));
    if (!std::get<bool>(has_txn_keys)) return DeleteAtOnce();
    fence_ = nullptr;
    ReadBatch();
  }

  void DeleteAtOnce() {
    raw_.Propose<Done>(
        header_,
        {{.kind = store::Mutation::Kind::kDeleteRange,
          .family = kFamily,
          .key = rest_.lower,
          .value = rest_.upper}},
        [self = shared_from_this()](RawReply<Done> reply) { self->Finish(std::move(reply)); },
        std::move(fence_));
  }

  void ReadBatch() {
    RawRangeScanner scanner(
        {{rest_.lower, rest_.upper}}, UINT64_MAX,
        {.is_encoded = raw_.IsEncoded(), .includes_expired = true, .is_bulk = true});
    raw_.Read<Batch>(
        header_,
        [self = shared_from_this()](RawReply<Batch> reply) { self->OnRead(std::move(reply)); },
        [this, scanner = std::move(scanner), batch = Batch()](const store::ReadView& view) mutable {
          return Fill(view, scanner, batch);
        });
  }

  std::optional<RawReply<Batch>> Fill(const store::ReadView& view, RawRangeScanner& scanner,
                                      Batch& batch) const {
    if (auto error = RangeOutside(view.region, rest_)) return *std::move(error);
    std::optional<RawReply<Done>> result =
        scanner.ScanSome(view, [&](std::string_view key, std::string_view value) {
          batch.deletions.push_back({.kind = store::Mutation::Kind::kDelete,
                                     .family = kFamily,
                                     .key = raw_.EncodeForStorage(std::string(key))});
          batch.bytes += key.size() + value.size();
          batch.is_full = batch.deletions.size() >= max_keys_ || batch.bytes >= kMaxBytes;
          if (batch.is_full) scanner.EndRange();
        });
    if (!result) return std::nullopt;
    if (auto error = ErrorOf<Batch>(*std::move(result))) return error;
    return std::move(batch);
  }

  void OnRead(RawReply<Batch> reply) {
    if (auto* error = std::get_if<store::RegionError>(&reply)) return Fail(std::move(*error));
    if (auto* status = std::get_if<Status>(&reply)) return done_(std::move(*status));
    auto& batch = std::get<Batch>(reply);
    if (batch.deletions.empty()) return done_(Done{});
    // The history would get a copy of each value. Freeing a full disk matters more.
    if (is_for_history_ && !(raw_.store_.HasDiskSpace(header_.region, /*uses_reserve=*/false) &&
                             raw_.store_.AdmitBulkWrite(batch.bytes))) {
      is_for_history_ = false;
      return StartWithoutHistory();
    }
    const std::size_t keys = batch.deletions.size();
    std::string next = batch.is_full ? batch.deletions.back().key + '\0' : "";
    raw_.Propose<Done>(
        header_, std::move(batch.deletions),
        [self = shared_from_this(), keys, next = std::move(next)](RawReply<Done> written) {
          self->OnWritten(std::move(written), keys, next);
        });
  }

  // `next` is where the range continues after the batch of `keys` keys, or empty at its end.
  void OnWritten(RawReply<Done> reply, std::size_t keys, const std::string& next) {
    if (auto* error = std::get_if<store::RegionError>(&reply)) {
      if (keys == 1 || !std::holds_alternative<store::RaftEntryTooLarge>(*error)) {
        return Fail(std::move(*error));
      }
      max_keys_ = keys / 2;
    } else {
      if (next.empty() || !rest_.Contains(next)) return done_(Done{});
      rest_.lower = next;
      has_deleted_ = true;
    }
    // This is an apply thread, which should not scan.
    raw_.timestamped_writes_->executor().Post([self = shared_from_this()] { self->ReadBatch(); });
  }

  void Finish(RawReply<Done> reply) {
    auto* error = std::get_if<store::RegionError>(&reply);
    error != nullptr ? Fail(std::move(*error)) : done_(std::move(reply));
  }

  // Any other region error would promise that the request has had no effect.
  void Fail(store::RegionError error) {
    if (!has_deleted_) return done_(std::move(error));
    done_(
        store::RegionError(store::Undetermined{.reason = "only a part of the range was deleted (" +
                                                         ToString(error) + "); delete it again"}));
  }

  RawKv& raw_;
  store::RequestHeader header_;
  KeyRange rest_;
  RawDone<Done> done_;
  std::shared_ptr<const std::vector<KeyRange>> fence_;  // See TxnScheduler::TryFence().
  std::size_t max_keys_ = kMaxKeys;
  bool has_deleted_ = false;
  bool is_for_history_ = false;  // Only the history keeps it from deleting the range at once.
};

void RawKv::DeleteRange(const store::RequestHeader& header, std::string start, std::string end,
                        RawDone<Done> done, RawCf cf) {
  if (!end.empty() && start >= end) {
    const char* why = start == end
                          ? "the range is empty: its start and end keys are equal"
                          : "the range is reversed: its lower bound is above its upper bound";
    return Reject(header, Status(Code::kInvalidArgument, why), std::move(done));
  }
  KeyRange range{.lower = EncodeForStorage(std::move(start)),
                 .upper = EncodeForStorage(std::move(end))};
  if (cf != RawCf::kDefault) {
    return Propose(header,
                   {{.kind = store::Mutation::Kind::kDeleteRange,
                     .raw_cf = cf,
                     .key = range.lower,
                     .value = range.upper}},
                   std::move(done));
  }
  std::make_shared<RangeDeletion>(*this, header, std::move(range), std::move(done))->Start();
}

void RawKv::Scan(const store::RequestHeader& header, std::vector<RawRange> ranges,
                 RawScanOptions options, std::unique_ptr<RawPairSink> sink, RawDone<Done> done,
                 RawCf cf) {
  RawPairSink& pairs = *sink;
  // The read can also fail between time slices, where only this callback learns of it.
  RawDone<Done> finish = [sink = std::move(sink),
                          done = std::move(done)](RawReply<Done> reply) mutable {
    if (!std::holds_alternative<Done>(reply)) sink->Clear();
    done(std::move(reply));
  };
  if (options.limit > limits_.max_scan_limit) {
    return Reject(
        header,
        Status(Code::kInvalidArgument,
               fmt::format("the scan requests {} pairs, the limit is {} (option max-scan-limit)",
                           options.limit, limits_.max_scan_limit)),
        std::move(finish));
  }
  DropEmptyRanges(ranges, options.reverse);
  const RawScanMode mode{
      .reverse = options.reverse, .is_encoded = IsEncoded(), .now_seconds = NowSeconds(), .cf = cf};
  Read<Done>(header, std::move(finish),
             [scanner = RawRangeScanner(EncodeForStorage(std::move(ranges)), options.limit, mode),
              key_only = options.key_only, &pairs](const store::ReadView& view) mutable {
               return scanner.ScanSome(view, [&](std::string_view key, std::string_view value) {
                 if (key_only) value = {};
                 pairs.Add(key, value);
                 view.time_slice->CountResponseBytes(kPairBytes + key.size() + value.size());
               });
             });
}

void RawKv::GetTtl(const store::RequestHeader& header, std::string key, RawDone<RawTtl> done,
                   RawCf cf) {
  using Reply = RawReply<RawTtl>;
  Read<RawTtl>(header, std::move(done),
               [cf, key = EncodeForStorage(std::move(key)),
                now = clock_.IsWallTimeKnown() ? clock_.WallMillis()
                                               : 0](const store::ReadView& view) -> Reply {
                 if (auto error = NotInRegion(view.region, key)) return std::move(*error);
                 std::string stored;
                 Result<std::optional<RawValue>> found = Find(view, cf, key, now / 1000, &stored);
                 if (!found.ok()) return found.status();
                 if (!found.value()) return RawTtl{};
                 const std::uint64_t expires_at = found.value()->expires_at;
                 return RawTtl{.found = true,
                               .seconds = expires_at == 0 ? 0 : SecondsUntil(expires_at, now)};
               });
}

void RawKv::CompareAndSwap(const store::RequestHeader& header, RawCompareAndSwap request,
                           RawDone<store::CommandResult> done, RawCf cf) {
  Status status =
      request.delete_key ? CheckKey(request.key) : CheckValue(request.key, request.value);
  if (status.ok() && !clock_.IsWallTimeKnown()) status = UnknownTimeError();
  if (!status.ok()) return Reject(header, std::move(status), std::move(done));
  std::vector<store::Mutation> mutations;
  mutations.push_back({.kind = store::Mutation::Kind::kCompareAndSwap,
                       .family = kFamily,
                       .raw_cf = cf,
                       .key = EncodeForStorage(std::move(request.key)),
                       .value = EncodeRawValue(request.value, ExpiryOf(request.ttl_seconds)),
                       .expected = std::move(request.expected),
                       .swap_deletes = request.delete_key});
  Write(header, std::move(mutations), std::move(done));
}

void RawKv::Checksum(const store::RequestHeader& header, std::vector<RawRange> ranges,
                     RawDone<RawChecksum> done) {
  using Reply = RawReply<RawChecksum>;
  DropEmptyRanges(ranges, /*reverse=*/false);
  const RawScanMode mode{.is_encoded = IsEncoded(), .now_seconds = NowSeconds(), .is_bulk = true};
  Read<RawChecksum>(
      header, std::move(done),
      [scanner = RawRangeScanner(EncodeForStorage(std::move(ranges)), UINT64_MAX, mode),
       sum = RawChecksum()](const store::ReadView& view) mutable -> std::optional<Reply> {
        std::optional<RawReply<Done>> result =
            scanner.ScanSome(view, [&](std::string_view key, std::string_view value) {
              sum.crc64_xor ^= codec::Crc64(value, codec::Crc64(key));
              ++sum.pairs;
              sum.bytes += key.size() + value.size();
            });
        if (!result) return std::nullopt;
        if (auto error = ErrorOf<RawChecksum>(*std::move(result))) return error;
        return sum;
      });
}

}  // namespace rutile::kv
