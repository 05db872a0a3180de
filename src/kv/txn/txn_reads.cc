#include "kv/txn/txn_reads.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <variant>

#include "base/diagnostics/probe.h"
#include "codec/memcomparable.h"
#include "engine/read_meter.h"
#include "kv/gc/safe_point.h"
#include "kv/region_metadata.h"
#include "kv/txn/range_removal.h"
#include "kv/txn/txn_scan.h"
#include "kv/txn/txn_scheduler.h"
#include "store/read/key_walk.h"

namespace rutile::kv {
namespace {

using Locks = txn::ConcurrencyManager::Locks;

void TraceEngineReads(const engine::ReadMeter& meter, RequestTrace* trace) {
  if (trace == nullptr) return;
  const engine::ReadCounts counts = meter.counts();
  trace->Add(RequestTrace::Counter::kTombstonesSkipped, counts.tombstones_skipped);
  trace->Add(RequestTrace::Counter::kKeysSkipped, counts.keys_skipped);
  trace->Add(RequestTrace::Counter::kBlockCacheHits, counts.block_cache_hits);
  trace->Add(RequestTrace::Counter::kBlockReads, counts.block_reads);
  trace->Add(RequestTrace::Counter::kBlockReadBytes, counts.block_read_bytes);
  trace->Add(RequestTrace::Counter::kBlockReadNanos, counts.block_read_nanos);
}

std::optional<mvcc::KeyIsLocked> FindLock(const Locks& locks, const std::string& key) {
  const auto found = locks.find(key);
  if (found == locks.end()) return std::nullopt;
  return mvcc::KeyIsLocked{.key = key, .lock = found->second};
}

// Returns what a follower read sends with its read index request, or an empty string if only the
// leader may serve the read. `range()` returns the user keys that are read.
template <class F>
std::string ReadIndexContextOf(const store::RequestHeader& header, const mvcc::View& view,
                               F range) {
  if (!header.from_follower) return {};
  KeyRange keys = range();
  return Encode(ReadIndexContext{
      .at = view.at, .lower = std::move(keys.lower), .upper = std::move(keys.upper)});
}

// Returns nullopt if the key does not exist.
std::optional<mvcc::Scanner::Item> ItemOf(const std::string& key, mvcc::ReadResult&& result) {
  if (auto* locked = std::get_if<mvcc::KeyIsLocked>(&result)) return std::move(*locked);
  if (auto* newer = std::get_if<mvcc::NewerRecord>(&result)) return std::move(*newer);
  auto& found = std::get<std::optional<mvcc::FoundValue>>(result);
  if (!found) return std::nullopt;
  return mvcc::Scanner::Pair{
      .key = key, .value = std::move(found->value), .commit_ts = found->commit_ts};
}

KeyRange RangeOf(const std::vector<std::string>& keys) {
  if (keys.empty()) return {};
  const auto [first, last] = std::minmax_element(keys.begin(), keys.end());
  return {.lower = *first, .upper = *last + '\0'};
}

// Returns the put or deletion of `key` that the transaction `start` has flushed, if there is one.
Result<std::optional<FlushedKey>> LoadFlushed(const engine::Snapshot& snapshot,
                                              const std::string& key, mvcc::Timestamp start) {
  mvcc::Reader reader(snapshot);
  RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Lock> lock, reader.LoadLock(key));
  if (!lock || lock->start_ts != start ||
      (lock->kind != mvcc::Lock::Kind::kPut && lock->kind != mvcc::Lock::Kind::kDelete)) {
    return std::optional<FlushedKey>();
  }
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> value, reader.LoadValue(key, *lock));
  return std::optional(FlushedKey{.key = key, .value = std::move(value)});
}

// Reads the keys of a batch get, over one or more time slices. Not thread-safe.
class BatchGetter {
 public:
  BatchGetter(std::vector<std::string> keys, std::shared_ptr<RequestTrace> trace)
      : keys_(std::move(keys)), trace_(std::move(trace)) {}

