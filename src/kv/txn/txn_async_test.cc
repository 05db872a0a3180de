// Tests async commit and 1PC, where the store chooses the commit timestamp: how they interact with
// reads, and a random mix of clients while leaders change.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>

#include "base/random.h"
#include "engine/testing/engines.h"
#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class TxnAsyncTest : public testing::TxnStores {
 protected:
  void Lead(std::size_t i) {
    store(leader_).TransferLeadership(kRegion, PeerOf(0, i));
    ASSERT_TRUE(world_.RunUntil([&] { return LeaderOf(0) == i; }, Seconds(10)));
    world_.RunFor(Seconds(1));
    leader_ = i;
  }
};

// An insert learns that the key exists as of its start_ts, so no later commit may go below that.
TEST_F(TxnAsyncTest, ACommitIsAboveAnEarlierExistenceCheck) {
  Must(Await(&TxnKv::Prewrite, OnePhase({Key("a")}, "1")));
  txn::PrewriteRequest removal = OnePhase({Key("a")}, "");
  removal.mutations[0].kind = txn::Mutation::Kind::kDelete;
  txn::PrewriteRequest insert = Puts({Key("a")}, "2", Now());
  insert.mutations[0].kind = txn::Mutation::Kind::kInsert;
  const auto returned = Must(Await(&TxnKv::Prewrite, insert));
  EXPECT_EQ(1u, returned.outcome.errors.size());
  EXPECT_GT(Must(Await(&TxnKv::Prewrite, removal)).one_pc_commit_ts, insert.start_ts);
}

TEST_F(TxnAsyncTest, AOnePhaseCommitIsAboveEveryReadAndVisibleImmediately) {
  const txn::PrewriteRequest request = OnePhase({Key("a"), Key("b")}, "1");
  const Timestamp later = Now();
  EXPECT_EQ("absent", Read(Key("b"), later));
  const auto result = Must(Await(&TxnKv::Prewrite, request));
  EXPECT_EQ(later.Next(), result.one_pc_commit_ts);
  EXPECT_EQ("absent", Read(Key("b"), later));
  EXPECT_EQ("1", Read(Key("b"), later.Next()));
  EXPECT_EQ(0u, kv().concurrency().locked_keys());
  // A retry gets the same commit timestamp.
  EXPECT_EQ(later.Next(), Must(Await(&TxnKv::Prewrite, request)).one_pc_commit_ts);
}

TEST_F(TxnAsyncTest, AReadAtTheMaximumTimestampDoesNotRaiseMaxTs) {
  EXPECT_EQ("absent", Read(Key("a"), mvcc::kMaxTimestamp));
  const auto result = Must(Await(&TxnKv::Prewrite, OnePhase({Key("a")}, "1")));
  EXPECT_NE(Timestamp(), result.one_pc_commit_ts);
  EXPECT_LE(result.one_pc_commit_ts, Now());
}

TEST_F(TxnAsyncTest, ScansAndReadsOfManyKeysCountAsReads) {
  const txn::PrewriteRequest first = OnePhase({Key("a")}, "1"), second = OnePhase({Key("b")}, "1");
  const Timestamp scanned = Now();
  kv().Scan(Header(), {.start = Key(""), .limit = 10}, {.at = scanned}, [](const auto&) {});
  EXPECT_EQ(scanned.Next(), Must(Await(&TxnKv::Prewrite, first)).one_pc_commit_ts);
  const Timestamp got = Now();
  kv().BatchGet(Header(), {Key("b")}, {.at = got}, [](const auto&) {});
  EXPECT_EQ(got.Next(), Must(Await(&TxnKv::Prewrite, second)).one_pc_commit_ts);
}

