#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>

#include "api/testing/placement_testing.h"
#include "api/txn/txn_safe_point.h"
#include "placement/keyspace/keyspace_gc.h"
#include "proto/etcd.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr std::int64_t kInfiniteTtl = std::numeric_limits<std::int64_t>::max();

class SafePointCallsTest : public ::testing::Test {
 protected:
  std::uint64_t SafePoint() {
    return Call<pdpb::GetGCSafePointResponse>("GetGCSafePoint", pdpb::GetGCSafePointRequest())
        .safe_point();
  }
  std::uint64_t Raise(std::uint64_t point) {
    pdpb::UpdateGCSafePointRequest request;
    request.set_safe_point(point);
    return Call<pdpb::UpdateGCSafePointResponse>("UpdateGCSafePoint", request).new_safe_point();
  }
  pdpb::UpdateServiceGCSafePointResponse SetService(const std::string& service, std::int64_t ttl,
                                                    std::uint64_t point) {
    pdpb::UpdateServiceGCSafePointRequest request;
    request.set_service_id(service);
    request.set_ttl(ttl);
    request.set_safe_point(point);
    return Call<pdpb::UpdateServiceGCSafePointResponse>("UpdateServiceGCSafePoint", request);
  }
  pdpb::GCState GcState() {
    return Call<pdpb::GetGCStateResponse>("GetGCState", pdpb::GetGCStateRequest()).gc_state();
  }
  pdpb::AdvanceTxnSafePointResponse AdvanceTxn(std::uint64_t target) {
    pdpb::AdvanceTxnSafePointRequest request;
    request.set_target(target);
    return Call<pdpb::AdvanceTxnSafePointResponse>("AdvanceTxnSafePoint", request);
  }
  pdpb::AdvanceGCSafePointResponse AdvanceGc(std::uint64_t target) {
    pdpb::AdvanceGCSafePointRequest request;
    request.set_target(target);
    return Call<pdpb::AdvanceGCSafePointResponse>("AdvanceGCSafePoint", request);
  }
  pdpb::SetGCBarrierResponse SetBarrier(const std::string& id, std::uint64_t at,
                                        std::int64_t ttl = 1000) {
    pdpb::SetGCBarrierRequest request;
    request.set_barrier_id(id);
    request.set_barrier_ts(at);
    request.set_ttl_seconds(ttl);
    return Call<pdpb::SetGCBarrierResponse>("SetGCBarrier", request);
  }
  pdpb::DeleteGCBarrierResponse DeleteBarrier(const std::string& id) {
    pdpb::DeleteGCBarrierRequest request;
    request.set_barrier_id(id);
    return Call<pdpb::DeleteGCBarrierResponse>("DeleteGCBarrier", request);
  }
  // Returns the header's error message, which PD's clients turn into an error.
  template <class Response>
  static std::string ErrorOf(const Response& response) {
    EXPECT_EQ(response.header().has_error(), response.header().error().type() == pdpb::UNKNOWN);
    return response.header().error().message();
  }
  // Returns the txn safe point from its etcd key, where clients that predate GetGCState read it.
  std::string SavedSafePoint() {
    etcdserverpb::RangeRequest request;
    request.set_key(kTxnSafePointKey);
    const auto range =
        rig_.server.Call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", request);
    return range.kvs_size() == 0 ? "" : range.kvs(0).value();
  }
  template <class Response, class Request>
  Response Call(const std::string& method, const Request& request) {
    return rig_.server.Call<Response>("/pdpb.PD/" + method, request);
  }

  OneNode rig_;
};

TEST_F(SafePointCallsTest, TheSafePointOnlyRises) {
  EXPECT_EQ(SafePoint(), 0u);
  EXPECT_EQ(Raise(100), 100u);
  EXPECT_EQ(Raise(50), 100u);
  EXPECT_EQ(SafePoint(), 100u);
}