  // Returns nullopt if it needs another time slice.
  std::optional<TxnReply<TxnItems>> operator()(const store::ReadView& data, const mvcc::View& view,
                                               const Locks& memory_locks) {
    store::TimeSlice& time_slice = *data.time_slice;
    time_slice.ExpectLookups(keys_.size());
    mvcc::Reader reader(data.snapshot);
    const engine::ReadMeter meter;
    for (; walk_.position() < keys_.size() && !time_slice.IsExhausted(); walk_.Advance()) {
      const std::string& key = keys_[walk_.position()];
      if (auto error = KeyOutside(data.region, key)) return *std::move(error);
      if (auto locked = FindLock(memory_locks, key)) {
        CountItem(items_.emplace_back(*std::move(locked)), time_slice);
        continue;
      }
      time_slice.CountLookup(0);
      SampleTxnKey(data, key);
      Result<mvcc::ReadResult> result = walk_.Read([&] { return reader.Get(key, view); });
      if (!result.ok()) {
        if (!engine::IsInterrupted(result.status())) return result.status();
        walk_.Preload(keys_, ValueLoader(view, trace_), time_slice);
        break;
      }
      if (auto item = ItemOf(key, std::move(result).value())) {
        CountItem(items_.emplace_back(*std::move(item)), time_slice);
      }
    }
    TraceReads(reader.stats(), trace_.get());
    TraceEngineReads(meter, trace_.get());
    if (walk_.position() < keys_.size()) return std::nullopt;
    return std::move(items_);
  }

 private:
  std::vector<std::string> keys_;
  std::shared_ptr<RequestTrace> trace_;
  store::KeyWalk walk_;
  TxnItems items_;
};

}  // namespace

store::TimeSlice::Preload::Loader ValueLoader(const mvcc::View& view,
                                              std::shared_ptr<RequestTrace> trace) {
  return
      [view, trace = std::move(trace)](const engine::Snapshot& snapshot, const std::string& key) {
        const engine::ReadMeter meter;
        static_cast<void>(mvcc::Reader(snapshot).Get(key, view));
        TraceEngineReads(meter, trace.get());
      };
}

TxnReads::TxnReads(const Deps& deps, const mvcc::InspectLimits& inspect_limits)
    : store_(deps.store),
      validator_(deps.validator),
      concurrency_(deps.concurrency),
      pessimistic_locks_(deps.pessimistic_locks),
      inspect_limits_(inspect_limits),
      verifier_(deps.store, deps.ts_limit),
      resolved_(deps.store, deps.concurrency, deps.ts_limit.ObservedSource()),
      admission_(std::make_shared<TxnReadAdmission>(deps.concurrency, deps.ts_limit)) {
  store_.SetReadAdmission(admission_);
}

template <class T, class F>
void TxnReads::ReadAtLeader(const store::RequestHeader& header, mvcc::Timestamp at, TxnDone<T> done,
                            F read) {
  store::RequestHeader at_leader = header;
  at_leader.from_follower = false;
  Read<T>(at_leader, {.at = at}, {}, {}, std::move(done),
          [read = std::move(read)](const store::ReadView& data, const mvcc::View&,
                                   const Locks&) mutable { return read(data); });
}

template <class T, class F>
void TxnReads::Read(const store::RequestHeader& header, mvcc::View view, std::string context,
                    Locks locks, TxnDone<T> done, F read) {
  const Instant deadline = header.context.deadline;
  const bool is_resolved =
      header.stale && !view.must_be_latest && resolved_.IsResolved(header, view.at);
  store::Reader reader = [&clock = store_.clock(), deadline, view = std::move(view),
                          locks = std::move(locks), done = std::move(done), read = std::move(read)](
                             const store::ReadView* data, const store::RegionError* error) mutable {
    if (data == nullptr) return done(*error);
    if (deadline != Instant::max() && clock.Now() >= deadline)
      return done(store::RegionError(store::DeadlineExceededError()));
    const Result<RegionMetadata> metadata = ReadRegionMetadata(*data);
    if (!metadata.ok()) {
      if (data->time_slice->WasInterrupted(metadata.status())) return data->time_slice->Yield();
      return done(store::MakeDamageRetryable(data->region, TxnReply<T>(metadata.status())));
    }
    if (!metadata.value().flashback.admits_read(view.at)) {
      return done(*CheckFlashback(metadata.value().flashback, data->region.id, {}));
    }
    // Nothing is visible at timestamp zero, whatever GC has removed.
    Status status;
    if (!view.at.IsZero()) status = mvcc::CheckSafePoint(view.at, metadata.value().safe_point);
    if (status.ok()) status = AddLocksOfLeader(*data, view, locks);
    if (!status.ok()) return done(std::move(status));
    view.hint_epoch = metadata.value().hint_epoch;
    std::optional<TxnReply<T>> reply = read(*data, view, locks);
    const Status* failure = reply ? std::get_if<Status>(&*reply) : nullptr;
    if (!reply || (failure != nullptr && data->time_slice->WasInterrupted(*failure))) {
      return data->time_slice->Yield();
    }
    done(store::MakeDamageRetryable(data->region, *std::move(reply)));
  };
  if (is_resolved && store_.ReadApplied(header, reader)) {
    RUTILE_SOMETIMES(true, "store: a stale read is served locally");
    return;
  }
  store_.Read(header, std::move(reader), std::move(context));
}

