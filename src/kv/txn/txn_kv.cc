#include "kv/txn/txn_kv.h"

#include <algorithm>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <type_traits>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/gc/safe_point.h"
#include "kv/txn/range_removal.h"
#include "kv/txn/txn_scan.h"
#include "store/busy_backoff.h"

namespace rutile::kv {
namespace {

using Locks = txn::ConcurrencyManager::Locks;

txn::Outcome& OutcomeOf(txn::Outcome& outcome) { return outcome; }
template <class T>
txn::Outcome& OutcomeOf(T& result) {
  return result.outcome;
}

// All that an action reads or changes.
template <class Request>
std::vector<std::string> KeysOf(const Request& request) {
  if constexpr (requires { request.mutations; }) {
    return txn::KeysOf(request);
  } else if constexpr (requires { request.keys; }) {
    return request.keys;
  } else {
    return {request.primary};
  }
}

// What readers must know of the keys until the locks or records of the request are applied.
Locks LocksOf(const txn::PrewriteRequest& request) {
  Locks locks;
  for (const txn::Mutation& mutation : request.mutations) {
    mvcc::Lock lock = {.primary = request.primary,
                       .start = request.start,
                       .ttl_ms = request.ttl_ms,
                       .transaction_keys = request.transaction_keys,
                       .min_commit = std::max(request.start.Next(), request.min_commit),
                       .is_async_commit = request.use_async_commit && !request.try_one_phase};
    if (lock.is_async_commit && mutation.key == request.primary) {
      lock.secondaries = request.secondaries;
    }
    switch (mutation.kind) {
      case txn::Mutation::Kind::kPut:
      case txn::Mutation::Kind::kInsert: break;
      case txn::Mutation::Kind::kDelete: lock.kind = mvcc::Lock::Kind::kDelete; break;
      case txn::Mutation::Kind::kLock:
      case txn::Mutation::Kind::kSharedLock:
      case txn::Mutation::Kind::kCheckNotExists: continue;  // Readers see nothing of these.
    }
    locks.emplace(mutation.key, std::move(lock));
  }
  return locks;
}

bool LooksForValues(const txn::PrewriteRequest& request) {
  return std::ranges::any_of(request.mutations, [](const txn::Mutation& mutation) {
    return mutation.kind == txn::Mutation::Kind::kInsert ||
           mutation.kind == txn::Mutation::Kind::kCheckNotExists;
  });
}

std::optional<mvcc::KeyIsLocked> FindLock(const Locks& locks, const std::string& key) {
  const auto found = locks.find(key);
  if (found == locks.end()) return std::nullopt;
  return mvcc::KeyIsLocked{.key = key, .lock = found->second};
}

// Adds those in memory that are the region's to the locks of the engine.
std::vector<mvcc::KeyIsLocked> Merge(const store::Region& region,
                                     std::vector<mvcc::KeyIsLocked> locks, const Locks& in_memory,
                                     std::size_t limit) {
  std::set<std::string_view> stored;
  for (const mvcc::KeyIsLocked& one : locks) stored.insert(one.key);
  std::vector<mvcc::KeyIsLocked> all;
  for (const auto& [key, lock] : in_memory) {
    if (!stored.contains(key) && !KeyOutside(region, key)) {
      all.push_back({.key = key, .lock = lock});
    }
  }
  std::ranges::move(locks, std::back_inserter(all));
  std::ranges::stable_sort(all, {}, &mvcc::KeyIsLocked::key);
  // Several may have one key: none of them is left out alone.
  std::size_t end = std::min(all.size(), limit);
  while (end > 0 && end < all.size() && all[end].key == all[end - 1].key) ++end;
  all.erase(all.begin() + static_cast<std::ptrdiff_t>(end), all.end());
  return all;
}

// What a reader asks the leader; nothing where it has to be asked itself. `range()` is what is
// read, of users' keys.
template <class F>
std::string QuestionOf(const store::RequestHeader& header, const mvcc::View& view, F range) {
  if (!header.from_follower) return {};
  KeyBorders keys = range();
  return Encode(
      ReadQuestion{.at = view.at, .lower = std::move(keys.lower), .upper = std::move(keys.upper)});
}

KeyBorders RangeOf(const std::vector<std::string>& keys) {
  if (keys.empty()) return {};
  const auto [first, last] = std::minmax_element(keys.begin(), keys.end());
  return {.lower = *first, .upper = *last + '\0'};
}

// Hands on the answer, but where nobody can tell any more what became of an earlier attempt: that
// is answered so that no client takes it for a failure.
template <class T>
TxnDone<T> UnlessForgotten(const char* what, std::shared_ptr<const bool> is_forgotten,
                           TxnDone<T> done) {
  return [what, is_forgotten = std::move(is_forgotten),
          done = std::move(done)](TxnReply<T> reply) mutable {
    RUTILE_SOMETIMES(*is_forgotten, "store: what became of a transaction is not known any more");
    if (!*is_forgotten) return done(std::move(reply));
    done(store::RegionError(store::Undetermined{
        .reason = std::string(what) + " was asked for before, and what it may have written lies "
                                      "below the safe point of garbage collection"}));
  };
}

Status CheckTimestamp(const mvcc::View& view) {
  if (!view.at.IsZero()) return {};
  return Status(Code::kInvalidArgument, "a read at timestamp zero");
}

// Returns the highest of a request's timestamps. It skips the maximum, which means "the latest".
mvcc::Timestamp HighestOf(std::initializer_list<mvcc::Timestamp> timestamps) {
  mvcc::Timestamp highest;
  for (const mvcc::Timestamp timestamp : timestamps) {
    if (timestamp != mvcc::kMaxTimestamp) highest = std::max(highest, timestamp);
  }
  return highest;
}

}  // namespace

void TxnKv::SetLimits(const TxnLimits& limits) {
  limits_.max_key_bytes = limits.max_key_bytes;
  limits_.max_value_bytes = limits.max_value_bytes;
  limits_.max_scan_limit = limits.max_scan_limit;
}

Status TxnKv::CheckKey(std::string_view key) const {
  if (key.empty()) return Status(Code::kInvalidArgument, "the key is empty");
  if (key.size() <= limits_.max_key_bytes) return {};
  return Status(Code::kInvalidArgument,
                "the key has " + std::to_string(key.size()) + " bytes, the limit is " +
                    std::to_string(limits_.max_key_bytes) + " (option max-key-bytes)");
}

Status TxnKv::CheckRange(std::string_view start, std::string_view end) const {
  for (const std::string_view border : {start, end}) {
    if (!border.empty()) RUTILE_RETURN_IF_ERROR(CheckKey(border));
  }
  if (end.empty() || start < end) return {};
  return Status(Code::kInvalidArgument,
                start == end ? "the range is empty: both borders are the same"
                             : "the range is reversed: its lower border lies above its upper one");
}

Status TxnKv::CheckLimit(std::uint64_t limit) const {
  if (limit <= limits_.max_scan_limit) return {};
  return Status(Code::kInvalidArgument,
                "a scan of " + std::to_string(limit) + " keys, the limit is " +
                    std::to_string(limits_.max_scan_limit) + " (option max-scan-limit)");
}

template <class T, class Call, class... Args>
void TxnKv::VerifyAndRetry(mvcc::Timestamp timestamp, TxnDone<T> done, Call call,
                           const store::RequestHeader& header, Args... args) {
  ts_limit_.Verify(
      timestamp, [this, call, retry = store::RequestHeader(header),
                  deadline = DeadlineOf(header, store_.clock()), done = std::move(done),
                  ... args = std::move(args)](Status status) mutable {
        if (status.code() == Code::kUnavailable) {
          return done(store::RegionError(store::ServerIsBusy{
              .reason = std::string(status.message()), .backoff = store::kBusyBackoff}));
        }
        if (!status.ok()) return done(std::move(status));
        if (deadline) {
          retry.time_limit = *deadline - store_.clock().Now();
          if (retry.time_limit <= Duration::zero())
            return done(store::RegionError(store::TimeIsUp()));
        }
        (this->*call)(retry, std::move(args)..., std::move(done));
      });
}

// --- Reads.

template <class T, class F>
void TxnKv::ReadAtLeader(const store::RequestHeader& header, mvcc::Timestamp at, TxnDone<T> done,
                         F read) {
  store::RequestHeader at_leader = header;
  at_leader.from_follower = false;
  Read<T>(at_leader, {.at = at}, {}, {}, std::move(done),
          [read = std::move(read)](const store::ReadView& data, const mvcc::View&,
                                   const Locks&) mutable { return read(data); });
}

template <class T, class F>
void TxnKv::Read(const store::RequestHeader& header, mvcc::View view, std::string question,
                 Locks locks, TxnDone<T> done, F read) {
  const std::optional<Instant> deadline = DeadlineOf(header, store_.clock());
  const bool is_resolved = header.stale && resolved_.Covers(header, view.at);
  store::Reader reader = [&clock = store_.clock(), deadline, view = std::move(view),
                          locks = std::move(locks), done = std::move(done), read = std::move(read)](
                             const store::ReadView* data, const store::RegionError* error) mutable {
    if (data == nullptr) return done(*error);
    if (deadline && clock.Now() >= *deadline) return done(store::RegionError(store::TimeIsUp()));
    const Result<RegionMarks> marks = MarksOf(*data);
    if (!marks.ok()) return done(store::OrComeAgain(data->region, TxnReply<T>(marks.status())));
    if (!marks.value().flashback.admits_read(view.at)) {
      return done(*RefusedBy(marks.value().flashback, data->region.id, {}));
    }
    Status status = mvcc::CheckNotCollected(view.at, marks.value().safe_point);
    if (status.ok()) status = AddLocksOfLeader(*data, view, locks);
    if (!status.ok()) return done(std::move(status));
    std::optional<TxnReply<T>> reply = read(*data, view, locks);
    if (!reply) return data->turn->GoOn();
    done(store::OrComeAgain(data->region, *std::move(reply)));
  };
  if (is_resolved && store_.ReadHere(header, reader)) {
    RUTILE_SOMETIMES(true, "store: a stale read is served without asking");
    return;
  }
  store_.Read(header, std::move(reader), std::move(question));
}

template <class T>
void TxnKv::Refuse(const store::RequestHeader& header, Status why, TxnDone<T> done) {
  store_.Read(header, [why = std::move(why), done = std::move(done)](
                          const store::ReadView* data, const store::RegionError* error) mutable {
    if (data == nullptr) return done(*error);
    done(std::move(why));
  });
}

void TxnKv::Get(const store::RequestHeader& header, std::string key, mvcc::View view,
                TxnDone<mvcc::ReadAnswer> done) {
  Status status = CheckKey(key);
  if (status.ok()) status = CheckTimestamp(view);
  if (!status.ok()) return Refuse(header, std::move(status), std::move(done));
  if (const mvcc::Timestamp at = HighestOf({view.at}); !ts_limit_.Allows(at)) {
    return VerifyAndRetry(at, std::move(done), &TxnKv::Get, header, std::move(key),
                          std::move(view));
  }
  using Reply = TxnReply<mvcc::ReadAnswer>;
  Locks locks = concurrency_.AdmitRead(view, {key});
  std::string question =
      QuestionOf(header, view, [&] { return KeyBorders{.lower = key, .upper = key + '\0'}; });
  Read<mvcc::ReadAnswer>(
      header, std::move(view), std::move(question), std::move(locks), std::move(done),
      [key = std::move(key)](const store::ReadView& data, const mvcc::View& as,
                             const Locks& met) -> Reply {
        if (auto error = KeyOutside(data.region, key)) return *std::move(error);
        if (auto locked = FindLock(met, key)) return mvcc::ReadAnswer(*std::move(locked));
        Result<mvcc::ReadAnswer> answer = mvcc::Reader(data.snapshot).Get(key, as);
        if (!answer.ok()) return answer.status();
        const auto* found = std::get_if<std::optional<mvcc::Found>>(&answer.value());
        if (found != nullptr && *found) data.turn->Step((*found)->value.size());
        NoteKey(data, key);
        return std::move(answer).value();
      });
}

void TxnKv::BatchGet(const store::RequestHeader& header, std::vector<std::string> keys,
                     mvcc::View view, TxnDone<Items> done) {
  Status status = CheckKeys(keys);
  if (status.ok()) status = CheckTimestamp(view);
  if (!status.ok()) return Refuse(header, std::move(status), std::move(done));
  if (const mvcc::Timestamp at = HighestOf({view.at}); !ts_limit_.Allows(at)) {
    return VerifyAndRetry(at, std::move(done), &TxnKv::BatchGet, header, std::move(keys),
                          std::move(view));
  }
  using Reply = TxnReply<Items>;
  Locks locks = concurrency_.AdmitRead(view, keys);
  std::string question = QuestionOf(header, view, [&] { return RangeOf(keys); });
  Read<Items>(header, std::move(view), std::move(question), std::move(locks), std::move(done),
              [keys = std::move(keys), next = std::size_t{0}, items = Items()](
                  const store::ReadView& data, const mvcc::View& as,
                  const Locks& met) mutable -> std::optional<Reply> {
                mvcc::Reader reader(data.snapshot);
                for (; next < keys.size(); ++next) {
                  if (data.turn->IsOver()) return std::nullopt;
                  const std::string& key = keys[next];
                  if (auto error = KeyOutside(data.region, key)) return *std::move(error);
                  if (auto locked = FindLock(met, key)) {
                    items.emplace_back(*std::move(locked));
                    CountItem(items.back(), *data.turn);
                    continue;
                  }
                  data.turn->LookUp(0);
                  NoteKey(data, key);
                  Result<mvcc::ReadAnswer> answer = reader.Get(key, as);
                  if (!answer.ok()) return answer.status();
                  if (auto* locked = std::get_if<mvcc::KeyIsLocked>(&answer.value())) {
                    items.emplace_back(std::move(*locked));
                    CountItem(items.back(), *data.turn);
                    continue;
                  }
                  auto& found = std::get<std::optional<mvcc::Found>>(answer.value());
                  if (!found) continue;
                  items.emplace_back(mvcc::Scanner::Pair{
                      .key = key, .value = std::move(found->value), .commit = found->commit});
                  CountItem(items.back(), *data.turn);
                }
                return std::move(items);
              });
}

void TxnKv::Scan(const store::RequestHeader& header, TxnScan scan, mvcc::View view,
                 TxnDone<Items> done) {
  Status status = CheckLimit(scan.limit);
  if (status.ok()) status = CheckTimestamp(view);
  if (!status.ok()) return Refuse(header, std::move(status), std::move(done));
  if (const mvcc::Timestamp at = HighestOf({view.at}); !ts_limit_.Allows(at)) {
    return VerifyAndRetry(at, std::move(done), &TxnKv::Scan, header, std::move(scan),
                          std::move(view));
  }
  // A range in reverse: all of it, since the first in memory may be the last of the scan.
  Locks locks = scan.reverse ? concurrency_.AdmitScan(view, scan.end, scan.start, SIZE_MAX)
                             : concurrency_.AdmitScan(view, scan.start, scan.end, scan.limit);
  std::string question = QuestionOf(header, view, [&] {
    return KeyBorders{.lower = scan.reverse ? scan.end : scan.start,
                      .upper = scan.reverse ? scan.start : scan.end};
  });
  Read<Items>(header, std::move(view), std::move(question), std::move(locks), std::move(done),
              [walk = TxnWalk(std::move(scan))](const store::ReadView& data, const mvcc::View& as,
                                                const Locks& met) mutable {
                return walk.Go(data, as, met);
              });
}

void TxnKv::Walk(const store::RequestHeader& header, const KeyRange& range, mvcc::View view,
                 Walker walker, TxnDone<Walked> done) {
  if (Status status = CheckTimestamp(view); !status.ok()) {
    return Refuse(header, std::move(status), std::move(done));
  }
  if (const mvcc::Timestamp at = HighestOf({view.at}); !ts_limit_.Allows(at)) {
    return VerifyAndRetry(at, std::move(done), &TxnKv::Walk, header, range, std::move(view),
                          std::move(walker));
  }
  Locks locks = concurrency_.AdmitScan(view, range.lower, range.upper, SIZE_MAX);
  std::string question = QuestionOf(
      header, view, [&] { return KeyBorders{.lower = range.lower, .upper = range.upper}; });
  Read<Walked>(header, std::move(view), std::move(question), std::move(locks), std::move(done),
               [first = range.lower, walker = std::move(walker)](
                   const store::ReadView& data, const mvcc::View& as,
                   const Locks& met) mutable -> std::optional<TxnReply<Walked>> {
                 if (auto error = KeyOutside(data.region, first)) return *std::move(error);
                 const Result<bool> is_done = walker(data, as, met);
                 if (!is_done.ok()) return is_done.status();
                 if (!is_done.value()) return std::nullopt;
                 return Walked{};
               });
}

void TxnKv::ScanLocks(const store::RequestHeader& header, mvcc::LockScan scan,
                      TxnDone<std::vector<mvcc::KeyIsLocked>> done) {
  if (scan.limit == 0) scan.limit = limits_.max_scan_limit;
  // GC scans locks in pages of up to this size, and a small max-scan-limit must not stop it.
  constexpr std::size_t kMaxGcLockPage = 1024;
  if (Status status = CheckLimit(scan.limit); !status.ok() && scan.limit > kMaxGcLockPage) {
    return Refuse(header, std::move(status), std::move(done));
  }
  if (const mvcc::Timestamp at = HighestOf({scan.latest}); !ts_limit_.Allows(at)) {
    return VerifyAndRetry(at, std::move(done), &TxnKv::ScanLocks, header, std::move(scan));
  }
  using Reply = TxnReply<std::vector<mvcc::KeyIsLocked>>;
  // Whoever does not find a lock here commits above `latest`. All of them: the engine may have as
  // many before the first in memory. Without a bound in time no commit is waited for.
  Locks in_memory;
  if (scan.latest != mvcc::kMaxTimestamp) {
    in_memory =
        concurrency_.AdmitScan({.at = scan.latest}, scan.lower, scan.upper, std::size_t{SIZE_MAX});
  }
  // Before the snapshot, as those above: one that is written meanwhile is in the snapshot.
  if (const std::optional<store::GateState> gate = store_.Gate(header.region)) {
    in_memory.merge(scheduler_.memory_locks().Scan(header.region, gate->term, scan));
  }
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
        auto found = mvcc::ScanSomeLocks(data.snapshot, scan, store::BoundsOf(data),
                                         data.turn->records_left());
        if (!found.ok() && store::ReadTurn::HasSkippedTooMany(found.status())) return std::nullopt;
        if (!found.ok()) return found.status();
        scan.limit -= found.value().locks.size();
        for (mvcc::KeyIsLocked& lock : found.value().locks) {
          data.turn->Keep(sizeof(lock) + lock.key.size() + HeapBytesOf(lock.lock));
          locks.push_back(std::move(lock));
        }
        scan.lower = std::move(found.value().next);
        if (!scan.lower.empty()) return std::nullopt;
        if (in_memory.empty()) return std::move(locks);
        return Merge(region, std::move(locks), in_memory, limit);
      });
}