// GC relies on no transaction committing below the timestamp of its lock scan.
TEST_F(TxnAsyncTest, ALockScanCountsAsARead) {
  const txn::PrewriteRequest first = OnePhase({Key("a")}, "1"), second = OnePhase({Key("b")}, "2");
  std::vector<std::string> seen;
  const auto scan_locks = [&](Timestamp latest) {
    seen.clear();
    kv().ScanLocks(Header(), {.upper = Key("c"), .latest = latest},
                   [&](const TxnReply<std::vector<mvcc::KeyIsLocked>>& reply) {
                     for (const auto& locked : std::get<std::vector<mvcc::KeyIsLocked>>(reply)) {
                       seen.push_back(locked.key);
                     }
                   });
    return seen;
  };
  const Timestamp scanned_at = Now();
  EXPECT_THAT(scan_locks(scanned_at), IsEmpty());
  EXPECT_EQ(scanned_at.Next(), Must(Await(&TxnKv::Prewrite, first)).one_pc_commit_ts);
  // This also holds for a prewrite in flight, whose commit timestamp is already chosen.
  kv().Prewrite(Header(), second, [](const auto&) {});
  EXPECT_THAT(scan_locks(scanned_at), IsEmpty()) << "it will be committed later";
  EXPECT_THAT(scan_locks(Now()), ElementsAre(Key("b")));
  EXPECT_THAT(scan_locks(mvcc::kMaxTimestamp), IsEmpty())
      << "an unbounded scan ignores prewrites in flight";
  world_.RunFor(Seconds(1));
  EXPECT_THAT(scan_locks(Now()), IsEmpty());
}

// While a prewrite is being replicated, the engine has none of its changes.
TEST_F(TxnAsyncTest, ReadersSeeTheLocksOfUnappliedPrewrites) {
  Write({Key("a"), Key("b"), Key("d")}, "0");
  const txn::PrewriteRequest one_phase = OnePhase({Key("b"), Key("c")}, "1");
  txn::PrewriteRequest async = Async({Key("e"), Key("f")}, "1");
  async.mutations.pop_back();  // The other key has not been prewritten yet.
  const Timestamp before = Now();
  EXPECT_EQ("0", Read(Key("b"), before));
  std::size_t responses = 0;
  for (const auto& request : {one_phase, async}) {
    kv().Prewrite(Header(), request, [&](const TxnReply<txn::PrewriteOutcome>&) { ++responses; });
  }
  ASSERT_EQ(0u, responses);
  const Timestamp now = Now();
  EXPECT_EQ(3u, kv().concurrency().locked_keys());
  EXPECT_EQ("0", Read(Key("b"), before));
  EXPECT_EQ("locked: " + Key("b"), Read(Key("b"), now));
  EXPECT_EQ("locked: " + Key("c"), Read(Key("c"), now));

  std::vector<std::string> seen;
  const auto record = [&](const TxnReply<TxnKv::Items>& reply) { seen = Show(reply); };
  const auto scan = [&](TxnScan what, Timestamp at) {
    kv().Scan(Header(), std::move(what), {.at = at}, record);
    return seen;
  };
  EXPECT_THAT(scan({.start = Key("a"), .end = Key("f"), .limit = 9}, now),
              ElementsAre("a=0", "b locked", "c locked", "d=0", "e locked"));
  EXPECT_THAT(scan({.start = Key("a"), .limit = 3}, now),
              ElementsAre("a=0", "b locked", "c locked"));
  EXPECT_THAT(scan({.start = Key("a"), .end = Key("f"), .limit = 9}, before),
              ElementsAre("a=0", "b=0", "d=0"));
  EXPECT_THAT(scan({.start = Key("f"), .end = Key("b"), .limit = 3, .reverse = true}, now),
              ElementsAre("e locked", "d=0", "c locked"));
  EXPECT_THAT(scan({.start = KeyOf(1), .limit = 9, .reverse = true}, now),
              ElementsAre("e locked", "d=0", "c locked", "b locked", "a=0"));
  kv().BatchGet(Header(), {Key("a"), Key("b")}, {.at = before, .must_be_latest = true}, record);
  EXPECT_THAT(seen, ElementsAre("a=0", "b locked"));
  kv().BatchGet(Header(), {Key("d"), Key("c"), Key("a")}, {.at = now}, record);
  EXPECT_THAT(seen, ElementsAre("d=0", "c locked", "a=0"));
  // A reader that bypasses a transaction ignores its in-memory locks.
  kv().BatchGet(Header(), {Key("c"), Key("e")}, {.at = now, .bypassed = {one_phase.start_ts}},
                record);
  EXPECT_THAT(seen, ElementsAre("e locked"));

  world_.RunFor(Seconds(1));
  EXPECT_EQ(2u, responses);
  EXPECT_EQ(0u, kv().concurrency().locked_keys());
  EXPECT_EQ("1", Read(Key("b"), now));
  EXPECT_EQ("locked: " + Key("e"), Read(Key("e"), now));
}