TEST_F(SafePointCallsTest, AServiceSafePointBlocksGcUntilItIsRemoved) {
  auto response = SetService("gc_worker", kInfiniteTtl, 100);
  EXPECT_EQ(response.min_safe_point(), 100u);
  EXPECT_EQ(response.ttl(), kInfiniteTtl);
  // A service safe point below the txn safe point is not stored, because those versions may be
  // gone.
  response = SetService("backup", 1000, 99);
  EXPECT_EQ(response.service_id(), "gc_worker");
  EXPECT_EQ(response.min_safe_point(), 100u);

  SetService("backup", 1000, 150);
  response = SetService("gc_worker", kInfiniteTtl, 200);
  EXPECT_EQ(response.service_id(), "backup");
  EXPECT_EQ(response.min_safe_point(), 150u);
  EXPECT_GT(response.ttl(), 0);
  EXPECT_LE(response.ttl(), 1000);
  ASSERT_THAT(GcState().gc_barriers(), SizeIs(1));
  EXPECT_EQ(GcState().gc_barriers(0).barrier_id(), "backup");
  EXPECT_EQ(GcState().gc_barriers(0).barrier_ts(), 150u);

  response = SetService("backup", 0, 0);
  EXPECT_EQ(response.service_id(), "gc_worker");
  EXPECT_EQ(response.min_safe_point(), 150u);
  EXPECT_EQ(SetService("gc_worker", kInfiniteTtl, 200).min_safe_point(), 200u);
  EXPECT_THAT(GcState().gc_barriers(), SizeIs(0));
}

TEST_F(SafePointCallsTest, NoSafePointMovesFarAheadOfTheOracle) {
  constexpr std::uint64_t kFuture = std::uint64_t{1} << 62;
  const auto expect_rejected = [](const Status& status) {
    EXPECT_EQ(status.code(), Code::kInvalidArgument);
    EXPECT_THAT(std::string(status.message()), HasSubstr("ahead of the timestamp oracle"));
  };
  pdpb::UpdateGCSafePointRequest update;
  update.set_safe_point(kFuture);
  expect_rejected(
      rig_.server.Refusal<pdpb::UpdateGCSafePointResponse>("/pdpb.PD/UpdateGCSafePoint", update));
  pdpb::AdvanceTxnSafePointRequest advance;
  advance.set_target(kFuture);
  expect_rejected(rig_.server.Refusal<pdpb::AdvanceTxnSafePointResponse>(
      "/pdpb.PD/AdvanceTxnSafePoint", advance));
  EXPECT_EQ(GcState().txn_safe_point(), 0u);

  // Older GC workers write the txn safe point themselves.
  etcdserverpb::PutRequest put;
  put.set_key(kTxnSafePointKey);
  put.set_value(std::to_string(kFuture));
  rig_.server.Call<etcdserverpb::PutResponse>("/etcdserverpb.KV/Put", put);
  EXPECT_THAT(ErrorOf(AdvanceGc(kFuture)), HasSubstr("ahead of the timestamp oracle"));
  EXPECT_EQ(SafePoint(), 0u);
}

TEST_F(SafePointCallsTest, AServiceNeedsAName) {
  EXPECT_EQ(rig_.server
                .Refusal<pdpb::UpdateServiceGCSafePointResponse>(
                    "/pdpb.PD/UpdateServiceGCSafePoint", pdpb::UpdateServiceGCSafePointRequest())
                .code(),
            Code::kInvalidArgument);
}

TEST_F(SafePointCallsTest, TheTxnSafePointIsStoredInEtcd) {
  EXPECT_EQ(GcState().txn_safe_point(), 0u);
  EXPECT_EQ(GcState().keyspace_scope().keyspace_id(), 0xFFFFFFFFu);
  Raise(10);
  EXPECT_EQ(GcState().txn_safe_point(), 10u);
  EXPECT_EQ(GcState().gc_safe_point(), 10u);
  etcdserverpb::PutRequest put;
  put.set_key(kTxnSafePointKey);
  put.set_value("435000000000000001");
  rig_.server.Call<etcdserverpb::PutResponse>("/etcdserverpb.KV/Put", put);
  EXPECT_EQ(GcState().txn_safe_point(), 435000000000000001u);
  EXPECT_EQ(GcState().gc_safe_point(), 10u);
  const auto all = Call<pdpb::GetAllKeyspacesGCStatesResponse>(
      "GetAllKeyspacesGCStates", pdpb::GetAllKeyspacesGCStatesRequest());
  ASSERT_THAT(all.gc_states(), SizeIs(1));
  EXPECT_EQ(all.gc_states(0).SerializeAsString(), GcState().SerializeAsString());
}

