// Tests the ImportSST/DuplicateDetect stream on simulated stores.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>

#include "api/tikv/duplicate_stream.h"
#include "kv/testing/import_stores.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::rpc {
namespace {

using import_sstpb::DuplicateDetectRequest;
using import_sstpb::DuplicateDetectResponse;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class DuplicateResponses final : public transport::StreamSender {
 public:
  std::size_t Send(const transport::Message& message) override {
    if (!end) sent.push_back(static_cast<const DuplicateDetectResponse&>(message));
    return 0;
  }
  void Finish(Status status) override {
    if (!end) end = std::move(status);
  }

  std::vector<DuplicateDetectResponse> sent;
  std::optional<Status> end;
};

// The cluster has two regions on three simulated stores.
class DuplicateDetect : public kv::testing::ImportStores {
 protected:
  using Pairs = std::map<std::string, std::string>;
  struct Call {
    std::shared_ptr<DuplicateResponses> responses = std::make_shared<DuplicateResponses>();
    std::unique_ptr<transport::StreamHandler> handler = {};
  };

  DuplicateDetect() {
    regions_ = 2;
    ingests_ssts_ = false;
  }

  // Imports the pairs into the first region and returns their commit timestamp.
  mvcc::Timestamp Import(const Pairs& pairs) {
    const mvcc::Timestamp commit = Now();
    auto stream = imports(leader_).Begin(kRegion, /*on_progress=*/nullptr);
    for (const auto& [suffix, value] : pairs) {
      EXPECT_TRUE(stream->Add(Key(suffix), value, commit).ok());
    }
    EXPECT_TRUE(Stage(leader_, "id", std::move(stream)).ok());
    Must(Ingest(leader_));
    return commit;
  }

  static DuplicateDetectRequest Request(const std::string& start = Key(""),
                                        const std::string& end = "") {
    DuplicateDetectRequest request;
    request.mutable_context()->set_region_id(kRegion.value());
    request.set_start_key(start);
    request.set_end_key(end);
    return request;
  }
  Call Open(std::size_t i) {
    Call call;
    call.handler = NewDuplicateStream(
        {.store = store(i), .config = config_, .unsent = quota_, .limits = page_}, call.responses);
    return call;
  }
  // Returns when the call has sent what it can without the client reading.
  Call Send(const DuplicateDetectRequest& request) {
    Call call = Open(leader_);
    call.handler->OnMessage(request);
    call.handler->OnHalfClosed();
    world_.RunFor(Milliseconds(100));
    return call;
  }
  // Reads the call to its end, and returns "suffix=value" for each pair, then the error if any.
  std::vector<std::string> ReadAll(const Call& call) {
    const DuplicateResponses& responses = *call.responses;
    for (std::size_t read = 0; !responses.end; ++read) {
      if (!world_.RunUntil([&] { return responses.end || responses.sent.size() > read; },
                           Seconds(10))) {
        return {"no response"};
      }
      call.handler->OnDrained();
    }
    std::vector<std::string> shown;
    for (const DuplicateDetectResponse& response : responses.sent) {
      for (const auto& pair : response.pairs()) {
        shown.push_back(pair.key().substr(Key("").size()) + "=" + pair.value());
      }
      if (response.has_region_error()) shown.push_back(response.region_error().ShortDebugString());
      if (response.has_key_error()) shown.push_back(response.key_error().message());
    }
    if (!responses.end->ok()) shown.push_back(responses.end->ToString());
    return shown;
  }
  std::vector<std::string> Detect(const DuplicateDetectRequest& request = Request()) {
    return ReadAll(Send(request));
  }

