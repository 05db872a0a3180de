#include "rpc/services/tikv/coprocessor_calls.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cop/query.h"
#include "cop/testing/plans.h"
#include "kv/testing/txn_stores.h"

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
        {.txn = *kv_[i], .config = config_, .clock = store(i).clock(), .memory = memory_}, request,
        response.get(), [pending, response] { *pending = *response; });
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

TEST_F(CoprocessorCalls, TheResponseCountsTheKeysThatWereRead) {
  Write(Keys(10), plans::RowOf(1, ""));
  Write(Keys(3), plans::RowOf(2, std::string(1000, 'v')));
  const coprocessor::Response response = RunQuery(RequestOf(Sum()));
  EXPECT_EQ(response.exec_details_v2().scan_detail_v2().processed_versions(), 10u);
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
  request.clear_ranges();
  EXPECT_THAT(RunQuery(request).other_error(), HasSubstr("needs a range"));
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

}  // namespace
}  // namespace rutile::rpc