TEST_F(SafePointCallsTest, OnlyTheKeyspacesThatExistHaveAState) {
  pdpb::GetGCStateRequest request;
  request.mutable_keyspace_scope()->set_keyspace_id(0);
  EXPECT_TRUE((Call<pdpb::GetGCStateResponse>("GetGCState", request)).has_gc_state());
  request.mutable_keyspace_scope()->set_keyspace_id(5);
  EXPECT_THAT(ErrorOf(Call<pdpb::GetGCStateResponse>("GetGCState", request)),
              HasSubstr("ErrKeyspaceNotFound"));
}

// client-go's KVStore.GC, which JuiceFS calls, advances the txn safe point and then the GC safe
// point.
TEST_F(SafePointCallsTest, TheTxnSafePointAdvancesBeforeTheGcSafePoint) {
  const auto moved = AdvanceTxn(100);
  EXPECT_EQ("", ErrorOf(moved));
  EXPECT_EQ(0u, moved.old_txn_safe_point());
  EXPECT_EQ(100u, moved.new_txn_safe_point());
  EXPECT_EQ("", moved.blocker_description());
  EXPECT_EQ(100u, GcState().txn_safe_point());
  EXPECT_EQ("100", SavedSafePoint());
  EXPECT_EQ(0u, GcState().gc_safe_point());

  const auto raised = AdvanceGc(60);
  EXPECT_EQ(0u, raised.old_gc_safe_point());
  EXPECT_EQ(60u, raised.new_gc_safe_point());
  EXPECT_EQ(60u, SafePoint());
  EXPECT_THAT(ErrorOf(AdvanceGc(59)), HasSubstr("[PD:gc:ErrDecreasingGCSafePoint]"));
  EXPECT_THAT(ErrorOf(AdvanceGc(101)), HasSubstr("[PD:gc:ErrGCSafePointExceedsTxnSafePoint]"));
  EXPECT_THAT(ErrorOf(AdvanceTxn(99)), HasSubstr("[PD:gc:ErrDecreasingTxnSafePoint]"));
  EXPECT_EQ(100u, AdvanceTxn(100).new_txn_safe_point());
  EXPECT_EQ(60u, SafePoint());
}

TEST_F(SafePointCallsTest, TheTxnSafePointPassesNoBarrier) {
  AdvanceTxn(100);
  const auto set = SetBarrier("backup", 150);
  EXPECT_EQ("", ErrorOf(set));
  EXPECT_EQ("backup", set.new_barrier_info().barrier_id());
  EXPECT_EQ(150u, set.new_barrier_info().barrier_ts());
  EXPECT_EQ(1000, set.new_barrier_info().ttl_seconds());
  SetBarrier("slower", 180, kInfiniteTtl);

  const auto held = AdvanceTxn(200);
  EXPECT_EQ(150u, held.new_txn_safe_point());
  EXPECT_THAT(held.blocker_description(), HasSubstr("\"backup\", BarrierTS: 150"));
  EXPECT_EQ("150", SavedSafePoint());
  // Older GC workers see the barrier as a service safe point.
  const auto worker = SetService("gc_worker", kInfiniteTtl, 200);
  EXPECT_EQ("backup", worker.service_id());
  EXPECT_EQ(150u, worker.min_safe_point());
  EXPECT_EQ(150u, Raise(200));

  // Deleting a barrier does not move the safe point, so new barriers may still be set above it.
  EXPECT_EQ(150u, DeleteBarrier("backup").deleted_barrier_info().barrier_ts());
  EXPECT_FALSE(DeleteBarrier("backup").has_deleted_barrier_info());
  EXPECT_EQ(150u, GcState().txn_safe_point());
  EXPECT_THAT(ErrorOf(SetBarrier("late", 149)),
              HasSubstr("[PD:gc:ErrGCBarrierTSBehindTxnSafePoint]"));
  EXPECT_EQ("", ErrorOf(SetBarrier("other", 151)));
  EXPECT_THAT(GcState().gc_barriers(), SizeIs(2));
  EXPECT_EQ(kInfiniteTtl, GcState().gc_barriers(1).ttl_seconds());
  EXPECT_EQ(151u, AdvanceTxn(200).new_txn_safe_point());
}