template <class T>
void TxnReads::Reject(const store::RequestHeader& header, Status reason, TxnDone<T> done) {
  store_.Read(header, [reason = std::move(reason), done = std::move(done)](
                          const store::ReadView* data, const store::RegionError* error) mutable {
    if (data == nullptr) return done(*error);
    done(std::move(reason));
  });
}

void TxnReads::Get(const store::RequestHeader& header, std::string key, mvcc::View view,
                   TxnDone<mvcc::ReadResult> done) {
  if (const mvcc::Timestamp at = HighestTimestamp({view.at}); !verifier_.Allows(at)) {
    return verifier_.VerifyAndRetry(at, std::move(done), this, &TxnReads::Get, header,
                                    std::move(key), std::move(view));
  }
  using Reply = TxnReply<mvcc::ReadResult>;
  Locks locks = concurrency_.AdmitRead(view, {&key, 1});
  std::string context =
      ReadIndexContextOf(header, view, [&] { return KeyRange{.lower = key, .upper = key + '\0'}; });
  Read<mvcc::ReadResult>(
      header, std::move(view), std::move(context), std::move(locks), std::move(done),
      [key = std::move(key), trace = header.context.trace](const store::ReadView& data,
                                                           const mvcc::View& read_view,
                                                           const Locks& memory_locks) -> Reply {
        if (auto error = KeyOutside(data.region, key)) return *std::move(error);
        if (auto locked = FindLock(memory_locks, key)) return mvcc::ReadResult(*std::move(locked));
        mvcc::Reader reader(data.snapshot);
        const engine::ReadMeter meter;
        Result<mvcc::ReadResult> result = reader.Get(key, read_view);
        if (!result.ok()) return result.status();
        TraceReads(reader.stats(), trace.get());
        TraceEngineReads(meter, trace.get());
        const auto* found = std::get_if<std::optional<mvcc::FoundValue>>(&result.value());
        if (found != nullptr && *found) data.time_slice->CountRecord((*found)->value.size());
        SampleTxnKey(data, key);
        return std::move(result).value();
      });
}

void TxnReads::BatchGet(const store::RequestHeader& header, std::vector<std::string> keys,
                        mvcc::View view, TxnDone<TxnItems> done) {
  if (const mvcc::Timestamp at = HighestTimestamp({view.at}); !verifier_.Allows(at)) {
    return verifier_.VerifyAndRetry(at, std::move(done), this, &TxnReads::BatchGet, header,
                                    std::move(keys), std::move(view));
  }
  Locks locks = concurrency_.AdmitRead(view, keys);
  std::string context = ReadIndexContextOf(header, view, [&] { return RangeOf(keys); });

  Read<TxnItems>(header, std::move(view), std::move(context), std::move(locks), std::move(done),
                 BatchGetter(std::move(keys), header.context.trace));
}

void TxnReads::Scan(const store::RequestHeader& header, TxnScan scan, mvcc::View view,
                    TxnDone<TxnItems> done) {
  if (Status status = validator_.CheckScanLimit(scan.limit); !status.ok()) {
    return Reject(header, std::move(status), std::move(done));
  }
  if (const mvcc::Timestamp at = HighestTimestamp({view.at}); !verifier_.Allows(at)) {
    return verifier_.VerifyAndRetry(at, std::move(done), this, &TxnReads::Scan, header,
                                    std::move(scan), std::move(view));
  }
  // A reverse scan needs all in-memory locks of its range, because they are collected in ascending
  // order.
  Locks locks = scan.reverse ? concurrency_.AdmitScan(view, scan.end, scan.start, SIZE_MAX)
                             : concurrency_.AdmitScan(view, scan.start, scan.end, scan.limit);
  std::string context = ReadIndexContextOf(header, view, [&] {
    return KeyRange{.lower = scan.reverse ? scan.end : scan.start,
                    .upper = scan.reverse ? scan.start : scan.end};
  });
  Read<TxnItems>(header, std::move(view), std::move(context), std::move(locks), std::move(done),
                 [scanner = TxnScanner(std::move(scan))](const store::ReadView& data,
                                                         const mvcc::View& read_view,
                                                         const Locks& memory_locks) mutable {
                   return scanner.ScanSome(data, read_view, memory_locks);
                 });
}