TEST_F(TxnAsyncTest, AFailureOrFallbackLeavesNoLockInMemory) {
  Must(Await(&TxnKv::Prewrite, Puts({Key("b")}, "1", Now())));
  const auto result = Must(Await(&TxnKv::Prewrite, OnePhase({Key("a"), Key("b")}, "2")));
  ASSERT_EQ(1u, result.outcome.errors.size());
  EXPECT_EQ(0u, kv().concurrency().locked_keys());
  txn::PrewriteRequest late = OnePhase({Key("c")}, "1");
  late.max_commit_ts = late.start_ts.Next();
  EXPECT_EQ("absent", Read(Key("c"), Now()));
  EXPECT_EQ(Timestamp(), Must(Await(&TxnKv::Prewrite, late)).one_pc_commit_ts);
  EXPECT_EQ(0u, kv().concurrency().locked_keys());
  EXPECT_EQ("locked: " + Key("c"), Read(Key("c"), Now()));
}

// The new leader does not know which reads the previous one has served.
TEST_F(TxnAsyncTest, ANewLeaderWaitsForAFreshTimestampAndNeverFallsBack) {
  const auto is_busy = ::testing::VariantWith<store::RegionError>(
      ::testing::VariantWith<store::ServerIsBusy>(::testing::_));
  has_oracle_ = false;
  Lead((leader_ + 1) % kStores);
  EXPECT_THAT(Await(&TxnKv::Prewrite, OnePhase({Key("a")}, "1")), is_busy);
  EXPECT_THAT(Await(&TxnKv::Prewrite, Async({Key("b")}, "1")), is_busy);
  Write({Key("a"), Key("b")}, "2");  // They left no locks, and 2PC needs no sync.
  has_oracle_ = true;
  EXPECT_NE(Timestamp(), Must(Await(&TxnKv::Prewrite, OnePhase({Key("d")}, "1"))).one_pc_commit_ts);
  // A retry of an existing async-commit lock returns the same min_commit_ts, even on a new leader.
  const txn::PrewriteRequest async = Async({Key("e")}, "1");
  const Timestamp returned = Must(Await(&TxnKv::Prewrite, async)).min_commit_ts;
  EXPECT_NE(Timestamp(), returned);

  // The current leader serves a read above the start_ts of `old`, which then commits on the next
  // leader.
  const std::size_t first = leader_, second = (first + 1) % kStores;
  const txn::PrewriteRequest old = OnePhase({Key("f")}, "1");
  const Timestamp read = Now();
  EXPECT_EQ("absent", Read(Key("f"), read));
  has_oracle_ = false;
  Lead(second);
  EXPECT_LT(kv().concurrency().max_ts(), read);
  has_oracle_ = true;
  EXPECT_GT(Must(Await(&TxnKv::Prewrite, old)).one_pc_commit_ts, read);
  EXPECT_EQ(returned, Must(Await(&TxnKv::Prewrite, async)).min_commit_ts);
  // Every term needs its own sync.
  has_oracle_ = false;
  Lead(first);
  EXPECT_THAT(Await(&TxnKv::Prewrite, OnePhase({Key("h")}, "1")), is_busy);
}

// Runs readers and writers of all commit protocols on two regions. Clients die at any step, while
// stores crash and leaders move. A client that finds a lock resolves its transaction from the state
// of all its keys.
class AsyncClients : public TxnAsyncTest {
 protected:
  static constexpr std::uint64_t kRegions = 2;
  static constexpr int kKeys = 3;  // Per region.
  enum class Protocol : std::uint8_t { kTwoPhases, kAsync, kOnePhase };

  AsyncClients() { regions_ = kRegions; }