TEST_F(SafePointCallsTest, BarriersNeedAnIdAndATtl) {
  EXPECT_THAT(ErrorOf(SetBarrier("gc_worker", 5)), HasSubstr("[PD:gc:ErrReservedGCBarrierID]"));
  EXPECT_THAT(ErrorOf(DeleteBarrier("gc_worker")), HasSubstr("[PD:gc:ErrReservedGCBarrierID]"));
  EXPECT_THAT(ErrorOf(SetBarrier("", 5)), HasSubstr("[PD:common:ErrInvalidArgument]"));
  EXPECT_THAT(ErrorOf(SetBarrier("backup", 5, 0)), HasSubstr("[PD:common:ErrInvalidArgument]"));
  EXPECT_THAT(GcState().gc_barriers(), IsEmpty());
  // The service safe point of gc_worker can neither expire nor be deleted.
  pdpb::UpdateServiceGCSafePointRequest request;
  request.set_service_id("gc_worker");
  request.set_safe_point(5);
  EXPECT_THAT(std::string(rig_.server
                              .Refusal<pdpb::UpdateServiceGCSafePointResponse>(
                                  "/pdpb.PD/UpdateServiceGCSafePoint", request)
                              .message()),
              HasSubstr("must be infinity"));
}

TEST_F(SafePointCallsTest, TidbsMinStartTsBlocksTheTxnSafePoint) {
  etcdserverpb::PutRequest put;
  put.set_key("/tidb/server/minstartts/one");
  put.set_value("70");
  rig_.server.Call<etcdserverpb::PutResponse>("/etcdserverpb.KV/Put", put);
  const auto held = AdvanceTxn(100);
  EXPECT_EQ(70u, held.new_txn_safe_point());
  EXPECT_THAT(held.blocker_description(), HasSubstr("TiDBMinStartTS"));
}

TEST_F(SafePointCallsTest, AKeyspaceWithoutKeyspaceLevelGcCannotAdvance) {
  pdpb::AdvanceTxnSafePointRequest request;
  request.set_target(5);
  request.mutable_keyspace_scope()->set_keyspace_id(0);
  EXPECT_THAT(ErrorOf(Call<pdpb::AdvanceTxnSafePointResponse>("AdvanceTxnSafePoint", request)),
              HasSubstr("[PD:gc:ErrGCOnInvalidKeyspace]"));
  request.mutable_keyspace_scope()->set_keyspace_id(0xFFFFFFFF);
  EXPECT_EQ(
      5u,
      Call<pdpb::AdvanceTxnSafePointResponse>("AdvanceTxnSafePoint", request).new_txn_safe_point());
}

TEST(KeyspaceGc, HasGoldenBytesAndRejectsTruncatedOnes) {
  const std::string bytes = placement::EncodeKeyspaceGc(
      {.txn_safe_point = 7, .gc_safe_point = 5, .barriers = {{"br", {8, 9}}}});
  EXPECT_EQ(bytes, "\1\7\5\1\2br\10\11");
  EXPECT_EQ(bytes, placement::EncodeKeyspaceGc(placement::DecodeKeyspaceGc(bytes).value()));
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(placement::DecodeKeyspaceGc(bytes.substr(0, size)).ok()) << size;
  }
}