void TxnKv::GetFlushed(const store::RequestHeader& header, std::vector<std::string> keys,
                       mvcc::Timestamp start, TxnDone<std::vector<FlushedKey>> done) {
  Status status = CheckKeys(keys);
  if (status.ok()) status = CheckTimestamp({.at = start});
  if (!status.ok()) return Refuse(header, std::move(status), std::move(done));
  using Reply = TxnReply<std::vector<FlushedKey>>;
  ReadAtLeader<std::vector<FlushedKey>>(
      header, start, std::move(done),
      [keys = std::move(keys), start, next = std::size_t{0}, found = std::vector<FlushedKey>()](
          const store::ReadView& data) mutable -> std::optional<Reply> {
        mvcc::Reader reader(data.snapshot);
        for (; next < keys.size(); ++next) {
          if (data.turn->IsOver()) return std::nullopt;
          const std::string& key = keys[next];
          if (auto error = KeyOutside(data.region, key)) return *std::move(error);
          data.turn->LookUp(0);
          Result<std::optional<mvcc::Lock>> lock = reader.LoadLock(key);
          if (!lock.ok()) return lock.status();
          if (!lock.value() || lock.value()->start != start) continue;
          const mvcc::Lock::Kind kind = lock.value()->kind;
          if (kind != mvcc::Lock::Kind::kPut && kind != mvcc::Lock::Kind::kDelete) continue;
          Result<std::optional<std::string>> value = reader.LoadValue(key, *lock.value());
          if (!value.ok()) return value.status();
          found.push_back({.key = key, .value = std::move(value).value()});
          const std::size_t bytes = found.back().value ? found.back().value->size() : 0;
          data.turn->Step(bytes);
          data.turn->Keep(sizeof(FlushedKey) + key.size() + bytes);
        }
        return std::move(found);
      });
}

