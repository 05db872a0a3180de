// Tests the lock table and the read cache through splits, merges, Raft snapshots and crashes.

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "codec/memcomparable.h"
#include "engine/dead_spans.h"
#include "mvcc/keys.h"
#include "sim/cluster/cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// A cluster with a transactional queue in ["q", "r") and raw keys in ["r", "s"), and a model of
// both. One node serves all requests. The parameter is the seed.
class WarmCaches : public ::testing::TestWithParam<int> {
 protected:
  using Header = store::RequestHeader;
  using Model = std::map<std::string, std::string>;
  using Listing = std::vector<std::pair<std::string, std::string>>;

  // Positions in the queue. The items before the head are deleted.
  static constexpr int kFirstRequeued = 40;
  static constexpr int kSplitItem = 50;
  static constexpr int kHead = 120;
  static constexpr int kTail = 140;
  static constexpr int kLastItem = 150;
  static constexpr int kRawKeys = 48;

  class ListingSink final : public kv::RawPairSink {
   public:
    explicit ListingSink(std::shared_ptr<Listing> pairs) : pairs_(std::move(pairs)) {}
    void Add(std::string_view key, std::string_view value) override {
      pairs_->emplace_back(key, value);
    }
    void Clear() override { pairs_->clear(); }

   private:
    const std::shared_ptr<Listing> pairs_;
  };

  static std::string ItemKey(int item) { return fmt::format("q{:03}", item); }
  static std::string RawKeyAt(int number) { return fmt::format("r{:03}", number); }
  static std::string LockedAt(mvcc::Timestamp start) {
    return fmt::format("locked at {}", start.value());
  }
  static txn::Mutation Push(int item) {
    return {.key = ItemKey(item), .value = std::to_string(item)};
  }
  static txn::Mutation Pop(int item) {
    return {.kind = txn::Mutation::Kind::kDelete, .key = ItemKey(item)};
  }
  static Listing ListingOf(const kv::TxnItems& items) {
    Listing listing;
    for (const mvcc::Scanner::Item& item : items) {
      if (const auto* pair = std::get_if<mvcc::Scanner::Pair>(&item)) {
        listing.emplace_back(pair->key, pair->value);
      } else {
        const auto& locked = std::get<mvcc::KeyIsLocked>(item);
        listing.emplace_back(locked.key, LockedAt(locked.lock.start_ts));
      }
    }
    return listing;
  }

