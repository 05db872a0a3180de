// Tests the responses of transactional reads at RCCheckTS and with unusual arguments.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "api/testing/txn_testing.h"
#include "transport/byte_chain.h"

namespace rutile::rpc {
namespace {

class ReadResponsesTest : public TxnServiceFixture {
 protected:
  // Returns the commit timestamp.
  std::uint64_t Put(const std::string& name) const {
    const std::uint64_t start = Now(), commit = Now();
    Lock({Key(name)}, start);
    Commit({Key(name)}, start, commit);
    return commit;
  }
  template <class Request>
  static Request CheckedAt(std::uint64_t at) {
    Request request;
    request.set_version(at);
    request.mutable_context()->set_isolation_level(kvrpcpb::RCCheckTS);
    return request;
  }
  kvrpcpb::ScanResponse CheckedScan(std::uint64_t at, bool reverse,
                                    std::uint32_t limit = UINT32_MAX) const {
    auto request = CheckedAt<kvrpcpb::ScanRequest>(at);
    request.set_start_key(Key(reverse ? "z" : "a"));
    request.set_end_key(Key(reverse ? "a" : "z"));
    request.set_reverse(reverse);
    request.set_limit(limit);
    return Call(&TxnService::Scan, request);
  }
};

TEST_F(ReadResponsesTest, ALaterLockIsAConflictUnlessItIsResolved) {
  const std::uint64_t at = Put("a"), start = Now();
  Lock({Key("b"), Key("a")}, start);
  auto get = CheckedAt<kvrpcpb::GetRequest>(at);
  get.set_key(Key("a"));
  for (const kvrpcpb::KeyError& error :
       {Call(&TxnService::Get, get).error(), CheckedScan(at, false).error()}) {
    EXPECT_EQ(error.conflict().reason(), kvrpcpb::WriteConflict::RcCheckTs);
    EXPECT_EQ(error.conflict().start_ts(), at);
    EXPECT_EQ(error.conflict().conflict_ts(), start);
    EXPECT_EQ(error.conflict().key(), Key("a"));
    EXPECT_EQ(error.conflict().primary(), Key("b"));
  }
  get.mutable_context()->add_resolved_locks(start);
  EXPECT_EQ(Call(&TxnService::Get, get).value(), "of " + Key("a"));
}

TEST_F(ReadResponsesTest, AnEncodedScanHasTheBytesOfTheMessage) {
  for (const char* name : {"a", "b", "d"}) Put(name);
  Lock({Key("c")}, Now());
  for (const auto level : {kvrpcpb::SI, kvrpcpb::RC, kvrpcpb::RCCheckTS}) {
    kvrpcpb::ScanRequest request;
    request.mutable_context()->set_region_id(store::kFirstUserRegion.value());
    request.mutable_context()->set_isolation_level(level);
    request.set_version(Now());
    request.set_start_key(Key("a"));
    request.set_end_key(Key("z"));
    request.set_limit(10);
    transport::ByteChain encoded;
    kvrpcpb::ScanResponse rest;
    std::promise<void> finished;
    service_->EncodedScan(
        {}, request, &rest, [&finished] { finished.set_value(); }, &encoded);
    finished.get_future().wait();
    encoded.Append(rest.SerializeAsString());
    EXPECT_EQ(std::string(encoded.Flatten()), Call(&TxnService::Scan, request).SerializeAsString())
        << level;
  }
}

TEST_F(ReadResponsesTest, ANewerVersionFailsOnlyItsPairOfABatchGet) {
  auto request = CheckedAt<kvrpcpb::BatchGetRequest>(Put("b"));
  const std::uint64_t newer = Put("a");
  for (const char* name : {"a", "b", "c"}) request.add_keys(Key(name));
  const auto response = Call(&TxnService::BatchGet, request);
  ASSERT_EQ(response.pairs_size(), 2);
  EXPECT_EQ(response.pairs(0).error().conflict().conflict_commit_ts(), newer);
  EXPECT_EQ(response.pairs(1).value(), "of " + Key("b"));
}

TEST_F(ReadResponsesTest, ANewerVersionFailsEveryScanThatReachesIt) {
  Put("a");
  std::uint64_t at = Put("c");
  // With many versions, the scanners seek instead of stepping.
  for (int versions = 0; versions < 40; ++versions) {
    const std::uint64_t newer = Put("b");
    for (const bool reverse : {false, true}) {
      const auto failed = CheckedScan(at, reverse);
      EXPECT_EQ(failed.error().conflict().conflict_commit_ts(), newer);
      ASSERT_EQ(failed.pairs_size(), 1);
      EXPECT_TRUE(failed.pairs(0).error().has_conflict());
      EXPECT_FALSE(CheckedScan(at, reverse, 1).has_error());
      EXPECT_EQ(CheckedScan(at, reverse, 0).pairs_size(), 0);
      EXPECT_EQ(CheckedScan(newer, reverse).pairs_size(), 3);
    }
    at = newer;
  }
}

TEST_F(ReadResponsesTest, WhatCannotHaveBeenWrittenIsNotFound) {
  Put("a");
  EXPECT_TRUE(Get(Key("a"), 0).not_found());
  EXPECT_TRUE(Get("", Now()).not_found());
  EXPECT_TRUE(Get(std::string(100'000, 'k'), Now()).not_found());
}

TEST_F(ReadResponsesTest, FlushedKeysAreSortedAndDistinct) {
  kvrpcpb::BufferBatchGetRequest request;
  request.set_version(Now());
  Lock({Key("a"), Key("b")}, request.version());
  for (const char* name : {"b", "a", "b"}) request.add_keys(Key(name));
  const auto response = Call(&TxnService::BufferBatchGet, request);
  ASSERT_EQ(response.pairs_size(), 2);
  EXPECT_EQ(response.pairs(0).key(), Key("a"));
}

}  // namespace
}  // namespace rutile::rpc
