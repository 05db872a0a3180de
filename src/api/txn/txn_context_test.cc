// Tests the fields of a request's context: the locks that a read may bypass or read through, the
// isolation level, the priority and the time limit.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <vector>

#include "api/common/admission_gate.h"
#include "api/common/convert.h"
#include "api/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::SizeIs;

class TxnContextTest : public TxnServiceFixture {
 protected:
  using Change = std::function<void(kvrpcpb::Context*)>;

  // Commits "a", "b" and "c". A second transaction then prewrites a put of "a" and a delete of "b".
  void SetUp() override {
    TxnServiceFixture::SetUp();
    const std::uint64_t first = Now();
    Lock({Key("a"), Key("b"), Key("c")}, first);
    Commit({Key("a"), Key("b"), Key("c")}, first, Now());
    start_ = Now();
    kvrpcpb::PrewriteRequest second = Prewrite({Key("a")}, start_);
    second.mutable_mutations(0)->set_value("new");
    EXPECT_THAT(Call(&TxnService::Prewrite, second).errors(), SizeIs(0));
    EXPECT_THAT(Call(&TxnService::Prewrite, Prewrite({Key("b")}, start_, kvrpcpb::Del)).errors(),
                SizeIs(0));
  }

  template <class Request>
  static Request With(Request request, const Change& change) {
    request.set_version(Now());
    change(request.mutable_context());
    return request;
  }
  std::string Get(const Change& change, bool need_commit = false) const {
    kvrpcpb::GetRequest request;
    request.set_key(Key("a"));
    request.set_need_commit_ts(need_commit);
    const auto response = Call(&TxnService::Get, With(request, change));
    if (response.error().has_locked()) return "locked";
    return response.has_error() ? response.error().abort() : response.value();
  }
  static std::vector<std::string> Show(
      const google::protobuf::RepeatedPtrField<kvrpcpb::KvPair>& pairs) {
    std::vector<std::string> shown;
    for (const kvrpcpb::KvPair& pair : pairs) {
      shown.push_back(pair.key().substr(pair.key().size() - 1) + "=" +
                      (pair.error().has_locked() ? "locked" : pair.value()));
    }
    return shown;
  }
  std::vector<std::string> BatchGet(const Change& change) const {
    kvrpcpb::BatchGetRequest request;
    for (const char* key : {"a", "b", "c"}) request.add_keys(Key(key));
    return Show(Call(&TxnService::BatchGet, With(request, change)).pairs());
  }
  std::vector<std::string> Scan(const Change& change, bool reverse) const {
    kvrpcpb::ScanRequest request;
    request.set_start_key(Key(reverse ? "d" : "a"));
    request.set_end_key(Key(reverse ? "a" : "d"));
    request.set_reverse(reverse);
    request.set_limit(10);
    return Show(Call(&TxnService::Scan, With(request, change)).pairs());
  }

  std::uint64_t start_ = 0;
};

TEST_F(TxnContextTest, AValueIsReadFromTheLockOfACommittedTransaction) {
  const Change committed = [this](kvrpcpb::Context* context) {
    context->add_committed_locks(start_);
  };
  EXPECT_EQ(Get([](kvrpcpb::Context*) {}), "locked");
  EXPECT_EQ(Get(committed), "new");
  // The lock does not record the commit_ts.
  EXPECT_EQ(Get(committed, true), "locked");
  EXPECT_THAT(BatchGet(committed), ElementsAre("a=new", "c=of " + Key("c")));
  EXPECT_THAT(Scan(committed, false), ElementsAre("a=new", "c=of " + Key("c")));
  EXPECT_THAT(Scan(committed, true), ElementsAre("c=of " + Key("c"), "a=new"));
  EXPECT_EQ(Get([this](auto* context) { context->add_committed_locks(start_ + 1); }), "locked");
  EXPECT_EQ(Get([this](auto* context) { context->add_resolved_locks(start_); }), "of " + Key("a"));
}

TEST_F(TxnContextTest, ReadCommittedIgnoresLocks) {
  const Change read_committed = [](kvrpcpb::Context* context) {
    context->set_isolation_level(kvrpcpb::RC);
  };
  const std::string a = "a=of " + Key("a"), b = "b=of " + Key("b"), c = "c=of " + Key("c");
  EXPECT_EQ(Get(read_committed), "of " + Key("a"));
  EXPECT_THAT(BatchGet(read_committed), ElementsAre(a, b, c));
  EXPECT_THAT(Scan(read_committed, false), ElementsAre(a, b, c));
  EXPECT_THAT(Scan(read_committed, true), ElementsAre(c, b, a));
}

