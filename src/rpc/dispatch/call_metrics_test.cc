#include "rpc/dispatch/call_metrics.h"

#include <gtest/gtest.h>

#include "proto/coprocessor.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

class CallMetricsTest : public ::testing::Test {
 protected:
  template <class Response>
  void Answer(std::string_view path, const Response& response) {
    calls_.ForMethod(path, /*is_stream=*/false)
        .Record(grpc_code::kOk, Milliseconds(1), ErrorsOf(response));
  }
  double Sum(std::string_view name, const Labels& labels = {}) const {
    MetricSnapshot snapshot;
    calls_.Collect(&snapshot);
    return snapshot.Sum(name, labels);
  }

  CallMetrics calls_;
};

TEST_F(CallMetricsTest, AMethodHasNoSeriesUntilItIsCalled) {
  calls_.ForMethod("/tikvpb.Tikv/KvGet", /*is_stream=*/false);
  calls_.ForMethod("/pdpb.PD/Tso", /*is_stream=*/true);
  MetricSnapshot snapshot;
  calls_.Collect(&snapshot);
  EXPECT_EQ(snapshot.Render().find("grpc"), std::string::npos);
}

TEST_F(CallMetricsTest, ACommandSharesTikvsLabelWithItsUnaryMethod) {
  const char* const kCases[][3] = {
      {"KvGet", "Get", "kv_get"},
      {"KvGC", "GC", "kv_gc"},
      {"KVPessimisticRollback", "PessimisticRollback", "kv_pessimistic_rollback"},
      {"KvTxnHeartBeat", "TxnHeartBeat", "kv_txn_heart_beat"},
      {"RawBatchPut", "RawBatchPut", "raw_batch_put"},
      {"Coprocessor", "Coprocessor", "coprocessor"},
      {"GetHealthFeedback", "GetHealthFeedback", "get_health_feedback"},
      {"BroadcastTxnStatus", "BroadcastTxnStatus", "broadcast_txn_status"}};
  for (const auto& [method, command, label] : kCases) {
    Answer(std::string("/tikvpb.Tikv/") + method, kvrpcpb::GetResponse());
    calls_.ForBatchCommand(command).Record(grpc_code::kOk, Milliseconds(1));
    EXPECT_EQ(Sum("tikv_grpc_msg_duration_seconds", {{"type", label}}), 2) << label;
  }
  EXPECT_EQ(Sum("tikv_grpc_msg_fail_total") + Sum("rutile_grpc_msg_errors_total"), 0);
}

TEST_F(CallMetricsTest, ErrorsInResponsesAreCountedByCallAndByKind) {
  kvrpcpb::RawPutResponse put;
  put.set_error("the key is too large");
  Answer("/tikvpb.Tikv/RawPut", put);
  put.mutable_region_error()->mutable_not_leader();
  Answer("/tikvpb.Tikv/RawPut", put);
  kvrpcpb::BatchGetResponse get;
  get.add_pairs();
  get.add_pairs()->mutable_error()->mutable_locked();
  Answer("/tikvpb.Tikv/KvBatchGet", get);
  coprocessor::Response query;
  query.mutable_locked();
  Answer("/tikvpb.Tikv/Coprocessor", query);

  EXPECT_EQ(Sum("rutile_grpc_msg_errors_total", {{"type", "raw_put"}, {"error", "other"}}), 1);
  EXPECT_EQ(Sum("rutile_grpc_msg_errors_total", {{"type", "raw_put"}, {"error", "region"}}), 1);
  EXPECT_EQ(Sum("rutile_grpc_msg_errors_total", {{"error", "key"}}), 2);
  EXPECT_EQ(Sum("rutile_region_errors_total", {{"kind", "not_leader"}}), 1);
  EXPECT_EQ(Sum("rutile_key_errors_total", {{"kind", "locked"}}), 2);
  EXPECT_EQ(Sum("tikv_storage_mvcc_conflict_counter"), 0);
}

TEST_F(CallMetricsTest, ConflictsAndDeadlocksHaveTikvsNames) {
  kvrpcpb::PessimisticLockResponse response;
  kvrpcpb::KeyError* error = response.add_errors();
  for (const auto& [reason, type] :
       {std::pair(kvrpcpb::WriteConflict::Optimistic, "prewrite_write_conflict"),
        std::pair(kvrpcpb::WriteConflict::SelfRolledBack, "rolled_back"),
        std::pair(kvrpcpb::WriteConflict::PessimisticRetry, "acquire_pessimistic_lock_conflict")}) {
    error->mutable_conflict()->set_reason(reason);
    Answer("/tikvpb.Tikv/KvPessimisticLock", response);
    EXPECT_EQ(Sum("tikv_storage_mvcc_conflict_counter", {{"type", type}}), 1) << type;
  }
  error->Clear();
  error->mutable_deadlock();
  Answer("/tikvpb.Tikv/KvPessimisticLock", response);
  EXPECT_EQ(Sum("tikv_lock_manager_error_counter", {{"type", "deadlock"}}), 1);
  EXPECT_EQ(Sum("tikv_storage_mvcc_conflict_counter"), 3);
}

TEST_F(CallMetricsTest, OtherServicesAreCountedByStatusAndByHeaderError) {
  pdpb::GetStoreResponse response;
  Answer("/pdpb.PD/GetStore", response);
  response.mutable_header()->mutable_error()->set_message("no such store");
  Answer("/pdpb.PD/GetStore", response);
  calls_.ForMethod("/pdpb.PD/GetStore", /*is_stream=*/false)
      .RecordRejection(grpc_code::kPermissionDenied);

  const Labels call = {{"grpc_service", "pdpb.PD"}, {"grpc_method", "GetStore"}};
  EXPECT_EQ(Sum("grpc_server_handling_seconds", call), 2);
  EXPECT_EQ(Sum("grpc_server_handled_total", {{"grpc_code", "OK"}}), 2);
  EXPECT_EQ(Sum("grpc_server_handled_total", {{"grpc_code", "PermissionDenied"}}), 1);
  EXPECT_EQ(Sum("rutile_grpc_response_errors_total", call), 1);
}

}  // namespace
}  // namespace rutile::rpc