  struct Client {
    bool is_reader = false;
    std::uint64_t generation = 0;
    Protocol protocol = Protocol::kTwoPhases;
    Timestamp start = {};                // For a reader, its read timestamp.
    std::vector<std::string> keys = {};  // The first is the primary.
    Timestamp commit = {};
    bool fell_back = false;
    int retries = 0;
  };
  struct Seen {
    std::string key = {};
    Timestamp at = {};
    std::optional<std::string> value = {};
  };
  struct Acknowledged {
    std::vector<std::string> keys = {};
    Timestamp start = {};
    Timestamp commit = {};
  };

  // --- Requests. Each step sends one request to one store, usually the leader.

  TxnKv* StoreOf(const store::RequestHeader& header) {
    const auto leader = LeaderOf(header.region.value() - kFirstRegion);
    if (header.from_follower) return kv_[random_.Below(kStores)].get();
    return kv_[leader && !random_.OneIn(10) ? *leader : random_.Below(kStores)].get();
  }

  template <class T, class Component, class Request, class Then>
  void Send(Client& client,
            void (Component::*call)(const store::RequestHeader&, Request, TxnDone<T>),
            const std::string& key, Request request, Then then,
            std::function<void()> otherwise = nullptr) {
    if (!otherwise) otherwise = [this, &client] { StartTransaction(client); };
    const std::uint64_t generation = ++client.generation;
    const auto fail = [this, &client, generation, otherwise] {
      if (client.generation != generation) return;
      ++client.generation;
      // Back off, because an immediate retry would be rejected too.
      world_.After(Milliseconds(5), otherwise);
    };
    world_.After(Milliseconds(400), fail);
    TxnKv* const kv = StoreOf(HeaderOf(key));
    if (kv == nullptr) return fail();
    (kv->*call)(HeaderOf(key), std::move(request),
                [&client, generation, then, fail](TxnReply<T> reply) {
                  T* response = std::get_if<T>(&reply);
                  if (response == nullptr) return fail();
                  if (client.generation == generation) then(std::move(*response));
                });
  }

  void StartTransaction(Client& client) {
    const std::uint64_t generation = ++client.generation;
    if (stopping_) return;
    const auto pause = Milliseconds(1 + static_cast<std::int64_t>(random_.Below(20)));
    world_.After(pause, [this, &client, generation] {
      if (client.generation == generation)
        client.is_reader ? BeginRead(client) : BeginWrite(client);
    });
  }

  std::string AnyKey() {
    return KeyOf(random_.Below(kRegions)) + static_cast<char>('a' + random_.Below(kKeys));
  }

  // --- Readers.

  // Half of the reads are follower reads, and half of those are stale reads.
  store::RequestHeader HeaderOfRead(const std::string& key) {
    store::RequestHeader header = HeaderOf(key);
    header.from_follower = random_.OneIn(2);
    if (header.from_follower && random_.OneIn(2)) {
      header.stale = true;
      header.epoch = store::RegionEpoch{.conf_version = 1, .version = 1};
    }
    return header;
  }

  void BeginRead(Client& client) {
    client.start = Now();
    const std::string key = AnyKey();
    // A while may pass between the timestamp and the read.
    Later(client, random_.OneIn(2) ? 0 : 100, [this, &client, key] {
      if (random_.OneIn(3)) return ScanAll(client, key);
      Get(client, key);
    });
  }

  template <class F>
  void Later(Client& client, std::uint64_t max_ms, F then) {
    const std::uint64_t generation = ++client.generation;
    const auto pause = Milliseconds(static_cast<std::int64_t>(random_.Below(max_ms + 1)));
    world_.After(pause, [&client, generation, then] {
      if (client.generation == generation) then();
    });
  }

  void Get(Client& client, const std::string& key) {
    const std::uint64_t generation = ++client.generation;
    const store::RequestHeader header = HeaderOfRead(key);
    TxnKv* const kv = StoreOf(header);
    if (kv == nullptr) return StartTransaction(client);
    world_.After(Milliseconds(400), [this, &client, generation] {
      if (client.generation == generation) StartTransaction(client);
    });
    kv->Get(
        header, key, {.at = client.start},
        [this, &client, generation, key](TxnReply<mvcc::ReadResult> reply) {
          if (client.generation != generation) return;
          auto* response = std::get_if<mvcc::ReadResult>(&reply);
          if (response == nullptr) return StartTransaction(client);
          if (const auto* locked = std::get_if<mvcc::KeyIsLocked>(response)) {
            return ResolveLock(client, *locked);
          }
          const auto& found = std::get<std::optional<mvcc::FoundValue>>(*response);
          seen_.push_back({key, client.start, found ? std::optional(found->value) : std::nullopt});
          StartTransaction(client);
        });
  }