// The cluster has one keyspace with keyspace-level GC.
class KeyspaceLevelGcTest : public SafePointCallsTest {
 protected:
  void SetUp() override {
    Execute(placement::CreateKeyspace{.name = "own",
                                      .config = {{"gc_management_type", "keyspace_level"}}});
    id_ = placement::FindKeyspace(rig_.node.placement().View()->keyspaces, "own")->id;
  }
  void Execute(const placement::Command& command) {
    Inbox<Result<std::string>> result;
    rig_.node.placement().Execute(command, [&](auto outcome) { result.Put(std::move(outcome)); });
    EXPECT_TRUE(result.Take().ok());
  }
  template <class Response, class Request>
  Response CallInKeyspace(const std::string& method, Request request) {
    request.mutable_keyspace_scope()->set_keyspace_id(id_);
    return Call<Response>(method, request);
  }
  pdpb::AdvanceTxnSafePointResponse AdvanceOwnTxn(std::uint64_t target) {
    pdpb::AdvanceTxnSafePointRequest request;
    request.set_target(target);
    return CallInKeyspace<pdpb::AdvanceTxnSafePointResponse>("AdvanceTxnSafePoint", request);
  }
  pdpb::AdvanceGCSafePointResponse AdvanceOwnGc(std::uint64_t target) {
    pdpb::AdvanceGCSafePointRequest request;
    request.set_target(target);
    return CallInKeyspace<pdpb::AdvanceGCSafePointResponse>("AdvanceGCSafePoint", request);
  }
  pdpb::GCState OwnState() {
    return CallInKeyspace<pdpb::GetGCStateResponse>("GetGCState", pdpb::GetGCStateRequest())
        .gc_state();
  }
  std::uint64_t Effective() {
    return placement::EffectiveGcSafePoint(*rig_.node.placement().View());
  }

  std::uint32_t id_ = 0;
};

TEST_F(KeyspaceLevelGcTest, ItsSafePointsAreIndependentOfTheClusters) {
  AdvanceTxn(100);
  EXPECT_TRUE(OwnState().is_keyspace_level_gc());
  EXPECT_EQ(0u, OwnState().txn_safe_point());
  EXPECT_EQ(200u, AdvanceOwnTxn(200).new_txn_safe_point());
  EXPECT_EQ(100u, GcState().txn_safe_point());
  etcdserverpb::RangeRequest saved;
  saved.set_key("/keyspaces/tidb/" + std::to_string(id_) + kTxnSafePointKey);
  const auto range = rig_.server.Call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", saved);
  ASSERT_THAT(range.kvs(), SizeIs(1));
  EXPECT_EQ("200", range.kvs(0).value());

  EXPECT_THAT(ErrorOf(AdvanceOwnTxn(199)), HasSubstr("ErrDecreasingTxnSafePoint"));
  EXPECT_THAT(ErrorOf(AdvanceOwnTxn(std::uint64_t{1} << 62)), HasSubstr("ahead of the timestamp"));
  EXPECT_THAT(ErrorOf(AdvanceOwnGc(201)), HasSubstr("ErrGCSafePointExceedsTxnSafePoint"));
  EXPECT_EQ(150u, AdvanceOwnGc(150).new_gc_safe_point());
  const auto all = Call<pdpb::GetAllKeyspacesGCStatesResponse>(
      "GetAllKeyspacesGCStates", pdpb::GetAllKeyspacesGCStatesRequest());
  ASSERT_THAT(all.gc_states(), SizeIs(2));
  EXPECT_EQ(0u, all.gc_states(0).gc_safe_point());
  EXPECT_EQ(150u, all.gc_states(1).gc_safe_point());
}