  void SetUp() override { StartNodes(); }
  void TearDown() override { EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty()); }

  // --- The cluster.

  void StartNodes() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    world_.RunFor(Seconds(5));
    for (std::size_t i = 0; i < cluster_.size(); ++i) ASSERT_TRUE(cluster_.is_up(i));
  }

  node::Node& Server() { return *cluster_.node(server_); }

  store::LeaseState ReplicaWith(const std::string& key) {
    return Server().txn().SeekRegion(key).value();
  }

  // Requires that there is only one user region.
  store::ReplicaStatus StatusOn(std::size_t index) {
    const auto found = std::make_shared<std::optional<store::ReplicaStatus>>();
    cluster_.node(index)->store().CollectStatus(
        ReplicaWith("r").region->id,
        [found](std::optional<store::ReplicaStatus> status) { *found = std::move(status); });
    world_.RunUntil([&] { return found->has_value(); }, Seconds(5));
    return found->value();
  }

  std::uint64_t Statistic(std::string_view wanted) {
    for (const auto& [name, value] : Server().engine().Statistics()) {
      if (name == wanted) return value;
    }
    ADD_FAILURE() << "the engine does not report " << wanted;
    return 0;
  }

  // Makes the server the leader of the region with `key`.
  void Lead(const std::string& key) {
    for (int attempt = 0; attempt < 40 && !ReplicaWith(key).is_leader; ++attempt) {
      const store::LeaseState replica = ReplicaWith(key);
      for (std::size_t i = 0; i < cluster_.size(); ++i) {
        store::Store& other = cluster_.node(i)->store();
        const auto lease = other.GetLeaseState(replica.region->id);
        if (lease && lease->is_leader) other.TransferLeadership(replica.region->id, replica.self);
      }
      world_.RunFor(Milliseconds(500));
    }
  }

  // Runs `request(header, done)` for the region with `key` until it succeeds.
  template <class T, class Request>
  T Ask(const std::string& key, const Request& request) {
    for (int attempt = 0; attempt < 10; ++attempt) {
      Lead(key);
      const auto region = ReplicaWith(key).region;
      const auto reply = std::make_shared<std::optional<kv::TxnReply<T>>>();
      cluster_.requests(server_).Post([request, region, reply] {
        request(Header{.region = region->id, .epoch = region->epoch},
                kv::TxnDone<T>([reply](kv::TxnReply<T> result) { *reply = std::move(result); }));
      });
      if (!world_.RunUntil([&] { return reply->has_value(); }, Seconds(10))) break;
      if (T* value = std::get_if<T>(&**reply)) return std::move(*value);
      world_.RunFor(Milliseconds(200));
    }
    ADD_FAILURE() << "a request for " << key << " failed";
    return T();
  }

  // --- Writes.

  mvcc::Timestamp NextTimestamp() { return mvcc::Timestamp(++timestamp_); }

  // The keys must be in one region.
  txn::PrewriteRequest Prewrite(const std::vector<txn::Mutation>& mutations) {
    txn::PrewriteRequest request{
        .mutations = mutations, .primary = mutations.front().key, .start_ts = NextTimestamp()};
    const auto send = [&](const Header& header, kv::TxnDone<txn::PrewriteOutcome> done) {
      Server().txn().Prewrite(header, request, std::move(done));
    };
    EXPECT_TRUE(Ask<txn::PrewriteOutcome>(request.primary, send).outcome.errors.empty());
    for (const txn::Mutation& one : mutations) locks_[one.key] = LockedAt(request.start_ts);
    return request;
  }

  void Commit(const txn::PrewriteRequest& prewritten) {
    txn::CommitRequest request{.start_ts = prewritten.start_ts, .commit_ts = NextTimestamp()};
    for (const txn::Mutation& one : prewritten.mutations) {
      request.keys.push_back(one.key);
      locks_.erase(one.key);
      queue_.erase(one.key);
      if (one.kind == txn::Mutation::Kind::kPut) queue_[one.key] = one.value;
    }
    const auto send = [&](const Header& header, kv::TxnDone<txn::Outcome> done) {
      Server().txn().Commit(header, request, std::move(done));
    };
    EXPECT_TRUE(Ask<txn::Outcome>(prewritten.primary, send).errors.empty());
  }

  void FillQueue() {
    std::vector<txn::Mutation> pushes, pops;
    for (int item = 0; item < kTail; ++item) {
      pushes.push_back(Push(item));
      if (item < kHead) pops.push_back(Pop(item));
    }
    Commit(Prewrite(pushes));
    Commit(Prewrite(pops));
  }

  // Deletes a quarter of the raw keys, restores the last deleted quarter, and overwrites another.
  void ChangeRawKeys() {
    std::vector<kv::RawPair> puts;
    std::vector<std::string> deletions;
    ++raw_round_;
    for (int i = 0; i < kRawKeys; ++i) {
      const std::string key = RawKeyAt(i);
      if ((i + raw_round_) % 4 == 0) {
        raw_.erase(key);
        deletions.push_back(key);
      } else if ((i + raw_round_) % 2 == 1) {
        raw_[key] = fmt::format("{} in round {}", i, raw_round_);
        puts.push_back({.key = key, .value = raw_[key]});
      }
    }
    Ask<kv::Done>("r", [&](const Header& header, kv::RawDone<kv::Done> done) {
      Server().raw().Put(header, puts, std::move(done));
    });
    Ask<kv::Done>("r", [&](const Header& header, kv::RawDone<kv::Done> done) {
      Server().raw().Delete(header, deletions, std::move(done));
    });
  }

  // Commits the transactions of the last round, and leaves new locks on both sides of the split
  // key. One of them is inside a dead span.
  void WriteRound() {
    for (const txn::PrewriteRequest& one : pending_) Commit(one);
    pending_.clear();
    pending_.push_back(Prewrite({Push(kFirstRequeued + round_)}));
    pending_.push_back(Prewrite({Pop(kHead + round_), Push(kTail + round_)}));
    ++round_;
    ChangeRawKeys();
  }

  // --- Checks.

  void CheckRawGets() {
    using Value = std::optional<std::string>;
    Model found;
    for (int i = 0; i < kRawKeys; ++i) {
      const Value value = Ask<Value>("r", [&](const Header& header, kv::RawDone<Value> done) {
        Server().raw().Get(header, RawKeyAt(i), std::move(done));
      });
      if (value) found[RawKeyAt(i)] = *value;
    }
    EXPECT_EQ(found, raw_);
  }

  void CheckRawScan() {
    const auto found = std::make_shared<Listing>();
    Ask<kv::Done>("r", [&](const Header& header, kv::RawDone<kv::Done> done) {
      Server().raw().Scan(header, {kv::RawRange{.start = "r", .end = "s"}}, {.limit = kRawKeys},
                          std::make_unique<ListingSink>(found), std::move(done));
    });
    EXPECT_EQ(*found, Listing(raw_.begin(), raw_.end()));
  }

  // Checks the items in [first, end), which must be in one region.
  void CheckQueue(int first, int end) {
    const std::string lower = ItemKey(first), upper = ItemKey(end);
    const mvcc::View view{.at = NextTimestamp()};
    Model visible = locks_;  // A lock hides the committed value.
    visible.insert(queue_.begin(), queue_.end());
    Listing expected(visible.lower_bound(lower), visible.lower_bound(upper));

    std::vector<std::string> keys;
    keys.reserve(static_cast<std::size_t>(end - first));
    for (int item = first; item < end; ++item) keys.push_back(ItemKey(item));
    const auto get = [&](const Header& header, kv::TxnDone<kv::TxnItems> done) {
      Server().txn().BatchGet(header, keys, view, std::move(done));
    };
    EXPECT_EQ(ListingOf(Ask<kv::TxnItems>(lower, get)), expected);

    kv::TxnScan range{.start = lower, .end = upper, .limit = 100};
    const auto scan = [&](const Header& header, kv::TxnDone<kv::TxnItems> done) {
      Server().txn().Scan(header, range, view, std::move(done));
    };
    EXPECT_EQ(ListingOf(Ask<kv::TxnItems>(lower, scan)), expected);
    range.start.swap(range.end);
    range.reverse = true;
    std::ranges::reverse(expected);
    EXPECT_EQ(ListingOf(Ask<kv::TxnItems>(lower, scan)), expected);

    using LockList = std::vector<mvcc::KeyIsLocked>;
    const auto listed = Ask<LockList>(lower, [&](const Header& header, kv::TxnDone<LockList> done) {
      Server().txn().ScanLocks(header, {.lower = lower, .upper = upper}, std::move(done));
    });
    EXPECT_EQ(ListingOf(kv::TxnItems(listed.begin(), listed.end())),
              Listing(locks_.lower_bound(lower), locks_.lower_bound(upper)));
  }

  bool IsSplit() { return ReplicaWith("q").region->id != ReplicaWith("r").region->id; }

  int ItemsInDeadSpans() {
    const auto snapshot = Server().engine().GetSnapshot();
    int items = 0;
    for (int item = 0; item < kHead; ++item) {
      const std::string key = mvcc::LockKey(ItemKey(item));
      if (snapshot->dead_spans()->EndOf(engine::ColumnFamily::kWrite, key, timestamp_)) ++items;
    }
    return items;
  }

  void ExpectWarm() {
    EXPECT_GT(ItemsInDeadSpans(), kHead / 2);
    EXPECT_EQ(Statistic("lock_table_loaded"), 1u);
    EXPECT_EQ(Statistic("lock_table_keys"), locks_.size());
  }

  // The first pass fills the caches, and the second reads from them.
  void CheckReads() {
    for (int pass = 0; pass < 2; ++pass) {
      CheckRawGets();
      CheckRawScan();
      if (IsSplit()) CheckQueue(0, kSplitItem);
      CheckQueue(IsSplit() ? kSplitItem : 0, kLastItem + 1);
    }
    ExpectWarm();
  }

  void CheckReadsAndWritesAfter(const char* event) {
    SCOPED_TRACE(event);
    CheckReads();
    WriteRound();
    CheckReads();
  }

  // --- Events.

  void FillRowsAndPages() {
    const std::uint64_t cold = Statistic("read_cache_bytes");
    CheckRawGets();
    const std::uint64_t with_rows = Statistic("read_cache_bytes");
    EXPECT_GT(with_rows, cold);
    CheckRawScan();
    EXPECT_GT(Statistic("read_cache_bytes"), with_rows);
  }

  void SplitDeadSpan() {
    Ask<std::vector<store::Region>>("q", [&](const Header& header, store::SplitDone done) {
      Server().splitter().Split(header, {codec::EncodeMemcomparable(ItemKey(kSplitItem))},
                                std::move(done));
    });
    world_.RunFor(Seconds(1));
    ASSERT_TRUE(IsSplit());
    ExpectWarm();
  }

  void MergeRegions() {
    for (int attempt = 0; attempt < 5 && IsSplit(); ++attempt) {
      Lead("q");
      Server().merger().StartMerge(ReplicaWith("q").region->id, ReplicaWith("r").region->id);
      world_.RunFor(Seconds(2));
    }
    ASSERT_FALSE(IsSplit());
    ExpectWarm();
  }

  // Removes all entries so far from the Raft logs of the nodes from `first_node` on.
  void FlushAndCompactLogs(std::size_t first_node) {
    const Index last = StatusOn(server_).last;
    ChangeRawKeys();  // The logs may keep these two entries.
    world_.RunFor(Milliseconds(500));
    for (std::size_t i = first_node; i < cluster_.size(); ++i) {
      ASSERT_TRUE(cluster_.node(i)->Flush().ok());
    }
    world_.RunFor(Seconds(2));
    for (std::size_t i = first_node; i < cluster_.size(); ++i) {
      ASSERT_GE(StatusOn(i).base.value(), last.value());
    }
  }

  void FallBehindAndInstallSnapshot() {
    cluster_.network().Partition({cluster_.store(0)}, {cluster_.store(1), cluster_.store(2)});
    server_ = 1;
    CheckReadsAndWritesAfter("a change of the leader");
    ASSERT_NO_FATAL_FAILURE(FlushAndCompactLogs(/*first_node=*/1));
    const Index base = std::min(StatusOn(1).base, StatusOn(2).base);
    ASSERT_LT(StatusOn(0).last.value(), base.value());

    server_ = 0;
    EXPECT_GT(ItemsInDeadSpans(), kHead / 2);
    cluster_.network().HealAll();
    for (int wait = 0; wait < 30 && StatusOn(0).applied < base; ++wait) world_.RunFor(Seconds(1));
    ASSERT_GE(StatusOn(0).applied.value(), base.value());
    EXPECT_EQ(cluster_.times_up(0), 1u);
    EXPECT_EQ(ItemsInDeadSpans(), 0);
  }

  void CrashAllNodes() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.CutPower(i, Loss::kAll);
    ASSERT_NO_FATAL_FAILURE(StartNodes());
    EXPECT_EQ(ItemsInDeadSpans(), 0);
  }

  World world_{static_cast<std::uint64_t>(GetParam())};
  // A hibernated region would not compact its log after a flush.
  Cluster cluster_{world_,
                   {.machines = std::vector<Machine::Options>(3),
                    .replica = {.hibernate_regions = false, .kept_log_entries = 2}}};
  std::size_t server_ = 0;
  std::uint64_t timestamp_ = 0;
  int round_ = 0;
  int raw_round_ = 0;
  std::vector<txn::PrewriteRequest> pending_;
  Model queue_;
  Model locks_;
  Model raw_;
};

