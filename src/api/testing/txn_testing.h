#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <future>
#include <string>
#include <utility>
#include <vector>

#include "api/testing/node_testing.h"
#include "api/txn/txn_service.h"
#include "mvcc/types.h"

namespace rutile::rpc {

inline constexpr std::uint64_t kSecond = std::uint64_t{1000} << mvcc::kLogicalBits;

// A fixture that calls the TxnService of a single node directly. All tests of a suite share the
// node.
class TxnServiceFixture : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    net_ = new LocalNet();
    node_ = new TestNode(node::ClusterSpec::Single("n1", "127.0.0.1:20160", "t"), "n1", *net_);
    node_->AwaitLeaders();
    service_ =
        new TxnService(node_->node().txn(), ServingConfig{.cluster = node_->node().cluster().id});
  }
  static void TearDownTestSuite() {
    delete std::exchange(service_, nullptr);
    delete std::exchange(node_, nullptr);
    delete std::exchange(net_, nullptr);
  }
  void SetUp() override { test_ = ::testing::UnitTest::GetInstance()->current_test_info()->name(); }

  // Calls a method of the service and waits for its response. `caller` is passed to the methods
  // that take one.
  template <class Request, class Response, class... OptionalCaller>
  static Response Call(void (TxnService::*call)(const RequestContext&, const Request&, Response*,
                                                TxnService::Finished, OptionalCaller...),
                       Request request,
                       const std::shared_ptr<const transport::Caller>& caller = nullptr) {
    if (request.context().region_id() == 0) {
      request.mutable_context()->set_region_id(store::kFirstUserRegion.value());
    }
    Response response;
    std::promise<void> finished;
    RequestContext context = ContextOf(request.context(), service_->regions().clock().Now());
    context.trace = trace_;
    (service_->*call)(
        context, request, &response, [&finished] { finished.set_value(); },
        OptionalCaller(caller)...);
    finished.get_future().wait();
    return response;
  }

  // Waits until 1PC is available. A new leader must first fetch a timestamp from placement to
  // initialize max_ts; until then, commits fall back to two phases.
  void AwaitMaxTimestamp() {
    while (true) {
      kvrpcpb::PrewriteRequest request = Prewrite({Key("await" + std::to_string(Now()))}, Now());
      request.set_try_one_pc(true);
      const auto response = Call(&TxnService::Prewrite, request);
      ASSERT_THAT(response.errors(), ::testing::SizeIs(0)) << response.DebugString();
      if (response.one_pc_commit_ts() != 0) return;
    }
  }

  // Returns a key that no other test uses.
  std::string Key(const std::string& suffix) const { return test_ + suffix; }
  // Returns a new timestamp. They start after 1,000 seconds and are one second apart.
  static std::uint64_t Now() { return kSecond * (1000 + ++seconds_); }

  static kvrpcpb::PrewriteRequest Prewrite(const std::vector<std::string>& keys,
                                           std::uint64_t start, kvrpcpb::Op op = kvrpcpb::Put) {
    kvrpcpb::PrewriteRequest request;
    for (const std::string& key : keys) {
      kvrpcpb::Mutation* mutation = request.add_mutations();
      mutation->set_op(op);
      mutation->set_key(key);
      if (op == kvrpcpb::Put || op == kvrpcpb::Insert) mutation->set_value("of " + key);
    }
    request.set_primary_lock(keys.front());
    request.set_start_version(start);
    request.set_lock_ttl(3000);
    request.set_txn_size(keys.size());
    return request;
  }
  static void Lock(const std::vector<std::string>& keys, std::uint64_t start) {
    const auto response = Call(&TxnService::Prewrite, Prewrite(keys, start));
    ASSERT_FALSE(response.has_region_error()) << response.DebugString();
    ASSERT_THAT(response.errors(), ::testing::SizeIs(0)) << response.DebugString();
    EXPECT_EQ(response.min_commit_ts(), 0u);
    EXPECT_EQ(response.one_pc_commit_ts(), 0u);
  }
  static kvrpcpb::CommitResponse Commit(const std::vector<std::string>& keys, std::uint64_t start,
                                        std::uint64_t commit) {
    kvrpcpb::CommitRequest request;
    for (const std::string& key : keys) request.add_keys(key);
    request.set_start_version(start);
    request.set_commit_version(commit);
    return Call(&TxnService::Commit, request);
  }
  static kvrpcpb::GetResponse Get(const std::string& key, std::uint64_t version) {
    kvrpcpb::GetRequest request;
    request.set_key(key);
    request.set_version(version);
    return Call(&TxnService::Get, request);
  }
  static kvrpcpb::CheckTxnStatusResponse Status(const std::string& primary, std::uint64_t start,
                                                std::uint64_t now, bool rollback_if_absent) {
    kvrpcpb::CheckTxnStatusRequest request;
    request.set_primary_key(primary);
    request.set_lock_ts(start);
    request.set_caller_start_ts(now);
    request.set_current_ts(now);
    request.set_rollback_if_not_exist(rollback_if_absent);
    return Call(&TxnService::CheckTxnStatus, request);
  }

  std::string test_;
  static inline std::uint64_t seconds_ = 0;
  static inline LocalNet* net_ = nullptr;
  static inline TestNode* node_ = nullptr;
  static inline TxnService* service_ = nullptr;
  static inline std::shared_ptr<RequestTrace> trace_;  // If it is set, calls are traced.
};

}  // namespace rutile::rpc