  // Scans all keys of the region of `key`.
  void ScanAll(Client& client, const std::string& key) {
    const std::uint64_t generation = ++client.generation;
    const store::RequestHeader header = HeaderOfRead(key);
    TxnKv* const kv = StoreOf(header);
    if (kv == nullptr) return StartTransaction(client);
    world_.After(Milliseconds(400), [this, &client, generation] {
      if (client.generation == generation) StartTransaction(client);
    });
    const std::string begin = key.substr(0, 8);
    kv->Scan(header, {.start = begin, .limit = 100}, {.at = client.start},
             [this, &client, generation, begin](TxnReply<TxnKv::Items> reply) {
               if (client.generation != generation) return;
               const auto* items = std::get_if<TxnKv::Items>(&reply);
               if (items == nullptr) return StartTransaction(client);
               OnScanResult(client, begin, *items);
             });
  }
  void OnScanResult(Client& client, const std::string& begin, const TxnKv::Items& items) {
    std::map<std::string, std::optional<std::string>> values;
    for (int i = 0; i < kKeys; ++i) values[begin + static_cast<char>('a' + i)];
    std::optional<mvcc::KeyIsLocked> locked;
    for (const auto& item : items) {
      if (const auto* pair = std::get_if<mvcc::Scanner::Pair>(&item)) {
        values[pair->key] = pair->value;
      } else {
        locked = std::get<mvcc::KeyIsLocked>(item);
        values.erase(locked->key);
      }
    }
    for (auto& [key, value] : values) seen_.push_back({key, client.start, std::move(value)});
    if (locked) return ResolveLock(client, *locked);
    StartTransaction(client);
  }

  // --- Writers.

  void BeginWrite(Client& client) {
    client.protocol = static_cast<Protocol>(random_.Below(3));
    client.start = Now();
    client.commit = {};
    client.fell_back = false;
    client.retries = 0;
    std::set<std::string> keys;
    for (std::uint64_t left = 1 + random_.Below(3); left > 0; --left) keys.insert(AnyKey());
    client.keys.assign(keys.begin(), keys.end());
    if (client.protocol == Protocol::kOnePhase) {
      std::erase_if(client.keys, [&](const std::string& key) {
        return HeaderOf(key).region != HeaderOf(client.keys.front()).region;
      });
    }
    std::swap(client.keys.front(), client.keys[random_.Below(client.keys.size())]);
    // Simulate the time that the transaction spends before it commits.
    Later(client, random_.OneIn(2) ? 10 : 500, [this, &client] {
      PrewriteFrom(client, std::vector<std::string>(client.keys.rbegin(), client.keys.rend()));
    });
  }

  // Prewrites the keys in `left`, one region at a time.
  void PrewriteFrom(Client& client, std::vector<std::string> left) {
    if (left.empty()) return AllPrewritten(client);
    txn::PrewriteRequest request{
        .primary = client.keys.front(), .start_ts = client.start, .ttl_ms = 200};
    request.use_async_commit = client.protocol == Protocol::kAsync;
    request.try_one_pc = client.protocol == Protocol::kOnePhase;
    if (request.use_async_commit) {
      request.secondaries.assign(client.keys.begin() + 1, client.keys.end());
    }
    const std::string key = left.back();
    std::vector<std::string> rest;
    for (const std::string& one : left) {
      if (HeaderOf(one).region == HeaderOf(key).region) {
        request.mutations.push_back({.key = one, .value = ToString(client.start)});
      } else {
        rest.push_back(one);
      }
    }
    Send(
        client, &TxnKv::Prewrite, key, request,
        [this, &client, rest](const txn::PrewriteOutcome& result) {
          if (!result.outcome.errors.empty()) {
            const auto* locked = std::get_if<mvcc::KeyIsLocked>(&result.outcome.errors.front());
            return locked != nullptr ? ResolveLock(client, *locked) : StartTransaction(client);
          }
          if (client.protocol == Protocol::kOnePhase) client.commit = result.one_pc_commit_ts;
          if (client.protocol == Protocol::kAsync) {
            if (result.min_commit_ts.IsZero()) client.fell_back = true;
            client.commit = std::max(client.commit, result.min_commit_ts);
          }
          if (random_.OneIn(12)) return StartTransaction(client);  // The client dies.
          PrewriteFrom(client, rest);
        },
        [this, &client, left] {
          // Retry a prewrite that got no response, up to five times.
          if (++client.retries > 5 || stopping_) return StartTransaction(client);
          PrewriteFrom(client, left);
        });
  }