void TxnKv::Inspect(const store::RequestHeader& header, std::string key,
                    TxnDone<mvcc::KeyRecords> done) {
  if (Status status = CheckKey(key); !status.ok()) {
    return Refuse(header, std::move(status), std::move(done));
  }
  using Reply = TxnReply<mvcc::KeyRecords>;
  auto look = [key = std::move(key), limits = limits_.inspect,
               is_first = true](const store::ReadView& data) mutable -> std::optional<Reply> {
    if (auto error = KeyOutside(data.region, key)) return *std::move(error);
    if (std::exchange(is_first, false)) return std::nullopt;
    Result<mvcc::KeyRecords> found = mvcc::RecordsOf(data.snapshot, key, limits);
    if (!found.ok()) return found.status();
    return std::move(found).value();
  };
  ReadAtLeader<mvcc::KeyRecords>(header, mvcc::kMaxTimestamp, std::move(done), std::move(look));
}

void TxnKv::InspectFirst(const store::RequestHeader& header, mvcc::Timestamp start,
                         TxnDone<std::optional<InspectedKey>> done) {
  if (start.IsZero())
    return done(Status(Code::kInvalidArgument, "a transaction of timestamp zero"));
  using Reply = TxnReply<std::optional<InspectedKey>>;
  ReadAtLeader<std::optional<InspectedKey>>(
      header, mvcc::kMaxTimestamp, std::move(done),
      [start, limits = limits_.inspect,
       is_first = true](const store::ReadView& data) mutable -> std::optional<Reply> {
        if (std::exchange(is_first, false)) return std::nullopt;
        auto key = mvcc::FirstKeyOf(data.snapshot, start, store::BoundsOf(data.region), limits);
        if (!key.ok()) return key.status();
        if (!key.value()) return Reply(std::optional<InspectedKey>());
        Result<mvcc::KeyRecords> found = mvcc::RecordsOf(data.snapshot, *key.value(), limits);
        if (!found.ok()) return found.status();
        return Reply(std::optional(
            InspectedKey{.key = *std::move(key).value(), .records = std::move(found).value()}));
      });
}