  ServingConfig config_;
  kv::DuplicateScan::Limits page_;
  const std::shared_ptr<MemoryQuota> quota_ = std::make_shared<MemoryQuota>(std::size_t{1} << 20);
};

TEST_F(DuplicateDetect, FindsKeysOfTwoImportsAndOfAnImportAndATransaction) {
  const std::string long_value(1000, 'x');
  Write({Key("a")}, "written before");
  const mvcc::Timestamp first = Import({{"a", "1"}, {"b", long_value}, {"c", "1"}, {"d", "1"}});
  const mvcc::Timestamp second = Import({{"b", "2"}, {"e", "2"}});
  Write({Key("d")}, "written after");
  const Call call = Send(Request());
  EXPECT_THAT(ReadAll(call), ElementsAre("a=1", "a=written before", "b=2", "b=" + long_value,
                                         "d=written after", "d=1"));
  EXPECT_EQ(call.responses->sent.at(0).pairs(2).commit_ts(), second.value());
  EXPECT_EQ(call.responses->sent.at(0).pairs(3).commit_ts(), first.value());

  DuplicateDetectRequest request = Request();
  request.set_min_commit_ts(first.value());
  request.set_key_only(true);
  EXPECT_THAT(Detect(request), ElementsAre("b=", "b=", "d=", "d="));
}

TEST_F(DuplicateDetect, WithoutDuplicatesTheStreamEndsWithoutAResponse) {
  page_.page_records = 1;
  Import({{"a", "1"}, {"b", "1"}, {"c", "1"}});
  const Call call = Send(Request());
  EXPECT_THAT(ReadAll(call), IsEmpty());
  EXPECT_THAT(call.responses->sent, IsEmpty());
}

TEST_F(DuplicateDetect, StaysWithinTheRangeAndTheRegion) {
  for (const char* value : {"1", "2"}) Import({{"a", value}, {"b", value}, {"c", value}});
  engine::WriteBatch next_region;
  for (const std::uint64_t commit : {2U, 4U}) {
    next_region.Put(engine::ColumnFamily::kWrite,
                    mvcc::VersionKey(KeyOf(1), mvcc::Timestamp(commit)),
                    mvcc::EncodeWrite({.start_ts = mvcc::Timestamp(commit), .short_value = "v"}));
  }
  ASSERT_TRUE(processes_[leader_].engine->Write(next_region).ok());
  EXPECT_THAT(Detect(Request(Key("b"), Key("c"))), ElementsAre("b=2", "b=1"));
  EXPECT_THAT(Detect(Request(Key("c"), KeyOf(2))), ElementsAre("c=2", "c=1"));
  EXPECT_THAT(Detect(Request(Key("c"), Key("a"))), IsEmpty());
  EXPECT_THAT(Detect(Request(KeyOf(1))), ElementsAre(HasSubstr("key_not_in_region")));
}

TEST_F(DuplicateDetect, TheResultDoesNotDependOnPagesAndTimeSlices) {
  SeededRandom random(1);
  std::map<std::string, std::vector<std::string>> versions;
  for (int round = 0; round < 4; ++round) {
    Pairs pairs;
    for (int i = 0; i < 400; ++i) pairs[std::to_string(random.Below(1000))] = std::to_string(round);
    Import(pairs);
    for (const auto& [key, value] : pairs) versions[key].push_back((key + "=").append(value));
  }
  std::vector<std::string> expected;
  for (const auto& [key, all] : versions) {
    if (all.size() > 1) expected.insert(expected.end(), all.rbegin(), all.rend());
  }
  using Limits = kv::DuplicateScan::Limits;
  for (const Limits& limits : {Limits(), Limits{.page_bytes = 500}, Limits{.page_records = 7}}) {
    page_ = limits;
    EXPECT_EQ(Detect(), expected);
  }
}

TEST_F(DuplicateDetect, WaitsForItsClientAndStopsWhenTheClientLeaves) {
  page_.page_bytes = 1;
  for (const char* value : {"1", "2", "3"}) Import({{"a", value}});
  Call call = Send(Request());
  EXPECT_THAT(call.responses->sent, SizeIs(1));
  call.handler->OnDrained();
  world_.RunFor(Seconds(1));
  EXPECT_THAT(call.responses->sent, SizeIs(2));
  EXPECT_GT(quota_->used_bytes(), 0U);
  EXPECT_EQ(store(leader_).long_reads().reads(), 0U);
  call.handler->OnClosed(Status(Code::kUnavailable, "the client is gone"));
  call.handler = nullptr;
  world_.RunFor(Seconds(1));
  EXPECT_THAT(call.responses->sent, SizeIs(2));
  EXPECT_EQ(quota_->used_bytes(), 0U);
}

TEST_F(DuplicateDetect, UnreadPagesShareOneLimit) {
  page_.page_bytes = 1;
  quota_->set_limit_bytes(1);
  for (const char* value : {"1", "2"}) Import({{"a", value}});
  const Call slow = Send(Request());
  EXPECT_THAT(Detect(), ElementsAre(HasSubstr("server_is_busy")));
  EXPECT_THAT(Detect(Request(Key("b"))), IsEmpty());
  EXPECT_THAT(ReadAll(slow), ElementsAre("a=2", "a=1"));
  EXPECT_THAT(Detect(), ElementsAre("a=2", "a=1"));
}

TEST_F(DuplicateDetect, ASplitBetweenPagesIsARegionError) {
  page_.page_bytes = 1;
  for (const char* value : {"1", "2"}) Import({{"a", value}, {"z", value}});
  const Call call = Send(Request());
  bool is_split = false;
  store(leader_).Split(Header(), {.keys = {codec::EncodeMemcomparable(Key("m"))},
                                  .first_id = 1000,
                                  .ids = 100,
                                  .done = [&](const auto&) { is_split = true; }});
  ASSERT_TRUE(world_.RunUntil([&] { return is_split; }, Seconds(10)));
  EXPECT_THAT(ReadAll(call), ElementsAre("a=2", HasSubstr("epoch_not_match")));
}

TEST_F(DuplicateDetect, AFollowerNamesTheLeaderAndANewLeaderHasTheDuplicates) {
  for (const char* value : {"1", "2"}) Import({{"a", value}});
  const Call call = Open((leader_ + 1) % kStores);
  call.handler->OnMessage(Request());
  EXPECT_THAT(ReadAll(call), ElementsAre(HasSubstr("not_leader")));
  Stop(leader_);
  leader_ = AwaitLeaderOf(0);
  EXPECT_THAT(Detect(), ElementsAre("a=2", "a=1"));
}

TEST_F(DuplicateDetect, RejectsMalformedCalls) {
  const Call empty = Open(leader_);
  empty.handler->OnHalfClosed();
  EXPECT_THAT(ReadAll(empty), ElementsAre(HasSubstr("exactly one request")));
  const Call twice = Open(leader_);
  twice.handler->OnMessage(Request());
  twice.handler->OnMessage(Request());
  world_.RunFor(Seconds(1));
  EXPECT_THAT(ReadAll(twice), ElementsAre(HasSubstr("exactly one request")));
  DuplicateDetectRequest request = Request();
  request.mutable_context()->set_cluster_id(99);
  EXPECT_THAT(Detect(request), ElementsAre(HasSubstr("cluster 99")));
}

// The first region holds keyspace 7, the second keyspace 8.
class DuplicateDetectInKeyspaces : public DuplicateDetect {
 protected:
  static std::string Prefix(std::uint64_t number) {
    return codec::KeyspacePrefix(codec::KeyMode::kTransactional,
                                 7 + static_cast<std::uint32_t>(number));
  }
  std::string StartKeyOf(std::uint64_t number) const override {
    return codec::EncodeMemcomparable(Prefix(number));
  }
};

TEST_F(DuplicateDetectInKeyspaces, TheKeysNameTheKeyspaceAndTheApiVersionIsOptional) {
  config_.api = codec::ApiVersion::kV2;
  for (const char* value : {"1", "2"}) Write({Prefix(0) + "key-a"}, value);
  DuplicateDetectRequest request = Request(Prefix(0), Prefix(1));
  EXPECT_THAT(Detect(request), ElementsAre("a=2", "a=1"));
  request.mutable_context()->set_api_version(kvrpcpb::V2);
  EXPECT_THAT(Detect(request), ElementsAre("a=2", "a=1"));
  const std::string raw = codec::KeyspacePrefix(codec::KeyMode::kRaw, 7);
  EXPECT_THAT(Detect(Request(raw, raw + "z")), ElementsAre(HasSubstr("InvalidKeyRangeMode")));
}

}  // namespace
}  // namespace rutile::rpc
