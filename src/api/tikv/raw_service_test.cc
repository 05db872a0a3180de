#include "api/tikv/raw_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>

#include "api/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;

class RawServiceTest : public TxnServiceFixture {
 protected:
  template <class Request, class Response>
  Response CallRaw(void (RawService::*call)(const RequestContext&, const Request&, Response*,
                                            RawService::Finished),
                   Request request) {
    request.mutable_context()->set_region_id(store::kFirstUserRegion.value());
    if constexpr (requires { request.cf(); }) request.set_cf(cf_);
    RawService service(node_->node().raw(), config_);
    Response response;
    std::promise<void> finished;
    (service.*call)({}, request, &response, [&finished] { finished.set_value(); });
    finished.get_future().wait();
    EXPECT_FALSE(response.has_region_error());
    return response;
  }
  // Writes the name of the column family and `name` as the value. Returns the error.
  std::string Put(const std::string& name) {
    kvrpcpb::RawPutRequest request;
    request.set_key(Key(name));
    request.set_value(cf_ + name);
    request.set_ttl(1000);
    return CallRaw(&RawService::Put, request).error();
  }
  // Returns the concatenated values, or the error.
  std::string BatchScan(const std::vector<kv::RawRange>& ranges, bool reverse = false) {
    kvrpcpb::RawBatchScanRequest request;
    request.set_each_limit(UINT32_MAX);
    request.set_reverse(reverse);
    for (const auto& [start, end] : ranges) {
      kvrpcpb::KeyRange* range = request.add_ranges();
      if (!start.empty()) range->set_start_key(Key(start));
      if (!end.empty()) range->set_end_key(Key(end));
    }
    const auto response = CallRaw(&RawService::BatchScan, request);
    std::string values;
    for (const auto& pair : response.kvs()) values += pair.value() + pair.error().abort();
    return values;
  }

  ServingConfig config_;
  std::string cf_;
};

TEST_F(RawServiceTest, AnOpenRangeOfABatchScanEndsAtTheNextOne) {
  for (const char* name : {"a", "b", "c"}) Put(name);
  EXPECT_EQ(BatchScan({{"a", ""}, {"b", "z"}}), "abc");
  EXPECT_EQ(BatchScan({{"z", ""}, {"c", "a"}}, true), "cba");
}

TEST_F(RawServiceTest, AReversedRangeFailsABatchScanAndAnEmptyOneDoesNot) {
  Put("a");
  EXPECT_THAT(BatchScan({{"a", "b"}, {"d", "c"}}), ::testing::StartsWith("Invalid KeyRanges"));
  EXPECT_THAT(BatchScan({{"b", ""}, {"a", "z"}}), HasSubstr("Invalid KeyRanges"));
  EXPECT_THAT(BatchScan({{"a", "b"}}, true), HasSubstr("Invalid KeyRanges"));
  EXPECT_EQ(BatchScan({{"a", "a"}, {"a", "b"}}), "a");
}

TEST_F(RawServiceTest, AReverseScanFromTheEmptyKeyStartsAtTheEnd) {
  Put("a");
  EXPECT_THAT(BatchScan({{"", "a"}}, true), ::testing::EndsWith("a"));
}

TEST_F(RawServiceTest, AChecksumSkipsEmptyRangesAndNeedsAKnownAlgorithm) {
  Put("b");
  kvrpcpb::RawChecksumRequest request;
  for (const char* end : {"a", "b", "c"}) {
    kvrpcpb::KeyRange* range = request.add_ranges();
    range->set_start_key(Key("b"));
    range->set_end_key(Key(end));
  }
  EXPECT_EQ(CallRaw(&RawService::Checksum, request).total_kvs(), 1U);
  request.set_algorithm(static_cast<kvrpcpb::ChecksumAlgorithm>(1));
  EXPECT_THAT(CallRaw(&RawService::Checksum, request).error(), HasSubstr("algorithm"));
}

TEST_F(RawServiceTest, EachColumnFamilyHasItsOwnKeys) {
  for (const char* cf : {"lock", "write", "default"}) {
    cf_ = cf;
    EXPECT_EQ(BatchScan({{"a", "z"}}), "");
    for (const char* name : {"a", "b", "c", "d"}) Put(name);
    kvrpcpb::RawGetRequest get;
    get.set_key(Key("a"));
    EXPECT_EQ(CallRaw(&RawService::Get, get).value(), cf_ + "a");
    kvrpcpb::RawBatchGetRequest batch;
    batch.add_keys(Key("a"));
    batch.add_keys(std::string(100'000, 'k'));
    EXPECT_THAT(CallRaw(&RawService::BatchGet, batch).DebugString(), HasSubstr(cf_ + "a"));
    kvrpcpb::RawGetKeyTTLRequest ttl;
    ttl.set_key(Key("a"));
    EXPECT_GT(CallRaw(&RawService::GetKeyTtl, ttl).ttl(), 0U);
    kvrpcpb::RawCASRequest swap;
    swap.set_key(Key("a"));
    swap.set_previous_value(cf_ + "a");
    swap.set_value("!");
    EXPECT_TRUE(CallRaw(&RawService::CompareAndSwap, swap).succeed());
    kvrpcpb::RawDeleteRequest one;
    one.set_key(Key("b"));
    CallRaw(&RawService::Delete, one);
    kvrpcpb::RawDeleteRangeRequest range;
    range.set_start_key(Key("c"));
    range.set_end_key(Key("d"));
    CallRaw(&RawService::DeleteRange, range);
    EXPECT_EQ(BatchScan({{"z", "a"}}, true), cf_ + "d!");
  }
}

TEST_F(RawServiceTest, RawLockAndWriteAreApartFromTransactions) {
  const std::uint64_t start = Now();
  Lock({Key("a"), Key("b")}, start);
  Commit({Key("a")}, start, Now());
  for (const char* cf : {"lock", "write"}) {
    cf_ = cf;
    EXPECT_EQ(CallRaw(&RawService::DeleteRange, kvrpcpb::RawDeleteRangeRequest()).error(), "");
    Put("a");
  }
  kvrpcpb::ScanRequest scan;
  scan.set_limit(10);
  scan.set_version(Now());
  EXPECT_EQ(Call(&TxnService::Scan, scan).pairs_size(), 2);
  EXPECT_EQ(Call(&TxnService::DeleteRange, kvrpcpb::DeleteRangeRequest()).error(), "");
  EXPECT_EQ(BatchScan({{"", ""}}), "writea");
}

TEST_F(RawServiceTest, RawLockAndWriteWaitForTheClusterVersion) {
  config_.extra_raw_cfs_enabled = [] { return false; };
  cf_ = "lock";
  EXPECT_THAT(Put("a"), HasSubstr("cluster version 7"));
}

}  // namespace
}  // namespace rutile::rpc