// --- Writes.

template <class T, class Request, class F>
void TxnKv::Act(const store::RequestHeader& header, Request request, F act, TxnDone<T> done) {
  std::vector<std::string> keys = KeysOf(request);
  if (Status status = CheckKeys(keys); !status.ok()) return done(std::move(status));
  struct Acting {
    T answer = {};
    std::vector<PessimisticLocks::Notice> notices = {};  // For who waits for a lock.
  };
  const auto acting = std::make_shared<Acting>();
  // All but a prewrite end a transaction, or find out whether it has ended.
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): the next line changes it.
  store::RequestHeader with_reserve = header;
  if constexpr (!std::is_same_v<Request, txn::PrewriteRequest>) with_reserve.uses_reserve = true;
  scheduler_.Run(
      with_reserve, std::move(keys),
      [this, acting, act = std::move(act),
       request = std::move(request)](mvcc::Reader& reader) -> Result<TxnScheduler::Plan> {
        TxnScheduler::Plan plan;
        RUTILE_ASSIGN_OR_RETURN(acting->answer, act(reader, request, &plan.locks));
        plan.changes = std::exchange(OutcomeOf(acting->answer).changes, {});
        acting->notices = locks_->Concerning(plan.changes);
        plan.may_stay_in_memory = std::is_same_v<Request, txn::PessimisticRollbackRequest>;
        return plan;
      },
      [acting, done = std::move(done)](TxnScheduler::Ending ending) mutable {
        if (auto* error = std::get_if<store::RegionError>(&ending)) return done(std::move(*error));
        if (auto* status = std::get_if<Status>(&ending)) return done(std::move(*status));
        done(std::move(acting->answer));
      },
      [this, acting] { locks_->Tell(acting->notices); });
}