TEST_F(TxnContextTest, AnUnsupportedIsolationLevelIsRejected) {
  const Change check = [](kvrpcpb::Context* context) {
    context->set_isolation_level(static_cast<kvrpcpb::IsolationLevel>(3));
  };
  EXPECT_THAT(Get(check), HasSubstr("isolation level 3"));
  kvrpcpb::ScanRequest scan;
  scan.set_limit(1);
  EXPECT_THAT(Call(&TxnService::Scan, With(scan, check)).error().abort(),
              HasSubstr("isolation level 3"));
}

TEST_F(TxnContextTest, ReadsSucceedAtEveryPriorityWithinTheTimeLimit) {
  for (const auto priority : {kvrpcpb::Low, kvrpcpb::Normal, kvrpcpb::High}) {
    for (const std::uint64_t limit : {std::uint64_t{60'000}, UINT64_MAX}) {
      const Change change = [&](kvrpcpb::Context* context) {
        context->set_priority(priority);
        context->set_max_execution_duration_ms(limit);
        context->add_resolved_locks(start_);
      };
      EXPECT_EQ(Get(change), "of " + Key("a"));
    }
  }
}

// A request that exceeds its time limit while it waits for a lock gets the error that clients
// recognize.
TEST_F(TxnContextTest, AnExceededTimeLimitIsServerIsBusy) {
  kvrpcpb::PessimisticLockRequest lock;
  auto* mutation = lock.add_mutations();
  mutation->set_op(kvrpcpb::PessimisticLock);
  mutation->set_key(Key("a"));
  lock.set_primary_lock(Key("a"));
  lock.set_start_version(Now());
  lock.set_for_update_ts(Now());
  lock.set_lock_ttl(3000);
  lock.set_wait_timeout(60'000);
  lock.mutable_context()->set_max_execution_duration_ms(20);
  const auto response = Call(&TxnService::PessimisticLock, lock);
  EXPECT_EQ(response.region_error().server_is_busy().reason(), "deadline is exceeded");
  EXPECT_EQ(response.region_error().server_is_busy().backoff_ms(), 0u);
}

TEST(Context, HasAPriority) {
  kvrpcpb::Context context;
  EXPECT_EQ(ContextOf(context, {}).requester.level, admission::Level::kMedium);
  context.set_priority(kvrpcpb::Low);
  EXPECT_EQ(ContextOf(context, {}).requester.level, admission::Level::kLow);
  context.set_priority(kvrpcpb::High);
  EXPECT_EQ(ContextOf(context, {}).requester.level, admission::Level::kHigh);
}

TEST(Context, ThePriorityOfTheResourceGroupComesFirst) {
  using admission::Level;
  const auto level = [](const char* group, std::uint64_t group_priority,
                        kvrpcpb::CommandPri priority, bool has_low_group) {
    kvrpcpb::Context context;
    context.set_priority(priority);
    context.mutable_resource_control_context()->set_resource_group_name(group);
    context.mutable_resource_control_context()->set_override_priority(group_priority);
    return LevelOf(context, has_low_group);
  };
  for (const auto priority : {kvrpcpb::Low, kvrpcpb::Normal, kvrpcpb::High}) {
    EXPECT_EQ(level("gold", 16, priority, false), Level::kHigh);
    EXPECT_EQ(level("default", 16, priority, false), Level::kHigh);
    EXPECT_EQ(level("app", 8, priority, false), Level::kMedium);
    EXPECT_EQ(level("default", 8, priority, true), Level::kMedium);
    EXPECT_EQ(level("batch", 1, priority, true), Level::kLow);
    EXPECT_EQ(level("gold", 0, priority, false), std::nullopt);  // The stored priority applies.
  }
  EXPECT_EQ(level("default", 8, kvrpcpb::Low, false), Level::kLow);
  EXPECT_EQ(level("", 0, kvrpcpb::Low, true), Level::kLow);
}

TEST(Context, DiskFullOptAllowsUsingTheReserve) {
  kvrpcpb::Context context;
  EXPECT_FALSE(ToHeader(context, RequestContext()).uses_reserve);
  for (const auto allowed : {kvrpcpb::AllowedOnAlmostFull, kvrpcpb::AllowedOnAlreadyFull}) {
    context.set_disk_full_opt(allowed);
    EXPECT_TRUE(ToHeader(context, RequestContext()).uses_reserve);
  }
}

}  // namespace
}  // namespace rutile::rpc