TEST_P(WarmCaches, ReadsMatchAModelThroughASplitAMergeASnapshotAndCrashes) {
  FillQueue();
  const txn::PrewriteRequest long_lived = Prewrite({Push(kLastItem)});
  WriteRound();
  FillRowsAndPages();
  CheckReads();

  ASSERT_NO_FATAL_FAILURE(SplitDeadSpan());
  CheckReadsAndWritesAfter("a split");
  ASSERT_NO_FATAL_FAILURE(MergeRegions());
  CheckReadsAndWritesAfter("a merge");
  ASSERT_NO_FATAL_FAILURE(FallBehindAndInstallSnapshot());
  CheckReadsAndWritesAfter("a snapshot");

  ASSERT_NO_FATAL_FAILURE(FlushAndCompactLogs(/*first_node=*/0));
  EXPECT_EQ(Statistic("lock_keys"), locks_.size());
  ExpectWarm();
  CheckReads();
  ASSERT_NO_FATAL_FAILURE(CrashAllNodes());
  CheckReadsAndWritesAfter("a crash with locks that are no longer in the log");

  Commit(long_lived);
  ASSERT_NO_FATAL_FAILURE(CrashAllNodes());
  CheckReadsAndWritesAfter("a crash with stored locks that the log releases");
}

INSTANTIATE_TEST_SUITE_P(Seeds, WarmCaches, ::testing::Values(1, 2, 3));

}  // namespace
}  // namespace rutile::sim