TEST_F(KeyspaceLevelGcTest, ItsBarriersBlockOnlyItsOwnSafePoint) {
  pdpb::SetGCBarrierRequest set;
  set.set_barrier_id("dump");
  set.set_barrier_ts(50);
  set.set_ttl_seconds(1000);
  EXPECT_EQ("", ErrorOf(CallInKeyspace<pdpb::SetGCBarrierResponse>("SetGCBarrier", set)));
  EXPECT_THAT(OwnState().gc_barriers(), SizeIs(1));
  EXPECT_EQ(100u, AdvanceTxn(100).new_txn_safe_point());
  const auto blocked = AdvanceOwnTxn(100);
  EXPECT_EQ(50u, blocked.new_txn_safe_point());
  EXPECT_THAT(blocked.blocker_description(), HasSubstr("dump"));

  pdpb::DeleteGCBarrierRequest remove;
  remove.set_barrier_id("dump");
  CallInKeyspace<pdpb::DeleteGCBarrierResponse>("DeleteGCBarrier", remove);
  EXPECT_EQ(100u, AdvanceOwnTxn(100).new_txn_safe_point());
  EXPECT_THAT(ErrorOf(CallInKeyspace<pdpb::SetGCBarrierResponse>("SetGCBarrier", set)),
              HasSubstr("ErrGCBarrierTSBehindTxnSafePoint"));
}

TEST_F(KeyspaceLevelGcTest, StoresKeepItsVersionsUntilItIsArchived) {
  Raise(100);
  EXPECT_EQ(0u, Effective());
  AdvanceOwnTxn(60);
  AdvanceOwnGc(60);
  EXPECT_EQ(60u, Effective());
  Execute(placement::SetKeyspaceState{.id = id_, .state = placement::Keyspace::State::kDisabled});
  EXPECT_EQ(60u, Effective());
  Execute(placement::SetKeyspaceState{.id = id_, .state = placement::Keyspace::State::kArchived});
  EXPECT_EQ(100u, Effective());
}

// Earlier versions could store the safe point of gc_worker above another service's.
TEST_F(SafePointCallsTest, StateFromEarlierVersionsKeepsItsMeaning) {
  const auto execute = [this](const placement::Command& command) {
    Inbox<Result<std::string>> result;
    rig_.node.placement().Execute(command, [&](auto outcome) { result.Put(std::move(outcome)); });
    EXPECT_TRUE(result.Take().ok());
  };
  execute(placement::SetServiceSafePoint{"backup", {150, placement::ServiceSafePoint::kNever}, 1});
  execute(
      placement::SetServiceSafePoint{"gc_worker", {200, placement::ServiceSafePoint::kNever}, 1});
  execute(placement::RaiseGcSafePoint{140});
  EXPECT_EQ(140u, GcState().txn_safe_point());
  EXPECT_EQ(150u, AdvanceTxn(300).new_txn_safe_point());
  DeleteBarrier("backup");
  EXPECT_EQ(300u, AdvanceTxn(300).new_txn_safe_point());
}

TEST_F(SafePointCallsTest, TheExternalTimestampRisesUpToNow) {
  const auto get = [this] {
    return Call<pdpb::GetExternalTimestampResponse>("GetExternalTimestamp",
                                                    pdpb::GetExternalTimestampRequest())
        .timestamp();
  };
  pdpb::SetExternalTimestampRequest request;
  const auto rejection = [&] {
    return rig_.server.Refusal<pdpb::SetExternalTimestampResponse>("/pdpb.PD/SetExternalTimestamp",
                                                                   request);
  };
  EXPECT_EQ(get(), 0u);
  for (const std::uint64_t point : {5u, 9u, 9u}) {
    request.set_timestamp(point);
    Call<pdpb::SetExternalTimestampResponse>("SetExternalTimestamp", request);
    EXPECT_EQ(get(), point);
  }
  request.set_timestamp(8);
  EXPECT_THAT(std::string(rejection().message()), HasSubstr("cannot go back"));
  request.set_timestamp(std::numeric_limits<std::uint64_t>::max());
  EXPECT_EQ(rejection().code(), Code::kInvalidArgument);
  request.set_timestamp(0);
  EXPECT_EQ(rejection().code(), Code::kInvalidArgument);
  EXPECT_EQ(get(), 9u);
}

}  // namespace
}  // namespace rutile::rpc
