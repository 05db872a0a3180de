#include "api/tikv/coprocessor_calls.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "api/common/convert.h"
#include "api/testing/coprocessor_cache.h"
#include "api/tikv/coprocessor_stream.h"
#include "codec/keys.h"
#include "cop/query.h"
#include "cop/testing/plans.h"
#include "kv/testing/txn_stores.h"
#include "mvcc/last_change.h"
#include "store/apply/applied_position.h"
#include "store/read/data_version.h"

namespace rutile::rpc {
namespace {

namespace plans = cop::testing;
using ::testing::HasSubstr;

// The simulated cluster has two regions, which hold the rows of table 7 and of table 8.
class CoprocessorCalls : public kv::testing::TxnStores {
 protected:
  using Pending = std::shared_ptr<std::optional<coprocessor::Response>>;

  CoprocessorCalls() { regions_ = 2; }
  std::string StartKeyOf(std::uint64_t number) const override {
    return codec::EncodeMemcomparable(
        plans::RowKey(INT64_MIN, 7 + static_cast<std::int64_t>(number)));
  }

  static std::vector<std::string> Keys(std::int64_t count) {
    std::vector<std::string> keys;
    for (std::int64_t i = 0; i < count; ++i) keys.push_back(plans::RowKey(i));
    return keys;
  }
  static void SetRange(coprocessor::KeyRange* range, std::int64_t from, std::int64_t to,
                       std::int64_t table = 7) {
    range->set_start(plans::RowKey(from, table));
    range->set_end(plans::RowKey(to, table));
  }
  coprocessor::Request RequestOf(const tipb::DAGRequest& plan) {
    coprocessor::Request request;
    request.mutable_context()->set_region_id(kRegion.value());
    request.set_tp(cop::Request::kDag);
    request.set_data(plan.SerializeAsString());
    request.set_start_ts(Now().value());
    SetRange(request.add_ranges(), 0, 10'000);
    return request;
  }
  static tipb::DAGRequest Sum() {
    tipb::DAGRequest plan = plans::ScanOfRows(1);
    *plans::AddExecutor(&plan, tipb::TypeStreamAgg)->mutable_aggregation()->add_agg_func() =
        plans::Node(tipb::Sum, plans::TypeOf(cop::SqlType::kDecimal), "", {plans::ColumnAt(1)});
    return plan;
  }
  Pending Begin(std::size_t i, const coprocessor::Request& request) {
    auto pending = std::make_shared<std::optional<coprocessor::Response>>();
    auto response = std::make_shared<coprocessor::Response>();
    HandleCoprocessorRequest(
        {.txn = *kv_[i], .config = config_, .clock = store(i).clock(), .memory = memory_},
        ContextOf(request.context(), store(i).clock().Now()), request, response.get(),
        [pending, response] { *pending = *response; });
    return pending;
  }
  coprocessor::Response RunQuery(const coprocessor::Request& request) {
    const Pending pending = Begin(leader_, request);
    EXPECT_FALSE(pending->has_value() && !(*pending)->data().empty())
        << "the query must not run on the caller's thread";
    EXPECT_TRUE(world_.RunUntil([&] { return pending->has_value(); }, Seconds(10)));
    return pending->value_or(coprocessor::Response());
  }

  const ServingConfig config_ = {};
  const std::shared_ptr<MemoryQuota> memory_ = std::make_shared<MemoryQuota>(std::size_t{1} << 30);
};

TEST_F(CoprocessorCalls, ALockBlocksAQueryUnlessItIsResolvedOrCommitted) {
  Write(Keys(10), plans::RowOf(1, ""));
  const mvcc::Timestamp start = Now();
  Must(Await(&kv::TxnKv::Prewrite, Puts({plans::RowKey(5)}, plans::RowOf(101, ""), start)));
  coprocessor::Request request = RequestOf(Sum());
  const coprocessor::Response locked = RunQuery(request);
  EXPECT_EQ(locked.locked().key(), plans::RowKey(5));
  EXPECT_EQ(locked.data(), "");
  request.mutable_context()->add_resolved_locks(start.value());
  EXPECT_EQ(plans::FormatResponse(RunQuery(request).data()), "10 ");
  request.mutable_context()->clear_resolved_locks();
  request.mutable_context()->add_committed_locks(start.value());
  EXPECT_EQ(plans::FormatResponse(RunQuery(request).data()), "110 ");
}

TEST_F(CoprocessorCalls, ARequestWithoutATimestampUsesThatOfItsPlan) {
  Write(Keys(10), plans::RowOf(1, ""));
  tipb::DAGRequest plan = Sum();
  plan.set_start_ts_fallback(Now().value());
  Write(Keys(10), plans::RowOf(2, ""));
  coprocessor::Request request = RequestOf(plan);
  EXPECT_EQ(plans::FormatResponse(RunQuery(request).data()), "20 ");
  request.clear_start_ts();
  EXPECT_EQ(plans::FormatResponse(RunQuery(request).data()), "10 ");
}

TEST_F(CoprocessorCalls, RcCheckTsFailsAtALaterLockOrVersionThatTheQueryNeeds) {
  Write(Keys(10), plans::RowOf(1, ""));
  coprocessor::Request request = RequestOf(Sum());
  request.mutable_context()->set_isolation_level(kvrpcpb::RCCheckTS);
  Write({plans::RowKey(8)}, plans::RowOf(2, ""));
  EXPECT_THAT(RunQuery(request).other_error(), ::testing::HasSubstr("write conflict"));
  SetRange(request.mutable_ranges(0), 8, 9);
  EXPECT_THAT(RunQuery(request).other_error(), ::testing::HasSubstr("write conflict"));
  SetRange(request.mutable_ranges(0), 0, 8);
  EXPECT_EQ(plans::FormatResponse(RunQuery(request).data()), "8 ");
  Must(Await(&kv::TxnKv::Prewrite, Puts({plans::RowKey(5)}, plans::RowOf(3, ""), Now())));
  EXPECT_THAT(RunQuery(request).other_error(), ::testing::HasSubstr("write conflict"));
}

TEST_F(CoprocessorCalls, TheResponseCountsTheKeysAndVersionsThatWereRead) {
  const std::string small = plans::RowOf(1, ""), large = plans::RowOf(2, std::string(1000, 'v'));
  Write(Keys(11), small);
  Write(Keys(3), large);
  Delete(plans::RowKey(10));
  const std::size_t bytes = 10 * plans::RowKey(0).size() + 7 * small.size() + 3 * large.size();
  for (const bool is_descending : {false, true}) {
    tipb::DAGRequest plan = Sum();
    plan.mutable_executors(0)->mutable_tbl_scan()->set_desc(is_descending);
    const coprocessor::Response response = RunQuery(RequestOf(plan));
    const kvrpcpb::ExecDetailsV2& details = response.exec_details_v2();
    EXPECT_EQ(details.scan_detail_v2().processed_versions(), 10U);
    EXPECT_EQ(details.scan_detail_v2().total_versions(), 15U);
    EXPECT_EQ(details.scan_detail_v2().processed_versions_size(), bytes);
    EXPECT_EQ(response.exec_details().scan_detail().write().processed(), 10);
    const kvrpcpb::TimeDetailV2& time = details.time_detail_v2();
    EXPECT_EQ(time.wait_wall_time_ns() + time.process_wall_time_ns() +
                  time.process_suspend_wall_time_ns(),
              time.total_rpc_wall_time_ns());
    const kvrpcpb::ExecutorInputs& work = details.ru_v2().executor_inputs();
    EXPECT_EQ(work.tikv_coprocessor_executor_work_total_batch_table_scan(), bytes);
    EXPECT_EQ(work.tikv_coprocessor_executor_work_total_batch_simple_aggr(), 10U);
  }
}

class QueriesOverHistory : public CoprocessorCalls {
 protected:
  QueriesOverHistory() {
    limits_.scheduler.hints_enabled = [] { return true; };
  }