template <class T, class Request>
void TxnKv::Act(const store::RequestHeader& header, Request request, Action<T, Request> act,
                TxnDone<T> done) {
  Act<T>(
      header, std::move(request),
      [act](mvcc::Reader& reader, const Request& asked, txn::KeyLocks*) {
        return act(reader, asked);
      },
      std::move(done));
}

void TxnKv::Prewrite(const store::RequestHeader& header, txn::PrewriteRequest request,
                     TxnDone<txn::PrewriteOutcome> done) {
  for (const txn::Mutation& mutation : request.mutations) {
    if (mutation.value.size() <= limits_.max_value_bytes) continue;
    return done(Status(Code::kInvalidArgument,
                       "the value has " + std::to_string(mutation.value.size()) +
                           " bytes, the limit is " + std::to_string(limits_.max_value_bytes) +
                           " (option max-value-bytes)"));
  }
  const mvcc::Timestamp highest =
      std::max(HighestOf({request.start, request.for_update}), request.min_commit);
  if (!ts_limit_.Allows(highest)) {
    return VerifyAndRetry(highest, std::move(done), &TxnKv::Prewrite, header, std::move(request));
  }
  const bool chooses_commit = request.use_async_commit || request.try_one_phase;
  // As in Commit(): the earlier attempt may have been the whole commit.
  const bool may_be_committed = chooses_commit && header.is_retry;
  const auto is_forgotten = std::make_shared<bool>(false);
  Act<txn::PrewriteOutcome>(
      header, std::move(request),
      [this, chooses_commit, may_be_committed, is_forgotten, region = header.region](
          mvcc::Reader& reader, const txn::PrewriteRequest& asked, txn::KeyLocks* locks) {
        *is_forgotten =
            may_be_committed && !mvcc::CheckNotCollected(asked.start, reader.safe_point()).ok();
        // Whether a key exists is read at a timestamp too. Whoever writes it waits for its latch.
        if (LooksForValues(asked)) {
          concurrency_.RaiseMaxTs(std::max(asked.start, asked.for_update));
        }
        if (!chooses_commit) return txn::Prewrite(reader, asked);
        return PrewriteBelowReaders(region, reader, asked, locks);
      },
      UnlessForgotten("the prewrite", is_forgotten, std::move(done)));
}