  void AllPrewritten(Client& client) {
    const bool is_committed = !client.fell_back && !client.commit.IsZero();
    if (is_committed) {
      acknowledged_.push_back({client.keys, client.start, client.commit});
      ++chosen_[client.protocol == Protocol::kOnePhase];
      if (client.protocol == Protocol::kOnePhase) return StartTransaction(client);
    } else {
      client.commit = Now();
    }
    if (random_.OneIn(8)) return StartTransaction(client);  // The client dies and leaves its locks.
    CommitFrom(client, 0, is_committed);
  }

  void CommitFrom(Client& client, std::size_t next, bool is_committed) {
    if (next == client.keys.size()) return StartTransaction(client);
    const std::string key = client.keys[next];
    Send(client, &TxnKv::Commit, key,
         txn::CommitRequest{.keys = {key}, .start_ts = client.start, .commit_ts = client.commit},
         [this, &client, next, is_committed](const txn::Outcome& outcome) {
           if (!outcome.errors.empty()) {
             EXPECT_TRUE(next == 0 && !is_committed) << "a committed transaction lost a lock";
             return StartTransaction(client);
           }
           if (!is_committed) acknowledged_.push_back({client.keys, client.start, client.commit});
           // Another client resolves the other locks.
           if (random_.OneIn(3)) return StartTransaction(client);
           CommitFrom(client, next + 1, true);
         });
  }

  // --- Lock resolution.

  void ResolveLock(Client& client, const mvcc::KeyIsLocked& locked) {
    CheckPrimary(client, locked, false);
  }
  void CheckPrimary(Client& client, const mvcc::KeyIsLocked& locked, bool force) {
    Send(client, &TxnKv::CheckStatus, locked.lock.primary,
         txn::StatusRequest{.primary = locked.lock.primary,
                            .start_ts = locked.lock.start_ts,
                            .caller_start_ts = client.start,
                            .current_ts = Now(),
                            .rollback_if_absent = true,
                            .force_sync_commit = force},
         [this, &client, locked, force](const txn::StatusOutcome& result) {
           if (!result.outcome.errors.empty()) return StartTransaction(client);
           const std::optional<mvcc::Lock>& lock = result.status.lock;
           if (!lock) {
             return ResolveKeys(client, locked.lock.start_ts, result.status.commit_ts,
                                {locked.key});
           }
           if (!lock->is_async_commit || force || !lock->IsExpired(Now()))
             return StartTransaction(client);
           CheckSecondaries(client, *lock, lock->secondaries, lock->min_commit_ts);
         });
  }

  // `commit` is the highest min_commit_ts seen so far.
  void CheckSecondaries(Client& client, const mvcc::Lock& primary, std::vector<std::string> left,
                        Timestamp commit) {
    std::vector<std::string> all = primary.secondaries;
    all.push_back(primary.primary);
    if (left.empty()) return ResolveKeys(client, primary.start_ts, commit, all);
    const std::string key = left.back();
    left.pop_back();
    Send(client, &TxnKv::CheckSecondaryLocks, key,
         txn::SecondaryLocksRequest{.keys = {key}, .start_ts = primary.start_ts},
         [this, &client, primary, left, commit, all](const txn::SecondaryLocksOutcome& result) {
           if (result.locks.empty())
             return ResolveKeys(client, primary.start_ts, result.commit_ts, all);
           const mvcc::Lock& lock = result.locks.front().lock;
           if (!lock.is_async_commit) {
             return CheckPrimary(client, {.key = primary.primary, .lock = primary}, true);
           }
           CheckSecondaries(client, primary, left, std::max(commit, lock.min_commit_ts));
         });
  }