void TxnReads::Walk(const store::RequestHeader& header, const KeyRange& range, mvcc::View view,
                    Walker walker, TxnDone<Walked> done) {
  if (view.at.IsZero()) {
    return Reject(header, Status(Code::kInvalidArgument, "a read at timestamp zero"),
                  std::move(done));
  }
  if (const mvcc::Timestamp at = HighestTimestamp({view.at}); !verifier_.Allows(at)) {
    return verifier_.VerifyAndRetry(at, std::move(done), this, &TxnReads::Walk, header, range,
                                    std::move(view), std::move(walker));
  }
  Locks locks = concurrency_.AdmitScan(view, range.lower, range.upper, SIZE_MAX);
  std::string context = ReadIndexContextOf(header, view, [&] { return range; });
  Read<Walked>(header, std::move(view), std::move(context), std::move(locks), std::move(done),
               [first = range.lower, has_keys = range != NoKeys(), walker = std::move(walker)](
                   const store::ReadView& data, const mvcc::View& read_view,
                   const Locks& memory_locks) mutable -> std::optional<TxnReply<Walked>> {
                 if (auto error = KeyOutside(data.region, first); error && has_keys)
                   return *std::move(error);
                 const Result<bool> is_done = walker(data, read_view, memory_locks);
                 if (!is_done.ok()) return is_done.status();
                 if (!is_done.value()) return std::nullopt;
                 return Walked{};
               });
}

std::optional<store::LeaseState> TxnReads::SeekRegion(std::string_view key) const {
  return store_.SeekRegion(codec::EncodeMemcomparable(key));
}

void TxnReads::ScanLocks(const store::RequestHeader& header, mvcc::LockScan scan,
                         TxnDone<std::vector<mvcc::KeyIsLocked>> done) {
  // GC scans locks in pages of up to this size, and a small max-scan-limit must not stop it.
  constexpr std::size_t kMaxGcLockPage = 1024;
  if (Status status = validator_.CheckScanLimit(scan.limit);
      !status.ok() && scan.limit > kMaxGcLockPage) {
    return Reject(header, std::move(status), std::move(done));
  }
  if (const mvcc::Timestamp at = HighestTimestamp({scan.latest}); !verifier_.Allows(at)) {
    return verifier_.VerifyAndRetry(at, std::move(done), this, &TxnReads::ScanLocks, header,
                                    std::move(scan));
  }
  using Reply = TxnReply<std::vector<mvcc::KeyIsLocked>>;
  // A transaction whose lock is not found here commits above `latest`. The limit applies only after
  // the merge with the stored locks. A scan without a timestamp bound need not see prewrites that
  // are in flight.
  Locks in_memory;
  if (scan.latest != mvcc::kMaxTimestamp) {
    in_memory =
        concurrency_.AdmitScan({.at = scan.latest}, scan.lower, scan.upper, std::size_t{SIZE_MAX});
  }
  // These locks are also collected before the snapshot is taken, so one that is persisted in
  // between is in the snapshot.
  if (const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(header.region)) {
    in_memory.merge(pessimistic_locks_.Scan(header.region, lease_state->term, scan));
  }
  if (scan.limit == 0) scan.limit = SIZE_MAX;
  const std::size_t limit = scan.limit;
  ReadAtLeader<std::vector<mvcc::KeyIsLocked>>(
      header, mvcc::kMaxTimestamp, std::move(done),
      [limit, scan = std::move(scan), in_memory = std::move(in_memory),
       locks = std::vector<mvcc::KeyIsLocked>()](
          const store::ReadView& data) mutable -> std::optional<Reply> {
        const store::Region& region = data.region;
        if (!scan.lower.empty()) {
          if (auto error = KeyOutside(region, scan.lower)) return *std::move(error);
        }
        auto found = mvcc::ScanLocksPage(data.snapshot, scan, store::BoundsOf(data),
                                         data.time_slice->records_left());
        if (!found.ok()) return found.status();
        scan.limit -= found.value().locks.size();
        for (mvcc::KeyIsLocked& lock : found.value().locks) {
          data.time_slice->CountResponseBytes(sizeof(lock) + lock.key.size() +
                                              HeapBytesOf(lock.lock));
          locks.push_back(std::move(lock));
        }
        scan.lower = std::move(found.value().next);
        if (!scan.lower.empty()) return std::nullopt;
        if (in_memory.empty()) return std::move(locks);
        return MergeLocks(region, std::move(locks), in_memory, limit);
      });
}