Result<txn::PrewriteOutcome> TxnKv::PrewriteBelowReaders(RegionId region, mvcc::Reader& reader,
                                                         const txn::PrewriteRequest& request,
                                                         txn::KeyLocks* locks) {
  // If the term is not the one of the command any more, nothing will be proposed.
  const std::optional<store::GateState> gate = store_.Gate(region);
  const bool is_covered = gate && gate->is_leader && sync_->Covers(*gate);
  RUTILE_SOMETIMES(!is_covered, "store: a new leader does not choose commit timestamps yet");
  if (!is_covered) return txn::Prewrite(reader, request);
  // In this order, and the proposal after it: see ConcurrencyManager for why no read comes between.
  txn::KeyLocks held = concurrency_.Lock(LocksOf(request));
  const mvcc::Timestamp max_ts = concurrency_.max_ts();
  RUTILE_ASSIGN_OR_RETURN(txn::PrewriteOutcome result, txn::Prewrite(reader, request, max_ts));
  const mvcc::Timestamp commit = std::max(result.min_commit, result.one_phase_commit);
  // One that commits in two phases does so at a timestamp that is given out later than any reader's
  // of before.
  if (!commit.IsZero() && !result.outcome.changes.empty()) {
    held.SetMinCommit(commit);
    *locks = std::move(held);
  }
  return result;
}

void TxnKv::PessimisticLock(const store::RequestHeader& header, LockRequest request,
                            TxnDone<txn::PessimisticLockOutcome> done) {
  for (const auto& key : request.lock.keys) {
    if (Status status = CheckKey(key.key); !status.ok()) return done(std::move(status));
  }
  const txn::PessimisticLockRequest& lock = request.lock;
  const mvcc::Timestamp highest =
      std::max(HighestOf({lock.start, lock.for_update}), lock.min_commit);
  if (!ts_limit_.Allows(highest)) {
    return VerifyAndRetry(highest, std::move(done), &TxnKv::PessimisticLock, header,
                          std::move(request));
  }
  locks_->Lock(header, std::move(request), std::move(done));
}