  // Resolves the keys in random order, unless the client dies first.
  void ResolveKeys(Client& client, Timestamp start, Timestamp commit,
                   std::vector<std::string> keys) {
    if (keys.empty() || random_.OneIn(20)) return StartTransaction(client);
    std::swap(keys.back(), keys[random_.Below(keys.size())]);
    const std::string key = keys.back();
    keys.pop_back();
    Send(client, &TxnKv::Resolve, key,
         txn::ResolveRequest{.keys = {key}, .start_ts = start, .commit_ts = commit},
         [this, &client, start, commit, keys](const txn::Outcome& outcome) {
           EXPECT_THAT(outcome.errors, IsEmpty());
           ResolveKeys(client, start, commit, keys);
         });
  }

  // --- Running and checking.

  // Resolves all remaining locks with one more client.
  void Finish() {
    stopping_ = true;
    RestartAll();
    Client& last = clients_.emplace_back();
    for (std::uint64_t region = 0; region < kRegions; ++region) {
      for (int round = 0; round < 200; ++round) {
        leader_ = AwaitLeaderOf(region);
        const auto locks = Must(Await(&TxnKv::ScanLocks, mvcc::LockScan{.lower = KeyOf(region)},
                                      {.region = RegionOf(region)}));
        if (locks.empty()) break;
        ASSERT_LT(round, 199) << locks.front().key << " stays locked";
        ResolveLock(last, locks.front());
        world_.RunFor(Milliseconds(300));
      }
    }
  }

  // Checks that every read returns the same result when repeated at its timestamp, and that every
  // acknowledged commit is visible.
  void Check() {
    std::map<std::pair<std::string, Timestamp>, std::string> again;
    const auto value = [&](const std::string& key, Timestamp at) {
      leader_ = *LeaderOf(HeaderOf(key).region.value() - kFirstRegion);
      return Read(key, at, HeaderOf(key));
    };
    for (const Seen& read : seen_) {
      ASSERT_EQ(value(read.key, read.at), read.value.value_or("absent"))
          << read.key << " returned a different value at " << ToString(read.at);
    }
    for (const Acknowledged& one : acknowledged_) {
      for (const std::string& key : one.keys) {
        ASSERT_EQ(value(key, one.commit), ToString(one.start)) << key << " lost a commit";
      }
    }
  }

  void Run(std::uint64_t seed) {
    random_ = SeededRandom(seed);
    stopping_ = false;
    seen_.clear();
    acknowledged_.clear();
    for (std::size_t i = 0; i < 9; ++i) {
      clients_.push_back({.is_reader = i % 3 == 0});
      StartTransaction(clients_.back());
    }
    for (int i = 0; i < 40; ++i) {
      world_.RunFor(Milliseconds(50 + static_cast<std::int64_t>(random_.Below(400))));
      Disturb(random_, 8, random_.Below(kRegions));
    }
    Finish();
    Check();
    read_ += seen_.size();
  }

  SeededRandom random_{1};
  bool stopping_ = false;
  std::deque<Client> clients_;  // Never shrinks, because responses may arrive late.
  std::vector<Seen> seen_;
  std::vector<Acknowledged> acknowledged_;
  std::array<std::size_t, 2> chosen_ = {};  // The numbers of async and 1PC commits.
  std::size_t read_ = 0;
};

TEST_F(AsyncClients, NoReadMissesACommitAtOrBelowItWhileLeadersChange) {
  const std::uint64_t first = engine::testing::FromEnvironment("RUTILE_SEED", 1);
  const std::uint64_t seeds = 6 * engine::testing::FromEnvironment("RUTILE_TEST_SCALE", 1);
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    SCOPED_TRACE("RUTILE_SEED=" + std::to_string(seed));
    Run(seed);
    if (HasFailure()) return;
  }
  EXPECT_GT(chosen_[0], 20 * seeds);
  EXPECT_GT(chosen_[1], 20 * seeds);
  EXPECT_GT(read_, 200 * seeds);
}

}  // namespace
}  // namespace rutile::kv
