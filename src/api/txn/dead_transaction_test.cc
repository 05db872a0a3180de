// Tests that the locks of a client that died during a large transaction are resolved in one round
// trip, not in one for each key. The tests count the calls between Rutile's client and a real node.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "api/testing/placement_testing.h"
#include "api/txn/txn_service.h"
#include "base/random.h"
#include "client/await.h"
#include "client/txn_client.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::rpc {
namespace {

using client::Timestamp;
using client::Transaction;
using client::TxnResult;

constexpr std::size_t kKeys = 1000;

// Counts the calls of each method.
class Calls {
 public:
  void Add(const std::string& method) {
    const std::lock_guard lock(mutex_);
    ++counts_[method.substr(method.rfind('/') + 1)];
  }
  std::size_t Of(const std::string& method) {
    const std::lock_guard lock(mutex_);
    return counts_[method];
  }
  void Clear() {
    const std::lock_guard lock(mutex_);
    counts_.clear();
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::size_t> counts_;
};

class CountedChannel final : public client::Channel {
 public:
  CountedChannel(std::unique_ptr<client::Channel> channel, Calls& calls)
      : channel_(std::move(channel)), calls_(calls) {}
  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    calls_.Add(method);
    channel_->Call(std::move(method), std::move(request), timeout, std::move(done));
  }

 private:
  const std::unique_ptr<client::Channel> channel_;
  Calls& calls_;
};

class DeadTransactionTest : public ::testing::Test {
 protected:
  DeadTransactionTest() {
    node_.AwaitLeaders();
    Methods methods;
    RegisterPlacementService(node_.placement(), node_.clock(), &methods);
    txn_.Register(&methods);
    server_ = StartLocal(std::move(methods));
    client_ = std::make_unique<client::TxnClient>(
        client::TxnClientOptions{.endpoints = {"any"}},
        // Connect to the test server, whatever address the node advertises.
        [this](const std::string&) {
          return std::make_unique<CountedChannel>(NewChannel(LocalAddress(*server_)), calls_);
        },
        clock_, random_, executor_);
  }
  ~DeadTransactionTest() override {
    client::AwaitClosed(*client_);
    client_.reset();
    executor_.Shutdown();
    server_->Stop(Seconds(60));
  }

  static std::string Key(std::size_t i) { return "k" + std::to_string(10'000 + i); }
  // Returns a start_ts from an hour ago, so that the transaction's locks have expired.
  std::uint64_t OldStart() {
    constexpr std::uint64_t kHourMs = 3'600'000;
    return (clock_.WallMillis() - kHourMs) << client::kTimestampCountBits;
  }
  template <class Request, class Response>
  Response Call(void (TxnService::*call)(const RequestContext&, const Request&, Response*,
                                         TxnService::Finished),
                Request request) {
    request.mutable_context()->set_region_id(store::kFirstUserRegion.value());
    Response response;
    Inbox<bool> finished;
    (txn_.*call)({}, request, &response, [&finished] { finished.Put(true); });
    finished.Take();
    return response;
  }
  template <class Request>
  static Request LocksOfAll(std::uint64_t start, kvrpcpb::Op op) {
    Request request;
    request.set_primary_lock(Key(0));
    request.set_start_version(start);
    request.set_lock_ttl(1);
    for (std::size_t i = 0; i < kKeys; ++i) {
      auto* mutation = request.add_mutations();
      mutation->set_op(op);
      mutation->set_key(Key(i));
    }
    return request;
  }
  void LeavePrewritten() {
    const auto request = LocksOfAll<kvrpcpb::PrewriteRequest>(OldStart(), kvrpcpb::Put);
    ASSERT_EQ(0, Call(&TxnService::Prewrite, request).errors_size());
  }

  std::shared_ptr<Transaction> Begin(const client::TransactionOptions& options = {}) {
    auto begun = client::Await<TxnResult<std::shared_ptr<Transaction>>>(
        [&](auto done) { client_->Begin(options, std::move(done)); });
    calls_.Clear();
    return std::get<std::shared_ptr<Transaction>>(std::move(begun));
  }

  LocalNet net_;
  TestNode node_{node::ClusterSpec::Single("n1", "127.0.0.1:20160", "t"), "n1", net_};
  TxnService txn_{node_.node().txn(), ServingConfig{.cluster = node_.node().cluster().id}};
  Calls calls_;
  const posix::PosixClock clock_;
  SeededRandom random_{1};
  posix::ThreadExecutor executor_{"client"};
  std::unique_ptr<Server> server_;
  std::unique_ptr<client::TxnClient> client_;
};

TEST_F(DeadTransactionTest, PointReadsResolveItOnce) {
  LeavePrewritten();
  const auto reader = Begin();
  for (std::size_t i = 0; i < kKeys; ++i) {
    const auto value = client::Await(*reader, &Transaction::Get, Key(i));
    ASSERT_EQ(std::optional<std::string>(), std::get<0>(value)) << Key(i);
  }
  EXPECT_EQ(kKeys + 1, calls_.Of("KvBatchGet"));
  EXPECT_EQ(1u, calls_.Of("KvCheckTxnStatus"));
  EXPECT_EQ(1u, calls_.Of("KvResolveLock"));
}

TEST_F(DeadTransactionTest, AScanResolvesItOnce) {
  LeavePrewritten();
  const auto reader = Begin();
  const auto pairs = client::Await(*reader, &Transaction::Scan, "", "", kKeys);
  EXPECT_THAT(std::get<0>(pairs), ::testing::IsEmpty());
  EXPECT_EQ(1u, calls_.Of("KvCheckTxnStatus"));
  EXPECT_EQ(1u, calls_.Of("KvResolveLock"));
}

TEST_F(DeadTransactionTest, PessimisticLockingRollsItBackOnce) {
  auto locks = LocksOfAll<kvrpcpb::PessimisticLockRequest>(OldStart(), kvrpcpb::PessimisticLock);
  locks.set_for_update_ts(locks.start_version());
  ASSERT_EQ(0, Call(&TxnService::PessimisticLock, locks).errors_size());
  const auto writer = Begin({.is_pessimistic = true});
  for (std::size_t i = 0; i < 100; ++i) {
    const auto taken = client::Await(*writer, &Transaction::Lock, std::vector<std::string>{Key(i)},
                                     client::LockOptions{.wait = Duration()});
    ASSERT_EQ(0u, taken.index()) << ToString(std::get<1>(taken));
  }
  EXPECT_EQ(1u, calls_.Of("KvCheckTxnStatus"));
  EXPECT_EQ(1u, calls_.Of("KVPessimisticRollback"));
}

// client-go decides by txn_size: below 16, it resolves the locks one by one.
TEST_F(DeadTransactionTest, ItsLocksReportItsSize) {
  LeavePrewritten();
  kvrpcpb::ScanRequest scan;
  scan.set_version(Begin()->start().value());
  scan.set_limit(kKeys);
  const auto scanned = Call(&TxnService::Scan, scan);
  ASSERT_EQ(static_cast<int>(kKeys), scanned.pairs_size());
  EXPECT_EQ(kKeys, scanned.pairs(7).error().locked().txn_size());
  kvrpcpb::BatchGetRequest gets;
  gets.set_version(scan.version());
  gets.add_keys(Key(5));
  EXPECT_EQ(kKeys, Call(&TxnService::BatchGet, gets).pairs(0).error().locked().txn_size());
}

}  // namespace
}  // namespace rutile::rpc