void TxnKv::PessimisticRollback(const store::RequestHeader& header,
                                txn::PessimisticRollbackRequest request,
                                TxnDone<txn::Outcome> done) {
  Act(header, std::move(request), txn::PessimisticRollback, std::move(done));
}

void TxnKv::Commit(const store::RequestHeader& header, txn::CommitRequest request,
                   TxnDone<txn::Outcome> done) {
  if (const mvcc::Timestamp commit = request.commit; !ts_limit_.Allows(commit)) {
    return VerifyAndRetry(commit, std::move(done), &TxnKv::Commit, header, std::move(request));
  }
  // An earlier attempt may have committed, and what it wrote may be gone: a deletion, or what
  // others have written over. Then nobody can tell any more.
  const auto is_forgotten = std::make_shared<bool>(false);
  Act<txn::Outcome>(
      header, std::move(request),
      [is_forgotten](mvcc::Reader& reader, const txn::CommitRequest& asked,
                     txn::KeyLocks*) -> Result<txn::Outcome> {
        RUTILE_ASSIGN_OR_RETURN(txn::Outcome outcome, txn::Commit(reader, asked));
        *is_forgotten = asked.commit <= reader.safe_point() &&
                        std::ranges::any_of(outcome.errors, [](const txn::KeyError& error) {
                          return std::holds_alternative<txn::LockNotFound>(error);
                        });
        return outcome;
      },
      UnlessForgotten("the commit", is_forgotten, std::move(done)));
}

void TxnKv::Rollback(const store::RequestHeader& header, txn::RollbackRequest request,
                     TxnDone<txn::Outcome> done) {
  Act(header, std::move(request), txn::Rollback, std::move(done));
}

void TxnKv::Cleanup(const store::RequestHeader& header, txn::RollbackRequest request,
                    TxnDone<txn::Outcome> done) {
  const mvcc::Timestamp highest = HighestOf({request.start});
  if (!ts_limit_.Allows(highest)) {
    return VerifyAndRetry(highest, std::move(done), &TxnKv::Cleanup, header, std::move(request));
  }
  concurrency_.RaiseMaxTs(highest);
  Rollback(header, std::move(request), std::move(done));
}

void TxnKv::Resolve(const store::RequestHeader& header, txn::ResolveRequest request,
                    TxnDone<txn::Outcome> done) {
  Act(header, std::move(request), txn::Resolve, std::move(done));
}

void TxnKv::CheckStatus(const store::RequestHeader& header, txn::StatusRequest request,
                        TxnDone<txn::StatusOutcome> done) {
  const mvcc::Timestamp highest = HighestOf({request.start, request.caller, request.now});
  if (!ts_limit_.Allows(highest)) {
    return VerifyAndRetry(highest, std::move(done), &TxnKv::CheckStatus, header,
                          std::move(request));
  }
  // Clients rely on this. Once a caller has seen that a lock has expired, a late prewrite of the
  // transaction gets a commit timestamp above its max_commit_ts and falls back to two phases.
  concurrency_.RaiseMaxTs(highest);
  Act(header, std::move(request), txn::CheckStatus, std::move(done));
}

void TxnKv::CheckSecondaryLocks(const store::RequestHeader& header,
                                txn::SecondaryLocksRequest request,
                                TxnDone<txn::SecondaryLocksOutcome> done) {
  const mvcc::Timestamp highest = HighestOf({request.start});
  if (!ts_limit_.Allows(highest)) {
    return VerifyAndRetry(highest, std::move(done), &TxnKv::CheckSecondaryLocks, header,
                          std::move(request));
  }
  concurrency_.RaiseMaxTs(highest);
  Act(header, std::move(request), txn::CheckSecondaryLocks, std::move(done));
}

void TxnKv::Heartbeat(const store::RequestHeader& header, txn::HeartbeatRequest request,
                      TxnDone<txn::HeartbeatOutcome> done) {
  if (const mvcc::Timestamp commit = request.min_commit; !ts_limit_.Allows(commit)) {
    return VerifyAndRetry(commit, std::move(done), &TxnKv::Heartbeat, header, std::move(request));
  }
  Act(header, std::move(request), txn::Heartbeat, std::move(done));
}

void TxnKv::DeleteRange(const store::RequestHeader& header, std::string_view start,
                        std::string_view end, bool notify_only, TxnDone<RangeRemoved> done) {
  if (Status status = CheckRange(start, end); !status.ok()) return done(std::move(status));
  KeyBorders range{.lower = codec::EncodeMemcomparable(start),
                   .upper = end.empty() ? "" : codec::EncodeMemcomparable(end)};
  if (notify_only) {
    using Reply = TxnReply<RangeRemoved>;
    return ReadAtLeader<RangeRemoved>(
        header, mvcc::kMaxTimestamp, std::move(done),
        [range = std::move(range)](const store::ReadView& data) -> Reply {
          if (auto error = RangeOutside(data.region, range)) {
            return *std::move(error);
          }
          return RangeRemoved{};
        });
  }
  Remove(header, range, std::move(done));
}