  void CommitAll(txn::Mutation::Kind kind, const std::vector<std::string>& keys) {
    const mvcc::Timestamp start = Now();
    txn::PrewriteRequest request = Puts(keys, "", start);
    for (txn::Mutation& mutation : request.mutations) mutation.kind = kind;
    Must(Await(&kv::TxnKv::Prewrite, std::move(request)));
    Must(Await(&kv::TxnKv::Commit,
               txn::CommitRequest{.keys = keys, .start_ts = start, .commit_ts = Now()}));
  }
  // Checks the sum of the rows below `end`, and returns how many records the query has examined.
  std::uint64_t ExaminedToSum(const std::string& sum, std::int64_t end, bool is_descending) {
    tipb::DAGRequest plan = Sum();
    plan.mutable_executors(0)->mutable_tbl_scan()->set_desc(is_descending);
    coprocessor::Request request = RequestOf(plan);
    SetRange(request.mutable_ranges(0), 0, end);
    const coprocessor::Response response = RunQuery(request);
    EXPECT_EQ(plans::FormatResponse(response.data()), sum + " ");
    return response.exec_details_v2().scan_detail_v2().total_versions();
  }
};

TEST_F(QueriesOverHistory, FollowLastChangeHints) {
  Write(Keys(1), plans::RowOf(7, ""));
  for (int i = 0; i < 50; ++i) CommitAll(txn::Mutation::Kind::kLock, Keys(1));
  constexpr std::uint64_t kMaxRecords = mvcc::kRecordsBetweenHints + 2 + 2 * mvcc::kStepsBeforeSeek;
  for (const bool is_descending : {false, true}) {
    EXPECT_LE(ExaminedToSum("7", 1, is_descending), kMaxRecords) << "a point read";
    EXPECT_LE(ExaminedToSum("7", 9, is_descending), kMaxRecords) << "a scan";
  }
}

TEST_F(QueriesOverHistory, WalkDeletedRowsOnce) {
  Write(Keys(201), plans::RowOf(1, ""));
  CommitAll(txn::Mutation::Kind::kDelete, Keys(200));
  EXPECT_EQ(ExaminedToSum("1", 999, /*is_descending=*/false), 401U);
  Write({plans::RowKey(100)}, plans::RowOf(1, ""));
  for (const bool reverse : {false, true, false}) EXPECT_LE(ExaminedToSum("2", 999, reverse), 30U);
}

TEST_F(CoprocessorCalls, AQueryStopsOnlyOnceItHasExceededTheLimitOnKeys) {
  Write(Keys(10), plans::RowOf(1, ""));
  coprocessor::Request request = RequestOf(Sum());
  request.set_max_keys_read(10);
  EXPECT_FALSE(RunQuery(request).has_range());
  request.set_max_keys_read(4);
  const coprocessor::Response stopped = RunQuery(request);
  EXPECT_EQ(stopped.exec_details_v2().scan_detail_v2().processed_versions(), 5U);
  EXPECT_EQ(stopped.range().end(), plans::RowKey(4) + '\0');
}

TEST_F(CoprocessorCalls, AFilteredLimitThatNeedsFewKeysStaysWithinTheLimitOnKeys) {
  Write(Keys(200), plans::RowOf(1, ""));
  for (const auto& [rows, keys] : {std::pair(3U, 4U), std::pair(20U, 20U)}) {
    tipb::DAGRequest plan = plans::ScanOfRows(1);
    *plans::AddExecutor(&plan, tipb::TypeSelection)->mutable_selection()->add_conditions() =
        plans::ColumnAt(1);
    plans::AddExecutor(&plan, tipb::TypeLimit)->mutable_limit()->set_limit(rows);
    coprocessor::Request request = RequestOf(plan);
    request.set_max_keys_read(20);
    EXPECT_EQ(RunQuery(request).exec_details_v2().scan_detail_v2().processed_versions(), keys);
  }
}

TEST_F(CoprocessorCalls, APageEndsAtTheBytesThatItHasReadEvenWithoutOutput) {
  Write(Keys(25), plans::RowOf(1, std::string(1000, 'v')));
  coprocessor::Request request = RequestOf(Sum());
  request.set_paging_size_bytes(10'000);
  std::string sums;
  for (bool has_more = true; has_more;) {
    const coprocessor::Response page = RunQuery(request);
    sums += plans::FormatResponse(page.data());
    has_more = page.has_range();
    request.mutable_ranges(0)->set_start(page.range().end());
  }
  EXPECT_EQ(sums, "10 10 5 ");
}

TEST_F(CoprocessorCalls, TheCommitTimestampIsNeverTakenFromALock) {
  const mvcc::Timestamp before = Now();
  Write(Keys(1), plans::RowOf(1, ""));
  tipb::DAGRequest plan = plans::ScanOfRows(1);
  *plan.mutable_executors(0)->mutable_tbl_scan()->mutable_columns(0) =
      plans::ColumnOf(-5, cop::SqlType::kBigInt);
  coprocessor::Request request = RequestOf(plan);
  const std::uint64_t commit = std::stoull(plans::FormatResponse(RunQuery(request).data()));
  EXPECT_GT(commit, before.value());
  request.set_start_ts(commit);
  EXPECT_NE(plans::FormatResponse(RunQuery(request).data()), "");
  request.set_start_ts(commit - 1);
  EXPECT_EQ(plans::FormatResponse(RunQuery(request).data()), "");

  const mvcc::Timestamp start = Now();
  Must(Await(&kv::TxnKv::Prewrite, Puts(Keys(1), plans::RowOf(2, ""), start)));
  request = RequestOf(plan);
  request.mutable_context()->add_committed_locks(start.value());
  EXPECT_EQ(RunQuery(request).locked().key(), plans::RowKey(0));
}

TEST_F(CoprocessorCalls, PagesMakeUpTheWholeInBothDirections) {
  Write(Keys(700), plans::RowOf(1, ""));
  for (const bool is_descending : {false, true}) {
    tipb::DAGRequest plan = plans::ScanOfRows(1);
    plan.mutable_executors(0)->mutable_tbl_scan()->set_desc(is_descending);
    coprocessor::Request request = RequestOf(plan);
    const std::string whole = plans::FormatResponse(RunQuery(request).data());
    EXPECT_THAT(whole, ::testing::StartsWith(is_descending ? "699 698 " : "0 1 "));
    request.set_paging_size(100);
    std::string paged;
    int pages = 0;
    for (bool has_more = true; has_more; ++pages) {
      const coprocessor::Response page = RunQuery(request);
      paged += plans::FormatResponse(page.data());
      has_more = page.has_range();
      coprocessor::KeyRange* rest = request.mutable_ranges(0);
      is_descending ? rest->set_end(page.range().start()) : rest->set_start(page.range().end());
    }
    EXPECT_EQ(paged, whole);
    EXPECT_EQ(pages, 6);
  }
}

TEST_F(CoprocessorCalls, EachBatchedTaskHasItsOwnResponse) {
  Write(Keys(10), plans::RowOf(2, ""));
  coprocessor::Request request = RequestOf(Sum());
  for (const RegionId region : {kRegion, RegionId(4711)}) {
    coprocessor::StoreBatchTask* task = request.add_tasks();
    task->set_task_id(region.value());
    task->set_region_id(region.value());
    task->mutable_region_epoch()->set_version(
        store(leader_).GetLeaseState(kRegion)->region->epoch.version);
    task->mutable_region_epoch()->set_conf_ver(
        store(leader_).GetLeaseState(kRegion)->region->epoch.conf_version);
    SetRange(task->add_ranges(), 3, 4);
  }
  const coprocessor::Response response = RunQuery(request);
  EXPECT_EQ(plans::FormatResponse(response.data()), "20 ");
  EXPECT_EQ(plans::FormatResponse(response.batch_responses(0).data()), "2 ");
  EXPECT_EQ(response.batch_responses(0).exec_details_v2().scan_detail_v2().processed_versions(),
            1U);
  EXPECT_EQ(response.batch_responses(1).task_id(), 4711U);
  EXPECT_TRUE(response.batch_responses(1).region_error().has_region_not_found());
}

TEST_F(CoprocessorCalls, FinishedTasksCountUntilTheResponseIsComplete) {
  Write(Keys(100), plans::RowOf(1, std::string(1000, 'x')));
  memory_->set_limit_bytes(std::size_t{16} << 20);
  coprocessor::Request request = RequestOf(plans::ScanOfRows());
  const store::RegionEpoch epoch = store(leader_).GetLeaseState(kRegion)->region->epoch;
  for (int i = 0; i < 30; ++i) {
    coprocessor::StoreBatchTask* task = request.add_tasks();
    task->set_region_id(kRegion.value());
    task->mutable_region_epoch()->set_version(epoch.version);
    task->mutable_region_epoch()->set_conf_ver(epoch.conf_version);
    SetRange(task->add_ranges(), 0, 100);
  }
  const coprocessor::Response response = RunQuery(request);
  ASSERT_GT(response.data().size(), 100'000U) << "the batched tasks leave memory for the main task";
  int answered = 0;
  for (const coprocessor::StoreBatchTaskResponse& task : response.batch_responses()) {
    EXPECT_TRUE(task.data() == response.data() || task.region_error().has_server_is_busy());
    answered += task.has_region_error() ? 0 : 1;
  }
  EXPECT_GT(answered, 0);
  EXPECT_LE(answered, 10) << "they share 2 MiB, and each result counts twice";
  EXPECT_EQ(memory_->used_bytes(), 0U);
}

TEST_F(CoprocessorCalls, AQueryIsRetriedOnlyIfItWouldFitAlone) {
  Write(Keys(300), plans::RowOf(1, std::string(10'000, 'x')));
  coprocessor::Request request = RequestOf(plans::ScanOfRows());
  memory_->set_limit_bytes(std::size_t{16} << 20);
  {
    const QuotaCharge others = QuotaCharge::Force(*memory_, std::size_t{12} << 20);
    EXPECT_TRUE(RunQuery(request).region_error().has_server_is_busy());
  }
  EXPECT_GT(RunQuery(request).data().size(), 3'000'000U);
  memory_->set_limit_bytes(std::size_t{4} << 20);
  EXPECT_THAT(RunQuery(request).other_error(), HasSubstr("query-memory-bytes"));
  request.set_paging_size(50'000);
  const coprocessor::Response page = RunQuery(request);
  EXPECT_TRUE(page.has_range()) << "a page ends before the memory runs out";
  EXPECT_GT(page.data().size(), 100'000U);
  EXPECT_EQ(memory_->used_bytes(), 0U);
}

TEST_F(CoprocessorCalls, ARangeOutsideTheRegionIsAnError) {
  coprocessor::Request request = RequestOf(Sum());
  SetRange(request.add_ranges(), 0, 1, 8);
  EXPECT_THAT(RunQuery(request).other_error(), HasSubstr("beyond the end of region"));
  SetRange(request.add_ranges(), 0, 1, 6);
  EXPECT_TRUE(RunQuery(request).region_error().has_key_not_in_region());
}

TEST_F(CoprocessorCalls, ARequestWithoutRangesReturnsNoRows) {
  Write(Keys(1), plans::RowOf(1, ""));
  coprocessor::Request request = RequestOf(plans::ScanOfRows(1));
  request.clear_ranges();
  const coprocessor::Response response = RunQuery(request);
  EXPECT_FALSE(response.has_region_error());
  EXPECT_EQ(response.other_error(), "");
  EXPECT_EQ(plans::FormatResponse(response.data()), "");
}

TEST_F(CoprocessorCalls, VersionedRangesAreRejectedInBatchedTasksToo) {
  coprocessor::Request request = RequestOf(Sum());
  request.add_tasks()->add_versioned_ranges();
  EXPECT_THAT(RunQuery(request).other_error(), HasSubstr("versioned ranges"));
}

// Each transaction sets all rows to the same number with 1PC, so its locks exist only in memory.
TEST_F(CoprocessorCalls, ASumReadsOneSnapshotWhileLeadersMoveAndCrash) {
  constexpr std::int64_t kRows = 300;
  Write(Keys(kRows), plans::RowOf(0, ""));
  std::vector<std::pair<coprocessor::Request, std::string>> answered;
  int locked = 0;
  for (std::uint64_t seed = 1; seed <= 120; ++seed) {
    SeededRandom random(seed);
    const std::size_t leader = AwaitLeaderOf(0);
    kv_[leader]->Prewrite(Header(),
                          OnePhase(Keys(kRows), plans::RowOf(static_cast<std::int64_t>(seed), "")),
                          [](const auto&) {});
    world_.RunFor(Microseconds(static_cast<std::int64_t>(random.Below(4000))));
    coprocessor::Request request = RequestOf(Sum());
    request.mutable_context()->set_replica_read(true);
    const std::size_t target = random.Below(kStores);
    const Pending pending = Begin(kv_[target] != nullptr ? target : leader, request);
    if (random.OneIn(4)) Disturb(random, 2);
    world_.RunFor(Seconds(2));
    if (!*pending || (*pending)->has_region_error()) continue;
    locked += (*pending)->has_locked() ? 1 : 0;
    if (!(*pending)->has_locked())
      answered.emplace_back(request, plans::FormatResponse((*pending)->data()));
  }
  RestartAll();
  ResolveAllLocks(plans::RowKey(0));
  for (const auto& [request, sum] : answered) {
    EXPECT_EQ(std::stoll(sum) % kRows, 0);
    EXPECT_EQ(plans::FormatResponse(RunQuery(request).data()), sum)
        << "a read at the same timestamp returns the same sum";
  }
  EXPECT_GT(answered.size(), 20U);
  EXPECT_GT(locked, 0);
}

// Sends queries through a model of TiDB's cache. The table begins with four rows whose number is 1.
class CachedQueries : public CoprocessorCalls {
 protected:
  void SetUp() override {
    CoprocessorCalls::SetUp();
    if (!IsSkipped()) Write(Keys(4), plans::RowOf(1, ""));
  }
  static std::string Describe(const coprocessor::Response& response) {
    if (response.has_region_error()) return "region error";
    if (response.has_locked()) return "locked";
    return response.other_error() + plans::FormatResponse(response.data());
  }
  coprocessor::Response Through(std::size_t i, coprocessor::Request request) {
    const CoprocessorCacheModel::Lookup lookup = cache_.Offer(kRegion.value(), &request);
    const Pending pending = Begin(i, request);
    EXPECT_TRUE(world_.RunUntil([&] { return pending->has_value(); }, Seconds(10)));
    return cache_.Complete(lookup, pending->value_or(coprocessor::Response()));
  }
  std::string Ask(const coprocessor::Request& request, std::optional<std::size_t> i = {}) {
    const coprocessor::Response response = Through(i.value_or(leader_), request);
    return Describe(response) + (response.is_cache_hit() ? "hit" : "");
  }
  // Returns the sum as a forward scan, a backward scan and point reads.
  std::vector<coprocessor::Request> Sums(mvcc::Timestamp at) {
    tipb::DAGRequest descending = Sum();
    descending.mutable_executors(0)->mutable_tbl_scan()->set_desc(true);
    std::vector requests = {RequestOf(Sum()), RequestOf(descending), RequestOf(Sum())};
    requests[2].clear_ranges();
    for (int row = 0; row < 8; ++row) SetRange(requests[2].add_ranges(), row, row + 1);
    for (coprocessor::Request& request : requests) request.set_start_ts(at.value());
    return requests;
  }
  void ExpectSums(mvcc::Timestamp at, const std::string& expected,
                  const kvrpcpb::Context& context = {}) {
    for (coprocessor::Request& request : Sums(at)) {
      request.mutable_context()->MergeFrom(context);
      EXPECT_EQ(Ask(request), expected) << request.ShortDebugString();
    }
  }
  kv::RegionFlashback::Request FlashbackTo(mvcc::Timestamp version) {
    return {.lower = plans::RowKey(0),
            .upper = plans::RowKey(8),
            .version = version,
            .start_ts = Now(),
            .commit_ts = Now()};
  }
  // Changes the table, or injects a fault. A change may fail, or still be in flight afterward.
  void ChangeAtRandom(Random& random, mvcc::Timestamp past) {
    const auto ignore = [](const auto&) {};
    const std::string key = plans::RowKey(static_cast<std::int64_t>(random.Below(8)));
    const std::string row = plans::RowOf(static_cast<std::int64_t>(random.Below(1000)), "");
    switch (random.Below(8)) {
      case 0: kv().DeleteRange(Header(), key, key + '\0', false, ignore); break;
      case 1: kv().DestroyRange(key, key + '\0', false, ignore); break;
      case 2: {
        const kv::RegionFlashback::Request request = FlashbackTo(past);
        Must(Await(&kv::TxnKv::PrepareFlashback, request));
        Must(Await(&kv::TxnKv::Flashback, request));
        break;
      }
      case 3: Disturb(random, 2); break;
      case 4: return kv().Prewrite(Header(), Puts({key}, row, Now()), ignore);
      default: return kv().Prewrite(Header(), OnePhase({key}, row), ignore);
    }
    world_.RunFor(Seconds(3));
    leader_ = AwaitLeaderOf(0);
  }

  CoprocessorCacheModel cache_;
};

TEST_F(CachedQueries, ARepeatHitsUntilTheNextWrite) {
  ExpectSums(Now(), "4 ");
  ExpectSums(Now(), "4 hit");
  EXPECT_EQ(Through(leader_, RequestOf(Sum())).exec_details_v2().scan_detail_v2().total_versions(),
            0U);
  Write(Keys(1), plans::RowOf(2, ""));
  ExpectSums(Now(), "5 ");
  ExpectSums(Now(), "5 hit");
}

TEST_F(CachedQueries, ARequestMustEnableTheCache) {
  coprocessor::Request request = RequestOf(Sum());
  request.set_cache_if_match_version(RunQuery(request).cache_last_version());
  EXPECT_FALSE(RunQuery(request).is_cache_hit());
  EXPECT_FALSE(RunQuery(request).can_be_cached());
  request.set_is_cache_enabled(true);
  EXPECT_TRUE(RunQuery(request).is_cache_hit());
}

// The row is first new, and finally has so many versions that scans seek over them.
TEST_F(CachedQueries, AResultThatLacksANewerVersionIsNotCached) {
  for (int number = 1; number < 40; ++number) {
    const mvcc::Timestamp before = Now();
    Write({plans::RowKey(5)}, plans::RowOf(number, ""));
    ExpectSums(before, std::to_string(3 + number) + " ");
    ExpectSums(Now(), std::to_string(4 + number) + " ");
    ExpectSums(Now(), std::to_string(4 + number) + " hit");
  }
}

TEST_F(CachedQueries, AResultThatHasPassedALockIsNotCached) {
  const mvcc::Timestamp before = Now(), start = Now();
  Must(Await(&kv::TxnKv::Prewrite, Puts({plans::RowKey(5)}, plans::RowOf(10, ""), start)));
  kvrpcpb::Context bypassing, read_committed, accessing;
  bypassing.add_resolved_locks(start.value());
  read_committed.set_isolation_level(kvrpcpb::RC);
  accessing.add_committed_locks(start.value());
  ExpectSums(before, "4 ");
  ExpectSums(Now(), "4 ", bypassing);
  ExpectSums(Now(), "4 ", read_committed);
  ExpectSums(Now(), "14 ", accessing);
  ExpectSums(Now(), "locked");
}

TEST_F(CachedQueries, ALockInMemoryPreventsAHit) {
  world_.RunFor(Seconds(1));
  EXPECT_EQ(Ask(RequestOf(Sum())), "4 ");
  // Without followers the write cannot be applied, but the lease still lasts.
  for (const std::size_t offset : {1U, 2U}) Stop((leader_ + offset) % kStores);
  kv().Prewrite(Header(), OnePhase(Keys(1), plans::RowOf(2, "")), [](const auto&) {});
  world_.RunFor(Milliseconds(20));
  EXPECT_EQ(Ask(RequestOf(Sum())), "locked");
}

TEST_F(CachedQueries, AHitKeepsLaterCommitsAboveItsTimestamp) {
  world_.RunFor(Seconds(1));
  EXPECT_EQ(Ask(RequestOf(Sum())), "4 ");
  const txn::PrewriteRequest write = OnePhase(Keys(1), plans::RowOf(2, ""));
  const coprocessor::Request request = RequestOf(Sum());
  EXPECT_EQ(Ask(request), "4 hit");
  EXPECT_GT(Must(Await(&kv::TxnKv::Prewrite, write)).one_pc_commit_ts.value(), request.start_ts());
}

TEST_F(CachedQueries, AResultHitsOnEveryReplicaAlsoAfterARestart) {
  coprocessor::Request request = RequestOf(Sum());
  EXPECT_EQ(Ask(request), "4 ");
  const std::size_t follower = (leader_ + 1) % kStores;
  Stop(follower);
  RestartAll();
  EXPECT_EQ(Ask(request, follower), "region error");
  request.mutable_context()->set_replica_read(true);
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(Ask(request, i), "4 hit");
}

TEST_F(CachedQueries, AnIndexThatRecoveryUsesAgainIsAnotherDataVersion) {
  engine::KvEngine& engine = *processes_[leader_].engine;
  const auto version_of = [&](RegionId region, Term term) {
    engine::WriteBatch batch;
    batch.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(region),
              store::EncodeApplied({term, Index(9)}));
    EXPECT_TRUE(engine.Write(batch).ok());
    return store::ReadDataVersion(*engine.GetSnapshot(), region).value();
  };
  const std::uint64_t version = version_of(RegionId(4711), Term(6));
  EXPECT_NE(version_of(RegionId(4711), Term(7)), version);
  EXPECT_NE(version_of(RegionId(4712), Term(6)), version);
}

TEST_F(CachedQueries, PagesAreCachedButNotAResultThatTheLimitOnKeysHasEnded) {
  coprocessor::Request request = RequestOf(Sum());
  request.set_max_keys_read(1);
  EXPECT_EQ(Ask(request), "2 ");
  EXPECT_EQ(Ask(RequestOf(Sum())), "4 ");
  request.set_paging_size(100);
  EXPECT_EQ(Ask(request), "2 ");
  EXPECT_EQ(Ask(request), "2 hit");
}

TEST_F(CachedQueries, BatchedTasksRunEvenIfTheMainTaskHits) {
  coprocessor::Request request = RequestOf(Sum());
  coprocessor::StoreBatchTask* task = request.add_tasks();
  task->set_region_id(kRegion.value());
  const store::RegionEpoch epoch = store(leader_).GetLeaseState(kRegion)->region->epoch;
  task->mutable_region_epoch()->set_version(epoch.version);
  task->mutable_region_epoch()->set_conf_ver(epoch.conf_version);
  SetRange(task->add_ranges(), 0, 3);
  EXPECT_EQ(Ask(request), "4 ");
  const coprocessor::Response response = Through(leader_, request);
  EXPECT_TRUE(response.is_cache_hit());
  EXPECT_EQ(plans::FormatResponse(response.batch_responses(0).data()), "3 ");
}

TEST_F(CachedQueries, ErrorsAndResultsThatDependOnTheClockAreNotCached) {
  const auto can_be_cached = [&](const tipb::Expr& expression) {
    tipb::DAGRequest plan = plans::ScanOfRows(1);
    *plans::AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() =
        expression;
    const coprocessor::Response response = Through(leader_, RequestOf(plan));
    EXPECT_EQ(response.other_error(), "");
    return response.can_be_cached();
  };
  const auto plus = [](std::int64_t number) {
    return plans::Apply(tipb::PlusInt, {plans::ColumnAt(1), plans::IntConstant(number)});
  };
  EXPECT_TRUE(can_be_cached(plus(1)));
  EXPECT_FALSE(can_be_cached(plus(INT64_MAX)));
  EXPECT_FALSE(can_be_cached(
      plans::Apply(tipb::SysDateWithoutFsp, {}, plans::TypeOf(cop::SqlType::kDateTime))));
}

// The cached query runs while a write may be in flight, and the one that checks it runs afterward.
TEST_F(CachedQueries, HitsEqualFreshResultsThroughRandomChangesAndFaults) {
  std::vector<mvcc::Timestamp> times;
  for (std::uint64_t seed = 1; seed <= 150; ++seed) {
    SeededRandom random(seed);
    times.push_back(Now());
    const mvcc::Timestamp past = times[random.Below(times.size())];
    ChangeAtRandom(random, past);
    world_.RunFor(Microseconds(static_cast<std::int64_t>(random.Below(1000))));
    for (int repeat = 0; repeat < 6; ++repeat) {
      coprocessor::Request request = Sums(random.OneIn(3) ? past : Now()).at(seed / 10 % 3);
      request.mutable_context()->set_stale_read(random.OneIn(3));
      request.mutable_context()->set_replica_read(!request.context().stale_read());
      const std::size_t i = random.Below(kStores);
      const coprocessor::Response cached = Through(kv_[i] != nullptr ? i : leader_, request);
      world_.RunFor(Milliseconds(100));
      if (!cached.is_cache_hit()) continue;
      // The first hit may precede a prewrite, which then has to commit above its timestamp.
      const coprocessor::Response fresh = RunQuery(request);
      if (repeat == 0 && fresh.has_locked()) continue;
      ASSERT_EQ(Describe(cached), Describe(fresh)) << "seed " << seed;
    }
    world_.RunFor(Seconds(3));
    ResolveAllLocks(plans::RowKey(0));
  }
  EXPECT_GT(cache_.hits(), 200U);
}

// The index of table 8 is at the end of the first region, and its rows are in the second.
class IndexLookUpCalls : public CoprocessorCalls {
 protected:
  static store::RequestHeader RowsHeader() { return {.region = RegionOf(1)}; }
  void LeadRows(std::size_t i) {
    ASSERT_TRUE(world_.RunUntil([&] { return LeaderOf(1).has_value(); }, Seconds(10)));
    store(*LeaderOf(1)).TransferLeadership(RegionOf(1), PeerOf(1, i));
    ASSERT_TRUE(world_.RunUntil([&] { return LeaderOf(1) == i; }, Seconds(10)));
    world_.RunFor(Milliseconds(100));
  }
  // Writes `entries` index entries, in descending order of their handles, and the first `rows`
  // rows.
  void Fill(std::int64_t entries, std::int64_t rows, const std::string& text = "") {
    LeadRows(leader_);
    std::vector<std::string> keys;
    for (std::int64_t i = 0; i < entries; ++i) keys.push_back(plans::IndexEntryKey(-i, i, 8));
    Write(keys, "0");
    keys.clear();
    for (std::int64_t i = 0; i < rows; ++i) keys.push_back(plans::RowKey(i, 8));
    ASSERT_FALSE(
        Must(Await(&kv::TxnKv::Prewrite, OnePhase(keys, plans::RowOf(1, text)), RowsHeader()))
            .one_pc_commit_ts.IsZero());
  }
  coprocessor::Request LookUpOf(const tipb::DAGRequest& plan) {
    coprocessor::Request request = RequestOf(plan);
    request.mutable_ranges(0)->set_start(plans::IndexEntryKey(INT64_MIN, 0, 8));
    request.mutable_ranges(0)->set_end(plans::IndexEntryKey(1, 0, 8));
    return request;
  }
  std::string Rows(const coprocessor::Request& request) {
    return plans::FormatResponse(RunQuery(request).data());
  }
  static tipb::DAGRequest Count() {
    tipb::DAGRequest plan = plans::LookUpOfRows(1);
    *plans::AddExecutor(&plan, tipb::TypeStreamAgg)->mutable_aggregation()->add_agg_func() =
        plans::Node(tipb::Count, plans::TypeOf(cop::SqlType::kBigInt), "", {plans::ColumnAt(0)});
    return plan;
  }
};

TEST_F(IndexLookUpCalls, RowsThatAreLockedMissingOrRemoteAreHandedBack) {
  Fill(4, 3);
  const coprocessor::Request before = LookUpOf(plans::LookUpOfRows(2));
  Must(Await(&kv::TxnKv::Prewrite, OnePhase({plans::RowKey(0, 8)}, plans::RowOf(7, "")),
             RowsHeader()));
  const mvcc::Timestamp start = Now();
  Must(Await(&kv::TxnKv::Prewrite, Puts({plans::RowKey(1, 8)}, plans::RowOf(9, ""), start),
             RowsHeader()));
  EXPECT_EQ(Rows(before), "0 1 1 1 2 1 | 3 ");
  coprocessor::Request request = LookUpOf(plans::LookUpOfRows(2));
  EXPECT_EQ(Rows(request), "0 7 2 1 | 1 3 ");
  request.mutable_context()->add_committed_locks(start.value());
  EXPECT_EQ(Rows(request), "0 7 1 9 2 1 | 3 ");
  LeadRows((leader_ + 1) % kStores);
  EXPECT_EQ(Rows(request), "| 0 1 2 3 ");
}

TEST_F(IndexLookUpCalls, ARowWhoseLockIsOnlyInMemoryIsHandedBack) {
  Fill(2, 2);
  kv().Prewrite(RowsHeader(), OnePhase({plans::RowKey(0, 8)}, plans::RowOf(7, "")),
                [](const auto&) {});
  const coprocessor::Request request = LookUpOf(plans::LookUpOfRows(2));
  const std::string rows = Rows(request);
  world_.RunFor(Seconds(1));
  EXPECT_THAT(rows, ::testing::AnyOf("1 1 | 0 ", Rows(request)));
}

TEST_F(IndexLookUpCalls, ItsResultIsNotCachedBecauseItDependsOnOtherRegions) {
  Fill(2, 2);
  coprocessor::Request request = LookUpOf(plans::LookUpOfRows(2));
  request.set_is_cache_enabled(true);
  EXPECT_EQ(Rows(request), "0 1 1 1 | ");
  EXPECT_FALSE(RunQuery(request).can_be_cached());
}

TEST_F(IndexLookUpCalls, RoundsCoverTheIndexInBothDirections) {
  Fill(2000, 2000);
  for (const bool is_descending : {false, true}) {
    tipb::DAGRequest plan = Count();
    plan.set_collect_execution_summaries(true);
    plan.mutable_executors(0)->mutable_idx_scan()->set_desc(is_descending);
    const coprocessor::Response response = RunQuery(LookUpOf(plan));
    EXPECT_EQ(plans::FormatResponse(response.data()), "2000 | ");
    EXPECT_FALSE(response.has_range());
    EXPECT_EQ(response.exec_details_v2().scan_detail_v2().processed_versions(), 4000U);
    tipb::SelectResponse result;
    ASSERT_TRUE(result.ParseFromString(response.data()));
    std::vector<std::uint64_t> rows;
    for (const auto& summary : result.execution_summaries())
      rows.push_back(summary.num_produced_rows());
    EXPECT_THAT(rows, ::testing::ElementsAre(2000, 2000, 2000, 1));
  }
  tipb::DAGRequest plan = plans::LookUpOfRows(1);
  plans::AddExecutor(&plan, tipb::TypeLimit)->mutable_limit()->set_limit(1);
  const coprocessor::Response first = RunQuery(LookUpOf(plan));
  EXPECT_EQ(plans::FormatResponse(first.data()), "1872 | ");
  EXPECT_EQ(first.exec_details_v2().scan_detail_v2().processed_versions(), 129U)
      << "a Limit on the table side ends the index scan";
  EXPECT_EQ(memory_->used_bytes(), 0U);
}

TEST_F(IndexLookUpCalls, RowsThatDoNotFitIntoTheResponseAreHandedBack) {
  Fill(300, 300, std::string(10'000, 'x'));
  memory_->set_limit_bytes(std::size_t{4} << 20);
  const std::string rows = Rows(LookUpOf(plans::LookUpOfRows()));
  const auto looked_up = std::ranges::count(rows, '\'') / 2;
  EXPECT_GT(looked_up, 10);
  EXPECT_LT(looked_up, 200);
  EXPECT_EQ(looked_up + std::ranges::count(rows.substr(rows.find('|') + 2), ' '), 300);
}

class CoprocessorStreams : public CoprocessorCalls {
 protected:
  class Messages final : public transport::StreamSender {
   public:
    std::size_t Send(const transport::Message& message) override {
      sent.push_back(static_cast<const coprocessor::Response&>(message));
      return 0;
    }
    void Finish(Status status) override { end = std::move(status); }

    std::vector<coprocessor::Response> sent;
    std::optional<Status> end;
  };
  // Returns when the call has sent what it can without the client reading.
  void Open(coprocessor::Request request) {
    request.set_paging_size(100);
    messages_ = std::make_shared<Messages>();
    handler_ = NewCoprocessorStream(
        {.txn = kv(), .config = config_, .clock = kv().clock(), .memory = memory_}, messages_);
    handler_->OnMessage(request);
    handler_->OnHalfClosed();
    world_.RunFor(Milliseconds(100));
  }
  // Reads the stream to its end. A StreamResponse parses as a SelectResponse with one chunk.
  std::string ReadAll() {
    for (int i = 0; i < 20 && !messages_->end; ++i) {
      handler_->OnDrained();
      world_.RunFor(Milliseconds(100));
    }
    EXPECT_TRUE(messages_->end && messages_->end->ok());
    std::string rows;
    for (const coprocessor::Response& page : messages_->sent)
      rows += plans::FormatResponse(page.data());
    return rows;
  }

  std::shared_ptr<Messages> messages_;
  std::unique_ptr<transport::StreamHandler> handler_;
};

TEST_F(CoprocessorStreams, EachPageWaitsForTheClientAndReadsTheSameSnapshot) {
  Write(Keys(700), plans::RowOf(1, ""));
  for (const bool is_descending : {false, true}) {
    tipb::DAGRequest plan = plans::ScanOfRows(2);
    plan.mutable_executors(0)->mutable_tbl_scan()->set_desc(is_descending);
    plans::AddExecutor(&plan, tipb::TypeLimit)->mutable_limit()->set_limit(600);
    const std::string whole = plans::FormatResponse(RunQuery(RequestOf(plan)).data());
    plan.set_encode_type(tipb::TypeChunk);
    Open(RequestOf(plan));
    EXPECT_EQ(messages_->sent.size(), 1U);
    EXPECT_GT(memory_->used_bytes(), 0U) << "an unsent page counts";
    Write({plans::RowKey(350)}, plans::RowOf(is_descending ? 2 : 3, ""));
    EXPECT_EQ(ReadAll(), whole);
    EXPECT_EQ(messages_->sent.size(), 5U);
    handler_ = nullptr;
    EXPECT_EQ(memory_->used_bytes(), 0U);
  }
}

TEST_F(CoprocessorStreams, ALockEndsTheStreamAfterThePagesBeforeIt) {
  Write(Keys(300), plans::RowOf(1, ""));
  Must(Await(&kv::TxnKv::Prewrite, Puts({plans::RowKey(200)}, plans::RowOf(2, ""), Now())));
  Open(RequestOf(plans::ScanOfRows(1)));
  EXPECT_THAT(ReadAll(), ::testing::EndsWith(" 127 "));
  ASSERT_EQ(messages_->sent.size(), 2U);
  EXPECT_EQ(messages_->sent[0].range().end(), plans::RowKey(127) + '\0');
  EXPECT_EQ(messages_->sent[1].locked().key(), plans::RowKey(200));
}

TEST_F(CoprocessorStreams, OnlyPlainDagRequestsAreStreamed) {
  coprocessor::Request checksum = RequestOf({});
  checksum.set_tp(cop::Request::kChecksum);
  for (const coprocessor::Request& request : {checksum, RequestOf(plans::LookUpOfRows())}) {
    Open(request);
    ASSERT_EQ(messages_->sent.size(), 1U);
    EXPECT_THAT(messages_->sent[0].other_error(), HasSubstr("CoprocessorStream"));
    EXPECT_TRUE(messages_->end.has_value());
  }
}

}  // namespace
}  // namespace rutile::rpc