void TxnReads::GetFlushed(const store::RequestHeader& header, std::vector<std::string> keys,
                          mvcc::Timestamp start, TxnDone<std::vector<FlushedKey>> done) {
  std::ranges::sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  using Reply = TxnReply<std::vector<FlushedKey>>;
  ReadAtLeader<std::vector<FlushedKey>>(
      header, start, std::move(done),
      [keys = std::move(keys), start, walk = store::KeyWalk(), found = std::vector<FlushedKey>()](
          const store::ReadView& data) mutable -> std::optional<Reply> {
        for (; walk.position() < keys.size(); walk.Advance()) {
          if (data.time_slice->IsExhausted()) return std::nullopt;
          const std::string& key = keys[walk.position()];
          if (auto error = KeyOutside(data.region, key)) return *std::move(error);
          data.time_slice->CountLookup(0);
          auto flushed = walk.Read([&] { return LoadFlushed(data.snapshot, key, start); });
          if (!flushed.ok()) {
            if (!engine::IsInterrupted(flushed.status())) return flushed.status();
            const auto load = [start](const engine::Snapshot& snapshot, const std::string& one) {
              static_cast<void>(LoadFlushed(snapshot, one, start));
            };
            walk.Preload(keys, load, *data.time_slice);
            return std::nullopt;
          }
          if (!flushed.value()) continue;
          found.push_back(*std::move(flushed).value());
          const std::size_t bytes = found.back().value ? found.back().value->size() : 0;
          data.time_slice->CountRecord(bytes);
          data.time_slice->CountResponseBytes(sizeof(FlushedKey) + key.size() + bytes);
        }
        return std::move(found);
      });
}

void TxnReads::Inspect(const store::RequestHeader& header, std::string key,
                       TxnDone<mvcc::KeyRecords> done) {
  using Reply = TxnReply<mvcc::KeyRecords>;
  auto inspect = [key = std::move(key),
                  limits = inspect_limits_](const store::ReadView& data) -> std::optional<Reply> {
    if (auto error = KeyOutside(data.region, key)) return *std::move(error);
    if (data.time_slice->is_first()) return std::nullopt;
    Result<mvcc::KeyRecords> found = mvcc::LoadKeyRecords(data.snapshot, key, limits);
    if (!found.ok()) return found.status();
    return std::move(found).value();
  };
  ReadAtLeader<mvcc::KeyRecords>(header, mvcc::kMaxTimestamp, std::move(done), std::move(inspect));
}

void TxnReads::InspectFirst(const store::RequestHeader& header, mvcc::Timestamp start,
                            TxnDone<std::optional<InspectedKey>> done) {
  using Reply = TxnReply<std::optional<InspectedKey>>;
  ReadAtLeader<std::optional<InspectedKey>>(
      header, mvcc::kMaxTimestamp, std::move(done),
      [start, limits = inspect_limits_](const store::ReadView& data) -> std::optional<Reply> {
        if (data.time_slice->is_first()) return std::nullopt;
        auto key =
            mvcc::FindKeyByStartTs(data.snapshot, start, store::BoundsOf(data.region), limits);
        if (!key.ok()) return key.status();
        if (!key.value()) return Reply(std::optional<InspectedKey>());
        Result<mvcc::KeyRecords> found = mvcc::LoadKeyRecords(data.snapshot, *key.value(), limits);
        if (!found.ok()) return found.status();
        return Reply(std::optional(
            InspectedKey{.key = *std::move(key).value(), .records = std::move(found).value()}));
      });
}

void TxnReads::CheckRemovable(const store::RequestHeader& header, KeyRange range,
                              TxnDone<RangeRemoved> done) {
  ReadAtLeader<RangeRemoved>(
      header, mvcc::kMaxTimestamp, std::move(done),
      [range = std::move(range)](const store::ReadView& data) -> TxnReply<RangeRemoved> {
        if (auto error = RangeOutside(data.region, range)) return *std::move(error);
        return RangeRemoved{};
      });
}

mvcc::Timestamp TxnReads::MinResolvedTs(std::string_view start, std::string_view end) {
  return resolved_.Poll({.lower = start.empty() ? "" : codec::EncodeMemcomparable(start),
                         .upper = end.empty() ? "" : codec::EncodeMemcomparable(end)});
}

}  // namespace rutile::kv