void TxnKv::Remove(const store::RequestHeader& header, const KeyBorders& range,
                   TxnDone<RangeRemoved> done) {
  store_.Write(header, RemovalCommand(range),
               [this, range, locks = locks_, region = header.region,
                done = std::move(done)](store::WriteOutcome outcome) mutable {
                 if (auto* error = std::get_if<store::RegionError>(&outcome)) {
                   return done(std::move(*error));
                 }
                 scheduler_.memory_locks().DropSome(region, [&](const std::string& key) {
                   const std::string border = codec::EncodeMemcomparable(key);
                   return border >= range.lower && (range.upper.empty() || border < range.upper);
                 });
                 locks->OnLocksRemoved(region);
                 done(RangeRemoved{});
               });
}

void TxnKv::PrepareFlashback(const store::RequestHeader& header, RegionFlashback::Request request,
                             TxnDone<FlashbackDone> done) {
  AskFlashback(RegionFlashback::Prepare, header, std::move(request), std::move(done));
}

void TxnKv::Flashback(const store::RequestHeader& header, RegionFlashback::Request request,
                      TxnDone<FlashbackDone> done) {
  AskFlashback(RegionFlashback::Run, header, std::move(request), std::move(done));
}

void TxnKv::AskFlashback(FlashbackStep step, const store::RequestHeader& header,
                         RegionFlashback::Request request, TxnDone<FlashbackDone> done) {
  if (Status status = CheckRange(request.lower, request.upper); !status.ok()) {
    return done(std::move(status));
  }
  const mvcc::Timestamp highest = std::max(request.start, request.commit);
  if (!ts_limit_.Allows(highest)) {
    const auto call =
        step == RegionFlashback::Prepare ? &TxnKv::PrepareFlashback : &TxnKv::Flashback;
    return VerifyAndRetry(highest, std::move(done), call, header, std::move(request));
  }
  step({.store = store_, .scheduler = scheduler_, .locks = *locks_, .executor = executor_}, header,
       std::move(request), [done = std::move(done)](TxnScheduler::Ending ending) mutable {
         if (auto* error = std::get_if<store::RegionError>(&ending)) return done(std::move(*error));
         if (auto* status = std::get_if<Status>(&ending)) return done(std::move(*status));
         done(FlashbackDone{});
       });
}

mvcc::Timestamp TxnKv::ResolvedIn(std::string_view start, std::string_view end) {
  const KeyBorders range{.lower = start.empty() ? "" : codec::EncodeMemcomparable(start),
                         .upper = end.empty() ? "" : codec::EncodeMemcomparable(end)};
  std::optional<mvcc::Timestamp> lowest;
  for (const store::GateState& gate : store_.Gates()) {
    const store::Region& region = *gate.region;
    if (region.id == store::kPlacementRegion || !Overlap(region, range)) continue;
    const mvcc::Timestamp resolved = resolved_.Known(region);
    lowest = std::min(lowest.value_or(resolved), resolved);
  }
  return lowest.value_or(mvcc::Timestamp());
}

void TxnKv::DestroyRange(std::string_view start, std::string_view end, TxnDone<RangeRemoved> done) {
  Status status = CheckRange(start, end);
  // Whoever means everything makes a mistake, mostly.
  if (start.empty() || end.empty()) {
    status = Status(Code::kInvalidArgument, "a range to destroy needs both of its borders");
  }
  if (!status.ok()) return done(std::move(status));
  const KeyBorders range{.lower = codec::EncodeMemcomparable(start),
                         .upper = codec::EncodeMemcomparable(end)};
  std::vector<std::pair<store::RequestHeader, KeyBorders>> parts;
  for (const store::GateState& gate : store_.Gates()) {
    const store::Region& region = *gate.region;
    std::optional<KeyBorders> part = Overlap(region, range);
    if (region.id == store::kPlacementRegion || !part) continue;
    if (!gate.is_leader && gate.leader.IsZero()) {
      return done(Status(Code::kUnavailable,
                         "region " + ToString(region.id) + " has no leader; try again"));
    }
    if (!gate.is_leader) continue;
    parts.emplace_back(store::RequestHeader{.region = region.id, .epoch = region.epoch},
                       *std::move(part));
  }
  const auto removal = std::make_shared<RangeRemoval>(parts.size() + 1, std::move(done));
  for (const auto& [header, part] : parts) {
    Remove(header, part, [removal, region = header.region](TxnReply<RangeRemoved> reply) {
      removal->End(region, std::move(reply));
    });
  }
  removal->End({}, RangeRemoved{});
}

}  // namespace rutile::kv
